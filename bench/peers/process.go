package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A process is a side that runs. It outlives its jobs, so that a JVM keeps its compiled code.
// It reads a command per line, with tabs between the words:
//
//	start ID WORK DIR BROKERS COMMIT_MS CONSOLE    start a job
//	time                                   do nothing
//	measure [SUFFIX]                       the same; what is measured and profiled begins
//	measured                               the same; it ends
//	commit                                 let Flink begin a checkpoint
//	stop                                   stop the job
//
// and answers each with the user and system time that it has used, in nanoseconds. It exits
// when a job fails, and at the end of its input, so none survives this program.
type process struct {
	side      string
	cmd       *exec.Cmd
	in        io.Writer
	out       *bufio.Scanner
	logFile   string
	ended     bool
	asking    sync.Mutex // held for a command and its answer, since jobs share a broker
	rehearsed bool       // it has had steady input
	// second, if not nil, is another instance that gets the same commands. Its time is added.
	second *process
}

// A job is one run of one side. Its topics and its consumer group are named by its id.
type job struct {
	id, work, dir, brokers string
	commit                 time.Duration
	console                string // the address of Millrace's, or none
}

func startProcess(side string, cmd *exec.Cmd, dir string) (*process, error) {
	logFile := filepath.Join(dir, side+".log")
	log, err := os.OpenFile(logFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the process has its own
	cmd.Stderr = log
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &process{side: side, cmd: cmd, in: in, out: bufio.NewScanner(out), logFile: logFile}, cmd.Start()
}

func (p *process) start(ctx context.Context, j job) (time.Duration, error) {
	cpu, err := p.askAlone(ctx, "start", j.id, j.work, j.dir, j.brokers, fmt.Sprint(j.commit.Milliseconds()), j.console)
	if err != nil || p.second == nil {
		return cpu, err
	}
	first := j.dir
	j.dir = filepath.Join(first, "second")
	if err := os.Mkdir(j.dir, 0o700); err != nil {
		return 0, err
	}
	if err := os.Link(filepath.Join(first, j.work+".yaml"), filepath.Join(j.dir, j.work+".yaml")); err != nil {
		return 0, err
	}
	more, err := p.second.start(ctx, j)
	return cpu + more, err
}

// ask sends a command and returns the processor time so far. After an error the process has ended.
func (p *process) ask(ctx context.Context, words ...string) (time.Duration, error) {
	cpu, err := p.askAlone(ctx, words...)
	if err != nil || p.second == nil {
		return cpu, err
	}
	more, err := p.second.ask(ctx, words...)
	return cpu + more, err
}

func (p *process) askAlone(ctx context.Context, words ...string) (time.Duration, error) {
	p.asking.Lock()
	defer p.asking.Unlock()
	defer context.AfterFunc(ctx, func() { _ = p.cmd.Process.Kill() })()
	if _, err := fmt.Fprintln(p.in, strings.Join(words, "\t")); err == nil && p.out.Scan() {
		if ns, err := strconv.ParseInt(p.out.Text(), 10, 64); err == nil {
			return time.Duration(ns), nil
		}
	}
	p.end()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	log, _ := os.ReadFile(p.logFile) // only for the message
	return 0, fmt.Errorf("the process ended (%v):\n%s%s", p.cmd.ProcessState, log[max(0, len(log)-1500):], p.out.Text())
}

func (p *process) kill() {
	if p.second != nil {
		p.second.kill()
	}
	p.asking.Lock()
	defer p.asking.Unlock()
	p.end()
}

// end is kill for one instance, while asking is held.
func (p *process) end() {
	if !p.ended {
		_ = p.cmd.Process.Kill() // it may have exited
		_ = p.cmd.Wait()
		p.ended = true
	}
}

// bytesWritten returns how much the process has written to files, or 0 except on Linux.
func (p *process) bytesWritten() float64 { return processFigure(p.cmd, "io", "write_bytes") }

// processFigure returns a number from a file of /proc about a running command, or 0. Only Linux has them.
func processFigure(cmd *exec.Cmd, file, name string) (n float64) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", cmd.Process.Pid, file))
	_, value, _ := strings.Cut(string(text), name+":")
	_, _ = fmt.Sscan(value, &n)
	return n
}
