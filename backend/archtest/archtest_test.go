// Package archtest holds the tests that read the code instead of running it.
package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const root = "drystone.example/drystone/backend/"

// folders are the parts of the backend, from the bottom to the top. A package imports none of a higher folder.
var folders = strings.Fields("model base cluster block guest transfer metrics auth agent api client node/config " +
	"membership protection operations node dev cmd archtest sim")

// folderOf returns the position of a package's folder in folders.
func folderOf(name string) int {
	if i := slices.Index(folders, name); i >= 0 {
		return i
	}
	first, _, _ := strings.Cut(name, "/")
	return slices.Index(folders, first)
}

// allowed is the architecture (docs/ARCHITECTURE.md). A package may import only the packages on its line. A package
// without a line fails the test, and so does a line without a package. A test may import the same, and the packages in
// testsAlso.
var allowed = map[string]string{
	"model": "",

	"base/atomicfile": "",
	"base/compactor":  "",
	"base/must":       "",
	"base/press":      "",
	"base/sock":       "",
	"base/charset":    "model",
	"base/iobuf":      "base/must",
	"base/netguard":   "model",
	"base/proc":       "model",
	"base/unixsock":   "model",
	"base/uring":      "base/iobuf base/must",

	"cluster/meta/command": "model",
	"cluster/meta/raftlog": "model base/compactor base/must",
	"cluster/pki":          "model base/atomicfile base/must",
	"cluster/placement":    "model",
	"cluster/schedule":     "model",
	"cluster/meta/state":   "model base/must cluster/meta/command",
	"cluster/wire":         "model base/must base/sock cluster/pki",
	"cluster/gossip":       "model base/must cluster/wire",
	"cluster/meta":         "model base/must cluster/meta/command cluster/meta/raftlog cluster/meta/state cluster/wire",
	"cluster/safety":       "model cluster/meta/state cluster/placement",
	"cluster/control":      "model base/must cluster/gossip cluster/meta cluster/meta/command cluster/meta/state cluster/pki cluster/placement cluster/safety cluster/schedule cluster/wire",

	"block/layout": "model base/must",
	"block/disk":   "model base/atomicfile base/compactor base/iobuf base/must base/uring block/layout",
	"block/device": "model block/disk",
	"block/server": "model base/iobuf base/must base/sock cluster/wire block/disk block/layout",
	"block/volume": "model base/iobuf base/must cluster/placement block/disk block/layout",

	"guest/throttle":       "",
	"guest/bridge":         "model",
	"guest/console":        "model",
	"guest/guestfs/inside": "model",
	"guest/cidata":         "model base/charset base/must",
	"guest/guard":          "model base/must base/proc base/unixsock",
	"guest/guestfs":        "model base/proc guest/guestfs/inside",
	"guest/nbd":            "model base/iobuf base/must base/sock base/unixsock guest/throttle",
	"guest/vhost":          "model base/iobuf base/must base/unixsock guest/throttle",
	"guest/virt":           "model base/must base/proc",
	"guest/tpm":            "model base/must base/proc base/unixsock guest/nbd",

	"transfer/fetch":     "model base/netguard",
	"transfer/imagefile": "model",
	"transfer/shelf":     "model",
	"transfer/smb":       "model",
	"transfer/spool":     "model base/atomicfile",
	"transfer/bundle":    "model transfer/imagefile",

	"metrics/ringfile": "",
	"metrics":          "model base/must metrics/ringfile",

	"auth": "model",

	"agent/local":   "model base/netguard cluster/meta cluster/meta/state cluster/placement cluster/wire block/volume metrics",
	"agent/disks":   "model cluster/meta cluster/meta/command cluster/meta/state cluster/wire block/device block/disk block/server metrics agent/local",
	"agent/volumes": "model base/iobuf cluster/meta/command cluster/meta/state cluster/placement cluster/wire block/disk block/layout block/volume agent/disks agent/local",
	"agent/exports": "model base/iobuf base/unixsock cluster/meta/state block/volume guest/nbd guest/throttle guest/vhost guest/virt metrics agent/local agent/volumes",
	"agent/images":  "model cluster/meta/state cluster/wire transfer/bundle transfer/imagefile agent/exports agent/local agent/volumes",
	"agent/guests":  "model base/iobuf base/proc base/unixsock cluster/meta/command cluster/meta/state cluster/placement cluster/wire block/volume guest/bridge guest/cidata guest/console guest/guard guest/throttle guest/tpm guest/virt metrics agent/exports agent/images agent/local agent/volumes",
	"agent":         "model metrics agent/disks agent/exports agent/guests agent/images agent/local agent/volumes",

	"api/schema": "model",
	"api":        "model base/charset base/must base/press base/unixsock cluster/meta/command cluster/meta/state cluster/schedule guest/cidata guest/console transfer/fetch transfer/shelf transfer/smb transfer/spool metrics auth api/schema",

	"client":      "model base/netguard base/charset cluster/pki api/schema",
	"node/config": "model base/atomicfile block/disk guest/virt",
	"membership":  "model base/atomicfile base/must cluster/gossip cluster/meta cluster/meta/command cluster/meta/state cluster/pki cluster/wire guest/virt auth api/schema client node/config",

	"protection/depot":    "model base/netguard base/iobuf",
	"protection/witness":  "model base/netguard base/atomicfile cluster/pki",
	"protection/outbox":   "model cluster/meta/state",
	"protection/backup":   "model base/iobuf cluster/meta cluster/meta/command cluster/meta/state cluster/schedule block/volume agent agent/guests agent/local agent/volumes protection/depot protection/outbox",
	"protection/replica":  "model base/netguard base/iobuf cluster/meta cluster/meta/command cluster/meta/state block/volume agent agent/images agent/local agent/volumes protection/outbox",
	"protection/failover": "model base/netguard cluster/meta cluster/meta/command cluster/meta/state cluster/placement agent/local protection/replica protection/witness",
	"protection/pairing":  "model base/netguard cluster/meta cluster/meta/command cluster/meta/state cluster/pki api/schema client node/config protection/failover protection/replica",

	"operations": "model base/netguard base/atomicfile cluster/control cluster/meta cluster/meta/command cluster/meta/state cluster/placement cluster/safety cluster/wire block/volume guest/cidata guest/console guest/guestfs guest/virt transfer/bundle transfer/smb agent agent/disks agent/exports agent/guests agent/images agent/local agent/volumes api api/schema node/config protection/backup protection/depot protection/failover protection/replica",
	"node":       "*",

	"dev/libvirtd": "model base/atomicfile base/proc",
	"dev":          "model base/atomicfile base/proc cluster/placement guest/guard guest/virt api/schema client node/config membership dev/libvirtd",

	"cmd/drystone":  "model base/atomicfile base/charset base/must cluster/pki guest/bridge guest/cidata guest/virt transfer/bundle transfer/imagefile api/schema client node/config membership protection/witness dev",
	"cmd/drystoned": "model base/unixsock guest/guard guest/guestfs/inside guest/tpm node/config node",

	"archtest": "",
	"sim":      "",
}

