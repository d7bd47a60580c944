package tpm

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drystone.example/drystone/backend/base/iobuf"
	"drystone.example/drystone/backend/base/must"
	"drystone.example/drystone/backend/guest/nbd"
	"drystone.example/drystone/backend/model"
)

// Started with these in its environment this program is a TPM process.
const (
	envStore  = "DRYSTONE_TEST_TPM_STORE"
	envSocket = "DRYSTONE_TEST_TPM_SOCKET"
	envCome   = "DRYSTONE_TEST_TPM_ARRIVING"
)

func TestMain(m *testing.M) {
	if os.Getenv(envStore) == "" {
		os.Exit(m.Run()) //nolint:forbidigo // the main of the tests
	}
	err := Run(context.Background(), Config{
		Store: os.Getenv(envStore), Socket: os.Getenv(envSocket), Arriving: os.Getenv(envCome) != "",
		Log: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		_, _ = io.WriteString(os.Stderr, err.Error())
		os.Exit(1) //nolint:forbidigo // the main of the process
	}
}

// A volume is a volume in memory. It keeps its state after each write.
type volume struct {
	mu     sync.Mutex
	data   []byte
	writes int
	stuck  chan struct{} // if not nil, writes wait until it is closed
	asked  chan struct{} // receives one element for each waiting write, as far as there is room
	torn   bool          // writes are cut short and not answered
}

func newVolume() *volume {
	v := &volume{data: make([]byte, model.TPMSize), asked: make(chan struct{}, 64)}
	copy(v.data, New())
	return v
}

func (v *volume) Size() int64 { return int64(len(v.data)) }

func (v *volume) ReadAt(_ context.Context, p []byte, off int64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	copy(p, v.data[off:])
	return nil
}

func (v *volume) WriteAt(ctx context.Context, b *iobuf.Buffer, off int64) error {
	v.mu.Lock()
	stuck, torn := v.stuck, v.torn
	v.mu.Unlock()
	if torn {
		v.mu.Lock()
		defer v.mu.Unlock()
		copy(v.data[off:], b.Bytes[:512])
		select {
		case v.asked <- struct{}{}:
		default: // the TPM retries until it is killed
		}
		return nbd.ErrHangUp
	}
	if stuck != nil {
		v.asked <- struct{}{}
		select {
		case <-stuck:
		case <-ctx.Done():
			return nbd.ErrHangUp
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	copy(v.data[off:], b.Bytes)
	v.writes++
	return nil
}

func (v *volume) Discard(context.Context, int64, int64) error     { return nil }
func (v *volume) WriteZeroes(context.Context, int64, int64) error { return nil }
func (v *volume) Flush(context.Context) error                     { return nil }

func (v *volume) set(f func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f()
}

// serve serves the volume until stop, as a daemon would.
func (v *volume) serve(t *testing.T, path string) (stop func()) {
	t.Helper()
	s, err := nbd.Listen(t.Context(), nbd.Config{Path: path, Device: v, Resumes: true})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the volume was served badly: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

// A machine is a TPM process, with QEMU's side simulated.
type machine struct {
	t       *testing.T
	dir     string
	cmd     *exec.Cmd
	said    *bytes.Buffer // by the process
	ended   chan struct{}
	control *net.UnixConn
	data    *net.UnixConn
}

func (m *machine) store() string  { return filepath.Join(m.dir, "store") }
func (m *machine) socket() string { return filepath.Join(m.dir, "tpm") }

// launch starts a TPM process for a folder.
func launch(t *testing.T, dir string, arriving bool) *machine {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	m := &machine{t: t, dir: dir, said: &bytes.Buffer{}, ended: make(chan struct{})}
	m.cmd = exec.Command(self)
	m.cmd.Env = append(os.Environ(), envStore+"="+m.store(), envSocket+"="+m.socket())
	if arriving {
		m.cmd.Env = append(m.cmd.Env, envCome+"=1")
	}
	m.cmd.Stderr = m.said
	if err := m.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = m.cmd.Wait()
		close(m.ended)
	}()
	stalled := time.AfterFunc(time.Minute, func() {
		_ = m.cmd.Process.Signal(syscall.SIGQUIT) // it prints the stacks of its goroutines
		<-m.ended
		debug.SetTraceback("all")
		must.That(false, "a TPM process stands still; it has said: %s", m.said)
	})
	t.Cleanup(func() {
		stalled.Stop()
		m.kill()
		if err := End(context.Background(), m.socket()); err != nil {
			t.Error(err)
		}
		if left, _ := filepath.Glob(filepath.Join(dir, "tpm*")); len(left) > 0 {
			t.Errorf("there is left: %q", left)
		}
	})
	return m
}

// kill ends the process with SIGKILL.
func (m *machine) kill() {
	_ = m.cmd.Process.Kill()
	<-m.ended
	for _, c := range []*net.UnixConn{m.control, m.data} {
		if c != nil {
			_ = c.Close()
		}
	}
}

// starts connects to the TPM once its socket exists, or waits for the end of its process.
func (m *machine) starts() bool {
	m.t.Helper()
	for {
		if c, err := net.Dial("unix", m.socket()); err == nil {
			m.control = c.(*net.UnixConn) //nolint:errcheck,forcetypeassert // it is one
			return true
		}
		select {
		case <-m.ended:
			return false
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// connect does the same as QEMU at its start.
func (m *machine) connect() {
	m.t.Helper()
	if !m.starts() {
		m.t.Fatalf("the TPM process has ended: %s", m.said)
	}
	ours, theirs, err := pair()
	if err != nil {
		m.t.Fatal(err)
	}
	defer func() { _ = theirs.Close() }()
	m.data = ours
	if _, _, err := m.control.WriteMsgUnix([]byte{0, 0, 0, 0x10}, unix.UnixRights(int(theirs.Fd())), nil); err != nil {
		m.t.Fatal(err)
	}
	m.want(4)
	m.ask("8001 00000000 0000017a 00000006 00000100 00000001") // QEMU looks for the TPM
	if code, _ := m.answer(); code == 0 {
		m.t.Fatal("the TPM answers before it was switched on")
	}
}

// want reads n bytes that begin with the code for success from the control channel.
func (m *machine) want(n int) []byte {
	m.t.Helper()
	b := make([]byte, n)
	if _, err := io.ReadFull(m.control, b); err != nil {
		m.t.Fatalf("the control channel: %v; %s", err, m.said)
	}
	if code := binary.BigEndian.Uint32(b); code != 0 {
		m.t.Fatalf("the control channel answers %#x", code)
	}
	return b
}

func (m *machine) send(parts ...any) {
	m.t.Helper()
	var b bytes.Buffer
	for _, p := range parts {
		if err := binary.Write(&b, binary.BigEndian, p); err != nil {
			m.t.Fatal(err)
		}
	}
	if _, err := m.control.Write(b.Bytes()); err != nil {
		m.t.Fatal(err)
	}
}

// power does the same as QEMU at power-on or reset, and then the same as the firmware.
func (m *machine) power() {
	m.t.Helper()
	m.send(uint32(2), uint32(0)) // CMD_INIT
	m.want(4)
	m.ok("80010000000c000001440000") // TPM2_Startup(CLEAR)
}

// ask sends the guest's command.
func (m *machine) ask(command string) {
	m.t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(command, " ", ""))
	if err != nil {
		m.t.Fatal(err)
	}
	binary.BigEndian.PutUint32(b[2:], uint32(len(b)))
	if _, err := m.data.Write(b); err != nil {
		m.t.Fatal(err)
	}
}

// answer reads the TPM's answer, without its header.
func (m *machine) answer() (code uint32, body []byte) {
	m.t.Helper()
	head := make([]byte, 10)
	if _, err := io.ReadFull(m.data, head); err != nil {
		m.t.Fatalf("no answer: %v; %s", err, m.said)
	}
	body = make([]byte, binary.BigEndian.Uint32(head[2:])-10)
	if _, err := io.ReadFull(m.data, body); err != nil {
		m.t.Fatal(err)
	}
	return binary.BigEndian.Uint32(head[6:]), body
}

func (m *machine) ok(command string) []byte {
	m.t.Helper()
	m.ask(command)
	code, body := m.answer()
	if code != 0 {
		m.t.Fatalf("the TPM answers %#x to %s", code, command)
	}
	return body
}

// The guest's commands to store eight bytes in the TPM and to read them.
const (
	owner    = "40000001"
	index    = "01500000"
	password = "00000009 40000009 0000 00 0000"
	define   = "8002 00000000 0000012a" + owner + password + "0000 000e" + index + "000b 02060006 0000 0008"
	nvRead   = "8002 00000000 0000014e" + owner + index + password + "0008 0000"
)

func nvWrite(text string) string {
	return "8002 00000000 00000137" + owner + index + password + "0008" + hex.EncodeToString([]byte(text)) + "0000"
}

// remembers returns the bytes stored in the TPM.
func (m *machine) remembers() string {
	m.t.Helper()
	body := m.ok(nvRead)
	return string(body[6 : 6+8])
}

// Answered state survives the death of everything but the volume, and also the death of swtpm alone. A new
// process replaces one that does not end.
func TestAnsweredIsKept(t *testing.T) {
	v, dir := newVolume(), t.TempDir()
	one := launch(t, dir, false)
	v.serve(t, one.store())
	one.connect()
	one.power()
	one.ok(define)
	one.ok(nvWrite("answered"))
	one.kill()

	two := launch(t, dir, false)
	two.connect()
	two.power()
	if got := two.remembers(); got != "answered" {
		t.Fatalf("the TPM remembers %q", got)
	}
	two.ok(nvWrite("andagain"))
	if out, err := exec.Command("pkill", "-KILL", "-P", strconv.Itoa(two.cmd.Process.Pid)).CombinedOutput(); err != nil {
		t.Fatalf("kill swtpm: %v: %s", err, out)
	}
	<-two.ended
	if Runs(two.socket()) {
		t.Error("a TPM runs whose swtpm is dead")
	}
	if !strings.Contains(two.said.String(), "swtpm has ended") {
		t.Errorf("of the death of swtpm is said %q", two.said)
	}

	three := launch(t, dir, false)
	three.connect() // and does nothing
	four := launch(t, dir, false)
	<-three.ended
	four.connect()
	if !Runs(four.socket()) {
		t.Error("a TPM that answers does not run")
	}
	four.power()
	if got := four.remembers(); got != "andagain" {
		t.Fatalf("the TPM remembers %q", got)
	}
}

// No answer is given before its state is durable. Answers wait while the volume does not respond, and
// while the daemon is away.
func TestAnswerWaitsForTheVolume(t *testing.T) {
	v, dir := newVolume(), t.TempDir()
	m := launch(t, dir, false)
	stop := v.serve(t, m.store())
	m.connect()
	m.power()
	m.ok(define)
	stuck := make(chan struct{})
	v.set(func() { v.stuck = stuck })
	m.ask(nvWrite("held off"))
	<-v.asked
	if err := m.data.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, err := m.data.Read(make([]byte, 1)); n > 0 || !os.IsTimeout(err) {
		t.Fatalf("an answer came before its effect was durable: %d, %v", n, err)
	}
	stop() // the daemon goes, and the next one comes
	v.serve(t, m.store())
	<-v.asked
	v.set(func() { v.stuck = nil })
	close(stuck)
	if err := m.data.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if code, _ := m.answer(); code != 0 {
		t.Fatalf("the TPM answers %#x", code)
	}
	before := v.writes
	if got := m.remembers(); got != "held off" || v.writes != before {
		t.Errorf("the TPM remembers %q, and wrote %d times more to say so", got, v.writes-before)
	}
	_ = m.control.Close()
	_ = m.data.Close()
	<-m.ended // QEMU has hung up
	if m.said.String() != "" && !strings.HasPrefix(m.said.String(), "time=") || !m.cmd.ProcessState.Success() {
		t.Errorf("the process ends with %v: %s", m.cmd.ProcessState, m.said)
	}
	if _, err := os.Stat(folder(m.socket())); !os.IsNotExist(err) {
		t.Errorf("its files were left: %v", err)
	}
}

// If everything dies during a write of the state, the previous state remains. A volume without a state is
// refused: no TPM begins anew by itself.
func TestTornState(t *testing.T) {
	v, dir := newVolume(), t.TempDir()
	m := launch(t, dir, false)
	stop := v.serve(t, m.store())
	m.connect()
	m.power()
	m.ok(define)
	m.ok(nvWrite("the last"))
	v.set(func() { v.torn = true })
	m.ask(nvWrite("is not 1"))
	<-v.asked
	m.kill()
	stop()
	v.set(func() { v.torn = false })
	v.serve(t, m.store())
	again := launch(t, dir, false)
	again.connect()
	again.power()
	if got := again.remembers(); got != "the last" {
		t.Errorf("the TPM remembers %q", got)
	}
	again.kill()

	for name, spoil := range map[string]func(){
		"is empty":   func() { clear(v.data) },
		"is garbage": func() { v.data[slotSize+200]++; v.data[200]++ },
	} {
		saved := bytes.Clone(v.data)
		v.set(spoil)
		m := launch(t, dir, false)
		if m.starts() {
			t.Fatalf("with a volume that %s a TPM begins anew", name)
		}
		if m.cmd.ProcessState.Success() || !strings.Contains(m.said.String(), "does not contain the state of a TPM") {
			t.Errorf("a volume that %s: %v, %s", name, m.cmd.ProcessState, m.said)
		}
		v.set(func() { copy(v.data, saved) })
	}
}

// A guest that migrates here brings its TPM's state. The volume is not used before the guest is here. It
// has the state before the guest gets an answer.
func TestArrival(t *testing.T) {
	v, from, to := newVolume(), t.TempDir(), t.TempDir()
	here := launch(t, from, false)
	leave := v.serve(t, here.store())
	here.connect()
	here.power()
	here.ok(define)
	here.ok(nvWrite("moving.."))
	blobs := map[uint32][]byte{}
	for _, kind := range []uint32{1, 2} { // permanent, volatile
		here.send(uint32(0x0c), uint32(0), kind, uint32(0)) // CMD_GET_STATEBLOB
		head := here.want(16)
		blobs[kind] = make([]byte, binary.BigEndian.Uint32(head[12:]))
		if _, err := io.ReadFull(here.control, blobs[kind]); err != nil {
			t.Fatal(err)
		}
	}
	there := launch(t, to, true) // while nobody there serves the volume
	there.connect()
	for _, kind := range []uint32{1, 2} {
		there.send(uint32(0x0d), uint32(0), kind, uint32(len(blobs[kind])), blobs[kind]) // CMD_SET_STATEBLOB
		there.want(4)
	}
	there.send(uint32(2), uint32(0)) // CMD_INIT
	there.want(4)
	here.kill()
	leave()
	there.ask(nvRead)
	v.serve(t, there.store())
	if code, body := there.answer(); code != 0 || string(body[6:14]) != "moving.." {
		t.Fatalf("the TPM answers %#x, %q", code, body)
	}
	there.ok(nvWrite("arrived."))
	there.kill()
	again := launch(t, to, false)
	again.connect()
	again.power()
	if got := again.remembers(); got != "arrived." {
		t.Errorf("the TPM remembers %q", got)
	}
}
