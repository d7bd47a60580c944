package apitest

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	"drystone.example/drystone/backend/api"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/model"
)

// Every snapshot of a machine has a folder /etc. It contains the file hosts, of which only a part is
// readable, and an empty file whose name is not UTF-8.

// SnapshotDisks returns one file system.
func (*Service) SnapshotDisks(context.Context, model.Actor, model.VMID, string) (schema.SnapshotDisks, error) {
	return schema.SnapshotDisks{System: "Debian", FileSystems: []schema.FileSystem{
		{Name: "disk1-part1", Kind: "ext4", Size: 1 << 30, Paths: []string{"/"}},
	}}, nil
}

// ListFiles returns one entry on each page.
func (*Service) ListFiles(_ context.Context, _ model.Actor, _ model.VMID, _, path, after string) (out schema.FileList, err error) {
	if path != "/etc" {
		return out, model.Errorf(model.NotFound, "there is no %q", path)
	}
	if after == "" {
		out.Next = "hosts"
		out.Items = []schema.FileEntry{{Name: "hosts", Path: "/etc/hosts", Kind: schema.FileRegular, Size: 9, Modified: time.Unix(1, 0).UTC()}}
		return out, nil
	}
	out.Items = []schema.FileEntry{{Name: "\ufffd", Path: "/etc/%FF", Kind: schema.FileRegular, Modified: time.Unix(1, 0).UTC()}}
	return out, nil
}

// ReadFile serves /etc/hosts, a file that fails midway, one that never ends, and the folder /etc.
func (*Service) ReadFile(_ context.Context, _ model.Actor, _ model.VMID, _, path string) (api.Content, error) {
	switch path {
	case "/etc/hosts":
		return &content{Reader: strings.NewReader("127.0.0.1"), name: "hosts", size: 9}, nil
	case "/etc/\xff":
		return &content{Reader: strings.NewReader(""), name: "\xff"}, nil
	case "/broken":
		return &content{Reader: io.MultiReader(strings.NewReader(strings.Repeat("x", 1<<16)), broken{}), name: "broken.tar", size: -1}, nil
	case "/endless":
		return &content{Reader: endless{}, name: "endless.tar", size: -1}, nil
	case "/etc":
		return &content{Reader: strings.NewReader("an archive"), name: "etc.tar", size: -1, unread: 2}, nil
	}
	return nil, model.Errorf(model.NotFound, "there is no %q", path)
}

type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, errors.New("the disk is damaged") }

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

type content struct {
	io.Reader

	name   string
	size   int64
	unread int
}

func (c *content) Close() error        { return nil }
func (c *content) Name() string        { return c.name }
func (c *content) Size() (int64, bool) { return c.size, c.size >= 0 }
func (c *content) Unread() int         { return c.unread }
