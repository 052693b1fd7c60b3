//go:build unix

// Package rig runs servers and workers for the tests of connectors, on loopback, and interrupts them.
package rig

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// retryPause is added to testwait's pause between two tries. A try costs a server processor time, and
// the tests of many servers run at once.
const retryPause = 50 * time.Millisecond

// Process is a program that a test can stop and start again. It is killed when the test ends, and what
// it has printed is shown if the test failed.
type Process struct {
	t       testing.TB
	name    string
	command func() *exec.Cmd
	output  *os.File
	cmd     *exec.Cmd
	ended   chan struct{}
	err     error // of the last run, once ended is closed
}

// Start starts the command that command returns.
func Start(t testing.TB, name string, command func() *exec.Cmd) *Process {
	t.Helper()
	output, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	p := &Process{t: t, name: name, command: command, output: output}
	p.Start()
	t.Cleanup(func() {
		p.Kill()
		if text := p.Output(); t.Failed() {
			t.Logf("%s printed:\n%s", name, text[max(0, len(text)-3000):])
		}
		_ = output.Close()
	})
	return p
}

// Start starts a process again that has ended.
func (p *Process) Start() {
	p.t.Helper()
	cmd, ended := p.command(), make(chan struct{})
	cmd.Stdout, cmd.Stderr = p.output, p.output
	if err := cmd.Start(); err != nil {
		p.t.Fatalf("start %s: %v", p.name, err)
	}
	p.cmd, p.ended = cmd, ended
	go func() {
		defer close(ended)
		p.err = cmd.Wait()
	}()
}

// Pid returns the ID of the latest process.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Output returns what all runs have printed.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.output.Name())
	return string(text)
}

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// Wait returns how the process has ended.
func (p *Process) Wait() error {
	p.t.Helper()
	testwait.Receive(p.t, p.name+" to end", p.ended)
	return p.err
}

// Stop sends a signal, and returns how the process has ended.
func (p *Process) Stop(how syscall.Signal) error {
	p.t.Helper()
	_ = p.cmd.Process.Signal(how)
	return p.Wait()
}

// Kill is kill -9.
func (p *Process) Kill() { _ = p.Stop(syscall.SIGKILL) }

// Freeze suspends the process until Wake.
func (p *Process) Freeze() { _ = p.cmd.Process.Signal(syscall.SIGSTOP) }

// Wake resumes a frozen process.
func (p *Process) Wake() { _ = p.cmd.Process.Signal(syscall.SIGCONT) }

// Until is testwait.For for a try that asks another process. A test that has already failed ends at the
// first error.
func Until(t testing.TB, try func() error) {
	t.Helper()
	testwait.For(t, func() error {
		t.Helper()
		err := try()
		if err == nil {
			return nil
		}
		if t.Failed() {
			t.Fatal(err)
		}
		time.Sleep(retryPause)
		return err
	})
}

// FreePort returns a port of 127.0.0.1 that was free a moment ago.
// It lies below the range from which the system picks, so no outgoing connection takes it meanwhile.
func FreePort(t testing.TB) string {
	t.Helper()
	_, port, _ := net.SplitHostPort(testseed.FreeAddress(t))
	return port
}

// AwaitPort waits until something listens at an address.
func AwaitPort(t testing.TB, address string) {
	t.Helper()
	Until(t, func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			err = conn.Close()
		}
		return err
	})
}
