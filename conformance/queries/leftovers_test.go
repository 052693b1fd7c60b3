package queries

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// fail runs queries that fail at each stage. None may leave a file, or a part of its answer.
func (s *site) fail(t *testing.T) {
	out := t.TempDir()
	for _, c := range []struct {
		source, where string
		status        int
		message       string
	}{
		{"absent", "true", 1, "absent does not exist"},
		{"absent:totals", "true", 1, "has not run"},
		{"sales", "ctiy == nil", 2, "did you mean city"},
		{"ordered", "1 % (id - 3999) < 5", 1, "skip-errors"},
	} {
		cmd := s.command(t, s.query(c.source, url.Values{"where": {c.where}, "by": {"id"}, "out": {filepath.Join(out, "answer.csv")}})...)
		if err := cmd.Run(); cmd.ProcessState.ExitCode() != c.status || !strings.Contains(fmt.Sprint(cmd.Stderr), c.message) {
			t.Errorf("%q: %v: %s", cmd.Args, err, cmd.Stderr)
		}
		if left, _ := os.ReadDir(out); len(left) > 0 {
			t.Errorf("%q has left %v", cmd.Args, left)
		}
		s.wantNoTemporaryFiles(t)
	}
}

// interrupt sends Ctrl-C to queries that cannot end by themselves: one follows, one has spilled and waits for its
// reader, and one waits for the end of its input.
func (s *site) interrupt(t *testing.T) {
	for _, c := range []struct {
		args           []string
		prints, spills bool
	}{
		{s.query("sales", url.Values{"by": {"city"}, "follow": {"true"}}), true, false},
		{s.query("sales", url.Values{"select": {"long: " + longKey}, "order": {"long"}}), true, true},
		{[]string{"query", "-", "--by", "id"}, false, true},
	} {
		cmd := s.command(t, c.args...)
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		must(t, cmd.Start())
		_, err := io.WriteString(in, "{\"id\":1}\n")
		if must(t, err); c.prints {
			_, err = out.Read(make([]byte, 1))
			must(t, err)
		}
		if c.spills {
			rig.Until(t, func() error { return s.usesTemporaryFile(cmd.Process.Pid) })
		}
		must(t, cmd.Process.Signal(os.Interrupt))
		_, _ = io.Copy(io.Discard, out)
		if err := cmd.Wait(); !c.spills && err != nil || !c.prints && err == nil {
			t.Errorf("%q ends with %v: %s", c.args, err, cmd.Stderr)
		}
		s.wantNoTemporaryFiles(t)
	}
}

// usesTemporaryFile returns an error unless a process has a file of TMPDIR open, which may have no name any more.
func (s *site) usesTemporaryFile(pid int) error {
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if !slices.ContainsFunc(open, func(link string) bool {
		path, _ := os.Readlink(link)
		return strings.HasPrefix(path, s.temp)
	}) {
		return fmt.Errorf("process %d has no temporary file", pid)
	}
	return nil
}
