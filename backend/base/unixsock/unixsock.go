// Package unixsock opens listening UNIX sockets. Some clients assume that the server is ready when the path exists.
// So the path appears only when the socket has its owner and mode and accepts connections.
//
// A new listener may replace an old one at the same path, also one of another process. The old one never removes the
// path of the new one. To ensure this, listeners lock the folder (flock) while they add or remove a path.
package unixsock

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/model"
)

// PathMax is the maximum length of a socket's path in bytes: the kernel's limit of 108 without the final zero byte.
const PathMax = 107

// lockWait is the maximum time to wait for the lock of a folder. Listeners hold it for microseconds, but another program
// may lock the same folder.
const lockWait = 5 * time.Second

// An Owner has the user and group that may connect, in addition to root. With the zero Owner, only the user of this
// process may connect.
type Owner struct {
	UID, GID int         // zero: those of this process
	Mode     fs.FileMode // zero means 0600
}

// A Listener is a listening socket and its path.
type Listener struct {
	*net.UnixListener

	path string
	made os.FileInfo

	close, unpublish sync.Once
	err, left        error // results of close and unpublish
}

var serial atomic.Uint64

// Listen creates a socket under a temporary name in the folder of path, sets its owner and mode, and renames it to
// path. It replaces an existing socket at path. If another kind of file is there, it returns an error with the code
// Conflict.
func Listen(ctx context.Context, path string, owner Owner) (*Listener, error) {
	if err := check(path); err != nil {
		return nil, err
	}
	draft := filepath.Join(filepath.Dir(path), ".s"+strconv.Itoa(os.Getpid())+"."+
		strconv.FormatUint(serial.Add(1), 36))
	if len(draft) > PathMax {
		return nil, tooLong(draft)
	}
	if err := os.Remove(draft); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", draft)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w", path, err)
	}
	ul, ok := l.(*net.UnixListener)
	if !ok {
		return nil, errors.Join(fmt.Errorf("listen on %s: not a UNIX socket", path), l.Close())
	}
	ul.SetUnlinkOnClose(false)
	made, err := publish(draft, path, owner)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("listen on %s: %w", path, err), ul.Close(),
			os.Remove(draft))
	}
	return &Listener{UnixListener: ul, path: path, made: made}, nil
}

// Path returns the path of the socket.
func (l *Listener) Path() string { return l.path }

// Unpublish removes the path, unless another socket has replaced this one. Connections that were made before can
// still be accepted.
func (l *Listener) Unpublish() error {
	l.unpublish.Do(func() {
		err := whileLocked(filepath.Dir(l.path), func() error {
			now, err := os.Lstat(l.path)
			if err != nil || !os.SameFile(now, l.made) {
				return err
			}
			return os.Remove(l.path)
		})
		if !errors.Is(err, fs.ErrNotExist) { // others may have removed it already, or the whole folder
			l.left = err
		}
	})
	return l.left
}

// Close removes the path and stops listening. It can be called more than once. Each call returns after the path is
// removed.
func (l *Listener) Close() error {
	// The path is first: after the socket is closed, the file system may give its inode number to a newer socket, which
	// would then look like this one.
	left := l.Unpublish()
	l.close.Do(func() { l.err = l.UnixListener.Close() })
	return errors.Join(left, l.err)
}

// whileLocked calls change while no other listener adds or removes a path in the folder.
func whileLocked(folder string, change func() error) error {
	f, err := os.Open(folder) //nolint:gosec // the folder of a socket
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // this unlocks it
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return change()
		}
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return fmt.Errorf("lock the folder %s: %w", folder, err)
		}
		if time.Since(began) > lockWait {
			return model.Errorf(model.Unavailable, "another program has locked the folder %s", folder)
		}
	}
}

func check(path string) error {
	if len(path) > PathMax {
		return tooLong(path)
	}
	switch now, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("listen on %s: %w", path, err)
	case now.Mode().Type() != fs.ModeSocket:
		return model.Errorf(model.Conflict, "%s exists but is not a socket", path)
	}
	return nil
}

func tooLong(path string) error {
	return model.Errorf(model.Invalid, "the socket path %s has %d bytes, but can have at most %d",
		path, len(path), PathMax)
}

func publish(draft, path string, owner Owner) (os.FileInfo, error) {
	mode := owner.Mode
	if mode == 0 {
		mode = 0o600
	}
	if err := os.Chmod(draft, mode); err != nil {
		return nil, err
	}
	if owner.UID != 0 || owner.GID != 0 {
		if err := os.Chown(draft, keepZero(owner.UID), keepZero(owner.GID)); err != nil {
			return nil, err
		}
	}
	made, err := os.Lstat(draft)
	if err != nil {
		return nil, err
	}
	return made, whileLocked(filepath.Dir(path), func() error { return os.Rename(draft, path) })
}

// keepZero returns -1 for zero, so that chown does not change the user or group.
func keepZero(id int) int {
	if id == 0 {
		return -1
	}
	return id
}
