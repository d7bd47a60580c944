package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

var update = flag.Bool("update", false, "write docs/cli.schema.json and docs/COMMANDS.md")

const (
	schemaFile  = "../../../docs/cli.schema.json"
	openapiFile = "../../../docs/openapi.json"
)

// printed maps each command to the type of its output with --json: a name in the API or in own.
var printed = map[string]string{
	"status":        "Cluster",
	"events":        "ListEvent",
	"audit list":    "ListAuditRow",
	"audit verify":  "AuditSummary",
	"node list":     "ListNode",
	"node show":     "Node",
	"node drain":    "Node",
	"node reboot":   "Node",
	"node rebuild":  "Node",
	"node undrain":  "Node",
	"node remove":   "Message",
	"token create":  "NewToken",
	"token list":    "ListToken",
	"token delete":  "Message",
	"task list":     "ListTask",
	"task show":     "Task",
	"task cancel":   "Message",
	"login":         "Message",
	"user password": "UserPassword",
	"user list":     "ListUser",
	"user create":   "NewUser",
	"user delete":   "Message",
	"pool show":     "Pool",
	"disk list":     "ListDisk",
	"disk add":      "Disk",

	"disk list --free":       "ListFreeDisk",
	"network list --bridges": "ListBridge",

	"disk show":     "Disk",
	"disk remove":   "Disk",
	"disk scrub":    "Task",
	"volume create": "Volume",
	"volume clone":  "Volume",
	"volume list":   "ListVolume",
	"volume show":   "Volume",
	"volume resize": "Volume",
	"volume scrub":  "Task",
	"volume delete": "Message",
	"image upload":  "Volume",
	"image fetch":   "Volume",
	"image forget":  "Message",
	"image uploads": "ListUpload",

	"snapshot create": "Snapshot",
	"snapshot list":   "ListSnapshot",
	"snapshot show":   "Snapshot",
	"snapshot diff":   "SnapshotDiff",
	"snapshot revert": "Volume",
	"snapshot delete": "Message",

	"image list":         "ListVolume",
	"vm create":          "VM",
	"vm export":          "VMExportEvent",
	"vm import":          "ImportEvent",
	"vm snapshot":        "ListSnapshot",
	"vm clone":           "VM",
	"vm snapshots":       "ListVMSnapshot",
	"vm revert":          "VM",
	"vm delete-snapshot": "Message",
	"vm files":           "FileList",
	"vm files --disks":   "SnapshotDisks",
	"vm files get":       "Message",
	"vm list":            "ListVM",
	"vm show":            "VM",
	"vm start":           "VM",
	"vm stop":            "VM",
	"vm shutdown":        "VM",
	"vm reset":           "VM",
	"vm edit":            "VM",
	"vm migrate":         "VM",
	"vm history":         "VMHistory",
	"vm screen":          "Screenshot",
	"vm delete":          "Message",
	"vm protect":         "Protection",

	"schedule create":  "Schedule",
	"schedule preview": "SchedulePreview",
	"schedule edit":    "Schedule",
	"schedule list":    "ListSchedule",
	"schedule show":    "Schedule",
	"schedule delete":  "Message",

	"peer token":   "NewToken",
	"peer add":     "Peer",
	"peer list":    "ListPeer",
	"peer show":    "Peer",
	"peer limit":   "Peer",
	"peer witness": "Peer",
	"peer remove":  "Message",

	"backup target add":    "NewBackupTarget",
	"backup target list":   "ListBackupTarget",
	"backup target edit":   "BackupTarget",
	"backup target verify": "Task",
	"backup target remove": "Message",
	"backup now":           "Task",
	"backup list":          "Backups",
	"backup restore":       "Task",
	"backup revert":        "VM",
	"backup delete":        "Message",

	"replica list":     "ListReplica",
	"replica show":     "Replica",
	"replica restore":  "VM",
	"replica takeover": "VM",
	"replica delete":   "Message",
	"replica follow":   "Replica",
	"replica reclaim":  "VM",

	"dr group create": "Group",
	"dr group edit":   "Group",
	"dr group list":   "ListGroup",
	"dr group show":   "Group",
	"dr group delete": "Message",
	"dr check":        "ListCheck",
	"dr planned":      "Failover",
	"dr failback":     "Failover",
	"dr unplanned":    "Failover",
	"dr test":         "Failover",
	"dr points":       "Choices",
	"dr point":        "Failover",
	"dr resolve":      "Failover",
	"dr approve":      "Failover",
	"dr pause":        "Failover",
	"dr resume":       "Failover",
	"dr skip":         "Failover",
	"dr retry":        "Failover",
	"dr list":         "ListFailover",
	"dr show":         "Failover",
	"dr report":       "FailoverReport",
	"dr commit":       "Failover",
	"dr undo":         "Failover",
	"dr cancel":       "Failover",

	"network create":     "Network",
	"network edit":       "Network",
	"network list":       "ListNetwork",
	"network show":       "Network",
	"network delete":     "Message",
	"cluster show":       "Settings",
	"cluster set":        "Settings",
	"ca show":            "CA",
	"ca rotate":          "CA",
	"cluster rotate-key": "GossipKey",
}

