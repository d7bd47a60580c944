package pki

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"time"

	"drystone.example/drystone/backend/model"
)

// peerHello is a protocol (ALPN) that a node of another cluster offers. Because of it, the port of the web page and the
// API asks the node for a certificate. A browser is never asked for one.
const peerHello = "drystone-peer/1"

// WebWithPeers is Web, and also accepts the certificates of nodes of paired clusters. roots returns the roots
// of a cluster in PEM; empty: the cluster is not paired. Requests of a peer have a verified certificate,
// those of people have none.
//
// Invariant: the roots of a peer are trusted here and nowhere else. If the node port trusted them, another
// cluster could issue itself a node of this one.
func (k *Keeper) WebWithPeers(roots func(model.ClusterID) string) *tls.Config {
	peers := &tls.Config{
		MinVersion:             tls.VersionTLS13,
		NextProtos:             []string{"http/1.1"},
		ClientAuth:             tls.RequireAnyClientCert, // VerifyConnection does the rest
		SessionTicketsDisabled: true,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &k.state.Load().node, nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			claimed, err := PeerIdentity(tls.ConnectionState{HandshakeComplete: true, PeerCertificates: cs.PeerCertificates})
			if err != nil {
				return err
			}
			return verifyOther(cs, claimed.Cluster, roots(claimed.Cluster), x509.ExtKeyUsageClientAuth)
		},
		DynamicRecordSizingDisabled: true,
	}
	web := k.Web()
	web.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.SupportedProtos, peerHello) {
			return peers, nil
		}
		return nil, nil //nolint:nilnil // the configuration for people
	}
	return web
}

// PeerClient returns the configuration for a connection to a node of a paired cluster, whose roots are given in PEM.
func (k *Keeper) PeerClient(cluster model.ClusterID, roots string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{peerHello, "http/1.1"},
		// Names prove nothing here: VerifyConnection checks the chain by the peer's roots.
		InsecureSkipVerify: true, //nolint:gosec // see above
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &k.state.Load().node, nil
		},
		VerifyConnection: func(cs tls.ConnectionState) error {
			return verifyOther(cs, cluster, roots, x509.ExtKeyUsageServerAuth)
		},
		DynamicRecordSizingDisabled: true,
	}
}

// verifyOther verifies a certificate by the roots of another cluster.
func verifyOther(cs tls.ConnectionState, cluster model.ClusterID, rootsPEM string, usage x509.ExtKeyUsage) error {
	if rootsPEM == "" {
		return model.Errorf(model.Denied, "the cluster %s is not paired with this one", cluster)
	}
	roots, err := parseChain([]byte(rootsPEM))
	if err != nil {
		return err
	}
	got, err := verify(cs.PeerCertificates, roots, usage, time.Time{})
	if err != nil {
		return err
	}
	if got.Cluster != cluster {
		return model.Errorf(model.Denied, "a node of the cluster %s answered in place of %s", got.Cluster, cluster)
	}
	return nil
}

// Follows reports whether other roots of a paired cluster can replace the known ones: each is known, or a known one vouches
// for it by the certificates that a node has shown. Without this check, one node of that cluster could replace its authority.
func Follows(cs tls.ConnectionState, knownPEM, rootsPEM string) bool {
	known, err := parseChain([]byte(knownPEM))
	if err != nil {
		return false
	}
	roots, err := parseChain([]byte(rootsPEM))
	if err != nil || len(roots) == 0 {
		return false
	}
	accepted := acceptedRoots(known, cs.PeerCertificates)
	return !slices.ContainsFunc(roots, func(r *x509.Certificate) bool { return !hasKey(accepted, r) })
}
