package aggregate

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// windowPlan plans an aggregate of events by ad and page.
func windowPlan(t *testing.T, window operatortest.Config, emit string, compute operatortest.Map) *operators.Plan {
	return operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema),
		Config: operatortest.Config{"by": []string{"ad", "page"}, "window": window, "emit": emit, "compute": compute}}.Plan(t)
}

// TestTrailingAtAnyBudget compares a run in memory with one that loses its memory at some point, is
// restarted between steps, and sometimes has memory again. The windows fill several chunks, and many
// rows have the same time.
func TestTrailingAtAnyBudget(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{{"n", "count()"}, {"overflows", "sum(price)"}, {"prices", "count_distinct(price)"}, {"middle", "median(price)"},
		{"about", "approx_count_distinct(share)"}, {"latest", "last(price)"}, {"earliest", "first(share)"}}
	for _, window := range []operatortest.Config{{"last": "2500ms"}, {"last": "300ms"}, {"last_rows": 2}, {"last_rows": 12}} {
		for range testseed.Size(1, 10) {
			plan := windowPlan(t, window, "on_close", compute)
			plain, short := newSteppedRun(t, plan, 1<<30), newSteppedRun(t, plan, 1<<30)
			const epochs = 8
			shortFrom := rng.Int64N(epochs - 2)
			for epoch := range int64(epochs) {
				events := randomEvents(rng, testseed.Size(30, 100))
				for i := range events {
					events[i].ad, events[i].at = []any{nil, "a key that is longer than sixteen bytes"}[rng.IntN(2)], epoch*1e6+rng.Int64N(4)*250_000
					events[i].page = min(rng.Int64N(8), 1)
				}
				plain.process(events)
				plain.advance((epoch + 1) * 1e6)
				if epoch >= shortFrom {
					short.budget.SetLimit(int64(rng.IntN(4)/3) << 30)
				}
				for short.process(events); !short.step((epoch + 1) * 1e6); {
					if rng.IntN(3) == 0 {
						short.restart()
					}
				}
			}
			if !slices.Equal(short.rows, plain.rows) || !slices.Equal(short.failed, plain.failed) {
				t.Errorf("%v: short of memory:\n%v\n%v\nwith memory:\n%v\n%v", window, short.rows, short.failed, plain.rows, plain.failed)
			}
			if plain.op.(*trailing).history.(*trailHistory).byKey {
				t.Errorf("%v: rows that fit are stored by key", window)
			}
		}
	}
}

// A file of older data, read by a later run, saw more of the earlier run's rows in its windows once
// they had spilled: the layout by key keeps rows beyond their window for longer.
func TestOlderDataAtAnyBudget(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	plan := windowPlan(t, operatortest.Config{"last": "8s"}, "on_close", operatortest.Map{{"n", "count()"}})
	plain, short := newSteppedRun(t, plan, 1<<30), newSteppedRun(t, plan, 0)
	for _, seconds := range [][2]int64{{0, 23}, {10, 14}, {9, 20}, {11, 13}, {3, 31}, {18, 26}} {
		for second := seconds[0]; second < seconds[1]; second++ {
			events := make([]event, 4)
			for i := range events {
				events[i] = event{page: rng.Int64N(2), at: second*1e6 + rng.Int64N(1e6)}
			}
			for _, r := range []*steppedRun{plain, short} {
				if second == seconds[0] || rng.IntN(8) == 0 {
					r.restart()
				}
				r.process(events)
				r.advance((second + 1) * 1e6)
			}
		}
	}
	if !short.op.(*trailing).history.(*trailHistory).byKey || !slices.Equal(short.rows, plain.rows) {
		t.Errorf("stored by key:\n%v\nin batches:\n%v", short.rows, plain.rows)
	}
}

