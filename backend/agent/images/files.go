package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"drystone.example/drystone/backend/agent/local"
	"drystone.example/drystone/backend/cluster/wire"
	"drystone.example/drystone/backend/model"
)

// maxFile bounds a boot file.
const maxFile = model.Bytes(256 << 20)

// fileProto is the stream for fetching boot files from other nodes. A request is the file's digest in hex. The answer
// is the content of the file, and ends with the stream.
const fileProto = "file"

// Files keeps small files (kernels, initial RAM disks) by their digest in one folder of the node. Each file there is
// complete and has the right content.
type Files struct {
	dir  string
	room func(dir string) (model.Bytes, error)
}

// NewFiles returns the files in a folder, which is made when the first file is stored. room returns how much may be written
// there.
func NewFiles(dir string, room func(dir string) (model.Bytes, error)) Files {
	return Files{dir: dir, room: room}
}

func validDigest(digest string) error {
	if b, err := hex.DecodeString(digest); err != nil || len(b) != sha256.Size || hex.EncodeToString(b) != digest {
		return model.Errorf(model.Invalid, "the name of a file must be its SHA-256 in lower-case hex")
	}
	return nil
}

// Path returns where a file is, or model.NotFound.
func (f Files) Path(digest string) (string, error) {
	if err := validDigest(digest); err != nil {
		return "", err
	}
	path := filepath.Join(f.dir, digest)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return "", model.Errorf(model.NotFound, "file %.12s is not on this node", digest)
	} else if err != nil {
		return "", fmt.Errorf("look for file %.12s: %w", digest, err)
	}
	return path, nil
}

