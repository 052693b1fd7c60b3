package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// tableTrial is a file that is a table, its writer, and its reader.
type tableTrial struct {
	t      *testing.T
	dir    string
	source connectors.Source
	reader connectors.Reader
	pos    []byte

	number   int64
	rows     []string // of the reading under way
	last     []string // of the last one that was complete
	complete int      // how many there were
}

func newTableTrial(t *testing.T, dir, path string, endless bool) *tableTrial {
	t.Helper()
	plan, err := SourceSpec.Plan(connectors.SourceInput{Name: "in", Config: config(path, false, 1<<20), Format: format("csv"), Schema: numbered(t), Table: true})
	if err != nil || !plan.Whole || !plan.Bounded {
		t.Fatalf("plan %+v, %v", plan, err)
	}
	s, err := plan.New(connectors.Env{Dir: dir, Endless: endless}, nil)
	if err != nil {
		t.Fatal(err)
	}
	trial := &tableTrial{t: t, dir: dir, source: s}
	trial.open()
	return trial
}

func (trial *tableTrial) open() {
	trial.t.Helper()
	if trial.pos != nil {
		trial.source.(connector.Resumer).Resume(map[string][]byte{"in": trial.pos})
	}
	splits, err := trial.source.Splits(trial.t.Context())
	if err != nil {
		trial.t.Fatal(err)
	}
	if trial.reader, err = trial.source.Open(trial.t.Context(), splits[0], trial.pos); err != nil {
		trial.t.Fatal(err)
	}
}

func (trial *tableTrial) reopen() {
	trial.t.Helper()
	if err := trial.reader.Close(); err != nil {
		trial.t.Error(err)
	}
	trial.open()
}

// read reads once and reports whether there may be more.
func (trial *tableTrial) read() bool {
	trial.t.Helper()
	got, err := trial.reader.Read(trial.t.Context())
	if err != nil {
		if !errors.Is(err, io.EOF) {
			trial.t.Error(err)
		}
		return false
	}
	if trial.pos = slices.Clone(got.Next); got.Batch != nil && got.Batch.Rows > 0 {
		if trial.number != got.Batch.Pos.Reading {
			trial.number, trial.rows = got.Batch.Pos.Reading, nil
		}
		for i := range got.Batch.Rows {
			trial.rows = append(trial.rows, got.Batch.Cols[0].ValueStr(i)+","+got.Batch.Cols[1].ValueStr(i))
		}
	}
	if got.Complete != 0 {
		if trial.number != got.Complete {
			trial.rows = nil
		}
		trial.last, trial.rows, trial.complete = trial.rows, nil, trial.complete+1
	}
	return true
}

func (trial *tableTrial) readFor(d time.Duration) {
	trial.t.Helper()
	for began := time.Now(); time.Since(began) < d; {
		trial.read()
	}
}

// write puts rows into a file, its parts with some reads between them, or by a rename.
func (trial *tableTrial) write(rng *rand.Rand, name string, rows []string) {
	text := "n,s\n" + strings.Join(rows, "\n") + "\n"
	path := filepath.Join(trial.dir, name)
	if rng.IntN(3) == 0 {
		trial.put(path+".new", text, os.O_TRUNC)
		if err := os.Rename(path+".new", path); err != nil {
			trial.t.Fatal(err)
		}
		return
	}
	trial.put(path, "", os.O_TRUNC)
	for len(text) > 0 {
		for range rng.IntN(8) { // of at most 100 ms each
			trial.read()
		}
		n := 1 + rng.IntN(len(text))
		trial.put(path, text[:n], os.O_APPEND)
		text = text[n:]
	}
}

// put writes with the time that the test has.
func (trial *tableTrial) put(path, text string, how int) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|how, 0o644)
	if err == nil {
		_, err = f.WriteString(text)
		err = errors.Join(err, f.Close(), os.Chtimes(path, time.Now(), time.Now()))
	}
	if err != nil {
		trial.t.Fatal(err)
	}
}

