// Package child runs this program again as a process with limited memory, files and priority. Go cannot
// limit a goroutine's memory, or stop one that does not ask whether it should.
//
// It is no sandbox: the child has its parent's user, and runs no code but the program's own.
package child

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/calendar"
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
	// lowerAfter lets short work finish at normal priority, even while pipelines use all processors.
	lowerAfter = time.Second

	// maxOutputBytes has room for the first stack of a panic.
	maxOutputBytes = 4 << 10
)

// The reasons for which Run kills a child.
var (
	ErrMemory = errors.New("too much memory")
	ErrFiles  = errors.New("too large files")
	ErrDisk   = errors.New("too little free disk space")
)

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

// Run starts a child, and calls talk with its pipes. It kills the child once ctx ends, a limit is exceeded, or talk
// returns or closes out. The child has ended when Run returns.
func Run(ctx context.Context, dir *Dir, limits Limits, talk func(ctx context.Context, in io.Reader, out io.WriteCloser) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p, err := start(ctx, dir, limits)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	defer p.in.Close()
	// Whatever the program has started may hold the other ends open.
	defer context.AfterFunc(ctx, func() { _ = p.in.Close() })()
	var watching sync.WaitGroup
	watching.Go(func() { cancel(watchMemory(ctx, p.cmd.Process.Pid, limits.MemoryBytes)) })
	watching.Go(func() { cancel(dir.watch(ctx, limits)) })
	watching.Go(func() {
		if wait.For(ctx, lowerAfter) == nil {
			lowerPriority(p.cmd.Process.Pid)
		}
	})
	err = talk(ctx, p.in, p)
	cause := context.Cause(ctx)
	cancel(nil)
	watching.Wait()
	_ = p.cmd.Wait() // ProcessState has the status
	switch {
	case cause != nil: // even with an answer: the child may have taken the canceled requests for an outage
		return cause
	case err == nil:
		return nil
	case p.cmd.ProcessState.ExitCode() == exitMemory:
		return ErrMemory
	}
	return &Failure{p.cmd.ProcessState.String(), string(p.output), err}
}

// process is a running child. Writes go to its standard input.
type process struct {
	io.Writer
	cmd    *exec.Cmd
	in     *os.File // not its standard output, to which a program's own code can print
	output head
}

// Close kills the child. Closing its input would tell it that its parent has died, and it would remove its files.
func (p *process) Close() error { return p.cmd.Process.Kill() }

func start(ctx context.Context, dir *Dir, limits Limits) (*process, error) {
	program, err := executable()
	if err != nil {
		return nil, err
	}
	in, childOut, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childOut.Close()
	cmd := exec.CommandContext(ctx, program)
	p := &process{cmd: cmd, in: in}
	cmd.Args = []string{os.Args[0], fmt.Sprintf(argument, prepare(cmd, childOut), limits.MemoryBytes)}
	cmd.Env = []string{"GOMAXPROCS=1", fmt.Sprint("GOMEMLIMIT=", limits.MemoryBytes/3*2), "TMPDIR=" + dir.Path, "TMP=" + dir.Path}
	for _, name := range inherited {
		if value, ok := os.LookupEnv(name); ok {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	cmd.Stdout = &p.output
	cmd.Stderr = &p.output
	cmd.WaitDelay = time.Second
	if p.Writer, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	return p, nil
}

// executable returns the path of this program. On Linux that is the running version, even after an upgrade has replaced its file.
func executable() (string, error) {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

// Enter reports whether args are those of a child. If so, it limits this process and returns the pipe to the
// parent, which writes to standard input. That input ends only if the parent has died.
func Enter(args []string) (toParent *os.File, ok bool) {
	var descriptor uintptr
	var memoryBytes int64
	if len(args) != 1 {
		return nil, false
	}
	if _, err := fmt.Sscanf(args[0], argument, &descriptor, &memoryBytes); err != nil {
		return nil, false
	}
	if runtime.GOOS == "linux" { // if the machine runs out of memory, the kernel kills this process first
		_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0)
	}
	go exitAbove(memoryBytes)
	return os.NewFile(descriptor, "parent"), true
}

// head keeps the first maxOutputBytes that are written to it.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), maxOutputBytes-len(*h))]...)
	return len(p), nil
}
