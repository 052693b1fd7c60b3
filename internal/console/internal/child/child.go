// Package child runs this program again as a process with limited memory, files and priority. Go cannot
// limit a goroutine's memory, or stop one that does not ask whether it should.
//
// It is no sandbox: the child has its parent's user, and runs no code but the program's own.
package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// argument has the pipe's descriptor and the memory limit. It looks like a flag, so a program that
	// does not call Enter refuses it.
	argument = "--query-process=%d,%d"
	// exitMemory is the status of a child that has found itself above its limit.
	exitMemory = 77

	// A process can fill about 10 MB of memory between two checks.
	checkMemoryEvery = 5 * time.Millisecond
	checkFilesEvery  = 100 * time.Millisecond
	// stopWithin is how long a child has to end work that is no longer wanted.
	stopWithin = time.Second

	// maxOutputBytes has room for the first stack of a panic.
	maxOutputBytes = 4 << 10
)

// The reasons for which Run kills a child.
var (
	ErrMemory = errors.New("too much memory")
	ErrFiles  = errors.New("too large files")
	ErrDisk   = errors.New("too little free disk space")
)

// ErrPreempted is a cause for ending the context of Run, which then kills the child at once.
var ErrPreempted = errors.New("other work needs the process")

// inherited lists the variables without which the program might not start, or would have other time zones.
var inherited = []string{"LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH", calendar.ZonesVariable}

// Limits are those of one child.
type Limits struct {
	MemoryBytes, FileBytes int64
	// FreeBytes is the part of the disk in which a child can only have small files.
	FreeBytes int64
}

// Failure is the error of a child that has ended by itself, or with which talking has failed.
type Failure struct {
	State  string // such as "exit status 2"
	Output string // the start of what it has printed
	Err    error
}

func (f *Failure) Error() string { return f.State + ": " + f.Err.Error() }
func (f *Failure) Unwrap() error { return f.Err }

// Process is a child, which does one piece of work at a time. Between them nothing watches it.
type Process struct {
	// In is not the child's standard output, to which a program's own code can print. Out is its standard input.
	In  io.ReadCloser
	Out io.Writer
	Dir *Dir

	cmd    *exec.Cmd
	output head
	ended  chan struct{}
}

// Start starts a child with a directory in parent. The caller must Close it.
func Start(parent string, memoryBytes int64) (*Process, error) {
	dir, err := NewDir(parent)
	if err != nil {
		return nil, err
	}
	p := &Process{Dir: dir, ended: make(chan struct{})}
	if err := p.start(memoryBytes); err != nil {
		dir.Remove()
		return nil, err
	}
	lowerPriority(p.cmd.Process.Pid)
	go func() {
		_ = p.cmd.Wait() // ProcessState has the status
		close(p.ended)
	}()
	return p, nil
}

// Run calls talk, and watches the child meanwhile. It kills the child if that exceeds a limit, if talk fails, or if talk
// has not returned a second after ctx has ended.
func (p *Process) Run(ctx context.Context, limits Limits, talk func() error) error {
	p.output.reset()
	talking, stop := context.WithCancelCause(context.Background())
	var watching sync.WaitGroup
	watch := func(until func() error) {
		watching.Go(func() {
			if err := until(); err != nil {
				stop(err)
				p.kill()
			}
		})
	}
	watch(func() error { return watchMemory(talking, p.cmd.Process.Pid, limits.MemoryBytes) })
	watch(func() error { return p.Dir.watch(talking, limits) })
	watch(func() error { return overdue(talking, ctx) })
	err := talk()
	stop(nil)
	watching.Wait()
	if err != nil {
		p.kill()
	}
	switch cause := context.Cause(talking); {
	case ctx.Err() != nil: // even with an answer: the child may have taken the canceled requests for an outage
		return context.Cause(ctx)
	case cause != context.Canceled:
		return cause
	case err == nil:
		return nil
	case p.cmd.ProcessState.ExitCode() == exitMemory:
		return ErrMemory
	}
	return &Failure{p.cmd.ProcessState.String(), p.output.String(), err}
}

// overdue returns nil when talking ends, or the cause of work if that has ended too long before.
func overdue(talking, work context.Context) error {
	select {
	case <-talking.Done():
	case <-work.Done():
	}
	if context.Cause(work) != ErrPreempted && wait.For(talking, stopWithin) != nil {
		return nil
	}
	return context.Cause(work)
}

// Ended reports whether the child has exited or been killed.
func (p *Process) Ended() bool { return wait.Ready(p.ended) }

// Close kills the child, and removes its files.
func (p *Process) Close() {
	p.kill()
	p.Dir.Remove()
}

func (p *Process) kill() {
	_ = p.cmd.Process.Kill() // fails if it has ended
	_ = p.In.Close()         // whatever the program has started may hold the other end open
	<-p.ended
}

func (p *Process) start(memoryBytes int64) error {
	program, err := executable()
	if err != nil {
		return err
	}
	in, childOut, err := os.Pipe()
	if err != nil {
		return err
	}
	defer childOut.Close()
	cmd := exec.Command(program)
	p.cmd, p.In = cmd, in
	cmd.Args = []string{os.Args[0], fmt.Sprintf(argument, prepare(cmd, childOut), memoryBytes)}
	cmd.Env = []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", memoryBytes/3*2), "TMPDIR=" + p.Dir.Path, "TMP=" + p.Dir.Path}
	for _, name := range inherited {
		if value, ok := os.LookupEnv(name); ok {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	cmd.Stdout = &p.output
	cmd.Stderr = &p.output
	cmd.WaitDelay = time.Second
	if p.Out, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return errors.Join(err, in.Close())
	}
	return nil
}

// executable returns the path of this program. On Linux that is the running version, even after an upgrade has replaced its file.
func executable() (string, error) {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

// Self is a child as it sees itself.
type Self struct {
	// ToParent is the pipe to the parent, which writes to standard input. That input ends only if the parent has died.
	ToParent    *os.File
	MemoryBytes int64
}

// Enter reports whether args are those of a child.
func Enter(args []string) (_ Self, ok bool) {
	var descriptor uintptr
	var memoryBytes int64
	if len(args) != 1 {
		return Self{}, false
	}
	if _, err := fmt.Sscanf(args[0], argument, &descriptor, &memoryBytes); err != nil {
		return Self{}, false
	}
	if runtime.GOOS == "linux" { // if the machine runs out of memory, the kernel kills this process first
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	}
	return Self{os.NewFile(descriptor, "parent"), memoryBytes}, true
}

// RemoveDir deletes the child's directory.
func (Self) RemoveDir() {
	if dir := os.Getenv("TMPDIR"); strings.HasPrefix(filepath.Base(dir), dirPrefix) {
		_ = os.RemoveAll(dir)
	}
}

// Work calls work, and meanwhile ends the process if it exceeds its memory.
func (s Self) Work(work func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { exitAbove(ctx, s.MemoryBytes) })
	work()
	cancel()
	watching.Wait()
}

// head keeps the first maxOutputBytes that are written to it. It is safe for concurrent use.
type head struct {
	mu   sync.Mutex
	text []byte
}

func (h *head) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.text = append(h.text, p[:min(len(p), maxOutputBytes-len(h.text))]...)
	return len(p), nil
}

func (h *head) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return string(h.text)
}

func (h *head) reset() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.text = h.text[:0]
}
