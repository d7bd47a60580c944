package replica

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"

	"drystone.example/drystone/backend/agent/images"
	"drystone.example/drystone/backend/model"
)

const (
	// maxFile is the largest boot file, as in images.Files.
	maxFile = 256 << 20
	// waitingMost is how many boot files of one peer a node accepts that no copy needs yet.
	waitingMost = 16
)

// waitingFiles has the boot files that each peer sends or has sent to this node, until a copy needs them or they are deleted.
type waitingFiles struct {
	mu sync.Mutex // guards by and its files; only the folder of the files is read while it is held
	by map[model.ClusterID][]*waitingFile
}

type waitingFile struct {
	digest  string
	arrived bool
}

// admit counts another file of a peer, or refuses it. waits reports whether a file is there and no copy needs it. The caller
// calls ended when the upload has ended.
func (w *waitingFiles) admit(peer model.ClusterID, digest string, waits func(digest string) bool) (ended func(), err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.by == nil {
		w.by = map[model.ClusterID][]*waitingFile{}
	}
	w.by[peer] = slices.DeleteFunc(w.by[peer], func(f *waitingFile) bool { return f.arrived && !waits(f.digest) })
	if len(w.by[peer]) >= waitingMost {
		return nil, model.Errorf(model.NoSpace,
			"the other cluster has %d boot files whose machines have not arrived; it takes more when they have, or after a day", waitingMost)
	}
	f := &waitingFile{digest: digest}
	w.by[peer] = append(w.by[peer], f)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		f.arrived = true
	}, nil
}

// file stores a boot file. It accepts only files that a machine under transfer needs.
func (r *Receiver) file(ctx context.Context, peer model.Peer, req *http.Request) error {
	id, err := model.ParseID[model.VMID](req.PathValue("vm"))
	if err != nil {
		return err
	}
	s := r.session(id)
	s.turn.RLock()
	digest, wanted := req.PathValue("digest"), s.peer == peer.ID && !s.ended
	wanted = wanted && slices.Contains(r.missingFiles(s.hello.Machine), digest)
	s.turn.RUnlock()
	if !wanted {
		return model.Errorf(model.Denied, "no machine that is being copied needs the file %.12s", digest)
	}
	needed := images.NeededFiles(r.Meta.Local())
	ended, err := r.waiting.admit(peer.ID, digest, func(digest string) bool {
		_, is := needed[digest]
		return !is && r.Agent.Images.HasFile(digest)
	})
	if err != nil {
		return err
	}
	defer ended()
	_, err = r.Agent.Images.PutPeersFile(ctx, digest, io.LimitReader(req.Body, maxFile+1))
	return err
}

// missingFiles returns the boot files of a machine that this node does not have. It keeps the others for another day.
func (r *Receiver) missingFiles(vm model.VM) (list []string) {
	for _, f := range vm.BootFiles() {
		if !r.Agent.Images.NeedFile(f.SHA256) {
			list = append(list, f.SHA256)
		}
	}
	return list
}
