package witness

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"

	"drystone.example/drystone/backend/base/netguard"
	"drystone.example/drystone/backend/cluster/pki"
	"drystone.example/drystone/backend/model"
)

// A report is what a cluster sends to the witness: its machines and their terms.
type report struct {
	Cluster  model.ClusterID `json:"cluster"`
	Machines []model.Taken   `json:"machines"` // machines of this cluster; a term is zero if the machine never changed its cluster
}

// An Answer is what the witness replies to a report.
type Answer struct {
	Taken []model.Taken   `json:"taken"`          // machines of the report that the other cluster has taken over
	Other model.ClusterID `json:"other,omitzero"` // the other cluster of the pair; zero: it has not used the token yet
}

// A problem is the answer to a request that was refused.
type problem struct {
	Code model.Code `json:"code"`
	Text string     `json:"text"`
}

// Ask tells a witness the terms of this cluster's machines, and returns which of them the peer has taken
// over. The address of the witness must pass the checks.
func Ask(ctx context.Context, w model.Witness, self model.ClusterID, machines []model.Taken, checks ...netguard.Check,
) (a Answer, err error) {
	token, err := pki.ParseToken(w.Token.Reveal())
	if err != nil {
		return a, err
	}
	text, err := json.Marshal(report{Cluster: self, Machines: machines})
	if err != nil {
		return a, fmt.Errorf("encode the terms: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+w.Address+path, bytes.NewReader(text))
	if err != nil {
		return a, model.Errorf(model.Invalid, "the address of the witness is not valid")
	}
	req.SetBasicAuth(token.ID, token.Secret.Reveal())
	dialer := net.Dialer{Control: netguard.Control(checks...)}
	client := http.Client{
		Transport:     &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: pki.JoinerTLS(token.Fingerprint), DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		return a, model.Errorf(model.Unavailable, "the witness does not answer at %s: %w", w.Address, model.WithoutAddress(err))
	}
	defer resp.Body.Close()
	in := json.NewDecoder(io.LimitReader(resp.Body, maxBody))
	if resp.StatusCode != http.StatusOK {
		var p problem
		if err := in.Decode(&p); err != nil || p.Code == "" {
			return a, model.Errorf(model.Unavailable, "the witness answered %s", resp.Status)
		}
		return a, &model.Error{Code: p.Code, Text: model.Legible(p.Text)}
	}
	if err := in.Decode(&a); err != nil {
		return a, model.Errorf(model.Unavailable, "the answer of the witness is incomplete: %w", err)
	}
	if a.Other != 0 && a.Other != w.Peer {
		return Answer{}, model.Errorf(model.Conflict, "another pair of clusters uses this token of the witness; make one for this pair, with: drystone witness token")
	}
	return a, nil
}
