package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/ballast"
	"github.com/millrace/millrace/log"
)

// childEnv, if set to a data directory, makes this program run as a node. A separate process can be
// killed and measured in isolation.
const childEnv = "MILLRACE_BENCH_NODE"

// These set a child's sync policy, its listener for other nodes and its invitation.
const (
	childSyncEnv   = "MILLRACE_BENCH_SYNC"
	childListenEnv = "MILLRACE_BENCH_NODE_LISTEN"
	childJoinEnv   = "MILLRACE_BENCH_JOIN"
)

// addTier gives a child the tier that its environment names. tier.go sets it.
var addTier = func(*log.Options) {}

// childReply is one line of the child's output: first its address, then one reply per command.
type childReply struct {
	Addr       string        `json:"addr,omitempty"`
	HeapBytes  uint64        `json:"heap_bytes,omitempty"` // in use, stacks included, after a collection
	Goroutines int           `json:"goroutines,omitempty"`
	RSSBytes   int64         `json:"rss_bytes,omitempty"` // 0 if unavailable
	CPU        time.Duration `json:"cpu_ns,omitempty"`
	Allocs     uint64        `json:"allocs,omitempty"`
	Invitation string        `json:"invitation,omitempty"`
	Error      string        `json:"error,omitempty"`
}

// child runs a node until its standard input closes. It reads one command per line:
//
//	needs           report memory use
//	cost            report CPU time and allocations so far
//	invite          return an invitation to the node's cluster
//	profile FILE    start a CPU profile
//	profiled        stop it
func child(dir string) error {
	defer ballast.Load(ballast.Size)()
	slog.SetLogLoggerLevel(slog.LevelError) // joins and fail-overs are expected
	ctx := context.Background()
	o := log.Options{
		DataDir: dir, Sync: log.Sync(os.Getenv(childSyncEnv)),
		Cluster: log.ClusterOptions{Listen: os.Getenv(childListenEnv), Join: os.Getenv(childJoinEnv)},
	}
	addTier(&o)
	node, err := log.Open(ctx, o)
	if err != nil {
		return err
	}
	l, err := node.Listen("127.0.0.1:0")
	if err != nil {
		return errors.Join(err, node.Close(ctx))
	}
	go func() { _ = l.Serve(ctx) }() // Close ends Serve; its error is irrelevant
	out := json.NewEncoder(os.Stdout)
	err = out.Encode(childReply{Addr: l.Addr()})
	for in := bufio.NewScanner(os.Stdin); err == nil && in.Scan(); {
		err = out.Encode(childAnswer(ctx, node, in.Text()))
	}
	return errors.Join(err, node.Close(ctx))
}

func childAnswer(ctx context.Context, node *log.Node, line string) childReply {
	what, file, _ := strings.Cut(line, " ")
	switch what {
	case "needs":
		return memoryUse()
	case "cost":
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return childReply{CPU: cpuTime(), Allocs: m.Mallocs}
	case "invite":
		invitation, err := node.Invite(ctx)
		if err != nil {
			return childReply{Error: err.Error()}
		}
		return childReply{Invitation: invitation}
	case "profiled":
		pprof.StopCPUProfile()
		return childReply{}
	case "profile":
		f, err := os.Create(file)
		if err == nil {
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			return childReply{Error: err.Error()}
		}
		return childReply{}
	}
	return childReply{Error: "unknown command " + what}
}

// memoryUse measures this process after collecting garbage and releasing free memory.
func memoryUse() childReply {
	runtime.GC()
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return childReply{HeapBytes: m.HeapAlloc + m.StackInuse - ballastBytes(), Goroutines: runtime.NumGoroutine(), RSSBytes: residentBytes()}
}

// ballastBytes returns the part of the heap that is not backed by physical memory.
func ballastBytes() uint64 {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return 0
	}
	return ballast.Size
}

// residentBytes returns the resident set size from /proc.
func residentBytes() int64 {
	kb, _ := strconv.ParseInt(strings.TrimSuffix(procField("/proc/self/status", "VmRSS"), " kB"), 10, 64)
	return kb << 10
}

// process is the parent's handle on a child.
type process struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Scanner
	addr string
}

func startProcess(dir string, env ...string) (*process, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return startProcessOf(exe, dir, env...)
}

// startProcessOf starts a child from exe, which can be any build of this program.
func startProcessOf(exe, dir string, env ...string) (_ *process, err error) {
	p := &process{cmd: exec.Command(exe)}
	p.cmd.Env = slices.Concat(os.Environ(), env, []string{childEnv + "=" + dir})
	p.cmd.Stderr = os.Stderr
	if p.in, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = bufio.NewScanner(out)
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	reply, err := p.reply()
	if err != nil {
		return nil, errors.Join(err, p.kill())
	}
	p.addr = reply.Addr
	return p, nil
}

func (p *process) reply() (childReply, error) {
	var s childReply
	if !p.out.Scan() {
		return s, fmt.Errorf("no reply from the node's process: %w", errors.Join(p.out.Err(), io.ErrUnexpectedEOF))
	}
	return s, json.Unmarshal(p.out.Bytes(), &s)
}

// ask sends a command and returns the reply.
func (p *process) ask(line string) (childReply, error) {
	if _, err := io.WriteString(p.in, line+"\n"); err != nil {
		return childReply{}, err
	}
	s, err := p.reply()
	if err == nil && s.Error != "" {
		err = fmt.Errorf("%s: %s", line, s.Error)
	}
	return s, err
}

// kill ends the process as a crash would.
func (p *process) kill() error {
	err := p.cmd.Process.Kill()
	_ = p.cmd.Wait() // only reports the kill
	return err
}

// stop shuts the process down cleanly.
func (p *process) stop() error {
	return errors.Join(p.in.Close(), p.cmd.Wait())
}

// client returns a franz-go client of the process.
func (p *process) client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(p.addr), kgo.RetryTimeout(time.Minute)}, opts...)...)
}
