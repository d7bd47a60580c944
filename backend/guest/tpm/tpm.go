// Package tpm runs the TPM of one machine, in a separate process beside the machine's QEMU. This process runs swtpm
// as its child, and stores the TPM's state in a volume of the pool, through the daemon's NBD socket. It continues to
// run when the daemon ends, because QEMU does not reconnect to a TPM. While the daemon is unavailable, TPM commands
// of the guest wait.
//
// Invariants:
//
// The guest gets an answer only after the TPM's state is durable in the volume. To ensure this, the process is placed
// between QEMU and swtpm, and holds each answer back until the state is written (relay.go).
//
// If the state of a TPM cannot be read, the TPM does not start. It is never replaced by a new one.
//
// A node has only one such process for a machine: a new process ends the previous one before it reads the state.
// Other nodes cannot write to the volume, because a volume has only one holder at a time.
//
// swtpm's own files are in memory (a tmpfs) and are lost with the process.
package tpm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/proc"
	"drystone.example/drystone/backend/base/unixsock"
	"drystone.example/drystone/backend/model"
)

// A Config configures a TPM process.
type Config struct {
	Store    string         // the NBD socket of the volume, which has model.TPMSize bytes
	Socket   string         // for QEMU; it exists once the TPM is ready
	Owner    unixsock.Owner // of Socket
	Arriving bool           // a live migration to this node transfers the TPM's state
	Ready    func() error   // called once, when the TPM is ready
	Log      *slog.Logger
}

// Ready is the line that the process prints when the TPM is ready. Any other line is the reason for a failure.
const Ready = "ready"

// The time limits of a TPM process.
const (
	takeOverWait = 10 * time.Second
	qemuWait     = 5 * time.Minute // until QEMU connects
)

// Run runs the TPM process. It returns nil when QEMU closes the connection. It returns an error if ctx ends, swtpm
// ends unexpectedly, or the state cannot be stored. The code is Corrupt if the volume does not contain the state of a
// TPM, and Unavailable if swtpm is not installed.
func Run(ctx context.Context, cfg Config) (err error) {
	lock, err := takeOver(ctx, cfg.Socket)
	if err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	defer func() { _ = lock.Close() }() // the file is not deleted, because the next TPM process locks it too
	s := &store{socket: cfg.Store, log: cfg.Log}
	defer s.close()
	if !cfg.Arriving {
		if err := s.load(ctx); err != nil {
			return fmt.Errorf("tpm: read the state of the TPM: %w", err)
		}
	}
	cred, free, err := proc.Someone(cfg.Socket)
	if err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	defer free()
	if err := asOthers(ownScore); err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	if err := own(folders()); err != nil {
		return fmt.Errorf("tpm: create the folder for swtpm: %w", err)
	}
	runtime.LockOSThread() // the kernel kills swtpm when the thread that started it ends
	defer runtime.UnlockOSThread()
	e, err := start(ctx, folder(cfg.Socket), s.state, cred)
	if err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	defer e.stop()
	qemu, err := await(ctx, cfg)
	if err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	r := &relay{qemu: qemu, swtpm: e.control, keep: func(ctx context.Context) error {
		state, err := e.state()
		if err != nil || len(state)+len(s.state) == 0 {
			return err // QEMU sends queries before the TPM has a state
		}
		return s.keep(ctx, state)
	}}
	if err := r.run(ctx); err != nil {
		return fmt.Errorf("tpm: %w", err)
	}
	return nil
}

// await waits for QEMU's only connection.
func await(ctx context.Context, cfg Config) (conn *net.UnixConn, err error) {
	l, err := unixsock.Listen(ctx, cfg.Socket, cfg.Owner)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	defer context.AfterFunc(ctx, func() { _ = l.SetDeadline(time.Unix(1, 0)) })()
	if cfg.Ready != nil {
		if err := cfg.Ready(); err != nil {
			return nil, err
		}
	}
	if err := l.SetDeadline(time.Now().Add(qemuWait)); err != nil {
		return nil, fmt.Errorf("wait for QEMU: %w", err)
	}
	if conn, err = l.AcceptUnix(); err != nil {
		return nil, fmt.Errorf("wait for QEMU: %w", errors.Join(err, ctx.Err()))
	}
	return conn, nil
}

