package schedule

import "testing"

// The zone of a node is found in all the forms in which systems name it.
func TestZoneNamed(t *testing.T) {
	for name, want := range map[string]string{
		"/usr/share/zoneinfo/Europe/Berlin": "Europe/Berlin", "../usr/share/zoneinfo/Etc/UTC": "UTC", ":Asia/Tokyo": "Asia/Tokyo",
		"/usr/share/zoneinfo/posix/US/Eastern": "US/Eastern", "": "", "CET-1CEST,M3.5.0,M10.5.0/3": "", ":/etc/localtime": "", "Local": "",
	} {
		if got := zoneNamed(name); got != want {
			t.Errorf("%q names the zone %q, want %q", name, got, want)
		}
	}
}
