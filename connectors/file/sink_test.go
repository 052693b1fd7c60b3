package file

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/contract/connector"
)

func newTestSink(t *testing.T, path, formatName, pipeline string) connectors.StagedSink {
	t.Helper()
	plan, err := sinkSpec.Plan(connectors.SinkInput{Name: "out", Config: config(path, false, 0), Format: format(formatName), Schema: connectortest.NumberSchema()})
	if err != nil || plan.Guarantee != connectors.ExactlyOnce {
		t.Fatalf("planned %+v, %v", plan, err)
	}
	s, err := plan.Staged(connectors.Env{Pipeline: pipeline, Node: "out"})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// numbersIn reads the rows of a file in csv, after what stood in it before.
func numbersIn(t *testing.T, path, before string) []int {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rest, ok := strings.CutPrefix(string(text), before)
	if !ok {
		t.Fatalf("the file begins with %.40q", text)
	}
	if before == "" && rest != "" {
		if rest, ok = strings.CutPrefix(rest, "n\n"); !ok {
			t.Fatalf("the file has no header: %.40q", text)
		}
	}
	var rows []int
	for line := range strings.Lines(rest) {
		n, err := strconv.Atoi(strings.TrimSuffix(line, "\n"))
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, n)
	}
	return rows
}

// TestSinkConformance begins with no file and with one that has rows already.
func TestSinkConformance(t *testing.T) {
	for _, before := range []string{"", "n\n-7\n"} {
		t.Run(strconv.Itoa(len(before)), func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "out.csv")
			if before != "" {
				if err := os.WriteFile(path, []byte(before), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			connectortest.TestStaged(t, connectortest.Staged{
				New:      func(t *testing.T) connectors.StagedSink { return newTestSink(t, path, "csv", "p") },
				Contents: func(t *testing.T) []int { return numbersIn(t, path, before) },
			})
		})
	}
}

// TestFirstEpochOfAnEarlierVersion: the file had a row, and a version that wrote ahead of its
// commits crashed before the first.
func TestFirstEpochOfAnEarlierVersion(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out.csv")
	put(t, dir, "out.csv", "n\n1\n2\n")
	put(t, dir, "out.csv.millrace", `{"owner":"p/out","length":4}`)
	other := newTestSink(t, path, "csv", "another")
	if err := other.Recover(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "is written by p/out, whose first epoch is not finished") {
		t.Fatalf("another pipeline takes the file: %v", err)
	}
	r := &sinkRuns{t: t, path: path}
	r.start()
	r.epoch(3)
	r.want("n\n1\n3\n")
}

func TestSinkFaults(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out.json")
	s := newTestSink(t, path, "json", "p")
	if err := s.Recover(t.Context(), []byte("x")); err == nil || !strings.Contains(err.Error(), "handle of") {
		t.Errorf("a handle that is none: %v", err)
	}
	missing := newTestSink(t, filepath.Join(dir, "no", "such", "dir"), "json", "p")
	if err := missing.Recover(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "open the file to write") {
		t.Errorf("a directory that is not there: %v", err)
	}
	if err := missing.Close(); err != nil {
		t.Error(err)
	}
}

// sinkRuns is a pipeline that is run again and again into a file.
type sinkRuns struct {
	t      *testing.T
	path   string
	handle []byte // of the last committed epoch
	log    bytes.Buffer
	sink   connectors.StagedSink
}