// TestTrailingMemoryStaysLevel keeps many times the budget in windows, and restarts on it.
func TestTrailingMemoryStaysLevel(t *testing.T) {
	const batch, rounds = 500, 3
	keys, budget := testseed.Size(2500, 40_000), int64(testseed.Size(128<<10, 1<<20))
	for _, window := range []operatortest.Config{{"last": "1h"}, {"last_rows": 5}} {
		r := newSteppedRun(t, windowPlan(t, window, "on_close", operatortest.Map{{"n", "count()"}}), budget)
		counts, events := &trailCounts{}, make([]event, batch)
		for first := 0; first < rounds*keys; first += batch {
			for i := range events {
				events[i] = event{page: int64((first + i) % keys), at: int64(first + i)}
			}
			r.process(events)
			counts.advance(r, int64(first+batch))
		}
		if want := int64(keys * rounds * (rounds + 1) / 2); counts.sum != want || r.peak > 2*budget+1<<20 {
			t.Errorf("%v: the counts add up to %d, want %d; %d bytes at most", window, counts.sum, want, r.peak)
		}
		misses := r.task.Stats().Misses
		r.restart()
		r.process([]event{{page: int64(0), at: 1e6}})
		counts.sum = 0
		if counts.advance(r, 2e6); counts.sum != rounds+1 || r.task.Stats().Misses > misses+20 {
			t.Errorf("%v: a count of %d after a restart and %d reads", window, counts.sum, r.task.Stats().Misses-misses)
		}
		counts.advance(r, 3*3600e6)
		if _, kept := r.op.(*trailing).history.(*trailHistory).keyed.heads.First(); kept != (window["last"] == nil) {
			t.Errorf("%v: idle keys are kept: %v", window, kept)
		}
	}
}

// TestCountWindowDeletesChunks: a key's stored rows do not grow with its input.
func TestCountWindowDeletesChunks(t *testing.T) {
	r := newSteppedRun(t, windowPlan(t, operatortest.Config{"last_rows": 300}, "on_close", operatortest.Map{{"n", "count()"}}), 0)
	r.advance(0)
	r.budget.SetLimit(1 << 30)
	events := make([]event, 100)
	for epoch := range int64(60) {
		for i := range events {
			events[i].at = epoch
		}
		r.process(events)
		new(trailCounts).advance(r, epoch+1)
	}
	if chunks := r.op.(*trailing).history.(*trailHistory).keyed.chunks.At(0).Estimate(); chunks < 1 || chunks > 3 {
		t.Errorf("%d chunks for a window of 300 rows", chunks)
	}
}

// TestOneTrailingWindowMustFit grows one key's window until it exceeds what an epoch may overdraw.
func TestOneTrailingWindowMustFit(t *testing.T) {
	r := newSteppedRun(t, windowPlan(t, operatortest.Config{"last": "1h"}, "on_close", operatortest.Map{{"n", "count()"}}), 0)
	r.advance(0)
	r.budget.SetLimit(1 << 20)
	r.fail(r.task.View("other").Charge(64 << 20)) // spares the test that many rows
	events := make([]event, 1000)
	var err error
	for at := int64(0); at < 100 && err == nil; at++ {
		for i := range events {
			events[i].at = at
		}
		r.process(events)
		if err = r.op.Watermark(at+1, new(trailCounts)); err == nil {
			r.commit()
		}
	}
	if !errors.Is(err, statestore.ErrMemory) || !strings.Contains(err.Error(), "the trailing window of one key must fit in memory") {
		t.Error(err)
	}
}

// trailCounts adds up the first computed column of a trailing window.
type trailCounts struct {
	operators.Output
	sum int64
}

func (c *trailCounts) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		c.sum += columnar.Int64s(b.Cols[6])[i]
	}
	return nil
}

func (c *trailCounts) advance(r *steppedRun, watermark int64) {
	for {
		err := r.op.Watermark(watermark, c)
		if r.commit(); !errors.Is(err, operators.ErrUnfinished) {
			r.fail(err)
			return
		}
	}
}
