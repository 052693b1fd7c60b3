package child

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestMain is also the child, which does what each line says.
func TestMain(m *testing.M) {
	self, ok := Enter(os.Args[1:])
	if !ok {
		m.Run()
		return
	}
	defer runtime.KeepAlive(self) // a closed pipe would get it killed before it has printed its panic
	for tasks := bufio.NewScanner(os.Stdin); tasks.Scan(); {
		self.Work(func() { do(tasks.Text(), self.ToParent) })
	}
}

func do(task string, parent io.Writer) {
	var held []byte
	switch task {
	case "describe":
		fmt.Println("this is not for the parent")
		fmt.Fprintf(parent, "%d/%s\n", runtime.GOMAXPROCS(0), os.Getenv("MILLRACE_PASSWORD"))
		return
	case "fill":
		held = bytes.Repeat([]byte{1}, 1<<30)
	case "reserve": // only the child itself can see this
		held = make([]byte, 1<<30)
	case "write":
		f, _ := os.CreateTemp("", "")
		_ = f.Truncate(2 * smallBytes)
	case "panic":
		panic("on purpose")
	}
	_, _ = io.ReadAll(os.Stdin)
	runtime.KeepAlive(held)
}

func newDir(t *testing.T, parent string) *Dir {
	d, err := NewDir(parent)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Remove)
	return d
}

const memoryBytes = 256 << 20 // with room for the race detector

func start(t *testing.T) *Process {
	p, err := Start(t.TempDir(), memoryBytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func (p *Process) ask(ctx context.Context, task string, limits Limits) (answer string, err error) {
	limits.MemoryBytes = memoryBytes
	err = p.Run(ctx, limits, func() error {
		fmt.Fprintln(p.Out, task)
		_, err := fmt.Fscanln(p.In, &answer)
		return err
	})
	return answer, err
}

func run(t *testing.T, task string, limits Limits) (answer string, err error) {
	return start(t).ask(t.Context(), task, limits)
}

func TestOneProcessorAndNoEnvironment(t *testing.T) {
	t.Setenv("MILLRACE_PASSWORD", "secret")
	if got, err := run(t, "describe", Limits{}); got != "1/" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		task   string
		limits Limits
		want   error
	}{
		{"fill", Limits{}, ErrMemory},
		{"reserve", Limits{}, ErrMemory},
		{"write", Limits{FileBytes: smallBytes}, ErrFiles},
		{"write", Limits{FileBytes: math.MaxInt64, FreeBytes: math.MaxInt64}, ErrDisk},
	} {
		if _, err := run(t, c.task, c.limits); err != c.want {
			t.Errorf("%s: got %v, want %v", c.task, err, c.want)
		}
	}
	if runtime.GOOS == "linux" && watchMemory(t.Context(), os.Getpid(), 1) != ErrMemory {
		t.Error("the parent does not see a process's memory")
	}
}

// A query that timed out could report an unavailable log, if its child answered before it was killed.
func TestAnAnswerAfterTheEndDoesNotCount(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	p := start(t)
	err := p.Run(ctx, Limits{MemoryBytes: memoryBytes}, func() error {
		cancel()
		return nil
	})
	if err != context.Canceled {
		t.Errorf("got %v", err)
	}
	if got, err := p.ask(t.Context(), "describe", Limits{}); got == "" || err != nil {
		t.Errorf("a child that had stopped in time gives %q, %v", got, err)
	}
}

func TestChildThatDoesNotStopIsKilled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p := start(t)
	if _, err := p.ask(ctx, "hang", Limits{}); err != context.Canceled || !p.Ended() {
		t.Errorf("got %v; it has ended: %v", err, p.Ended())
	}
}

func TestPanic(t *testing.T) {
	_, err := run(t, "panic", Limits{})
	if f, ok := errors.AsType[*Failure](err); !ok || !strings.Contains(f.Output, "on purpose") {
		t.Errorf("got %#v", err)
	}
}

func TestOnlyAbandonedDirectoriesAreRemoved(t *testing.T) {
	parent := t.TempDir()
	used, abandoned, other := newDir(t, parent), newDir(t, parent), filepath.Join(parent, "log")
	if err := errors.Join(abandoned.lock.Close(), os.Mkdir(other, 0o700)); err != nil {
		t.Fatal(err)
	}
	RemoveAbandoned(parent)
	for path, kept := range map[string]bool{used.Path: true, other: true, abandoned.Path: false} {
		if _, err := os.Stat(path); (err == nil) != kept {
			t.Errorf("%s: %v, want it kept: %v", path, err, kept)
		}
	}
}
