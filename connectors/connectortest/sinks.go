package connectortest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
)

// Staged is a staged sink under test.
type Staged struct {
	// New creates a sink over the same target, as a restarted process would.
	New func(t *testing.T) connectors.StagedSink
	// Contents returns the n of each row visible in the target, in order.
	Contents func(t *testing.T) []int
}

// TestStaged runs epochs of Rows that commit, abort or crash between any two calls. After each
// commit and recovery the target must hold the committed rows, once and in order.
//
// Some crashed sinks were only frozen. They wake beside their successor and continue with what
// they knew, until the log would refuse their commit. They may fail, but not change the target.
func TestStaged(t *testing.T, s Staged) {
	rng := random(t)
	run := &stagedRun{Staged: s, t: t, rng: rng}
	run.start()
	for range 300 {
		run.epoch()
	}
	closeTwice(t, run.sink)
}

type stagedRun struct {
	Staged
	t       *testing.T
	rng     *rand.Rand
	numbers numbers

	sink      connectors.StagedSink
	last      []byte // handle of the last committed epoch
	committed []int
	epochs    uint64
	progress  stagedProgress
	frozen    []frozenSink
}

// frozenSink is the sink of a worker that has been replaced.
type frozenSink struct {
	connectors.StagedSink
	last  []byte
	epoch uint64
	stagedProgress
}

// stagedProgress is how far an epoch has come.
type stagedProgress struct {
	prepared  bool
	committed bool // the transaction has committed with a handle
}

// wake randomly lets a frozen sink continue to its end.
func (r *stagedRun) wake() {
	r.t.Helper()
	if len(r.frozen) == 0 || r.rng.IntN(6) > 0 {
		return
	}
	i := r.rng.IntN(len(r.frozen))
	f := r.frozen[i]
	r.frozen = slices.Delete(r.frozen, i, i+1)
	before, ctx := r.Contents(r.t), r.t.Context()
	check := func(call string, err error) bool {
		r.t.Helper()
		if got := r.Contents(r.t); !slices.Equal(got, before) {
			r.t.Fatalf("epoch %d: after %s of the sink replaced in epoch %d the target holds %v, want %v", r.epochs, call, f.epoch, got, before)
		}
		return err == nil
	}
	if f.committed {
		check("Commit", f.Commit(ctx, slices.Clone(f.last)))
	}
	if (f.committed || !f.prepared) && check("Write", f.Write(Rows(-1, -2), func(int32, error) {})) {
		_, err := f.Prepare(ctx, f.epoch)
		check("Prepare", err)
	}
	check("Recover", f.Recover(ctx, slices.Clone(f.last)))
	check("Close", f.Close())
}

// start simulates a process start: it creates and recovers a sink.
func (r *stagedRun) start() {
	r.t.Helper()
	r.sink = r.New(r.t)
	r.recover()
}

func (r *stagedRun) recover() {
	r.t.Helper()
	if err := r.sink.Recover(r.t.Context(), slices.Clone(r.last)); err != nil {
		r.t.Fatalf("recover: %v", err)
	}
	r.check("recovered")
}

func (r *stagedRun) check(when string) {
	r.t.Helper()
	if got := r.Contents(r.t); !slices.Equal(got, r.committed) {
		r.t.Fatalf("epoch %d, %s: the target holds %v, want %v", r.epochs, when, got, r.committed)
	}
}

// crash randomly restarts without closing the sink, and reports whether it did.
func (r *stagedRun) crash() bool {
	r.wake()
	if r.rng.IntN(12) > 0 {
		return false
	}
	if r.rng.IntN(3) > 0 {
		r.frozen = append(r.frozen, frozenSink{r.sink, r.last, r.epochs, r.progress})
	}
	r.start()
	return true
}

