package state

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// released is the level of the newest release, a2f9903. The shape of a higher level may change until its
// release, and is written again with -update.
const released = 2

// upgrade gives the cluster this program's level.
func (r *record) upgrade() {
	by := r.by
	r.by = model.System
	for _, n := range r.store.View().Nodes() {
		r.ok(command.NodeUpdate{Node: n.ID, Level: model.Level})
	}
	r.by = by
}

// The cluster's level is the lowest level of its members. It never decreases, and a new node must have it.
func TestClusterLevel(t *testing.T) {
	r := small(t) // its nodes have reported no level
	is := func(want int, when string) {
		t.Helper()
		if got := r.store.View().Level(); got != want {
			t.Errorf("%s the level is %d, want %d", when, got, want)
		}
	}
	r.ok(command.NodeUpdate{Node: 1, Level: 1})
	r.ok(command.NodeUpdate{Node: 2, Level: 1})
	is(0, "before the last node is upgraded")
	r.ok(command.NodeRemove{Node: 3})
	is(1, "without the last node that was not")

	r.ok(command.TokenCreate{Token: token("late", 2)})
	join := command.TokenRedeem{Token: "late", SecretHash: hashA, KeyHash: keyHash(4), Node: node(4)}
	if out := r.do(join); model.CodeOf(out.Err) != model.Conflict {
		t.Errorf("a node that is too old joined: %v", out.Err)
	}
	join.Node.Level = 1
	r.ok(join)
	is(1, "with one more node")
}

