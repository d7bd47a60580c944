package depot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/model"
)

const (
	// folderRequests is how many requests to folders with the same parent may run at the same time. Without a limit, they
	// would pile up if a network file system does not answer, because the kernel cannot cancel them.
	folderRequests = 16
	// folderTime is how long a request may take.
	folderTime = 10 * time.Minute
)

// turnsIn has the slots for requests, by parent folder. Requests without an answer outlive their Folder, so the slots do too.
var turnsIn sync.Map // string → chan struct{}

// unfinished is the folder for files that are being written.
const unfinished = "tmp"

// A Folder is a Store in a folder of this node, for example on an NFS share. Symbolic links cannot lead out of the
// folder.
type Folder struct {
	root  *os.Root
	turns chan struct{}
}

// OpenFolder opens a folder in an existing parent. With create it makes a missing folder.
func OpenFolder(ctx context.Context, parent, name string, create bool) (*Folder, error) {
	turns, _ := turnsIn.LoadOrStore(parent, make(chan struct{}, folderRequests))
	f := &Folder{turns: turns.(chan struct{})} //nolint:errcheck,forcetypeassert // see turnsIn
	return f, f.do(ctx, func() error {
		in, err := os.OpenRoot(parent)
		if err != nil {
			return err
		}
		defer in.Close() //nolint:errcheck // nothing was written through it
		if create {
			if err := in.Mkdir(name, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
		f.root, err = in.OpenRoot(name)
		return err
	})
}

// Close closes the folder.
func (f *Folder) Close() error {
	if f.root == nil {
		return nil
	}
	return f.root.Close()
}

// do runs a request to the file system. If ctx or folderTime ends first, the request continues in the background, and the
// caller must not read the variables that it writes.
func (f *Folder) do(ctx context.Context, request func() error) error {
	ctx, cancel := context.WithTimeout(ctx, folderTime)
	defer cancel()
	silent := func() error {
		if errors.Is(ctx.Err(), context.Canceled) {
			return fmt.Errorf("use the folder of the backup target: %w", context.Cause(ctx))
		}
		return model.Errorf(model.Unavailable, "the folder of the backup target does not answer")
	}
	select {
	case f.turns <- struct{}{}:
	case <-ctx.Done():
		return silent()
	}
	answer := make(chan error, 1)
	go func() { // ends with the request
		defer func() { <-f.turns }()
		answer <- request()
	}()
	select {
	case err := <-answer:
		return folderError(err)
	case <-ctx.Done():
		return silent()
	}
}

// folderError converts an error of the file system into a sentence without paths.
func folderError(err error) error {
	if err == nil {
		return nil
	}
	if coded, ok := errors.AsType[*model.Error](err); ok {
		return coded
	}
	why := err
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		why = e.Err
	} else if e, ok := errors.AsType[*os.LinkError](err); ok {
		why = e.Err
	}
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return model.Errorf(model.NoSpace, "the folder of the backup target is full")
	case errors.Is(err, fs.ErrNotExist):
		return model.Errorf(model.NotFound, "the folder of the backup target, or an object in it, does not exist")
	case errors.Is(err, fs.ErrExist):
		return model.Errorf(model.Conflict, "the object already exists in the folder of the backup target")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, unix.EROFS):
		return model.Errorf(model.Denied, "the node has no access to the folder of the backup target: %w", why)
	}
	return model.Errorf(model.Unavailable, "the folder of the backup target cannot be used: %w", why)
}

// Create implements Store.
func (f *Folder) Create(ctx context.Context, name string, data []byte) error {
	return f.do(ctx, func() error { return f.create(name, data) })
}

func (f *Folder) create(name string, data []byte) error {
	if err := errors.Join(f.root.MkdirAll(unfinished, 0o700), f.root.MkdirAll(path.Dir(name), 0o700)); err != nil {
		return err
	}
	temporary := path.Join(unfinished, newID().String())
	file, err := f.root.OpenFile(temporary, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err = errors.Join(err, file.Sync(), file.Close()); err == nil {
		err = f.name(temporary, name)
	}
	if gone := f.root.Remove(temporary); err == nil && !errors.Is(gone, fs.ErrNotExist) {
		err = gone
	}
	for dir := path.Dir(name); err == nil; dir = path.Dir(dir) {
		if err = f.sync(dir); dir == "." {
			break
		}
	}
	return err
}

// name gives a file its final name. If the name exists, it fails with fs.ErrExist. If the file system has no hard
// links, name first checks whether the name exists, and then renames the file. Two nodes that create the same object
// at once may then both succeed, which does no harm (see Clean).
func (f *Folder) name(from, to string) error {
	err := f.root.Link(from, to)
	if err == nil || errors.Is(err, fs.ErrExist) {
		return err
	}
	if _, there := f.root.Lstat(to); !errors.Is(there, fs.ErrNotExist) {
		return cmp.Or(there, fs.ErrExist)
	}
	return f.root.Rename(from, to)
}

// sync makes the names in a folder durable, if the file system supports that.
func (f *Folder) sync(dir string) error {
	d, err := f.root.Open(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOTSUP) {
		err = nil
	}
	return errors.Join(err, d.Close())
}

// Read implements Store.
func (f *Folder) Read(ctx context.Context, name string, off int64, n int) ([]byte, error) {
	var out []byte
	err := f.do(ctx, func() error {
		file, err := f.root.Open(name)
		if err != nil {
			return err
		}
		defer file.Close() //nolint:errcheck // the file was only read
		info, err := file.Stat()
		if err != nil {
			return err
		}
		p := make([]byte, min(int64(n), max(0, info.Size()-off)))
		got, err := file.ReadAt(p, off)
		if errors.Is(err, io.EOF) {
			err = nil
		}
		out = p[:got]
		return err
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// List implements Store.
func (f *Folder) List(ctx context.Context, folder string) ([]Object, error) {
	var out []Object
	err := f.do(ctx, func() error {
		return fs.WalkDir(f.root.FS(), folder, func(name string, d fs.DirEntry, err error) error {
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.Is(err, fs.ErrNotExist):
				return nil // the object was deleted meanwhile, or the folder does not exist yet
			case err != nil || d.IsDir():
				return err
			case len(out) == maxObjects:
				return tooMany()
			}
			info, err := d.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err != nil {
				return fmt.Errorf("read size of an object: %w", err)
			}
			out = append(out, Object{Name: name, Size: info.Size(), Made: info.ModTime()})
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

func tooMany() error {
	return model.Errorf(model.Invalid, "the backup target lists more than %d objects", maxObjects)
}

// Delete implements Store.
func (f *Folder) Delete(ctx context.Context, name string) error {
	return f.do(ctx, func() error {
		if err := f.root.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}
