package device

import (
	"testing"

	"drystone.example/drystone/backend/model"
)

// A device that is too small or too large for a disk is refused before anything is written to it.
func TestSizes(t *testing.T) {
	for size, good := range map[model.Bytes]bool{200 << 20: false, 300 << 20: true, 256 << 40: true, 260 << 40: false} {
		if _, err := layOut(size, 512); (err == nil) != good {
			t.Errorf("a device of %d bytes: %v", size, err)
		}
	}
}

// A device is free until it is used, whether it holds data or not.
func TestFree(t *testing.T) {
	path, dir := newDevice(t), t.TempDir()
	sys := look(t, path).sys
	if d, ok := free(t.Context(), sys); !ok || d.Path != path || d.Size == 0 || d.Holds != "" {
		t.Errorf("an empty device: %+v, free: %t", d, ok)
	}
	run(t, "mkfs.ext4", "-q", path)
	if d, ok := free(t.Context(), sys); !ok || d.Holds != "ext4" {
		t.Errorf("a device with a file system: %+v, free: %t", d, ok)
	}
	run(t, "mount", path, dir)
	defer run(t, "umount", dir)
	if d, ok := free(t.Context(), sys); ok {
		t.Errorf("a mounted device is listed as free: %+v", d)
	}
}