// testsAlso names what the tests of a package may import beyond its line.
var testsAlso = map[string]string{
	"api":           "client cluster/pki",
	"cmd/drystone":  "api",
	"guest/tpm":     "base/iobuf",
	"guest/guestfs": "guest/nbd base/iobuf",
	"agent/local":   "cluster/meta/command",
	"agent/volumes": "block/server",
	"agent/images":  "cluster/meta/command",
	"agent/guests":  "agent/disks block/server guest/nbd guest/vhost",

	"protection/failover": "cluster/wire",
	"protection/pairing":  "agent/local cluster/wire",

	"sim": "agent agent/local agent/disks agent/volumes agent/exports agent/images block/volume block/server block/device block/disk cluster/meta cluster/meta/command cluster/meta/state cluster/wire base/iobuf model",
}

// owners names the packages that may import an outside dependency.
var owners = map[string]string{
	"github.com/hashicorp/raft":           "cluster/meta cluster/meta/raftlog",
	"github.com/hashicorp/serf/serf":      "cluster/gossip",
	"github.com/teambition/rrule-go":      "cluster/schedule",
	"github.com/hashicorp/memberlist":     "cluster/gossip",
	"github.com/digitalocean/go-libvirt":  "guest/virt",
	"libvirt.org/go/libvirtxml":           "guest/virt",
	"github.com/cockroachdb/pebble/v2":    "base/compactor block/disk cluster/meta/raftlog",
	"modernc.org/sqlite":                  "cluster/meta/state",
	"database/sql":                        "cluster/meta/state",
	"github.com/danielgtaylor/huma/v2":    "api",
	"github.com/gorilla/websocket":        "api client",
	"github.com/spf13/cobra":              "cmd/drystone cmd/drystoned",
	"github.com/schollz/progressbar/v3":   "cmd/drystone",
	"github.com/shirou/gopsutil/v4/cpu":   "metrics",
	"github.com/shirou/gopsutil/v4/mem":   "metrics",
	"github.com/shirou/gopsutil/v4/net":   "metrics",
	"github.com/shirou/gopsutil/v4/disk":  "metrics",
	"github.com/shirou/gopsutil/v4/host":  "metrics",
	"github.com/klauspost/compress/zstd":  "protection/replica protection/depot",
	"github.com/minio/minio-go/v7":        "protection/depot",
	"www.velocidex.com/golang/regparser":  "guest/guestfs/inside",
	"golang.org/x/crypto/argon2":          "auth",
	"github.com/cloudsoda/go-smb2":        "transfer/smb",
	"crypto/tls":                          "cluster/pki cluster/wire api client node protection/replica protection/depot",
	"crypto/x509":                         "cluster/pki cluster/wire api client membership protection/depot cmd/drystone",
	"github.com/wailsapp/wails/v2":        "",
	"github.com/zalando/go-keyring":       "",
	"filippo.io/age":                      "",
	"github.com/stretchr/testify/require": "",
}

