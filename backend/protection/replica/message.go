package replica

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/klauspost/compress/zstd"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/cluster/meta/command"
	"drystone.example/drystone/backend/model"
)

// The messages between two clusters. Each one is an HTTP request to the port of the API, from a node that
// has proved that it belongs to a paired cluster (pki.WebWithPeers). Messages are JSON, except for the
// pages. Unknown fields are ignored.

// Root is the common prefix of the paths of these requests.
const Root = "/peer/v1/"

const (
	pageSize  = int(model.PageSize)
	blockSize = int(model.BlockSize)

	// batchPages is the largest number of pages in one request.
	batchPages = 16
	// headMost is the largest size of a JSON message in bytes, and bodyMost that of a message with pages.
	headMost = 1 << 20
	bodyMost = batchPages*(pageHead+pageSize) + 64<<10
	// volumesMost is how many volumes a machine may have if it is to be sent.
	volumesMost = model.MaxCut
	// nameMost is how many bytes of a machine's name are used in the names of its copy's volumes.
	nameMost = model.MaxName - len("-copy-0000000000000")
	// known is how many snapshots of a volume the sender names, newest first.
	known = 256
)

// A Card is a cluster's description of itself for a peer.
type Card struct {
	model.Peer

	// Taken are the machines that this cluster has ever taken over from others.
	Taken []model.Taken `json:"taken,omitempty"`
	// Ran are the machines that ran here after the other cluster had taken them over, as long as no user has
	// decided which data is kept.
	Ran []model.VMID `json:"ran,omitempty"`
	// Groups are the protection groups of this cluster whose machines are copied to the other one. Absent:
	// this cluster's release has no such groups.
	Groups *[]model.Group `json:"groups,omitempty"`

	// By is the verified connection from which the card came.
	By *tls.ConnectionState `json:"-"`
}

// A Presence is a cluster's report about a machine.
type Presence struct {
	Here bool   `json:"here"` // the cluster has the machine
	On   bool   `json:"on"`   // the machine is on or may still run
	Term uint64 `json:"term"`
	// Failover is the name of the failover that has brought the machine here, as long as it is under way.
	Failover string `json:"failover,omitempty"`
	// Copies are the snapshots of the machine that the cluster has received from the asking one, oldest
	// first.
	Copies []Copied `json:"copies,omitempty"`
}

// A Copied is a snapshot that has arrived.
type Copied struct {
	Name  string    `json:"name"`
	Taken time.Time `json:"taken"`
}

// A hello begins a transfer. It describes the machine and the snapshot.
type hello struct {
	Machine  model.VM             `json:"machine"`
	Networks []string             `json:"networks"` // networks of its network cards, by name
	Seed     *command.Seed        `json:"seed,omitempty"`
	Rules    []model.ScheduleRule `json:"rules,omitempty"` // decide which snapshots are kept
	Zone     string               `json:"zone,omitempty"`

	Name     string           `json:"name"` // name of the snapshot
	Taken    time.Time        `json:"taken"`
	Due      time.Time        `json:"due,omitzero"`
	Quiesced bool             `json:"quiesced,omitempty"`
	Group    model.SnapshotID `json:"group,omitzero"`
	Volumes  []helloVolume    `json:"volumes"`
}

type helloVolume struct {
	ID       model.VolumeID     `json:"id"`
	Kind     model.VolumeKind   `json:"kind"`
	Copies   int                `json:"copies"`
	Size     model.Bytes        `json:"size"`     // size of the volume in the snapshot
	Snapshot model.SnapshotID   `json:"snapshot"` // the snapshot to send
	Root     model.VolumeID     `json:"root"`     // model.Volume.Root, which relatives share
	Older    []model.SnapshotID `json:"older"`    // other snapshots that the sender has, newest first
	// Was is set if the sender has taken the machine over from the receiver. It is the receiver's own volume
	// that this one descends from.
	Was model.VolumeID `json:"was,omitzero"`
}

// A plan is the answer to a hello.
type plan struct {
	Transfer uint64       `json:"transfer"` // identifies the transfer in all later messages
	Done     bool         `json:"done"`     // the snapshot has already arrived
	Volumes  []planVolume `json:"volumes"`  // in the order of the hello
	Files    []string     `json:"files"`    // missing boot files, by their SHA-256
}

type planVolume struct {
	Base model.SnapshotID `json:"base,omitzero"` // zero: there is none, and all data must be sent
	// Clean means that the volume is equal to the base. Otherwise pages are offered before they are sent,
	// because some may have arrived earlier.
	Clean bool `json:"clean"`
}

// An offer asks which of the listed pages the receiver needs.
type offer struct {
	Transfer uint64   `json:"transfer"`
	Volume   int      `json:"volume"`
	Pages    []uint32 `json:"pages"`
	Sums     [][]byte `json:"sums"` // SHA-256 of each
}

type wanted struct {
	Pages []uint32 `json:"pages"`
}

// An ending asks the receiver to publish the volumes.
type ending struct {
	Transfer uint64 `json:"transfer"`
}

// A problem is an error in a message.
type problem struct {
	Code model.Code `json:"code"`
	Text string     `json:"text"`
}

// A page is one page of a snapshot in a message: the blocks that differ from the base, and the SHA-256 of
// the whole page. Data beyond the end of the volume counts as zeros.
type page struct {
	number uint32
	mask   uint16 // one bit for each of the page's blocks; set: the block is in blocks
	sum    [sha256.Size]byte
	blocks []byte
}

// pageHead is the length of a page's header: number, mask, sum.
const pageHead = 4 + 2 + sha256.Size

func appendPage(b []byte, p page) []byte {
	b = binary.LittleEndian.AppendUint32(b, p.number)
	b = binary.LittleEndian.AppendUint16(b, p.mask)
	b = append(b, p.sum[:]...)
	return append(b, p.blocks...)
}

// parsePages decodes the output of appendPage. The blocks in the result share the memory of b.
func parsePages(b []byte) (list []page, err error) {
	for len(b) > 0 {
		if len(b) < pageHead || len(list) == batchPages {
			return nil, model.Errorf(model.Invalid, "the pages of a transfer cannot be read")
		}
		p := page{number: binary.LittleEndian.Uint32(b), mask: binary.LittleEndian.Uint16(b[4:])}
		copy(p.sum[:], b[6:])
		n := bits.OnesCount16(p.mask) * blockSize
		if b = b[pageHead:]; len(b) < n {
			return nil, model.Errorf(model.Invalid, "the pages of a transfer end early")
		}
		p.blocks, b = b[:n], b[n:]
		list = append(list, p)
	}
	return list, nil
}

// The compressor and the decompressor may be used by many goroutines at once. Their constructors only fail
// with wrong options, and these are constant.
var (
	compressor, _   = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(uint64(bodyMost)), zstd.WithDecoderConcurrency(2))
)

// isZero reports whether all bytes are zero.
func isZero(b []byte) bool {
	zeros := iobuf.Zeros(pageSize)
	defer zeros.Release()
	for len(b) > pageSize {
		if string(b[:pageSize]) != string(zeros.Bytes) {
			return false
		}
		b = b[pageSize:]
	}
	return string(b) == string(zeros.Bytes[:len(b)])
}
