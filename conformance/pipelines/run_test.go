package pipelines

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestMain(m *testing.M) {
	status := m.Run()
	install.Remove()
	os.Exit(status)
}

// program returns the millrace program.
func program(t *testing.T) string {
	t.Helper()
	path, err := install.Millrace()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// millrace runs a command to its end and returns what it printed.
func millrace(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, program(t), args...)
	var out, said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &said
	err = cmd.Run()
	return out.String(), said.String(), err
}

// must is millrace for commands that have to succeed.
func must(t *testing.T, args ...string) string {
	t.Helper()
	out, said, err := millrace(t, args...)
	if err != nil {
		t.Fatalf("millrace %s: %v\n%s", strings.Join(args, " "), err, said)
	}
	return out
}

// pipeline is a process of `millrace run` over one file and one state directory.
type pipeline struct {
	t    *testing.T
	args []string
	said safeBuffer
	cmd  *exec.Cmd
	done chan error
}

// startPipeline writes the text to a file and runs it over the brokers until stop, or the test's end.
func startPipeline(t *testing.T, text string, flags ...string) *pipeline {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "pipeline.yaml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	p := &pipeline{t: t, args: append([]string{"run", file, "--admin-listen", "none", "--data", filepath.Join(dir, "data")}, flags...)}
	t.Cleanup(func() {
		p.stop(syscall.SIGKILL)
		if t.Failed() {
			t.Logf("the pipeline said:\n%s", tail(p.said.String()))
		}
	})
	p.start()
	return p
}

func (p *pipeline) start() {
	p.t.Helper()
	p.cmd = exec.Command(program(p.t), p.args...)
	p.cmd.Stdout, p.cmd.Stderr = &p.said, &p.said
	if err := p.cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.done = make(chan error, 1)
	go func(cmd *exec.Cmd, done chan error) { done <- cmd.Wait() }(p.cmd, p.done)
}

// stop ends the process by a signal and returns how it ended.
func (p *pipeline) stop(how syscall.Signal) error {
	if p.cmd == nil {
		return nil
	}
	_ = p.cmd.Process.Signal(how)
	return p.wait()
}

// wait returns when the process has ended by itself.
func (p *pipeline) wait() error {
	p.t.Helper()
	err := testwait.Receive(p.t, "the end of the pipeline", p.done)
	p.cmd = nil
	return err
}

// safeBuffer is a buffer that a process writes to while the test reads it.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer // guarded by mu
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

func tail(s string) string { return s[max(0, len(s)-3000):] }

// column returns a field of each JSON row, sorted.
func column(t *testing.T, rows []string, name string) []string {
	t.Helper()
	values := []string{}
	for _, row := range rows {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal([]byte(row), &fields); err != nil {
			t.Fatalf("row %q: %v", row, err)
		}
		values = append(values, string(fields[name]))
	}
	slices.Sort(values)
	return values
}