// A daemon stops at the command that raises the cluster's level above its own, and not later at an unknown
// command.
func TestRecordIsTooNew(t *testing.T) {
	r := empty(t)
	r.ok(clusterCreate())
	raise, err := command.Encode(command.Envelope{
		Request: "raise", At: noon, Command: command.NodeUpdate{Node: 1, Level: model.Level + 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.store.ApplyBatch([]Entry{{Index: 100, Data: raise}, {Index: 101, Data: []byte{250, 1}}})
	if model.CodeOf(err) != model.Conflict {
		t.Errorf("got %v, want %s", err, model.Conflict)
	}
}

// A row with an unknown field is refused, because without the field it would be a different row.
func TestRowsAreReadStrictly(t *testing.T) {
	r := empty(t)
	r.ok(clusterCreate())
	tables := newTables()
	row := write{table: userKind.name, key: owner.String(), body: []byte(`{"id":"` + owner.String() + `","name":"kim","to_come":1}`)}
	if err := tables.load(row, &auditTail{}); err == nil || !strings.Contains(err.Error(), "to_come") {
		t.Errorf("got %v, want an error that names the field", err)
	}
}

// The log and the snapshots have the shape that nodes of this level know.
func TestLevelGolden(t *testing.T) {
	path := func(level int) string { return filepath.Join("testdata", fmt.Sprintf("level-%d", level)) }
	now := shapes()
	if *update && model.Level > released {
		if err := os.WriteFile(path(model.Level), []byte(strings.Join(now, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var before []string
	for level := 1; level <= model.Level; level++ {
		golden, err := os.ReadFile(path(level))
		if err != nil {
			t.Fatal(err)
		}
		shape := strings.Split(strings.TrimSpace(string(golden)), "\n")
		if level > 1 {
			for _, wrong := range grown(before, shape, level) {
				t.Errorf("from level %d to %d: %s", level-1, level, wrong)
			}
		}
		before = shape
	}
	diff := cmp.Diff(before, now)
	switch {
	case diff == "":
	case model.Level > released:
		t.Errorf("Commands or rows have changed. No release has level %d yet: write its shape anew with\n"+
			"go test ./backend/cluster/meta/state -run TestLevelGolden -update\n%s", model.Level, diff)
	default:
		t.Errorf("Commands or rows have changed, and nodes of level %d, which is released, do not know that.\n"+
			"Raise model.Level, enter what is new in command.Since, and write the new level's shape with\n"+
			"go test ./backend/cluster/meta/state -run TestLevelGolden -update\n%s", model.Level, diff)
	}
}

// grown returns the mistakes in the changes between the shapes of two levels.
func grown(before, after []string, level int) (wrong []string) {
	name := func(line string) string { return strings.Fields(line)[0] }
	had := map[string]bool{}
	for _, line := range before {
		had[name(line)] = true
		if !slices.Contains(after, line) {
			wrong = append(wrong, "changed or gone, but old logs have it: "+line)
		}
	}
	for _, line := range after {
		n := name(line)
		parent := n[:strings.LastIndex(n, ".")]
		if had[n] || !had[parent] && slices.ContainsFunc(after, func(l string) bool { return name(l) == parent }) {
			continue // it existed before, or belongs to a new entry
		}
		if strings.HasPrefix(n, "envelope.") {
			wrong = append(wrong, "every command has it, and nothing leaves it out: "+line)
		}
		stored := strings.HasPrefix(n, "rows.") || strings.HasPrefix(n, "results.")
		if !stored && command.Since[n].Level != level {
			wrong = append(wrong, fmt.Sprintf("command.Since does not say level %d of: %s", level, line))
		}
		if had[parent] && !strings.HasSuffix(line, omitted) {
			wrong = append(wrong, "written also when it is empty (omitempty, omitzero): "+line)
		}
	}
	return wrong
}

func TestGrown(t *testing.T) {
	was := command.Since
	defer func() { command.Since = was }()
	command.Since = map[string]command.Addition{"vm.fly": {Level: 2}, "vm.stop.now": {Level: 2}, "vm.stop.loud": {Level: 2}}
	before := []string{"vm.stop kind 1", "vm.stop.vm text", "rows.vms table", "rows.vms.id text"}
	tests := []struct{ added, want string }{
		{"vm.stop.now bool omitted", ""},
		{"vm.stop.loud bool", "also when it is empty"},
		{"vm.stop.soon bool omitted", "command.Since"},
		{"vm.fly kind 2", ""},
		{"vm.sink kind 3", "command.Since"},
		{"rows.vms.wings int omitted", ""},
		{"rows.vms.wings int", "also when it is empty"},
		{"rows.birds table", ""},
	}
	for _, test := range tests {
		got := strings.Join(grown(before, append(slices.Clone(before), test.added), 2), "\n")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.added, got, test.want)
		}
	}
	if got := grown(before, before[1:], 2); len(got) != 1 {
		t.Errorf("a kind that is gone: got %q", got)
	}
	if got := grown(before, append(slices.Clone(before), "vm.fly kind 2", "vm.fly.high bool"), 2); got != nil {
		t.Errorf("a field of a new kind: got %q", got)
	}
}

const omitted = " omitted" // left out when it is empty

// shapes returns every kind of command, every table and every result, with their fields and with the names
// in command.Since.
func shapes() (out []string) {
	results := map[string]reflect.Type{}
	for k := range 256 {
		kind := command.Kind(k)
		cmd, err := command.DecodeBody(kind, []byte("{}"))
		if err != nil {
			continue
		}
		out = append(out, fmt.Sprintf("%s kind %d", kind, k))
		out = fields(out, kind.String(), reflect.TypeOf(cmd))
		if result, err := DecodeResult(kind, []byte("null")); err == nil && result != nil {
			results[reflect.TypeOf(result).Name()] = reflect.TypeOf(result)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		out = fields(append(out, "results."+name+" result"), "results."+name, results[name])
	}
	for _, t := range reflect.ValueOf(newTables()).Fields() {
		name := "rows." + t.Elem().FieldByName("kind").Elem().FieldByName("name").String()
		out = fields(append(out, name+" table"), name, t.Elem().FieldByName("rows").FieldByName("parts").Type().Elem().Elem())
	}
	out = fields(append(out, "rows."+auditTable+" table"), "rows."+auditTable, reflect.TypeFor[model.AuditRow]())
	return fields(append(out, "envelope.actor struct"), "envelope.actor", reflect.TypeFor[model.Actor]())
}

// fields returns the fields that json.Marshal writes for a type.
func fields(out []string, name string, t reflect.Type) []string {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || typeName(t) != "struct" {
		return out
	}
	for f := range t.Fields() {
		tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case tag == "-" || !f.IsExported() && !f.Anonymous:
			continue
		case f.Anonymous && tag == "":
			out = fields(out, name, f.Type)
			continue
		}
		line := name + "." + tag + " " + typeName(f.Type)
		if strings.Contains(options, "omit") {
			line += omitted
		}
		out = fields(append(out, line), name+"."+tag, f.Type)
	}
	return out
}

// typeName returns the name of a type in JSON.
func typeName(t reflect.Type) string {
	is := func(i reflect.Type) bool { return t.Implements(i) || reflect.PointerTo(t).Implements(i) }
	switch {
	case t.Kind() == reflect.Pointer:
		return typeName(t.Elem())
	case is(reflect.TypeFor[json.Marshaler]()), is(reflect.TypeFor[encoding.TextMarshaler]()):
		return "text"
	case t.Kind() == reflect.Slice:
		return "[]" + typeName(t.Elem())
	}
	return t.Kind().String()
}

// A snapshot begins with its level, so that a daemon that is too old can stop there.
func TestSnapshotHasTheLevel(t *testing.T) {
	r := empty(t)
	r.ok(clusterCreate())
	p := encode(t, r.store)
	p[len(snapshotMagic)+1] = model.Level + 1
	if err := r.store.Restore(t.Context(), bytes.NewReader(p)); model.CodeOf(err) != model.Conflict {
		t.Errorf("got %v, want %s", err, model.Conflict)
	}
}