func (r *stagedRun) epoch() {
	r.t.Helper()
	r.epochs++
	r.progress = stagedProgress{}
	var rows []int
	for range r.rng.IntN(4) {
		b, written := r.numbers.batch(r.rng)
		err := r.sink.Write(b, func(row int32, err error) { r.t.Fatalf("row %d: %v", row, err) })
		if err != nil {
			r.t.Fatal(err)
		}
		rows = append(rows, written...)
		if r.crash() {
			return
		}
	}
	if r.rng.IntN(6) == 0 {
		r.recover() // aborted before it was prepared
		return
	}
	handle, err := r.sink.Prepare(r.t.Context(), r.epochs)
	if err != nil {
		r.t.Fatal(err)
	}
	if handle == nil && len(rows) > 0 {
		r.t.Fatalf("no handle for %d rows", len(rows))
	}
	r.progress.prepared = true
	if r.crash() {
		return
	}
	if r.rng.IntN(6) == 0 {
		r.recover() // aborted after it was prepared
		return
	}
	r.committed = append(r.committed, rows...) // the transaction has committed
	if handle == nil {
		return
	}
	r.last, r.progress.committed = slices.Clone(handle), true
	if r.crash() {
		return
	}
	for range 1 + r.rng.IntN(2) { // may be repeated
		if err := r.sink.Commit(r.t.Context(), slices.Clone(handle)); err != nil {
			r.t.Fatal(err)
		}
	}
	r.check("committed")
	r.crash()
}

// AfterCommit is a sink under test that acts after the commit.
type AfterCommit struct {
	New func(t *testing.T) connectors.AfterCommitSink
	// Delivered returns the n of each row delivered so far, in order.
	Delivered func(t *testing.T) []int
}

// TestAfterCommit checks that Committed delivers Rows once, and never those of aborted epochs.
func TestAfterCommit(t *testing.T, s AfterCommit) {
	rng := random(t)
	sink := s.New(t)
	var n numbers
	var want []int
	for epoch := range 200 {
		var rows []int
		for range rng.IntN(4) {
			b, written := n.batch(rng)
			if err := sink.Write(b, func(row int32, err error) { t.Fatalf("row %d: %v", row, err) }); err != nil {
				t.Fatal(err)
			}
			rows = append(rows, written...)
			if got := s.Delivered(t); !slices.Equal(got, want) {
				t.Fatalf("epoch %d: rows came out before the commit: %v, want %v", epoch, got, want)
			}
		}
		if rng.IntN(3) == 0 {
			sink.Aborted()
			continue
		}
		if err := sink.Committed(t.Context()); err != nil {
			t.Fatal(err)
		}
		want = append(want, rows...)
		if got := s.Delivered(t); !slices.Equal(got, want) {
			t.Fatalf("epoch %d: delivered %v, want %v", epoch, got, want)
		}
	}
	closeTwice(t, sink)
}

// Log is a log sink under test.
type Log struct {
	New func(t *testing.T) connectors.LogSink
	// Number decodes the n of a record.
	Number func(t *testing.T, key, value []byte) int
}

// TestLog checks that the sink appends each selected row of Rows once, in order, to an existing
// partition, and that it returns the writer's errors.
func TestLog(t *testing.T, s Log) {
	rng := random(t)
	sink := s.New(t)
	var n numbers
	for range 200 {
		b, want := n.batch(rng)
		w := &logWriter{partitions: 1 + rng.Int32N(5)}
		if err := sink.Write(b, w, func(row int32, err error) { t.Fatalf("row %d: %v", row, err) }); err != nil {
			t.Fatal(err)
		}
		var got []int
		for _, r := range w.records {
			got = append(got, s.Number(t, r.key, r.value))
		}
		if !slices.Equal(got, want) {
			t.Fatalf("appended %v, want %v", got, want)
		}
	}
	broken := &logWriter{partitions: 1, err: fmt.Errorf("fenced: %w", context.Canceled)}
	if err := sink.Write(Rows(1, 2), broken, func(int32, error) {}); err == nil {
		t.Error("an error of the writer is swallowed")
	}
	closeTwice(t, sink)
}

type logRecord struct{ key, value []byte }

// logWriter keeps what is appended.
type logWriter struct {
	partitions int32
	records    []logRecord
	err        error
}

func (w *logWriter) Partitions(string) (int32, error) { return w.partitions, nil }

func (w *logWriter) Append(topic string, partition int32, _ int64, key, value []byte) error {
	if w.err != nil {
		return w.err
	}
	if partition < 0 || partition >= w.partitions {
		return fmt.Errorf("topic %s has no partition %d", topic, partition)
	}
	w.records = append(w.records, logRecord{slices.Clone(key), slices.Clone(value)})
	return nil
}
