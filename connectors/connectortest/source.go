package connectortest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Source is a source under test. What it reads must not change meanwhile.
type Source struct {
	// New creates a source over the same data each time.
	New func(t *testing.T) connectors.Source
	// Rows is the total number of rows and decode errors in all splits; at least 1.
	Rows int
}

// readResult holds the rows of one Read and the position after them.
type readResult struct {
	rows  []string
	next  []byte
	marks []connectors.Mark
}

// resumeMarks gives a Marker the marks that the results have left.
func resumeMarks(src connectors.Source, split connectors.Split, results []readResult) {
	marks := map[string][]byte{}
	for _, r := range results {
		for _, m := range r.marks {
			marks[m.Key] = m.Value
			if m.Value == nil {
				delete(marks, m.Key)
			}
		}
	}
	if m, ok := src.(connector.Marker); ok {
		m.ResumeMarks(split.ID, marks)
	}
}

// TestSource checks that
//
//   - split IDs are stable, and reading a split twice yields the same rows;
//   - every result has a position, ascending offsets, and columns and timestamps of one length;
//   - resuming at any position yields exactly the remaining rows, in any instance of the source;
//   - cancellation interrupts a read, and the next read resumes at the same row;
//   - a Replayer yields exactly the rows before a position, even if it is reopened;
//   - Close may be called twice.
func TestSource(t *testing.T, s Source) {
	t.Run("rereads", s.rereads)
	t.Run("resumes", s.resumes)
	t.Run("survives an ended context", s.cancels)
	t.Run("replays", s.replays)
}

func (s Source) open(t *testing.T, src connectors.Source, split connectors.Split, pos []byte) connectors.Reader {
	t.Helper()
	r, err := src.Open(t.Context(), split, pos)
	if err != nil {
		t.Fatalf("open split %s at %x: %v", split.ID, pos, err)
	}
	return r
}

func (s Source) splits(t *testing.T, src connectors.Source) []connectors.Split {
	t.Helper()
	splits, err := src.Splits(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]bool{}
	for _, split := range splits {
		if ids[split.ID] {
			t.Fatalf("split id %q appears twice", split.ID)
		}
		ids[split.ID] = true
	}
	return splits
}

// readAll reads to the end of a split.
func (s Source) readAll(t *testing.T, r connectors.Reader) []readResult {
	t.Helper()
	ctx, cancel := context.WithCancel(testwait.Context(t))
	defer cancel()
	var results []readResult
	for {
		got, err := r.Read(ctx)
		if errors.Is(err, io.EOF) {
			return results
		}
		if err != nil {
			t.Fatal(err)
		}
		marks := slices.Clone(got.Marks)
		for i := range marks {
			marks[i].Value = slices.Clone(marks[i].Value)
		}
		results = append(results, readResult{contents(t, got), slices.Clone(got.Next), marks})
		if got.AtEnd {
			return results
		}
	}
}

// contents checks a result and lists its rows and errors by offset.
func contents(t *testing.T, got *connectors.Read) []string {
	t.Helper()
	b := got.Batch
	if b == nil || b.Pos == nil || len(b.Pos.Offset) != b.Rows || len(b.Cols) != len(b.Schema.Columns) || len(got.Next) == 0 {
		t.Fatalf("a result lacks its batch, its positions or the position after it: %+v", got)
	}
	if got.Timestamps != nil && len(got.Timestamps) != b.Rows {
		t.Fatalf("%d rows with %d timestamps", b.Rows, len(got.Timestamps))
	}
	for i, col := range b.Cols {
		if col.Len() != b.Rows {
			t.Fatalf("column %s has %d values in a batch of %d rows", b.Schema.Columns[i].Name, col.Len(), b.Rows)
		}
	}
	if !slices.IsSorted(b.Pos.Offset) {
		t.Fatalf("offsets fall: %v", b.Pos.Offset)
	}
	var rows []string
	errs := got.Errors
	flush := func(below int64) {
		for len(errs) > 0 && errs[0].Offset < below {
			rows = append(rows, fmt.Sprintf("%d error %q: %v", errs[0].Offset, errs[0].Raw, errs[0].Err))
			errs = errs[1:]
		}
	}
	for i, offset := range b.Pos.Offset {
		flush(offset)
		rows = append(rows, fmt.Sprintf("%d %s", offset, row(b, i)))
	}
	flush(1<<63 - 1)
	return rows
}