// TestWholeRandom writes a file again and again while it is read. Every reading that counts
// has to be what the writer had in the file when it was done.
func TestWholeRandom(t *testing.T) {
	for seed := range testseed.Explore(testseed.Size(15, 40)) {
		synctest.Test(t, func(t *testing.T) { wholeRandom(t, rand.New(rand.NewPCG(seed, 0))) })
		if t.Failed() {
			t.Fatalf("repeat with -seed=%d", seed)
		}
	}
}

func wholeRandom(t *testing.T, rng *rand.Rand) {
	version := func() (rows []string) {
		for range rng.IntN(8) {
			rows = append(rows, fmt.Sprint(rng.IntN(9), ",", rng.IntN(9)))
		}
		return rows
	}
	dir, first := t.TempDir(), version()
	put(t, dir, "t.csv", "n,s\n"+strings.Join(first, "\n")+"\n")
	trial := newTableTrial(t, dir, "t.csv", true)
	for trial.complete == 0 {
		trial.read()
	}
	finished := [][]string{first}
	for range 12 {
		seen := trial.complete
		switch rng.IntN(6) {
		case 0:
			trial.reopen()
		case 1:
			if err := os.Remove(filepath.Join(dir, "t.csv")); err != nil {
				t.Fatal(err)
			}
			trial.readFor(3 * time.Second)
		}
		next := version()
		trial.write(rng, "t.csv", next)
		if finished = append(finished, next); rng.IntN(2) == 0 {
			trial.readFor(3 * time.Second)
		}
		if trial.complete > seen && !slices.ContainsFunc(finished, func(rows []string) bool { return slices.Equal(rows, trial.last) }) {
			t.Errorf("read %q, which the file never was", trial.last)
		}
	}
	trial.readFor(3 * time.Second)
	if !slices.Equal(trial.last, finished[len(finished)-1]) {
		t.Errorf("the last reading has %q, the file %q", trial.last, finished[len(finished)-1])
	}
	seen := trial.complete
	trial.reopen()
	if trial.readFor(3 * time.Second); trial.complete != seen {
		t.Error("a file that has not changed was read again")
	}
	if err := errors.Join(trial.reader.Close(), trial.source.Close()); err != nil {
		t.Error(err)
	}
}

// TestWholeFiles reads a table of several files in a run that ends, and in the next one.
func TestWholeFiles(t *testing.T) {
	dir := t.TempDir()
	put(t, dir, "b.csv", "n,s\n3,b\n")
	put(t, dir, "a.csv", "n,s\n1,a\n2,a\n")
	trial := newTableTrial(t, dir, "*.csv", false)
	for _, step := range []struct {
		name, text string
		want       []string
		complete   int
	}{
		{"", "", []string{"1,a", "2,a", "3,b"}, 1},
		{"", "", []string{"1,a", "2,a", "3,b"}, 1},
		{"a.csv", "n,s\n1,new\n", []string{"1,new", "3,b"}, 2},
		{"c.csv", "n,s\n4,c\n", []string{"1,new", "3,b", "4,c"}, 3},
	} {
		if step.name != "" {
			put(t, dir, step.name, step.text)
		}
		trial.reopen()
		for trial.read() {
		}
		if !slices.Equal(trial.last, step.want) || trial.complete != step.complete {
			t.Errorf("after %q: %d readings, the last has %q", step.name, trial.complete, trial.last)
		}
	}
}

// The engine cancels a read at each barrier.
func TestACanceledReadDoesNotEndATable(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(dir, name+".csv"), []byte("n,s\n1,"+name+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	trial := newTableTrial(t, dir, "*.csv", false)
	defer trial.reader.Close()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	rows := 0
	for complete := false; !complete; {
		got, err := trial.reader.Read(canceled)
		if errors.Is(err, context.Canceled) {
			got, err = trial.reader.Read(t.Context())
		}
		if err != nil {
			t.Fatalf("after %d rows, and before the table is complete: %v", rows, err)
		}
		if got.Batch != nil {
			rows += got.Batch.Rows
		}
		complete = got.Complete != 0
	}
	if rows != 2 {
		t.Errorf("the table has %d rows, want 2", rows)
	}
}
