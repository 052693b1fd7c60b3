package cli

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testseed"
)

// asProgram is the variable that makes the test binary run the command line instead of the tests.
const asProgram = "MILLRACE_TEST_AS_PROGRAM"

// TestMain keeps the developer's own cluster, profiles and collector out of the tests and their child processes.
// It also lets the test binary stand in for the program.
func TestMain(m *testing.M) {
	console.QueryMain(os.Args[1:]) // its process has no environment
	debug.SetGCPercent(400)        // hundreds of short commands on a small heap would keep the collector busy
	if os.Getenv(asProgram) != "" {
		os.Exit(Main(os.Args[1:]))
	}
	os.Setenv(asProgram, "1") // for child processes
	os.Unsetenv("MILLRACE_BROKERS")
	os.Unsetenv("MILLRACE_PROFILE")
	os.Unsetenv("MILLRACE_PASSWORD")
	os.Unsetenv("MILLRACE_REGISTRY")
	os.Setenv("MILLRACE_CONFIG_DIR", os.DevNull)
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "OTEL_") {
			os.Unsetenv(name)
		}
	}
	_ = flag.Set("test.parallel", "16") // the tests mostly wait; -parallel still overrides this
	if dir := testseed.MemoryDir(); dir != "" {
		defer os.RemoveAll(dir)
		os.Setenv("TMPDIR", dir)
	}
	m.Run()
}

// outcome is what a command left behind.
type outcome struct {
	status         int
	stdout, stderr string
}

// lockedBuffer may be read while a command writes to it.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// withTestDefaults keeps a node off the default HTTP ports, and spares it the wait for the disk.
// A test's own flags come later and win.
func withTestDefaults(args []string) []string {
	if len(args) == 0 || args[0] != "run" && args[0] != "server" {
		return args
	}
	return slices.Concat(args[:1], []string{"--admin-listen=none", "--registry-listen=none", "--sync=os"}, args[1:])
}

// millrace runs the command line in this process.
func millrace(t *testing.T, stdin string, args ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute) // only against hangs: on a busy machine, a command gets little of a core
	defer cancel()
	var stdout, stderr lockedBuffer
	status := Run(ctx, withTestDefaults(args), strings.NewReader(stdin), &stdout, &stderr)
	return outcome{status, stdout.String(), stderr.String()}
}

// background is a command that runs until the test ends it.
type background struct {
	stdout, stderr lockedBuffer
	cancel         context.CancelFunc
	done           chan int
}

func start(t *testing.T, args ...string) *background {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	b := &background{cancel: cancel, done: make(chan int, 1)}
	go func() { b.done <- Run(ctx, withTestDefaults(args), strings.NewReader(""), &b.stdout, &b.stderr) }()
	t.Cleanup(func() { b.stop(t) })
	return b
}

// stop ends the command as SIGTERM would and returns its status; twice is fine.
func (b *background) stop(t *testing.T) int {
	t.Helper()
	b.cancel()
	select {
	case status := <-b.done:
		b.done <- status
		return status
	case <-time.After(time.Minute):
		t.Fatalf("the command does not end; it said:\n%s", b.stderr.String())
		return -1
	}
}

// until waits until the command has written text to standard error.
func (b *background) until(t *testing.T, text string) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for !strings.Contains(b.stderr.String(), text) {
		select {
		case status := <-b.done:
			t.Fatalf("the command ended with %d before it said %q:\n%s", status, text, b.stderr.String())
		case <-time.After(5 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatalf("the command never said %q:\n%s", text, b.stderr.String())
		}
	}
}

// ownAddress returns a free loopback address. Where the system allows it the host is unique, so
// that no parallel test takes the port while a node is stopped.
func ownAddress(t *testing.T) string {
	l, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254)))
	if err != nil {
		return testseed.FreeAddress(t)
	}
	defer l.Close()
	return l.Addr().String()
}

// server starts a node and waits until it listens.
func server(t *testing.T, dir string) (addr string, b *background) {
	t.Helper()
	addr = ownAddress(t)
	b = start(t, "server", "--data", dir, "--listen", addr, "--admin-listen", "none")
	b.until(t, "listening on")
	return addr, b
}

// file writes a file of the test's own.
func file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// want checks a command's status and that its output holds texts.
func (o outcome) want(t *testing.T, status int, texts ...string) {
	t.Helper()
	if o.status != status {
		t.Fatalf("status %d, want %d\nstdout:\n%s\nstderr:\n%s", o.status, status, o.stdout, o.stderr)
	}
	for _, text := range texts {
		if !strings.Contains(o.stdout+o.stderr, text) {
			t.Errorf("the output does not hold %q\nstdout:\n%s\nstderr:\n%s", text, o.stdout, o.stderr)
		}
	}
}

// status waits for the command to end by itself.
func (b *background) status(t *testing.T) int {
	t.Helper()
	select {
	case status := <-b.done:
		b.done <- status
		return status
	case <-time.After(time.Minute):
		t.Fatalf("the command does not end; it said:\n%s", b.stderr.String())
		return -1
	}
}

// untilRows waits until the command has printed rows.
func (b *background) untilRows(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); b.stdout.String() == ""; time.Sleep(5 * time.Millisecond) {
		select {
		case status := <-b.done:
			t.Fatalf("the command ended with %d before it printed anything:\n%s", status, b.stderr.String())
		default:
		}
		if time.Now().After(deadline) {
			t.Fatalf("the command printed nothing:\n%s", b.stderr.String())
		}
	}
}

// program returns the path of an executable that runs the command line.
func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}
