package disk

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/block/layout"
	"drystone.example/drystone/backend/model"
)

var (
	mapGiB    = flag.Int("map.gib", 4, "how full the disk of TestBigMap is, in GiB")
	mapCount  = flag.Bool("map.count", true, "open it also with nothing kept of its space, which reads all of the map")
	mapLeave  = flag.String("map.leave", "", "write to this disk and end with it open: for TestBigMap itself")
	mapSplit  = flag.Bool("map.split", false, "all pages were written in part after a snapshot, so they share places with it")
	mapWrites = flag.Int("map.writes", 2000, "how many writes its journal has to replay")
)

const (
	bigVolumes = 16
	bigColumns = 8
	bigCluster = model.ClusterID(7)
)

// pagesPerColumn returns how many pages of each column the big map has.
func pagesPerColumn() int { return *mapGiB << 30 / pageSize / bigVolumes / bigColumns }

// bigPlaces returns how many places the big map names.
func bigPlaces() int {
	n := pagesPerColumn() * bigVolumes * bigColumns
	if *mapSplit {
		n *= 2
	}
	return n
}

// A disk with a large map opens without reading it, also when its journal has to be replayed, and
// finds the same state as by reading it. With -map.gib=10240 the test is long: 10 TiB in pages of
// 64 KiB, and it needs 17 GB. It prints the times and the memory of an open disk for
// docs/SIZING.md.
func TestBigMap(t *testing.T) {
	if *mapLeave != "" {
		leaveJournal(t, *mapLeave)
		return
	}
	path := filepath.Join(t.TempDir(), "d")
	o := FormatOptions{
		Cluster: bigCluster, Disk: 9, Size: model.Bytes(bigPlaces())*model.PageSize*9/8 + 2<<30, Sparse: true,
	}
	if _, err := Format(t.Context(), path, o); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	buildMap(t, path)
	t.Logf("made a map of %d GiB in pages of %d KiB: %d versions, %d MB, in %.1f s", *mapGiB, pageSize>>10,
		bigPlaces(), dirSize(t, path+".map")>>20, time.Since(begun).Seconds())
	if *mapCount {
		openBig(t, path, "counted", true)
	}
	openBig(t, path, "loaded", false)

	cmd := exec.Command(os.Args[0], "-test.run=^TestBigMap$", "-test.v",
		"-map.gib="+strconv.Itoa(*mapGiB), "-map.split="+strconv.FormatBool(*mapSplit), "-map.writes="+strconv.Itoa(*mapWrites), "-map.leave="+path)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "left a journal") {
		t.Fatalf("the writer ended with %v:\n%s", err, out)
	}
	d := openBig(t, path, fmt.Sprintf("loaded, %d writes replayed", *mapWrites), false)
	if want := uint64(bigPlaces()); d.space.count() != want {
		t.Errorf("%d places are named, want %d", d.space.count(), want)
	}
}

