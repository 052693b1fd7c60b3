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
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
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
	defaults := []string{"--admin-listen=none", "--registry-listen=none", "--sync=os"}
	// The records of releases are past their retention, so a test that took over a minute would lose them.
	const interval = "log.retention.check.interval.ms="
	if !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, interval) }) {
		defaults = append(defaults, "--config", interval+"86400000")
	}
	return slices.Concat(args[:1], defaults, args[1:])
}

// millrace runs the command line in this process.
func millrace(t *testing.T, stdin string, args ...string) outcome {
	t.Helper()
	b := launch(stdin, args)
	defer b.cancel()
	return outcome{b.status(t), b.stdout.String(), b.stderr.String()}
}

// background is a command that runs until the test ends it.
type background struct {
	stdout, stderr lockedBuffer
	cancel         context.CancelFunc
	done           chan int // holds the status once the command has ended
}

func start(t *testing.T, args ...string) *background {
	b := launch("", args)
	t.Cleanup(func() { b.stop(t) })
	return b
}

// launch starts a command, which the caller must cancel.
func launch(stdin string, args []string) *background {
	ctx, cancel := context.WithCancel(context.Background())
	b := &background{cancel: cancel, done: make(chan int, 1)}
	go func() { b.done <- Run(ctx, withTestDefaults(args), strings.NewReader(stdin), &b.stdout, &b.stderr) }()
	return b
}

// stop ends the command as SIGTERM would and returns its status; twice is fine.
func (b *background) stop(t *testing.T) int {
	t.Helper()
	b.cancel()
	return b.status(t)
}

// status waits for the command to end by itself.
func (b *background) status(t *testing.T) int {
	t.Helper()
	defer func() {
		if len(b.done) == 0 {
			t.Logf("the command said:\n%s", &b.stderr)
		}
	}()
	status := testwait.Receive(t, "the command to end", b.done)
	b.done <- status
	return status
}

// waitFor waits for a condition that the command brings about. It ends the test if the command ends first.
func (b *background) waitFor(t *testing.T, what string, holds func() bool) {
	t.Helper()
	held := false
	defer func() {
		if !held {
			t.Logf("stdout:\n%s\nstderr:\n%s", &b.stdout, &b.stderr)
		}
	}()
	testwait.Until(t, what, func() bool {
		ended := len(b.done) > 0 // read first: the command's last words can be the ones awaited
		held = holds()
		return held || ended
	})
	if !held {
		t.Fatalf("the command ended with %d while the test waited for %s", b.status(t), what)
	}
}

// until waits until the command has written text to standard error.
func (b *background) until(t *testing.T, text string) {
	t.Helper()
	b.waitFor(t, strconv.Quote(text), func() bool { return strings.Contains(b.stderr.String(), text) })
}

// untilRows waits until the command has printed rows.
func (b *background) untilRows(t *testing.T) {
	t.Helper()
	b.waitFor(t, "rows", func() bool { return b.stdout.String() != "" })
}

// holdsAll returns an error that shows the text, unless it holds all parts.
func holdsAll(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("no %q in\n%s", part, text)
		}
	}
	return nil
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

// slowUnless leaves all cases of a test but one to the gate: each starts the program several times.
func slowUnless(t *testing.T, quick bool) {
	t.Helper()
	if !quick {
		testseed.Slow(t)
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
