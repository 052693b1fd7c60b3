package cluster

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Process is one run of a program. The test fails if it ends without Kill, Stop or Wait.
type Process struct {
	nw       *Network
	name     string
	cmd      *exec.Cmd
	log      string // shared by all processes of this name
	logStart int64
	ended    chan struct{}
	mayEnd   bool
}

func (nw *Network) spawn(ns *namespace, name, program string, args ...string) *Process {
	nw.t.Helper()
	p := &Process{nw: nw, name: name, cmd: exec.Command(program, args...), log: filepath.Join(nw.dir, "logs", name+".log"), ended: make(chan struct{})}
	nw.must(os.MkdirAll(filepath.Dir(p.log), 0o755))
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	nw.must(err)
	defer log.Close() // the process has its own descriptor
	fmt.Fprintf(log, "--- start at %s\n", time.Now().UTC().Format(time.RFC3339Nano))
	p.logStart, err = log.Seek(0, io.SeekEnd)
	nw.must(err)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	nw.must(ns.start(p.cmd))
	go func() {
		_ = p.cmd.Wait()
		close(p.ended)
	}()
	nw.processes = append(nw.processes, p)
	return p
}

// Kill ends the process with SIGKILL.
func (p *Process) Kill() {
	p.nw.t.Helper()
	p.checkAlive()
	p.kill()
}

// Stop ends the process with SIGTERM and expects exit status 0.
func (p *Process) Stop() {
	p.nw.t.Helper()
	p.signal(syscall.SIGTERM)
	p.awaitSuccess()
}

// Wait waits for the process to end and returns its exit status.
func (p *Process) Wait() int {
	p.nw.t.Helper()
	p.mayEnd = true
	select {
	case <-p.ended:
	case <-time.After(testwait.Limit):
		p.signal(syscall.SIGQUIT) // writes the goroutines to the log
		time.Sleep(time.Second)
		p.nw.t.Fatalf("%s did not end within %v", p.name, testwait.Limit)
	}
	return p.cmd.ProcessState.ExitCode()
}

// Output returns what the process has written so far.
func (p *Process) Output() string {
	b, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(b[p.logStart:])
}

func (p *Process) awaitSuccess() {
	p.nw.t.Helper()
	if p.Wait() != 0 {
		p.nw.t.Fatalf("%s ended with %v:\n%s", p.name, p.cmd.ProcessState, p.tail(40))
	}
}

func (p *Process) checkAlive() {
	p.nw.t.Helper()
	select {
	case <-p.ended:
		if !p.mayEnd {
			p.nw.t.Fatalf("%s ended by itself with %v:\n%s", p.name, p.cmd.ProcessState, p.tail(40))
		}
	default:
	}
}

func (p *Process) signal(s syscall.Signal) {
	p.nw.t.Helper()
	p.checkAlive()
	_ = p.cmd.Process.Signal(s)
}

func (p *Process) kill() {
	p.mayEnd = true
	_ = p.cmd.Process.Kill()
	<-p.ended
}

func (p *Process) tail(n int) string {
	output, _, _ := strings.Cut(p.Output(), "SIGQUIT: quit")
	lines := strings.Split(strings.TrimSpace(output), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}