func (r *sinkRuns) start() {
	r.t.Helper()
	plan, err := sinkSpec.Plan(connectors.SinkInput{Name: "out", Config: config(r.path, false, 0), Format: format("csv"), Schema: connectortest.NumberSchema()})
	if err == nil {
		r.sink, err = plan.Staged(connectors.Env{Pipeline: "p", Node: "out", Logger: slog.New(slog.NewTextHandler(&r.log, nil))})
	}
	if err == nil {
		err = r.sink.Recover(r.t.Context(), r.handle)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *sinkRuns) prepare(rows ...int) []byte {
	r.t.Helper()
	err := r.sink.Write(connectortest.Rows(rows...), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	handle, err := r.sink.Prepare(r.t.Context(), 1)
	if err != nil {
		r.t.Fatal(err)
	}
	return handle
}

func (r *sinkRuns) epoch(rows ...int) {
	r.t.Helper()
	r.handle = r.prepare(rows...)
	if err := r.sink.Commit(r.t.Context(), r.handle); err != nil {
		r.t.Fatal(err)
	}
}

// want closes the sink, and checks the file's text and that nothing is left beside it.
func (r *sinkRuns) want(text string) {
	r.t.Helper()
	if err := r.sink.Close(); err != nil {
		r.t.Error(err)
	}
	if got, err := os.ReadFile(r.path); string(got) != text {
		r.t.Errorf("the file holds %q, %v; want %q", got, err, text)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(r.path), "*.millrace")); len(left) > 0 {
		r.t.Errorf("left behind: %v", left)
	}
}

// TestOutputMoved: the finished file is taken away, or another is put in its place. Once
// the pipeline refused to run again, or cut the other file.
func TestOutputMoved(t *testing.T) {
	const other = "n\n900\n901\n902\n903\n"
	for _, test := range []struct {
		name   string
		change func(path string) error
		want   string
		warns  string
	}{
		{"as it was", func(string) error { return nil }, "n\n1\n2\n3\n", ""},
		{"moved", func(path string) error { return os.Rename(path, path+".taken") }, "n\n3\n", ""},
		{"deleted", os.Remove, "n\n3\n", ""},
		{"emptied", func(path string) error { return os.Truncate(path, 0) }, "n\n3\n", ""},
		{"copied back", func(path string) error {
			text, err := os.ReadFile(path)
			return errors.Join(err, os.Remove(path), os.WriteFile(path, text, 0o644))
		}, "n\n1\n2\n3\n", ""},
		{"another one", func(path string) error { return os.WriteFile(path, []byte(other), 0o644) }, other + "3\n", "not the file that the pipeline wrote to last"},
		{"another one without an end", func(path string) error { return os.WriteFile(path, []byte("n\n7"), 0o644) }, "n\n7\n3\n", "not the file"},
	} {
		for _, running := range []bool{false, true} {
			t.Run(fmt.Sprint(test.name, " while running ", running), func(t *testing.T) {
				r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
				r.start()
				r.epoch(1, 2)
				if err := test.change(r.path); err != nil {
					t.Fatal(err)
				}
				if !running {
					r.sink.Close()
					r.start()
				}
				r.epoch(3)
				text, err := os.ReadFile(r.path)
				if err != nil || string(text) != test.want {
					t.Errorf("the file holds %q, %v; want %q", text, err, test.want)
				}
				if test.warns == "" && r.log.Len() > 0 || !running && !strings.Contains(r.log.String(), test.warns) {
					t.Errorf("warned %q, want %q", r.log.String(), test.warns)
				}
				r.sink.Close()
				r.start()
				if again, err := os.ReadFile(r.path); err != nil || string(again) != string(text) {
					t.Errorf("a restart leaves %q, %v", again, err)
				}
			})
		}
	}
}

// TestCrashAfterTheCommit: whatever has become of the file, the restart completes it.
func TestCrashAfterTheCommit(t *testing.T) {
	for _, test := range []struct{ name, found, want string }{
		{"not copied", "n\n1\n", "n\n1\n22\n33\n"},
		{"half copied", "n\n1\n22\n3", "n\n1\n22\n33\n"},
		{"copied", "n\n1\n22\n33\n", "n\n1\n22\n33\n"},
		{"power cut", "n\n1\n\x00\x00\x0033", "n\n1\n22\n33\n"},
		{"emptied", "", "n\n22\n33\n"},
		{"appended to", "n\n1\n7", "n\n1\n7\n22\n33\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
			r.start()
			r.epoch(1)
			r.prepare(9) // and crash before the commit
			r.start()
			r.handle = r.prepare(22, 33)
			put(t, filepath.Dir(r.path), "out.csv", test.found)
			r.start()
			r.start()
			r.want(test.want)
		})
	}
}

