// Package netguard decides which addresses a node may connect to, if a user, a peer or a guest has chosen the address.
//
// A Check runs when the connection is made, after the name was resolved. So it also holds if a name resolves to another
// address the second time.
package netguard

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"drystone.example/drystone/backend/model"
)

// A Check returns why no connection may be made to an address, or nil.
type Check func(netip.Addr) error

// Control returns a function for net.Dialer.Control that refuses an address unless it passes all checks.
func Control(checks ...Check) func(network, address string, _ syscall.RawConn) error {
	return func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return fmt.Errorf("read address: %w", err)
		}
		for _, check := range checks {
			if err := check(to.Addr().Unmap().WithZone("")); err != nil {
				return err
			}
		}
		return nil
	}
}

// credentials has the addresses outside the link-local range at which clouds give machines their credentials.
var credentials = []netip.Addr{
	netip.MustParseAddr("fd00:ec2::254"),   // Amazon
	netip.MustParseAddr("fd20:ce::254"),    // Google
	netip.MustParseAddr("168.63.129.16"),   // Azure
	netip.MustParseAddr("100.100.100.200"), // Alibaba
	netip.MustParseAddr("192.0.0.192"),     // Oracle
}

// Outside returns the Check for a server outside the cluster, in a public or a private network. It refuses the addresses
// of the nodes, all addresses of this computer, and those at which clouds give machines their credentials. more has further
// addresses of the nodes.
//
// The nodes of a cluster for development have loopback addresses. Their peers and servers are on the same computer, so they
// may use its other addresses.
func Outside(nodes []model.Node, more ...netip.Addr) Check {
	return outside(nodes, func(a netip.Addr) bool { return slices.Contains(more, a) || slices.Contains(Own(), a) })
}

// OutsideOfRecord is like Outside, but knows only the addresses of the nodes that the record names.
func OutsideOfRecord(nodes []model.Node) Check {
	return outside(nodes, func(netip.Addr) bool { return false })
}

func outside(nodes []model.Node, alsoOwn func(netip.Addr) bool) Check {
	var own []netip.Addr
	for _, n := range nodes {
		if a, err := netip.ParseAddr(n.Address); err == nil {
			own = append(own, a.Unmap())
		}
	}
	development := !slices.ContainsFunc(own, func(a netip.Addr) bool { return !a.IsLoopback() })
	return func(a netip.Addr) error {
		a = Destination(a)
		switch {
		case slices.Contains(own, a), !development && (a.IsLoopback() || alsoOwn(a)):
			return model.Errorf(model.Denied, "the address %s belongs to a node of this cluster", a)
		case !a.IsGlobalUnicast() && !a.IsLoopback(), Translated(a), slices.Contains(credentials, a):
			return model.Errorf(model.Denied, "%s cannot be the address of a server", a)
		}
		return nil
	}
}

// Own returns the addresses at which other computers may reach this one. It returns none if they cannot be listed.
func Own() (list []netip.Addr) {
	all, _ := net.InterfaceAddrs()
	for _, one := range all {
		if p, err := netip.ParsePrefix(one.String()); err == nil && p.Addr().IsGlobalUnicast() {
			list = append(list, p.Addr().Unmap())
		}
	}
	return list
}

// nat64 has the addresses by which a network with only IPv6 reaches IPv4 addresses (RFC 6052).
var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// Destination returns the IPv4 address that an address of nat64 leads to. It returns other addresses as they are.
func Destination(a netip.Addr) netip.Addr {
	if !nat64.Contains(a) {
		return a
	}
	all := a.As16()
	return netip.AddrFrom4([4]byte(all[12:]))
}

// translated has other networks of IPv6 whose addresses contain an IPv4 address.
var translated = []netip.Prefix{
	netip.MustParsePrefix("64:ff9b:1::/48"),
	netip.MustParsePrefix("2002::/16"),
	netip.MustParsePrefix("2001::/32"),
	netip.MustParsePrefix("::/96"),
}

// Translated reports whether an IPv6 address stands for an IPv4 address that Destination does not know.
func Translated(a netip.Addr) bool {
	return slices.ContainsFunc(translated, func(p netip.Prefix) bool { return p.Contains(a) })
}