// unchecked lists the commands whose output is not compared with the schema here, with the reasons.
var unchecked = map[string]string{
	"replica follow":  "needs another cluster that has taken the machine over; it prints what replica show does",
	"replica reclaim": "the same; it prints what vm show does",
	"dr commit":       "needs another cluster that has given machines away; its output is that of dr show",
	"dr undo":         "the same",
	"dr point":        "the same",
	"dr pause":        "the same",
	"dr resume":       "the same",
	"dr skip":         "the same",
	"dr retry":        "the same",
	"dr approve":      "needs a cluster that is lost; its output is that of dr show",
	"dr resolve":      "needs two clusters that ran a machine; its output is that of dr show",
	"dr test":         "needs a cluster that starts machines; its output is that of dr show",
	"dr unplanned":    "needs a cluster that is lost; its output is that of dr show",
	"dr failback":     "it is dr planned by another name",
	"image fetch":     "nothing is fetched from where a test can serve it; it prints what image upload does",
	"image forget":    "there is no upload that broke; it prints what deletes do",
	"node rebuild":    "a node has to be away, which those of the test never are; it prints what node drain does",
	"login":           "TestLogin does it from afar; it prints what deletes do",
}

// shapeless lists the commands without a schema. They set a node up before there is an API, or pass on the
// output of others.
var shapeless = []string{
	"cert show", "dev down", "dev kill", "dev start", "dev up", "init", "join", "snapshot export", "version", "vm console", "volume export",
	"witness run", "witness token",
}

// own has the types that are not in the API.
var own = map[string]*rule{
	"Message": {
		Type: kinds{"object"}, Additional: &others{}, Required: []string{"message"},
		Properties: map[string]*rule{"message": {Type: kinds{"string"}, About: "a sentence that says what was done"}},
	},
	"UserPassword": {
		Type: kinds{"object"}, Additional: &others{}, Required: []string{"user"},
		Properties: map[string]*rule{
			"user":     {Type: kinds{"string"}},
			"password": {Type: kinds{"string"}, About: "the new one, if it was drawn"},
		},
	},
	"NewUser": {
		Type: kinds{"object"}, Additional: &others{}, Required: []string{"id", "name", "role"},
		Properties: map[string]*rule{
			"id":       {Type: kinds{"string"}},
			"name":     {Type: kinds{"string"}},
			"role":     {Type: kinds{"string"}},
			"password": {Type: kinds{"string"}, About: "the user's password, if it was drawn"},
		},
	},
	"Screenshot": {
		Type: kinds{"object"}, Additional: &others{}, Required: []string{"file", "size_bytes"},
		Properties: map[string]*rule{"file": {Type: kinds{"string"}}, "size_bytes": {Type: kinds{"integer"}}},
	},
}