// TestOtherHeader: after a column was added, its values were appended under another's name.
func TestOtherHeader(t *testing.T) {
	for text, fits := range map[string]bool{"n\n": true, "n": true, "\ufeff\"N\"\r\n5\r\n": true, "n,m\n": false, "net\n1\n": false, "5\n": false} {
		r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
		r.start()
		put(t, filepath.Dir(r.path), "out.csv", text)
		if err := r.sink.Write(connectortest.Rows(1), nil); err != nil {
			t.Fatal(err)
		}
		_, running := r.sink.Prepare(t.Context(), 1)
		for _, err := range []error{running, r.sink.Recover(t.Context(), nil), r.sink.(*sink).checkHeaderAtPath()} {
			if fits && err != nil || !fits && (err == nil || !strings.Contains(err.Error(), `but the sink writes "n"`)) {
				t.Errorf("%q: %v", text, err)
			}
		}
		r.want(text)
	}
}

// TestOldHandle: handles once named a file by its path alone.
func TestOldHandle(t *testing.T) {
	r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
	if err := os.WriteFile(r.path, []byte("n\n1\n2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	r.handle = []byte(fmt.Sprintf(`{"path":%q,"length":4}`, r.path))
	r.start()
	replaced, old := r.sink, r.handle
	r.start()
	r.epoch(3)
	if err := replaced.Recover(t.Context(), old); err != nil {
		t.Error(err)
	}
	r.want("n\n1\n3\n")
}

// TestSinkFollowsNoLink: the names beside the output are known beforehand, so somebody could
// have the pipeline use any file through a link.
func TestSinkFollowsNoLink(t *testing.T) {
	for _, name := range []string{"out.csv.millrace", ".out.csv.millrace"} {
		dir := t.TempDir()
		if err := os.Symlink(t.TempDir(), filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
		err := newTestSink(t, filepath.Join(dir, "out.csv"), "csv", "p").Recover(t.Context(), nil)
		if err == nil || !strings.Contains(err.Error(), "move it away") {
			t.Errorf("%s is a link: %v", name, err)
		}
	}
}

// TestConcurrentWriters commits every other epoch of four writers, each large enough to be
// flushed while they write.
func TestConcurrentWriters(t *testing.T) {
	const writers, rows, base = 4, 10_000, 1_000_000
	path := filepath.Join(t.TempDir(), "out.csv")
	sink := newTestSink(t, path, "csv", "p").(connector.ConcurrentSink)
	defer sink.Close()
	check := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	var last []byte
	for epoch := range 4 {
		check(sink.Recover(t.Context(), last))
		var wg sync.WaitGroup
		for i := range writers {
			w, err := sink.NewWriter()
			check(err)
			wg.Go(func() {
				defer w.Close()
				first := (i+1)*base + epoch/2*rows
				for n := first; n < first+rows; n += 2 {
					check(w.Write(connectortest.Rows(n, n+1), nil))
				}
			})
		}
		wg.Wait()
		handle, err := sink.Prepare(t.Context(), uint64(epoch))
		check(err)
		if epoch%2 == 1 {
			last = handle
			check(sink.Commit(t.Context(), handle))
		}
	}
	got, next := numbersIn(t, path, ""), map[int]int{}
	for _, n := range got {
		if n%base != next[n/base] {
			t.Fatalf("writer %d: got row %d, want %d", n/base, n%base, next[n/base])
		}
		next[n/base]++
	}
	if len(got) != 2*writers*rows {
		t.Errorf("the file has %d rows, want %d", len(got), 2*writers*rows)
	}
}
