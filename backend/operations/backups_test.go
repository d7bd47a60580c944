package operations

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/model"
	"drystone.example/drystone/backend/node/config"
)

// A folder for backups must be directly in a folder that the node's configuration names, as for exports.
func TestBackupFolder(t *testing.T) {
	dir := t.TempDir()
	s := &Service{Config: Config{Node: config.Node{Name: "node1", ExportDirs: []string{dir}}}}
	for folder, want := range map[string]model.Code{
		dir + "/backups":      "",
		dir:                   model.Denied,
		dir + "/a/b":          model.Denied,
		"/etc/drystone":       model.Denied,
		dir + "/.hidden":      model.Invalid,
		dir + "/with a space": model.Invalid,
	} {
		store, err := s.openStore(t.Context(), model.BackupTarget{Folder: folder}, true)
		if model.CodeOf(err) != want {
			t.Errorf("%s: got %v, want %q", folder, err, want)
		}
		if err == nil && store.Close() != nil {
			t.Errorf("%s is not closed", folder)
		}
	}
}

// Only a bucket has an access key.
func TestFolderHasNoAccessKey(t *testing.T) {
	change := schema.BackupTargetChange{AccessKey: "AK456", SecretKey: "secret"}
	if _, err := new(Service).ChangeBackupTarget(t.Context(), model.System, model.BackupTarget{Name: "nas", Folder: "/mnt/nas"}, change); model.CodeOf(err) != model.Invalid {
		t.Errorf("got %v, want %s", err, model.Invalid)
	}
}

// A share that is in the fstab, but not mounted, is found. A folder elsewhere needs no mount.
func TestMissingMount(t *testing.T) {
	const fstab = `# <file system> <mount point> <type> <options>
UUID=1 / ext4 errors=remount-ro 0 1
UUID=2 none swap sw 0 0
nas:/one /mnt/nas nfs nofail 0 0
nas:/two /mnt/my\040nas/ nfs nofail 0 0
`
	const system, nas = "21 1 8:1 / / rw - ext4 /dev/sda1 rw\n", "40 21 0:50 / /mnt/nas rw - nfs nas:/one rw\n41 21 0:51 / /mnt/my\\040nas rw - nfs nas:/two rw\n"
	for _, c := range []struct{ mounts, folder, want string }{
		{system, "/mnt/nas/drystone", "/mnt/nas"},
		{system, "/mnt/my nas/a/drystone", "/mnt/my nas"},
		{system, "/mnt/nas2/drystone", ""},
		{system, "/srv/drystone", ""},
		{system + nas, "/mnt/nas/drystone", ""},
		{system + nas, "/mnt/my nas/a/drystone", ""},
	} {
		if got := missingMount(fstab, c.mounts, c.folder); got != c.want {
			t.Errorf("%s with the mounts %q: %q is missing, want %q", c.folder, c.mounts, got, c.want)
		}
	}
}

// A backup server may be in a public or a private network. It may be neither a member of this cluster,
// nor at an address that only the node itself reaches.
func TestBackupServer(t *testing.T) {
	members := []model.Node{{ID: 1, Address: "10.0.0.1"}, {ID: 2, Address: "fd00::2"}}
	for address, want := range map[string]model.Code{
		"10.0.0.9": "", "192.168.1.5": "", "1.1.1.1": "", "fd00::9": "", "64:ff9b::1.1.1.1": "",
		"10.0.0.1": model.Denied, "fd00::2": model.Denied, "127.0.0.1": model.Denied, "::1": model.Denied, "0.0.0.0": model.Denied,
		"169.254.169.254": model.Denied, "fe80::1": model.Denied, "64:ff9b::a9fe:a9fe": model.Denied, "64:ff9b::10.0.0.1": model.Denied, "64:ff9b:1::1.1.1.1": model.Denied, "224.0.0.1": model.Denied,
		"192.168.7.2": model.Denied, "fd00:ec2::254": model.Denied, "100.100.100.200": model.Denied,
	} {
		if err := backupServer(netip.MustParseAddr(address), members, netip.MustParseAddr("192.168.7.2")); model.CodeOf(err) != want {
			t.Errorf("%s: got %v, want %q", address, err, want)
		}
	}
}

// A guest that claims the address of a node does not count as ready because the node answers.
func TestProbeAvoidsNodes(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	at := netip.MustParseAddrPort(l.Addr().String())
	vm, heard := model.VM{NICs: []model.NIC{{MAC: "52:54:00:00:00:01"}}}, map[model.MAC]netip.Addr{"52:54:00:00:00:01": at.Addr()}
	for node, ready := range map[string]bool{"127.0.0.1": false, "127.0.0.2": true} {
		err := probePort(t.Context(), vm, model.Probe(fmt.Sprintf("tcp:%d", at.Port())), heard, netguard.Outside([]model.Node{{Address: node}}))
		if (err == nil) != ready {
			t.Errorf("beside a node at %s: %v", node, err)
		}
	}
}