func flatten(results []readResult) []string {
	var rows []string
	for _, s := range results {
		rows = append(rows, s.rows...)
	}
	return rows
}

func (s Source) rereads(t *testing.T) {
	one, other := s.New(t), s.New(t)
	splits := s.splits(t, one)
	if again := s.splits(t, other); !slices.Equal(splits, again) {
		t.Fatalf("splits are %v, then %v", splits, again)
	}
	total := 0
	for _, split := range splits {
		a, b := s.open(t, one, split, nil), s.open(t, other, split, nil)
		first := flatten(s.readAll(t, a))
		if second := flatten(s.readAll(t, b)); !slices.Equal(first, second) {
			t.Fatalf("split %s gives %d rows, then %d others", split.ID, len(first), len(second))
		}
		total += len(first)
		closeTwice(t, a)
		closeTwice(t, b)
	}
	if total != s.Rows {
		t.Errorf("%d rows and errors, want %d", total, s.Rows)
	}
	closeTwice(t, one)
	closeTwice(t, other)
}

// resumes reopens each split at the positions of a first pass, or at a sample of them.
func (s Source) resumes(t *testing.T) {
	rng := random(t)
	src := s.New(t)
	defer src.Close()
	for _, split := range s.splits(t, src) {
		r := s.open(t, src, split, nil)
		results := s.readAll(t, r)
		r.Close()
		all := flatten(results)
		taken := 0
		for i, at := range results {
			taken += len(at.rows)
			if len(results) > 50 && rng.IntN(len(results)) > 50 && i < len(results)-1 {
				continue
			}
			other := src
			if rng.IntN(2) == 0 {
				other = s.New(t)
			}
			resumeMarks(other, split, results[:i+1])
			r := s.open(t, other, split, at.next)
			if rest := flatten(s.readAll(t, r)); !slices.Equal(rest, all[taken:]) {
				t.Fatalf("split %s from %x: %d rows, want the %d after the first %d", split.ID, at.next, len(rest), len(all)-taken, taken)
			}
			r.Close()
			if other != src {
				other.Close()
			}
		}
	}
}

func (s Source) replays(t *testing.T) {
	rng := random(t)
	src := s.New(t)
	defer src.Close()
	again, ok := src.(connectors.Replayer)
	if !ok {
		return
	}
	for _, split := range s.splits(t, src) {
		replay := func(from, until []byte) []readResult {
			r, err := again.Replay(t.Context(), split, from, until)
			if err != nil {
				t.Fatalf("replay split %s: %v", split.ID, err)
			}
			defer r.Close()
			return s.readAll(t, r)
		}
		r := s.open(t, src, split, nil)
		results := s.readAll(t, r)
		r.Close()
		for _, i := range rng.Perm(len(results))[:min(len(results), 5)] {
			until, want := results[i].next, flatten(results[:i+1])
			resumeMarks(src, split, results[:i+1])
			got := replay(nil, until)
			if len(got) > 0 && slices.Equal(flatten(got), want) {
				cut := rng.IntN(len(got))
				got = append(got[:cut+1], replay(got[cut].next, until)...)
			}
			if rows := flatten(got); !slices.Equal(rows, want) {
				t.Fatalf("split %s up to %x: %d rows, want the first %d", split.ID, until, len(rows), len(want))
			}
		}
	}
}

func (s Source) cancels(t *testing.T) {
	src := s.New(t)
	defer src.Close()
	split := s.splits(t, src)[0]
	r := s.open(t, src, split, nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	var rows []string
	for range 3 { // buffered rows may still be returned
		got, err := r.Read(ended)
		switch {
		case err == nil:
			rows = append(rows, contents(t, got)...)
		case !errors.Is(err, context.Canceled) && !errors.Is(err, io.EOF):
			t.Fatalf("a read with an ended context: %v", err)
		}
	}
	rows = append(rows, flatten(s.readAll(t, r))...)
	r.Close() // a split need not support two readers
	fresh := s.open(t, src, split, nil)
	defer fresh.Close()
	if want := flatten(s.readAll(t, fresh)); !slices.Equal(rows, want) {
		t.Fatalf("%d rows around the ended context, want %d", len(rows), len(want))
	}
}