// Put reads a file, keeps it if it matches the digest, and returns its size.
func (f Files) Put(digest string, body io.Reader) (size model.Bytes, err error) {
	if err := validDigest(digest); err != nil {
		return 0, err
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil { //nolint:gosec // QEMU's user reads here
		return 0, fmt.Errorf("make folder of files: %w", err)
	}
	tmp, err := os.CreateTemp(f.dir, partly+"*")
	if err != nil {
		return 0, fmt.Errorf("make file: %w", err)
	}
	defer func() {
		err = errors.Join(err, ignoreClosed(tmp.Close()))
		if err != nil {
			err = errors.Join(err, os.Remove(tmp.Name()))
		}
	}()
	sum := sha256.New()
	to := &local.RoomWriter{To: tmp, Room: func(model.Bytes) (model.Bytes, error) { return f.room(f.dir) }}
	n, err := io.Copy(io.MultiWriter(to, sum), io.LimitReader(body, int64(maxFile)+1))
	switch {
	case err != nil:
		return 0, fmt.Errorf("receive file: %w", err)
	case model.Bytes(n) > maxFile:
		return 0, model.Errorf(model.Invalid, "a file has at most %d bytes", maxFile)
	case hex.EncodeToString(sum.Sum(nil)) != digest:
		return 0, model.Errorf(model.Invalid, "the file does not match its SHA-256")
	}
	if err := errors.Join(tmp.Chmod(0o644), tmp.Sync(), tmp.Close()); err != nil {
		return 0, fmt.Errorf("store file: %w", err)
	}
	if err := os.Rename(tmp.Name(), filepath.Join(f.dir, digest)); err != nil {
		return 0, fmt.Errorf("store file: %w", err)
	}
	if err := f.sync(); err != nil {
		return 0, fmt.Errorf("store file: %w", err)
	}
	return model.Bytes(n), nil
}

// sync makes the names of the files durable.
func (f Files) sync() error {
	dir, err := os.Open(f.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

func ignoreClosed(err error) error {
	if errors.Is(err, os.ErrClosed) {
		return nil
	}
	return err
}

// serve answers one peer's request for a file.
func (f Files) serve(conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return fmt.Errorf("set the time limit for the answer: %w", err)
	}
	digest := make([]byte, sha256.Size*2)
	if _, err := io.ReadFull(conn, digest); err != nil {
		return fmt.Errorf("read name of file: %w", err)
	}
	path, err := f.Path(string(digest))
	if err != nil {
		return err
	}
	file, err := os.Open(path) //nolint:gosec // named by a digest, in our own folder
	if err != nil {
		return fmt.Errorf("open file: %w", err)
	}
	defer func() { _ = file.Close() }()
	if _, err := io.Copy(conn, file); err != nil {
		return fmt.Errorf("send file: %w", err)
	}
	return nil
}

// Fetch gets a file from the first peer that has it, unless it is here.
func (a *Agent) Fetch(ctx context.Context, ref model.FileRef) (string, error) {
	if path, err := a.files.Path(ref.SHA256); model.CodeOf(err) != model.NotFound {
		return path, err
	}
	for _, n := range a.Meta.Local().Nodes() {
		if n.ID == a.Self {
			continue
		}
		if err := a.fetchFrom(ctx, n.ID, ref.SHA256); err == nil {
			return a.files.Path(ref.SHA256)
		}
	}
	return "", model.Errorf(model.NotFound, "the file %q (%.12s) is on no node that can be reached", ref.Name, ref.SHA256)
}

func (a *Agent) fetchFrom(ctx context.Context, node model.NodeID, digest string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn, err := a.Wire.Dial(ctx, node, fileProto)
	if err != nil {
		return fmt.Errorf("fetch file from %s: %w", node, err)
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return fmt.Errorf("set the time limit for the fetch: %w", err)
		}
	}
	if _, err := io.WriteString(conn, digest); err != nil {
		return fmt.Errorf("ask %s for file: %w", node, err)
	}
	_, err = a.files.Put(digest, conn)
	return err
}

// callFile asks a node to fetch a file from the caller.
const callFile = "file.want"

// HasFile reports whether a boot file is on this node.
func (a *Agent) HasFile(digest string) bool {
	_, err := a.files.Path(digest)
	return err == nil
}

// NeedFile is like HasFile, and keeps the file for a machine that is not in the record yet (see unneededFor).
func (a *Agent) NeedFile(digest string) bool {
	return a.HasFile(digest) && a.files.mark(digest, true) == nil
}

// BootFile returns the path of a boot file on this node. The node fetches the file if necessary.
func (a *Agent) BootFile(ctx context.Context, ref model.FileRef) (path string, err error) {
	return a.Fetch(ctx, ref)
}

// PutFile stores a file on this node, and asks the nodes that are up to fetch it. So a machine can start on any of
// them, even if this node is lost. All other nodes fetch the file when they need it.
func (a *Agent) PutFile(ctx context.Context, digest string, body io.Reader) (model.Bytes, error) {
	return a.putFile(ctx, wantedFile{SHA256: digest}, body)
}

// PutPeersFile is like PutFile, for a file that a peer sends. It is deleted when no copy needs it any more.
func (a *Agent) PutPeersFile(ctx context.Context, digest string, body io.Reader) (model.Bytes, error) {
	return a.putFile(ctx, wantedFile{SHA256: digest, OfPeer: true}, body)
}

// A wantedFile is the request of callFile.
type wantedFile struct {
	SHA256 string `json:"sha256"`
	OfPeer bool   `json:"of_peer,omitempty"`
}

func (a *Agent) putFile(ctx context.Context, file wantedFile, body io.Reader) (model.Bytes, error) {
	if err := a.files.mark(file.SHA256, file.OfPeer); err != nil {
		return 0, err
	}
	size, err := a.files.Put(file.SHA256, body)
	if err != nil {
		return 0, err
	}
	var wait sync.WaitGroup
	for _, n := range a.Meta.Local().Nodes() {
		if n.ID == a.Self || !a.Up(n.ID) {
			continue
		}
		wait.Go(func() {
			if err := a.Wire.Call(ctx, n.ID, callFile, file, nil); err != nil {
				a.Log.Debug("node was not asked to fetch a file", "node", n.ID, "err", err)
			}
		})
	}
	wait.Wait()
	return size, nil
}

func (a *Agent) handleFile(ctx context.Context, peer model.NodeID, ref wantedFile) (wire.None, error) {
	if err := a.files.mark(ref.SHA256, ref.OfPeer); err != nil || a.HasFile(ref.SHA256) {
		return wire.None{}, err
	}
	return wire.None{}, a.fetchFrom(ctx, peer, ref.SHA256)
}