// document is the part of JSON Schema that docs/cli.schema.json uses.
type document struct {
	Schema     string           `json:"$schema"`
	Title      string           `json:"title"`
	Properties map[string]*rule `json:"properties"` // by command
	Defs       map[string]*rule `json:"$defs"`
}

// A rule is a schema for a value. Unknown keywords are refused, so that none is ignored.
type rule struct {
	Ref        string           `json:"$ref,omitempty"`
	Type       kinds            `json:"type,omitempty"`
	Enum       []any            `json:"enum,omitempty"`
	Required   []string         `json:"required,omitempty"`
	Items      *rule            `json:"items,omitempty"`
	Properties map[string]*rule `json:"properties,omitempty"`
	Additional *others          `json:"additionalProperties,omitempty"`
	Minimum    *float64         `json:"minimum,omitempty"`
	Format     string           `json:"format,omitempty"`
	About      string           `json:"description,omitempty"`
}

// kinds are the permitted types of a value. A single one is a string in JSON.
type kinds []string

func (k *kinds) UnmarshalJSON(text []byte) error {
	if text[0] == '[' {
		return json.Unmarshal(text, (*[]string)(k))
	}
	*k = kinds{""}
	return json.Unmarshal(text, &(*k)[0])
}

func (k kinds) MarshalJSON() ([]byte, error) {
	if len(k) == 1 {
		return json.Marshal(k[0])
	}
	return json.Marshal([]string(k))
}

// others is the rule for additional properties. Nil forbids them; JSON Schema writes that as false.
type others struct{ *rule }

func (o *others) UnmarshalJSON(text []byte) error {
	if string(text) == "false" {
		return nil
	}
	return json.Unmarshal(text, &o.rule)
}

func (o others) MarshalJSON() ([]byte, error) {
	if o.rule == nil {
		return []byte("false"), nil
	}
	return json.Marshal(o.rule)
}

const localRef = "#/$defs/"

func readDocument(t *testing.T) (d document) {
	t.Helper()
	text, err := os.ReadFile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	strictly(t, text, &d)
	return d
}

func strictly(t *testing.T, text []byte, into any) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		t.Fatal(err)
	}
}

// The committed schema agrees with the API's description of the printed objects.
func TestSchemaIsCurrent(t *testing.T) {
	text, err := os.ReadFile(openapiFile)
	if err != nil {
		t.Fatal(err)
	}
	var description struct {
		Components struct {
			Schemas map[string]json.RawMessage `json:"schemas"`
		} `json:"components"`
	}
	if err := json.Unmarshal(text, &description); err != nil {
		t.Fatal(err)
	}
	want := document{
		Schema:     "https://json-schema.org/draft/2020-12/schema",
		Title:      "What drystone COMMAND --json prints, by command",
		Properties: map[string]*rule{},
		Defs:       map[string]*rule{},
	}
	var need func(name string)
	need = func(name string) {
		if want.Defs[name] != nil {
			return
		}
		if own[name] != nil {
			want.Defs[name] = own[name]
			return
		}
		def, ok := description.Components.Schemas[name]
		if !ok {
			t.Fatalf("the API has no object %s", name)
		}
		local := strings.ReplaceAll(string(def), "#/components/schemas/", localRef)
		want.Defs[name] = &rule{}
		strictly(t, []byte(local), want.Defs[name])
		for _, part := range strings.Split(local, localRef)[1:] {
			need(part[:strings.IndexByte(part, '"')])
		}
	}
	for command, name := range printed {
		want.Properties[command] = &rule{Ref: localRef + name}
		need(name)
	}
	text, err = json.MarshalIndent(want, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(schemaFile, append(text, '\n'), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	committed, err := os.ReadFile(schemaFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(committed), string(text)+"\n"); diff != "" {
		t.Errorf("docs/cli.schema.json is not current (go test ./backend/cmd/drystone -update): %s", diff)
	}
}

// commandOf returns the longest name in printed whose words are all among the arguments. A flag may change
// the type of a command's output.
func commandOf(args []string) (command string) {
	for name := range printed {
		words := strings.Fields(name)
		others := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return slices.Contains(args, w) })
		if words[0] == args[0] && len(others) == 0 && len(name) > len(command) {
			command = name
		}
	}
	return command
}