// base is the package a directory belongs to for the table: its test helpers
// (block/disk/disktest) follow the line of the package they help.
func base(dir string) (name string, helper bool) {
	if parent, last := path.Split(dir); strings.HasSuffix(last, "test") && last != "archtest" {
		return strings.TrimSuffix(parent, "/"), true
	}
	return dir, false
}

func TestImports(t *testing.T) {
	seen := map[string]bool{}
	walk := func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path.Ext(file) != ".go" {
			return err
		}
		dir, err := filepath.Rel("..", filepath.Dir(file))
		if err != nil {
			return err
		}
		name, helper := base(dir)
		line, known := allowed[name]
		if !known && !seen[name] {
			t.Errorf("%s has no line in the table; decide where it belongs", name)
		}
		seen[name] = true
		test := helper || strings.HasSuffix(file, "_test.go")
		checkFile(t, file, name, line, test)
		return nil
	}
	if err := filepath.WalkDir("..", walk); err != nil {
		t.Fatal(err)
	}
	for name := range allowed {
		if !seen[name] {
			t.Errorf("%s has a line but no package", name)
		}
	}
}

// No line allows an import of a higher folder.
func TestFolders(t *testing.T) {
	for name, line := range allowed {
		if folderOf(name) < 0 {
			t.Errorf("the folder of %s has no place in the order", name)
		}
		for dep := range strings.FieldsSeq(line) {
			if dep != "*" && folderOf(dep) > folderOf(name) {
				t.Errorf("%s may import %s, which is higher", name, dep)
			}
		}
	}
}

func checkFile(t *testing.T, file, name, line string, test bool) {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if err != nil {
		t.Error(err)
		return
	}
	may := strings.Fields(line)
	if test {
		may = append(may, strings.Fields(testsAlso[name])...)
	}
	for _, spec := range f.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Error(err)
			continue
		}
		if o, guarded := owners[imp]; guarded && !test && !slices.Contains(strings.Fields(o), name) {
			t.Errorf("%s imports %s, which belongs to %q", file, imp, o)
		}
		dep, ours := strings.CutPrefix(imp, root)
		if !ours {
			continue
		}
		dep, helper := base(dep)
		if helper && !test {
			t.Errorf("%s imports %s, which is for tests", file, imp)
		}
		if dep != name && line != "*" && !slices.Contains(may, dep) {
			t.Errorf("%s imports %s, which its line does not allow", file, dep)
		}
	}
}

// goFiles lists the Go files of the whole repository that people wrote.
func goFiles(t *testing.T) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir("../..", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if n := d.Name(); d.IsDir() && (n == "node_modules" || n == ".git" || n == "bin" || n == "wailsjs" || n == "dist") {
			return filepath.SkipDir
		}
		if !d.IsDir() && path.Ext(file) == ".go" {
			out = append(out, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// No file is over 800 lines, no function over 70. A test may be longer: its table
// is data.
func TestSize(t *testing.T) {
	const fileMax = 800
	for _, file := range goFiles(t) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Error(err)
			continue
		}
		if n := fset.Position(f.End()).Line; n > fileMax {
			t.Errorf("%s has %d lines, over %d", file, n, fileMax)
		}
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			funcMax := 70
			if strings.HasSuffix(file, "_test.go") {
				funcMax = 125
			}
			from, to := fset.Position(fn.Pos()).Line, fset.Position(fn.End()).Line
			if n := to - from + 1; n > funcMax {
				t.Errorf("%s: %s has %d lines, over %d", fset.Position(fn.Pos()), fn.Name.Name, n, funcMax)
			}
		}
	}
}

// Every package says what it is, once.
func TestPackageComment(t *testing.T) {
	docs := map[string]int{}
	for _, file := range goFiles(t) {
		dir := filepath.Dir(file)
		if _, known := docs[dir]; !known {
			docs[dir] = 0
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.PackageClauseOnly)
		if err != nil {
			t.Error(err)
			continue
		}
		if f.Doc != nil {
			docs[dir]++
		}
	}
	for dir, n := range docs {
		if n != 1 {
			t.Errorf("%s has %d package comments, want one", dir, n)
		}
	}
}
