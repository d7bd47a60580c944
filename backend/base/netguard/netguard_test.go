package netguard

import (
	"net/netip"
	"testing"

	"drystone.example/drystone/backend/model"
)

// A server may be in a public or a private network, but not on a node, nor at an address that only the node reaches.
func TestOutside(t *testing.T) {
	servers := Outside([]model.Node{{Address: "10.0.0.1"}, {Address: "fd00::2"}}, netip.MustParseAddr("192.168.7.2"))
	development := Outside([]model.Node{{Address: "127.0.5.1"}})
	for address, want := range map[string][2]bool{
		"1.1.1.1": {true, true}, "fd00::9": {true, true}, "64:ff9b::1.1.1.1": {true, true},
		"10.0.0.1": {false, true}, "fd00::2": {false, true}, "192.168.7.2": {false, true}, "64:ff9b::10.0.0.1": {false, true},
		"127.0.6.1": {false, true}, "::1": {}, "127.0.5.1": {},
		"0.0.0.0": {}, "::": {}, "224.0.0.1": {}, "169.254.169.254": {}, "fe80::1": {}, "fd00:ec2::254": {}, "2002:a00:1::": {},
	} {
		a := netip.MustParseAddr(address)
		if got := [2]bool{servers(a) == nil, development(a) == nil}; got != want {
			t.Errorf("%s is allowed for a cluster of servers, and for one for development: %v, want %v", address, got, want)
		}
	}
	for _, a := range Own() {
		if servers(a) == nil {
			t.Errorf("%s is allowed, an address of this computer", a)
		}
	}
}