// folders returns the folder that contains the folders of all swtpm processes. It is in memory (tmpfs).
func folders() string { return fmt.Sprintf("/dev/shm/drystone-tpm-%d", os.Geteuid()) }

// folder returns the folder for the files of the swtpm process that belongs to a socket. The files contain secrets.
func folder(socket string) string {
	sum := sha256.Sum256([]byte(socket))
	return filepath.Join(folders(), hex.EncodeToString(sum[:8]))
}

// own creates a folder in which only this process's user can create files. Other users can traverse it.
func own(dir string) error {
	if err := os.Mkdir(dir, 0o711); err != nil && !errors.Is(err, os.ErrExist) { //nolint:gosec // swtpm has to traverse it
		return err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	if s, ok := info.Sys().(*syscall.Stat_t); !info.IsDir() || !ok || int(s.Uid) != os.Geteuid() {
		return model.Errorf(model.Conflict, "the folder %s belongs to another user", dir)
	}
	return os.Chmod(dir, 0o711) //nolint:gosec // swtpm has to traverse it
}

// takeOver makes this process the only TPM process of a socket, by taking the lock on a file. It also writes the
// process's identity into this file.
func takeOver(ctx context.Context, socket string) (*os.File, error) {
	lock, err := vacate(ctx, socket)
	if err != nil {
		return nil, err
	}
	self, err := proc.Of(os.Getpid())
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	text, err := json.Marshal(self)
	if err == nil {
		err = lock.Truncate(0)
	}
	if err == nil {
		_, err = lock.WriteAt(text, 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("write the identity of the TPM process: %w", err), lock.Close())
	}
	return lock, nil
}

// vacate ends the TPM process of a socket, if there is one, and takes its lock.
func vacate(ctx context.Context, socket string) (*os.File, error) {
	ctx, cancel := context.WithTimeout(ctx, takeOverWait)
	defer cancel()
	lock, err := os.OpenFile(lockOf(socket), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		if err := kill(ctx, lock); err != nil && ctx.Err() == nil {
			return nil, errors.Join(err, lock.Close())
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return nil, errors.Join(model.Errorf(model.Unavailable,
				"the previous TPM process of the machine does not end"), lock.Close())
		}
	}
	return lock, nil
}

func lockOf(socket string) string { return socket + ".lock" }

// kill kills the process that holds the lock, and waits for its end. It does nothing if the lock file contains no
// identity.
func kill(ctx context.Context, lock *os.File) error {
	id, err := holder(lock)
	if err != nil || id.IsZero() {
		return err
	}
	h, err := proc.Open(id)
	if model.CodeOf(err) == model.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	defer h.Close()
	if err := h.Kill(); err != nil {
		return err
	}
	return h.Wait(ctx)
}

// holder returns the identity in the lock file, or zero if the file contains none.
func holder(lock io.ReaderAt) (id proc.ID, err error) {
	text, err := io.ReadAll(io.NewSectionReader(lock, 0, 4096))
	if err != nil {
		return id, fmt.Errorf("find the previous TPM process: %w", err)
	}
	if json.Unmarshal(text, &id) != nil {
		return proc.ID{}, nil //nolint:nilerr // a new process is about to write its identity
	}
	return id, nil
}

// Runs reports whether the TPM process of a socket is running.
func Runs(socket string) bool {
	lock, err := os.Open(lockOf(socket))
	if err != nil {
		return false
	}
	defer func() { _ = lock.Close() }()
	id, err := holder(lock)
	return err == nil && !id.IsZero() && id.Alive()
}

// End ends the TPM process of a socket, if there is one, and deletes its files.
func End(ctx context.Context, socket string) error {
	if _, err := os.Stat(lockOf(socket)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	lock, err := vacate(ctx, socket)
	if err != nil {
		return fmt.Errorf("end a TPM: %w", err)
	}
	err = os.RemoveAll(folder(socket))
	if e := os.Remove(socket); !errors.Is(e, os.ErrNotExist) {
		err = errors.Join(err, e)
	}
	// The lock is last: without it, the socket may be that of a new TPM process.
	err = errors.Join(err, os.Remove(lockOf(socket)), lock.Close())
	if err != nil {
		return fmt.Errorf("end a TPM: %w", err)
	}
	return nil
}
