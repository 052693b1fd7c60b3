package connectortest

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Remote is a sink with an outbox under test. Its rows are those of NumberSchema.
type Remote struct {
	// Plan creates sinks over one target, as several workers would.
	Plan *connectors.OutboxPlan
	// Env is what they get. The test adds Ownership.
	Env connectors.Env
	// Contents returns the n of each row in the target, in any order.
	Contents func(t *testing.T) []int

	// Rejects, if set, tells the rows that the target rejects.
	Rejects func(n int) bool
	// Break, if set, makes one of the target's next requests fail, before or after it takes effect.
	Break func(t *testing.T, rng *rand.Rand)
	// AtLeastOnce allows a row to be in the target several times.
	AtLeastOnce bool
	// Deliveries is how many are sent; default 60.
	Deliveries int
}

// TestOutbox sends deliveries as the engine does when things go wrong: again after a lost reply, again
// after an attempt that broke off, and from a successor while the replaced worker is frozen. That worker
// wakes at some later time, perhaps when its delivery is trimmed. It may fail, but not change the target.
//
// After each delivery the target must hold every row that it does not reject, once, and each attempt that
// succeeds must have reported the others.
func TestOutbox(t *testing.T, r Remote) {
	run := &outboxRun{Remote: r, t: t, rng: random(t), box: NewOutbox(), want: map[int]bool{}}
	defer func() {
		for _, f := range run.frozen { // only after a failure
			f.end()
		}
	}()
	run.takeOver()
	for range cmp.Or(r.Deliveries, 60) {
		run.delivery()
	}
	for len(run.frozen) > 0 {
		run.wake()
	}
	if err := run.worker.sink.Close(); err != nil {
		t.Errorf("close the sink: %v", err)
	}
}

type outboxRun struct {
	Remote
	t       *testing.T
	rng     *rand.Rand
	numbers numbers
	box     *Outbox

	worker *outboxWorker
	frozen []*frozenDelivery
	want   map[int]bool // the rows of all deliveries so far that are not rejected
}

// outboxWorker is a sink and its connectors.Ownership.
type outboxWorker struct {
	sink     connectors.OutboxSink
	uid      connectors.UID
	replaced atomic.Bool
}

func (w *outboxWorker) UID(context.Context) (connectors.UID, error) { return w.uid, nil }

func (w *outboxWorker) Confirm(context.Context) error {
	if w.replaced.Load() {
		return connectors.Transient(errors.New("another worker runs the pipeline"))
	}
	return nil
}

// takeOver replaces the worker.
func (r *outboxRun) takeOver() {
	if r.worker != nil {
		r.worker.replaced.Store(true)
	}
	r.worker = &outboxWorker{uid: r.box.UID}
	var err error
	if r.worker.sink, err = r.Plan.New(r.Env.WithService(r.worker)); err != nil {
		r.t.Fatalf("create a sink: %v", err)
	}
}

// delivery completes one delivery, after any number of mishaps.
func (r *outboxRun) delivery() {
	d, rejected := r.next()
	for mishaps := true; mishaps; {
		switch r.rng.IntN(10) {
		case 0:
			r.complete(d, rejected) // and its completion is not committed
		case 1:
			r.breakOff(d)
		case 2:
			r.freeze(d)
		case 3:
			_ = r.worker.sink.Close() // its worker ends either way
			r.takeOver()
		case 4:
			if r.Break != nil {
				r.Break(r.t, r.rng)
			}
		default:
			mishaps = false
		}
	}
	r.complete(d, rejected)
	if r.rng.IntN(8) == 0 {
		r.box.Trimmed = d.From + r.rng.Int64N(d.To-d.From+1)
	}
	if len(r.frozen) > 3 || len(r.frozen) > 0 && r.rng.IntN(3) == 0 {
		r.wake()
	}
}

// next returns a delivery of new rows, and those among them that the target rejects.
func (r *outboxRun) next() (connectors.Delivery, map[connectors.RowID]bool) {
	var batches []*columnar.Batch
	for n := 1 + r.rng.IntN(3); len(batches) < n; {
		if b, rows := r.numbers.batch(r.rng); len(rows) > 0 {
			batches = append(batches, r.extend(selected(b)))
		}
	}
	d, rejected := r.box.Next(batches...), map[connectors.RowID]bool{}
	for b := range d.Batches(context.Background()) {
		for row, n := range columnar.Int64s(b.Cols[0]) {
			if r.Rejects != nil && r.Rejects(int(n)) {
				rejected[connectors.RowID{Offset: b.Offset, Row: int32(row)}] = true
			} else {
				r.want[int(n)] = true
			}
		}
	}
	return d, rejected
}