// The changes since a snapshot of idle volumes are found without reading the volumes' maps, however
// large these are. make bench runs it with 1 TiB.
func TestIdleMap(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d")
	o := FormatOptions{Cluster: bigCluster, Disk: 9, Size: model.Bytes(*mapGiB)<<30*9/8 + 2<<30, Sparse: true}
	if _, err := Format(t.Context(), path, o); err != nil {
		t.Fatal(err)
	}
	buildMap(t, path)
	st, err := openStore(vfs.Default, path+".map", storeEvents{failed: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = st.close() }()
	list := func(above, upto model.Epoch) (versions int, took time.Duration) {
		begun := time.Now()
		for i := range bigVolumes * bigColumns {
			l := List{Volume: model.VolumeID(1 + i/bigColumns), Column: uint32(i % bigColumns), Above: above, Upto: upto}
			end, err := st.scanFor(l, math.MaxUint32+1, func(uint32, version) bool {
				versions++
				return true
			})
			if err != nil || end <= math.MaxUint32 {
				t.Fatalf("the listing of column %d ended at page %d: %v", i, end, err)
			}
		}
		return versions, time.Since(begun)
	}
	if n, _ := list(1, math.MaxUint32); n != 0 { // and the tables are open
		t.Errorf("%d versions changed in a volume that was not written to", n)
	}
	_, idle := list(1, math.MaxUint32)
	all, whole := list(0, 0)
	if want := pagesPerColumn() * bigVolumes * bigColumns; all != want {
		t.Errorf("%d versions are listed, want %d", all, want)
	}
	_, _ = fmt.Fprintf(os.Stdout, "idle: {\"versions\": %d, \"ms\": %.2f, \"whole_ms\": %.0f}\n",
		all, float64(idle.Microseconds())/1e3, float64(whole.Microseconds())/1e3)
}

// buildMap puts versions of all pages of some volumes into the map of a new disk, by ingesting
// tables. Their sums are random, because no data is read.
func buildMap(t *testing.T, path string) {
	t.Helper()
	dir := path + ".map"
	st, err := openStore(vfs.Default, dir, storeEvents{failed: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	n := pagesPerColumn()
	next := uint32(0)
	var tables []string
	var key, value []byte
	table := func(name string) *sstable.Writer {
		tables = append(tables, filepath.Join(dir, name+".tmp"))
		f, err := vfs.Default.Create(tables[len(tables)-1], vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		return sstable.NewWriter(objstorageprovider.NewFileWritable(f), sstable.WriterOptions{
			TableFormat: st.db.TableFormat(), BlockPropertyCollectors: []func() pebble.BlockPropertyCollector{newEpochCollector},
		})
	}
	refs := table("refs")
	for vol := range bigVolumes {
		row := rowState{generation: 1, promises: 1}
		if err := st.db.Set(rowKey(model.VolumeID(vol+1)), rowValue(row, &uncertain{}), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		for column := range bigColumns {
			w := table(fmt.Sprintf("big-%d-%d", vol, column))
			for page := range n {
				v := version{
					mask: wholePage, place: place(next), stamp: model.Stamp{Generation: 1, Number: uint64(page + 1)},
				}
				next++
				for i := range v.sums {
					v.sums[i] = rng.Uint32()
				}
				key = pageKeyOf(key, pageKey{model.VolumeID(vol + 1), uint32(column), uint32(page)}, 0)
				value = appendVersion(value[:0], &v)
				if err := w.Set(key, value); err != nil {
					t.Fatal(err)
				}
				if !*mapSplit {
					continue
				}
				err := refs.Set(refsKey(v.place), binary.LittleEndian.AppendUint32([]byte{valueVersion}, 2))
				v.build(place(next), 1)
				next++
				key = pageKeyOf(key, pageKey{model.VolumeID(vol + 1), uint32(column), uint32(page)}, 1)
				value = appendVersion(value[:0], &v)
				if err := errors.Join(err, w.Set(key, value)); err != nil {
					t.Fatal(err)
				}
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := refs.Close(); err != nil {
		t.Fatal(err)
	}
	if err := st.db.Ingest(context.Background(), tables); err != nil {
		t.Fatal(err)
	}
	if *mapCount {
		err = st.db.Delete(metaSpace, pebble.NoSync)
	} else {
		err = keepSpace(st, next, int(next)/bigVolumes/bigColumns)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := st.flush(nil); err != nil {
		t.Fatal(err)
	}
	if err := st.close(); err != nil {
		t.Fatal(err)
	}
}

// keepSpace puts a checkpoint's space into the map: the first places are named, and all columns
// have equal counts.
func keepSpace(st *store, places uint32, perColumn int) error {
	s := newSpace(places)
	for p := range places {
		s.set(place(p))
	}
	var errs []error
	for c := range s.room {
		errs = append(errs, st.db.Set(chunkKey(uint32(c)), s.named([]uint32{uint32(c)})[0], pebble.NoSync))
	}
	for vol := range bigVolumes {
		for column := range bigColumns {
			key := countKey(columnKey{model.VolumeID(vol + 1), uint32(column)})
			value := appendPair([]byte{valueVersion}, uint64(perColumn), uint64(perColumn))
			errs = append(errs, st.db.Set(key, value, pebble.NoSync))
		}
	}
	return errors.Join(append(errs, st.db.Set(metaSpace,
		appendPair([]byte{valueVersion}, 1, uint64(places)), pebble.NoSync))...)
}

// openBig opens the disk with nothing of its map in the kernel's cache, reports time and memory,
// and closes the disk.
func openBig(t *testing.T, path, how string, counted bool) *Disk {
	t.Helper()
	dropCache(t, path+".map")
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	begun := time.Now()
	d, err := Open(context.Background(), path, Options{Cluster: bigCluster})
	if err != nil {
		t.Fatal(err)
	}
	took := time.Since(begun)
	runtime.GC()
	runtime.ReadMemStats(&after)
	t.Logf("%-30s open in %7.2f s, heap %4d MiB", how, took.Seconds(),
		(int64(after.HeapAlloc)-int64(before.HeapAlloc))>>20)
	if d.counted != counted {
		t.Errorf("%s: the space was counted: %v", how, d.counted)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	return d
}

// leaveJournal writes in several places and ends the process with the disk open.
func leaveJournal(t *testing.T, path string) {
	t.Helper()
	d, err := Open(context.Background(), path, Options{Cluster: bigCluster, MapMemory: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	rng := rand.New(rand.NewPCG(3, 4))
	buf := iobuf.Get(blockSize)
	sums := []uint32{sumOf(buf.Bytes)}
	last := make([]uint64, bigVolumes)
	epoch := model.Epoch(0)
	if *mapSplit {
		epoch = 1
	}
	under := make(chan error, 64)
	for i := range *mapWrites {
		if i >= cap(under) {
			if err := <-under; err != nil {
				t.Fatal(err)
			}
		}
		vol := rng.IntN(bigVolumes)
		last[vol]++
		page := rng.IntN(pagesPerColumn())
		d.Apply(&Op{
			Kind: Write, Volume: model.VolumeID(vol + 1), Column: uint32(rng.IntN(bigColumns)), Generation: 1,
			Number: last[vol], Prev: last[vol] - 1, Epoch: epoch, Block: layout.Block(page * model.BlocksPerPage), Count: 1,
			Sums: sums, Data: buf,
		}, func(err error) { under <- err })
	}
	for range min(*mapWrites, cap(under)) {
		if err := <-under; err != nil {
			t.Fatal(err)
		}
	}
	_, _ = fmt.Fprintln(os.Stdout, "left a journal") // for the process that started this one
	os.Exit(3)                                       //nolint:forbidigo // as a power cut does: nothing is closed
}

func dirSize(t *testing.T, dir string) (n int64) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			n += info.Size()
		}
	}
	return n
}

// dropCache makes the kernel forget the files of a folder.
func dropCache(t *testing.T, dir string) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range files {
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		_ = f.Sync()
		if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
	}
}

// A search for a free place skips full chunks instead of examining each of their words.
func TestFindSkipsFullChunks(t *testing.T) {
	s := newSpace(5*chunkPlaces + 100)
	for range 5 * chunkPlaces {
		s.take()
	}
	if p := s.take(); p != 5*chunkPlaces || s.free != 99 || s.room[4] != 0 || s.room[5] != 99 {
		t.Errorf("took %d, %d free, room %v", p, s.free, s.room)
	}
	s.giveBack(chunkPlaces + 3)
	s.next = 0
	if p := s.take(); p != chunkPlaces+3 {
		t.Errorf("took %d, want the one that was given back", p)
	}
}