// outputs lists the commands whose output is compared, in an order in which each can succeed.
func outputs(archive, image, dir string) [][]string {
	return [][]string{
		{"volume", "list"},
		{"vm", "list"},
		{"status"},
		{"events"},
		{"audit", "list"},
		{"audit", "verify"},
		{"node", "list"},
		{"node", "show", "n1"},
		{"token", "create"},
		{"token", "list"},
		{"pool", "show"},
		{"disk", "list"},
		{"disk", "list", "--free"},
		{"network", "list", "--bridges"},
		{"disk", "add", "/d/3", "--size", "1G"},
		{"disk", "scrub", "000000000000b"},
		{"disk", "show", "000000000000b"},
		{"task", "list"},
		{"task", "show", "0000000010000"},
		{"task", "cancel", "0000000010000"},
		{"volume", "create", "data", "1G"},
		{"volume", "list"},
		{"volume", "show", "data"},
		{"volume", "resize", "data", "2G"},
		{"volume", "scrub", "data"},
		{"snapshot", "create", "data", "monday"},
		{"snapshot", "list", "data"},
		{"snapshot", "show", "data@monday"},
		{"snapshot", "diff", "data@monday"},
		{"snapshot", "revert", "data@monday"},
		{"volume", "clone", "data@monday", "twin"},
		{"image", "upload", image},
		{"image", "uploads"},
		{"image", "list"},
		{"network", "create", "lan", "--bridge", "br0", "--node", "n2=br7", "--vlan", "20"},
		{"network", "edit", "lan", "--vlan", "21"},
		{"network", "list"},
		{"network", "show", "lan"},
		{"vm", "create", "web", "--disk", "1G", "--nic", "net=lan"},
		{"vm", "edit", "web", "--add-nic", "net=lan,model=e1000"},
		{"vm", "list"},
		{"vm", "snapshot", "web", "tuesday"},
		{"vm", "clone", "web@tuesday", "web2"},
		{"vm", "snapshots", "web"},
		{"vm", "files", "web@tuesday:/etc"},
		{"vm", "files", "web@tuesday", "--disks"},
		{"vm", "files", "get", "web@tuesday:/etc/hosts", filepath.Join(dir, "hosts")},
		{"vm", "revert", "web@tuesday"},
		{"vm", "delete-snapshot", "web@tuesday"},
		{"vm", "delete", "web2", "--yes"},
		{"schedule", "create", "office", "--hourly", "12", "--every", "15=4", "--zone", "Europe/Berlin"},
		{"schedule", "preview", "FREQ=DAILY;BYHOUR=22", "--weekly", "8"},
		{"schedule", "edit", "office", "--name", "home", "--rule", "FREQ=WEEKLY;BYDAY=MO,TH;BYHOUR=22=8"},
		{"schedule", "list"},
		{"vm", "protect", "web", "--schedule", "home"},
		{"schedule", "show", "home"},
		{"vm", "protect", "web", "--none"},
		{"schedule", "delete", "home", "--yes"},
		{"peer", "token"},
		{"peer", "add", "north", "dry1-x"},
		{"peer", "limit", "north", "20M", "--from", "08:00", "--to", "18:00"},
		{"peer", "witness", "north", "witness.example.com", "dry1-x"},
		{"peer", "witness", "north", "none"},
		{"peer", "list"},
		{"peer", "show", "north"},
		{"replica", "list"},
		{"replica", "show", "north/db"},
		{"schedule", "create", "copies", "--hourly", "12"},
		{"vm", "protect", "web", "--schedule", "copies", "--to", "north"},
		{"dr", "group", "create", "shop", "web,stage=2,delay=30s"},
		{"dr", "group", "edit", "shop", "--name", "office"},
		{"dr", "group", "list"},
		{"dr", "group", "show", "office"},
		{"dr", "group", "delete", "office", "--yes"},
		{"vm", "protect", "web", "--none"},
		{"dr", "check", "db"},
		{"dr", "points", "db"},
		{"dr", "planned", "db", "--no-wait", "--key", "monday"},
		{"dr", "list"},
		{"dr", "show", "db"},
		{"dr", "report", "db"},
		{"dr", "cancel", "db"},
		{"replica", "restore", "db@monday", "db2"},
		{"replica", "takeover", "db", "--off", "--yes"},
		{"replica", "delete", "db", "--yes"},
		{"peer", "remove", "north", "--yes"},
		{"backup", "target", "add", "nas", "--folder", "/mnt/nas/drystone"},
		{"backup", "target", "list"},
		{"backup", "target", "edit", "nas", "--access-key", "AK456", "--secret-key-file", image},
		{"backup", "target", "verify", "nas", "--no-wait"},
		{"backup", "now", "web", "--no-wait"},
		{"backup", "list"},
		{"backup", "revert", "web@auto-2026-12-01-0000", "--stop", "--no-wait"},
		{"backup", "restore", "web", "web3", "--no-wait"},
		{"backup", "delete", "web@auto-2026-12-01-0000", "--newest"},
		{"backup", "target", "remove", "nas", "--yes"},
		{"vm", "start", "web"},
		{"vm", "migrate", "web", "n2"},
		{"vm", "show", "web"},
		{"vm", "history", "web"},
		{"vm", "screen", "web", "-o", filepath.Join(dir, "web.png")},
		{"vm", "reset", "web"},
		{"vm", "shutdown", "web"},
		{"vm", "stop", "web"},
		{"vm", "export", "web", "--to", archive},
		{"vm", "import", archive, "--name", "again"},
		{"vm", "delete", "web", "--yes"},
		{"network", "delete", "lan", "--yes"},
		{"snapshot", "delete", "data@monday", "--yes"},
		{"volume", "delete", "data", "--yes"},
		{"node", "reboot", "n2", "--no-wait", "--yes"},
		{"node", "drain", "n2", "--no-wait"},
		{"node", "undrain", "n2", "--no-wait"},
		{"disk", "remove", "000000000000b", "--no-wait"},
		{"node", "remove", "n2", "--yes"},
		{"token", "delete", "abcdefgh"},
	}
}