// extend adds the plan's extra columns.
func (r *outboxRun) extend(b *columnar.Batch) *columnar.Batch {
	if len(r.Plan.Extra) == 0 {
		return b
	}
	e, err := r.Plan.NewExtender()
	if err != nil {
		r.t.Fatalf("create an extender: %v", err)
	}
	extra, err := e.Extend(b, func(row int32, err error) { r.t.Fatalf("extend row %d: %v", row, err) })
	schema, duplicate := columnar.NewSchema(slices.Concat(b.Schema.Columns, r.Plan.Extra)...)
	if err := errors.Join(err, duplicate); err != nil {
		r.t.Fatalf("extend a batch: %v", err)
	}
	return &columnar.Batch{Schema: schema, Cols: slices.Concat(b.Cols, extra), Rows: b.Rows}
}

// complete repeats a delivery until it succeeds.
func (r *outboxRun) complete(d connectors.Delivery, rejected map[connectors.RowID]bool) {
	r.t.Helper()
	for attempt := 0; ; attempt++ {
		var mu sync.Mutex
		reported := map[connectors.RowID]bool{}
		err := r.worker.sink.Deliver(r.t.Context(), d, func(row connectors.RowID, _ error) {
			mu.Lock()
			defer mu.Unlock()
			reported[row] = true
		})
		switch {
		case err == nil && !maps.Equal(reported, rejected):
			r.t.Fatalf("delivery %s reports the rows %v, want %v", d.ID(), reported, rejected)
		case err == nil:
			r.check("delivery " + d.ID())
			return
		case !errors.Is(err, connectors.ErrTransient) || attempt == 100:
			r.t.Fatalf("delivery %s, attempt %d: %v", d.ID(), attempt+1, err)
		}
		time.Sleep(time.Duration(attempt) * time.Millisecond)
	}
}

func (r *outboxRun) check(after string) {
	r.t.Helper()
	got := slices.Sorted(slices.Values(r.Contents(r.t)))
	if r.AtLeastOnce {
		got = slices.Compact(got)
	}
	if want := slices.Sorted(maps.Keys(r.want)); !slices.Equal(got, want) {
		r.t.Fatalf("after %s the target holds %v, want %v", after, got, want)
	}
}

// interrupted returns d with reads that call event once, at a random one of their first steps: before a
// batch or after the last. Its error ends the read.
func (r *outboxRun) interrupted(d connectors.Delivery, event func() error) connectors.Delivery {
	var steps atomic.Int32
	at, read := 1+r.rng.Int32N(4), d.Read
	step := func() error {
		if steps.Add(1) == at {
			return event()
		}
		return nil
	}
	d.Read = func(ctx context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
		return func(yield func(connectors.OutboxBatch, error) bool) {
			for b, err := range read(ctx, from, to) {
				if err = cmp.Or(err, step()); !yield(b, err) || err != nil {
					return
				}
			}
			if err := step(); err != nil {
				yield(connectors.OutboxBatch{}, err)
			}
		}
	}
	return d
}

// breakOff makes an attempt that loses the log midway, or is canceled there.
func (r *outboxRun) breakOff(d connectors.Delivery) {
	r.t.Helper()
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	canceled := r.rng.IntN(2) == 0
	err := r.worker.sink.Deliver(ctx, r.interrupted(d, func() error {
		if canceled {
			cancel()
			return nil
		}
		return connectors.Transient(errors.New("the log is unavailable"))
	}), func(connectors.RowID, error) {})
	if err == nil {
		r.check("an interrupted attempt at " + d.ID() + " that returned nil")
	} else if ctx.Err() == nil && !errors.Is(err, connectors.ErrTransient) {
		r.t.Fatalf("an outage of the log fails delivery %s for good: %v", d.ID(), err)
	}
}

// frozenDelivery is an attempt of a worker that has been replaced.
type frozenDelivery struct {
	id  string
	end func() // lets it continue, and waits for it
}

// freeze begins an attempt that stops before or while it reads, and replaces its worker.
func (r *outboxRun) freeze(d connectors.Delivery) {
	sink := r.worker.sink
	stopped := make(chan struct{})
	thawed := make(chan struct{})
	done := make(chan struct{})
	stop := sync.OnceFunc(func() { close(stopped); <-thawed })
	d, early := r.interrupted(d, func() error { stop(); return nil }), r.rng.IntN(2) == 0
	go func() {
		defer close(done)
		if early {
			stop()
		}
		_ = sink.Deliver(r.t.Context(), d, func(connectors.RowID, error) {})
		stop() // if it came through, it has missed the reply
		_ = sink.Deliver(r.t.Context(), d, func(connectors.RowID, error) {})
		_ = sink.Close()
	}()
	<-stopped
	r.frozen = append(r.frozen, &frozenDelivery{d.ID(), func() { close(thawed); <-done }})
	r.takeOver()
}

// wake lets a frozen attempt continue to its end.
func (r *outboxRun) wake() {
	r.t.Helper()
	i := r.rng.IntN(len(r.frozen))
	f := r.frozen[i]
	r.frozen = slices.Delete(r.frozen, i, i+1)
	f.end()
	r.check("a replaced worker's late attempt at " + f.id)
}
