package depot

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"drystone.example/drystone/backend/model"
)

// A meddling store does something once, before the first read of a pack. It may change the answer.
type meddling struct {
	Store

	once sync.Once
	do   func() error
}

func (m *meddling) Read(ctx context.Context, name string, off int64, n int) ([]byte, error) {
	var err error
	if strings.HasPrefix(name, packed) && m.do != nil {
		m.once.Do(func() { err = m.do() })
	}
	if err != nil {
		return nil, err
	}
	return m.Store.Read(ctx, name, off, n)
}

// A verification reports no damage because of a wrong answer, a backup that expires meanwhile, or a store that goes away.
func TestVerifyReportsOnlyDamage(t *testing.T) {
	forget := func(s *memory, prefixes ...string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for name := range s.data {
			if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
				delete(s.data, name)
				delete(s.objects, name)
			}
		}
		return nil
	}
	for name, c := range map[string]struct {
		do   func(*memory) error
		want model.Code
	}{
		"one wrong answer":   {func(*memory) error { return model.Errorf(model.NotFound, "a proxy restarts") }, ""},
		"the backup expires": {func(s *memory) error { return forget(s, packed, backups) }, ""},
		"the store is gone":  {func(s *memory) error { return forget(s, "") }, model.NotFound},
	} {
		s := newMemory()
		store := &meddling{Store: s}
		to, _ := create(t, store)
		if _, err := full(8).backUp(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		store.do = func() error { return c.do(s) }
		findings, err := to.Verify(t.Context(), func(model.Bytes, model.Bytes) {})
		if marks, _ := to.broken(t.Context()); len(findings)+len(marks) > 0 || model.CodeOf(err) != c.want {
			t.Errorf("%s: found %v, marked %v, %v", name, findings, marks, err)
		}
	}
}

// A backup whose pieces are all intact may still not be restorable. The trial finds that, and the next backup is whole.
func TestTrialRestore(t *testing.T) {
	ctx := t.Context()
	to, _ := create(t, newMemory())
	d := full(8)
	first, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	b, err := to.Get(ctx, testVM, first.ID)
	if err != nil {
		t.Fatal(err)
	}
	b.Volumes[0].Tables[0].off++ // as if the writer's memory had flipped a bit
	if err := to.Delete(ctx, testVM, first.ID); err != nil {
		t.Fatal(err)
	}
	if err := to.write(ctx, backups, b); err != nil {
		t.Fatal(err)
	}
	var done, total model.Bytes
	var mu sync.Mutex
	findings, err := to.Verify(ctx, func(d, all model.Bytes) { mu.Lock(); defer mu.Unlock(); done, total = max(done, d), all })
	if err != nil || len(findings) != 1 || findings[0].Backups[0].ID != first.ID || done != total {
		t.Fatalf("after %d of %d bytes, found %+v, %v", done, total, findings, err)
	}
	d.cut()
	second, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := restored(ctx, to, second.ID); err != nil || !bytes.Equal(got, d.now) {
		t.Errorf("the next backup is not whole: %v", err)
	}
}

// A depot that has lost its format object gets it again. An empty folder, or another depot, does not.
func TestRecover(t *testing.T) {
	ctx, s := t.Context(), newMemory()
	to, key := create(t, s)
	d := full(2)
	made, err := d.backUp(ctx, to)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(ctx, formatName); err != nil {
		t.Fatal(err)
	}
	empty := newMemory()
	if _, err := Recover(ctx, empty, key, to.ID()); model.CodeOf(err) != model.NotFound || len(empty.data) > 0 {
		t.Errorf("an empty folder: %v, and it has %d objects", err, len(empty.data))
	}
	if _, err := Recover(ctx, s, NewKey(), newID()); model.CodeOf(err) != model.NotFound || s.data[formatName] != nil {
		t.Errorf("the backups of another depot: %v", err)
	}
	if _, err := Recover(ctx, s, key, to.ID()); err != nil {
		t.Fatal(err)
	}
	elsewhere, err := Open(ctx, s, key) // with the key alone
	if err != nil {
		t.Fatal(err)
	}
	if got, err := restored(ctx, elsewhere, made.ID); err != nil || !bytes.Equal(got, d.now) {
		t.Errorf("the backup is not restored: %v", err)
	}
}
