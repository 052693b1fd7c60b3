package file

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
)

func newTestSink(t *testing.T, path, formatName, pipeline string) connectors.StagedSink {
	t.Helper()
	plan, err := SinkSpec.Plan(connectors.SinkInput{Name: "out", Config: config(path, false, 0), Format: format(formatName), Schema: connectortest.NumberSchema()})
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
			if _, err := os.Stat(markPath(path)); err == nil {
				t.Error("the mark is still there")
			}
		})
	}
}

// TestCrashInTheFirstEpoch: the file had rows, the pipeline crashes before its
// first commit. The restart once took what the crash had left for rows that were
// there before, and wrote the epoch again after it.
func TestCrashInTheFirstEpoch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out.csv")
	if err := os.WriteFile(path, []byte("n\n1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	crashed := newTestSink(t, path, "csv", "p")
	if err := crashed.Recover(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if err := crashed.Write(connectortest.Rows(2), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := crashed.Prepare(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	other := newTestSink(t, path, "csv", "another")
	if err := other.Recover(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "is written by p/out, whose first epoch is not finished") {
		t.Fatalf("another pipeline takes the file: %v", err)
	}
	restarted := newTestSink(t, path, "csv", "p")
	if err := restarted.Recover(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if got := numbersIn(t, path, "n\n"); !slices.Equal(got, []int{1}) {
		t.Fatalf("the file holds %v", got)
	}
}

func TestSinkFaults(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out.json")
	s := newTestSink(t, path, "json", "p")
	for _, test := range []struct{ handle, want string }{
		{`{"path":"/elsewhere","length":0}`, "the last epoch wrote to /elsewhere"},
		{`x`, "handle of"},
	} {
		if err := s.Recover(t.Context(), []byte(test.handle)); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("handle %s: %v, want %s", test.handle, err, test.want)
		}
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
	plan, err := SinkSpec.Plan(connectors.SinkInput{Name: "out", Config: config(r.path, false, 0), Format: format("csv"), Schema: connectortest.NumberSchema()})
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

// TestMovedBeforeTheCrash: a file is taken away after a crash, and what the crash left of
// the first epoch in the next one goes.
func TestMovedBeforeTheCrash(t *testing.T) {
	r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
	r.start()
	r.epoch(5)
	if err := os.Rename(r.path, r.path+".taken"); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.prepare(5) // and crash: the new file begins as the old one did
	r.start()
	if text, err := os.ReadFile(r.path); err != nil || len(text) > 0 {
		t.Errorf("the new file holds %q, %v", text, err)
	}
	r.prepare(5)
	if err := os.WriteFile(r.path, []byte("somebody's\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	r.start()
	if text, err := os.ReadFile(r.path); string(text) != "somebody's\n" {
		t.Errorf("somebody's file holds %q, %v", text, err)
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
	r.epoch(3)
	if got := numbersIn(t, r.path, "n\n"); !slices.Equal(got, []int{1, 3}) {
		t.Errorf("the file holds %v", got)
	}
}

// TestMarkFollowsNoLink: the name of the mark's temporary file was known beforehand, so
// that somebody could have the pipeline write to any file through a link.
func TestMarkFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	precious := filepath.Join(dir, "precious")
	if err := os.WriteFile(precious, []byte("precious"), 0o644); err != nil {
		t.Fatal(err)
	}
	r := &sinkRuns{t: t, path: filepath.Join(dir, "out.csv")}
	if err := os.Symlink(precious, markPath(r.path)+".new"); err != nil {
		t.Fatal(err)
	}
	r.start()
	r.epoch(1)
	if text, err := os.ReadFile(precious); string(text) != "precious" {
		t.Errorf("the other file holds %q, %v", text, err)
	}
	if names, _ := filepath.Glob(filepath.Join(dir, "*")); len(names) != 3 {
		t.Errorf("left behind: %v", names)
	}
	if err := os.Symlink(precious, markPath(r.path)); err != nil {
		t.Fatal(err)
	}
	if err := newTestSink(t, r.path, "csv", "p").Recover(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("a mark that is a link: %v", err)
	}
}

// TestConcurrentWriters commits every other epoch of four writers, each large enough to be
// flushed while they write.
func TestConcurrentWriters(t *testing.T) {
	const writers, rows, base = 4, 10_000, 1_000_000
	path := filepath.Join(t.TempDir(), "out.csv")
	sink := newTestSink(t, path, "csv", "p").(connectors.ConcurrentSink)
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