// ofCluster are the commands about the cluster as a whole.
var ofCluster = [][]string{
	{"cluster", "show"},
	{"cluster", "set", "balance", "off"},
	{"cluster", "rotate-key"},
	{"ca", "rotate"},
	{"ca", "rotate", "--finish"},
	{"ca", "show"},
}

// ofUsers are the commands about users.
var ofUsers = [][]string{
	{"user", "create", "mason"},
	{"user", "list"},
	{"user", "delete", "mason"},
	{"user", "password", "viewer"},
}

// The real output of the commands fits the committed schema.
func TestOutputsFitSchema(t *testing.T) {
	c := newCLI(t)
	schema := readDocument(t)
	archive := filepath.Join(t.TempDir(), "web.tar")
	image := filepath.Join(t.TempDir(), "debian.raw")
	if err := os.WriteFile(image, []byte("image of a disk\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, args := range slices.Concat(outputs(archive, image, t.TempDir()), ofCluster, ofUsers) {
		command := commandOf(args)
		seen[command] = true
		var value any
		if err := json.Unmarshal([]byte(c.ok(t, append(args, "--json")...)), &value); err != nil {
			t.Errorf("%v printed no JSON: %v", args, err)
			continue
		}
		for _, wrong := range schema.fit(schema.Properties[command], value, command) {
			t.Error(wrong)
		}
	}
	for command := range printed {
		if !seen[command] && unchecked[command] == "" {
			t.Errorf("the output of %s was not checked", command)
		}
	}
}

// Every command is in the schema, or is listed as one without a schema.
func TestEveryCommandHasAShape(t *testing.T) {
	var look func(c *cobra.Command, name string)
	look = func(c *cobra.Command, name string) {
		for _, sub := range c.Commands() {
			look(sub, strings.TrimSpace(name+" "+sub.Name()))
		}
		if !c.HasSubCommands() && printed[name] == "" && !slices.Contains(shapeless, name) {
			t.Errorf("%s is not in the schema", name)
		}
	}
	look(newRoot(&app{}), "")
}

// Other tools rely on these names, which the contract lists.
func TestContractFields(t *testing.T) {
	schema := readDocument(t)
	for name, fields := range map[string]string{
		"Volume": "id name size_bytes used_bytes holder generation epoch columns",
		"Column": "members",
		"Member": "disk node state",
		"Disk":   "node state size_bytes used_bytes checksum_errors repaired",
		"Pool":   "size_bytes used_bytes reserve_bytes",
	} {
		for field := range strings.FieldsSeq(fields) {
			if schema.Defs[name].Properties[field] == nil {
				t.Errorf("%s has no %s", name, field)
			}
		}
	}
	states := schema.Defs["Member"].Properties["state"].Enum
	if want := []any{"active", "joining", "stale"}; !cmp.Equal(states, want) {
		t.Errorf("a member's states are %v, want %v", states, want)
	}
}

// fit says where a value breaks a rule.
func (d document) fit(r *rule, v any, at string) (wrong []string) {
	bad := func(format string, args ...any) { wrong = append(wrong, at+": "+fmt.Sprintf(format, args...)) }
	if r.Ref != "" {
		return d.fit(d.Defs[strings.TrimPrefix(r.Ref, localRef)], v, at)
	}
	if len(r.Enum) > 0 && !slices.Contains(r.Enum, v) {
		bad("%v is none of %v", v, r.Enum)
	}
	switch v := v.(type) {
	case map[string]any:
		for _, name := range r.Required {
			if v[name] == nil {
				bad("%s is missing", name)
			}
		}
		for name, value := range v {
			switch p := r.Properties[name]; {
			case p != nil:
				wrong = append(wrong, d.fit(p, value, at+"."+name)...)
			case r.Additional != nil && r.Additional.rule != nil:
				wrong = append(wrong, d.fit(r.Additional.rule, value, at+"."+name)...)
			default:
				bad("%s is not in the schema", name)
			}
		}
	case []any:
		for i, item := range v {
			wrong = append(wrong, d.fit(r.Items, item, fmt.Sprintf("%s[%d]", at, i))...)
		}
	case string:
		if _, err := time.Parse(time.RFC3339, v); r.Format == "date-time" && err != nil {
			bad("%s is no time", v)
		}
	case float64:
		if r.Minimum != nil && v < *r.Minimum || slices.Contains(r.Type, "integer") && v != math.Trunc(v) {
			bad("%v is out of bounds", v)
		}
	}
	if got := typeOf(v); !slices.Contains(r.Type, got) && (got != "number" || !slices.Contains(r.Type, "integer")) {
		bad("%v is no %s", v, strings.Join(r.Type, " or "))
	}
	return wrong
}

func typeOf(v any) string {
	switch v.(type) {
	case map[string]any:
		return "object"
	case []any:
		return "array"
	case string:
		return "string"
	case bool:
		return "boolean"
	case float64:
		return "number"
	}
	return "null"
}
