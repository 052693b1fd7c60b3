//go:build unix

package rig

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Main is the TestMain of a package that uses the rig.
func Main(m *testing.M) {
	status := m.Run()
	install.Remove()
	os.Exit(status)
}

// Program returns the path of millrace.
func Program(t testing.TB) string {
	t.Helper()
	path, err := install.Millrace()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// Millrace runs a command to its end, and returns its standard output and error.
func Millrace(t testing.TB, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, Program(t), args...)
	var out, said strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &said
	err = cmd.Run()
	return out.String(), said.String(), err
}

// Must is Millrace for a command that has to succeed.
func Must(t testing.TB, args ...string) string {
	t.Helper()
	out, said, err := Millrace(t, args...)
	if err != nil {
		t.Fatalf("millrace %s: %v\n%s", strings.Join(args, " "), err, said)
	}
	return out
}

// BackUp turns on a cluster's backups, and waits for one of all that was written so far. It returns the --at that restores it.
func BackUp(t testing.TB, brokers string) (at string) {
	t.Helper()
	now := time.Now()
	Must(t, "config", "set", "broker", "backup.interval.ms=1000", "--brokers", brokers)
	var info struct{ Backup struct{ Time time.Time } }
	Until(t, func() error {
		out := Must(t, "cluster", "info", "-o", "json", "--brokers", brokers)
		if err := json.Unmarshal([]byte(out), &info); err != nil || !info.Backup.Time.After(now) {
			return fmt.Errorf("no new backup (%v): %s", err, out)
		}
		return nil
	})
	return info.Backup.Time.Format(time.RFC3339Nano)
}

// WriteFile writes a file in a new directory, and returns its path.
func WriteFile(t testing.TB, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// Node is a log, which outlives the workers that a test kills.
type Node struct {
	*Process
	Brokers string
	Data    string
}

// StartNode starts `millrace server`.
func StartNode(t testing.TB, flags ...string) *Node {
	t.Helper()
	n := &Node{Brokers: "127.0.0.1:" + FreePort(t), Data: t.TempDir()}
	args := slices.Concat([]string{"server", "--data", n.Data, "--listen", n.Brokers, "--admin-listen", "none"}, flags)
	n.Process = Start(t, "the node", func() *exec.Cmd { return exec.Command(Program(t), args...) })
	AwaitPort(t, n.Brokers)
	return n
}

// Run starts a worker of a pipeline, with a state directory of its own. A second one stands by.
func (n *Node) Run(t testing.TB, pipeline string, flags ...string) *Process {
	t.Helper()
	args := slices.Concat([]string{"run", WriteFile(t, "pipeline.yaml", pipeline), "--brokers", n.Brokers, "--data", t.TempDir(), "--admin-listen", "none"}, flags)
	return Start(t, "a worker", func() *exec.Cmd { return exec.Command(Program(t), args...) })
}
