package api_test

import (
	"strings"
	"testing"

	"drystone.example/drystone/backend/api/apitest"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/model"
)

// If the nodes of a new peer do not answer, for example behind address translation, the user learns it at once.
func TestPeerBehindNAT(t *testing.T) {
	r := apitest.New(t)
	r.Upgrade(t)
	p, err := r.As(t, model.Admin).AddPeer(t.Context(), schema.PeerSpec{Address: "north", Token: "dry1-x"})
	if err != nil || !strings.Contains(p.Problem, "north:8443") {
		t.Errorf("AddPeer = %+v, %v", p, err)
	}
}
