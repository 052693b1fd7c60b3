package aggregate

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// closingWindows has a configuration for each way to close a window.
var closingWindows = map[string]operatortest.Config{
	"tumbling":   {"window": operatortest.Config{"tumbling": "1s"}},
	"early":      {"window": operatortest.Config{"tumbling": "1s"}, "emit": onChange},
	"fill":       {"window": operatortest.Config{"tumbling": "1s"}, "fill": operatortest.Config{"with": "previous", "for": "2s"}},
	"hopping":    {"window": operatortest.Config{"hopping": operatortest.Config{"size": "3s", "slide": "1s"}}},
	"cumulative": {"window": operatortest.Config{"cumulative": operatortest.Config{"size": "3s", "step": "1s"}}},
}

func closingPlan(t *testing.T, kind string, compute operatortest.Map) *operators.Plan {
	config := maps.Clone(closingWindows[kind])
	config["by"], config["compute"] = []string{"ad", "page"}, compute
	return operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Config: config}.Plan(t)
}

// steppedRun is one instance under a budget. It records results, error rows and their trace contexts.
type steppedRun struct {
	operators.Output
	merger
	plan   *operators.Plan
	budget *statestore.Budget
	task   *statestore.Task
	op     operators.Operator
	logTo  func(partition int32, key, value []byte) error // the changelog

	rows, failed []string
	countOnly    bool  // do not keep the rows
	total        int64 // of the first computed column
	steps        int
	peak         int64 // bytes at the end of an epoch
}

func newSteppedRun(t *testing.T, plan *operators.Plan, budget int64) *steppedRun {
	r := newUnstartedRun(t, plan, budget)
	r.restart()
	return r
}

// newUnstartedRun returns a run without an instance, whose task can still be restored.
func newUnstartedRun(t *testing.T, plan *operators.Plan, budget int64) *steppedRun {
	r := &steppedRun{merger: merger{t: t, schema: operatortest.Schema(t, eventSchema)}, plan: plan, budget: statestore.NewBudget(256 << 20)}
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 4}, Budget: r.budget})
	r.fail(err)
	r.logTo = func(int32, []byte, []byte) error { return nil }
	r.budget.SetLimit(budget) // the block cache keeps its size, which makes reads quick
	r.task, err = store.Task([]int32{0, 1, 2, 3})
	r.fail(err)
	t.Cleanup(func() {
		r.task.Release()
		r.fail(store.Close())
	})
	return r
}

func (r *steppedRun) restart() {
	if r.op != nil {
		r.fail(r.op.Close())
	}
	var err error
	r.op, err = r.plan.New()
	r.fail(err)
	r.fail(r.op.Open(&operators.Context{State: r.task.View("op")}))
}

// process passes events on, with a trace context for every third price.
func (r *steppedRun) process(events []event) {
	b := r.batch(events)
	b.Traces = &columnar.Traces{}
	for i, e := range events {
		if e.price == int64(3) {
			b.Traces.Add(i, fmt.Append(nil, e.at))
		}
	}
	r.fail(r.op.Process(0, b, r))
}

func (r *steppedRun) commit() {
	r.fail(r.op.(operators.EpochFlusher).FlushEpoch(r))
	r.fail(r.task.Changes(r.logTo))
	used, _ := r.budget.MemoryBytes()
	r.peak = max(r.peak, used)
	r.task.Commit()
	r.fail(r.task.Evict())
}

// step takes one step towards a watermark, and reports whether it was the last.
func (r *steppedRun) step(watermark int64) bool {
	err := r.op.Watermark(watermark, r)
	unfinished := errors.Is(err, operators.ErrUnfinished)
	if !unfinished {
		r.fail(err)
	}
	r.steps++
	r.commit()
	return !unfinished
}

func (r *steppedRun) advance(watermark int64) {
	for !r.step(watermark) {
	}
}

func (r *steppedRun) Emit(b *columnar.Batch) error {
	final := b.Schema.Index(finalColumn)
	for i := range b.Selected() {
		if final >= 0 && b.Cols[final].ValueStr(int(i)) != "true" {
			continue // the number of early results depends on the epochs
		}
		if r.total += columnar.Int64s(b.Cols[4])[i]; !r.countOnly {
			r.rows = append(r.rows, tracedRow(b, i))
		}
	}
	return nil
}

func (r *steppedRun) RowError(b *columnar.Batch, row int32, cause error) {
	if final := b.Schema.Index(finalColumn); final < 0 || b.Cols[final].ValueStr(int(row)) == "true" {
		r.failed = append(r.failed, tracedRow(b, row)+cause.Error())
	}
}

func tracedRow(b *columnar.Batch, row int32) string {
	values := []string{string(b.Traces.At(row))}
	for _, col := range b.Cols {
		values = append(values, col.ValueStr(int(row)))
	}
	return fmt.Sprintf("%q", values)
}

// TestStepsKeepResultsAndOrder compares a run in memory with one that evicts everything, closes two keys
// at a time, and is sometimes restarted or given memory between the steps.
func TestStepsKeepResultsAndOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{{"n", "count()"}, {"overflows", "sum(price)"}, {"prices", "count_distinct(price)"}, {"all", "collect(price)"},
		{"middle", "median(price)"}, {"shares", "count_distinct(share)"}, {"latest", "last(price)"}}
	for _, kind := range slices.Sorted(maps.Keys(closingWindows)) {
		for range testseed.Size(1, 10) {
			t.Run(kind, func(t *testing.T) {
				plan := closingPlan(t, kind, compute)
				plain, stepped := newSteppedRun(t, plan, 1<<30), newSteppedRun(t, plan, 0)
				for _, from := range []int64{0, 2e6, 5e6} {
					events, watermark := randomEvents(rng, testseed.Size(30, 150)), map[int64]int64{0: 2e6, 2e6: 5e6, 5e6: columnar.MaxTime}[from]
					for i := range events {
						events[i].at = from + rng.Int64N(3e6)
					}
					plain.process(events)
					plain.advance(watermark)
					stepped.process(events)
					for !stepped.step(watermark) {
						if rng.IntN(5) == 0 {
							stepped.restart()
						}
						stepped.budget.SetLimit(int64(rng.IntN(20)/19) << 30)
						stepped.task.LimitEpoch(func() bool { return true })
					}
				}
				if !slices.Equal(stepped.rows, plain.rows) || !slices.Equal(stepped.failed, plain.failed) {
					t.Errorf("in steps:\n%v\n%v\nat once:\n%v\n%v", stepped.rows, stepped.failed, plain.rows, plain.failed)
				}
				if plain.steps != 3 || stepped.steps <= 3 {
					t.Errorf("%d steps in memory and %d without", plain.steps, stepped.steps)
				}
				if got, want := stepped.task.Stats().Keys, plain.task.Stats().Keys; got != want && !stepped.task.Sweeping() {
					t.Errorf("%d keys are left, want %d", got, want)
				}
			})
		}
	}
}

// TestRegroupedPartitionsResume moves partitions into one task from two that have taken different numbers
// of steps. Each result must still come exactly once.
func TestRegroupedPartitionsResume(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, kind := range slices.Sorted(maps.Keys(closingWindows)) {
		plan := closingPlan(t, kind, operatortest.Map{{"n", "count()"}, {"prices", "count_distinct(price)"}})
		for round := range testseed.Size(2, 30) {
			t.Run(kind, func(t *testing.T) {
				events := randomEvents(rng, 40)
				for i := range events {
					events[i].at = rng.Int64N(3e6)
				}
				plain, merged := newSteppedRun(t, plan, 1<<30), newUnstartedRun(t, plan, int64(rng.IntN(2))<<30)
				plain.process(events)
				plain.advance(columnar.MaxTime)
				partitions := plain.batch(events).Keys.Partition
				for half, steps := range []int{rng.IntN(1 + 10*round), 10 + rng.IntN(25)} {
					r := newSteppedRun(t, plan, 0)
					r.logTo = func(p int32, key, value []byte) error {
						if int(p)%2 != half {
							return nil
						}
						return merged.task.Restore(p, key, value)
					}
					for i, p := range partitions {
						if int(p)%2 == half {
							r.process(events[i : i+1])
						}
					}
					for r.commit(); r.steps < steps && !r.step(columnar.MaxTime); {
					}
					merged.rows = append(merged.rows, r.rows...)
				}
				merged.restart()
				merged.advance(columnar.MaxTime)
				slices.Sort(plain.rows)
				if slices.Sort(merged.rows); !slices.Equal(merged.rows, plain.rows) {
					t.Errorf("regrouped:\n%v\nin one task:\n%v", merged.rows, plain.rows)
				}
			})
		}
	}
}

// TestStepsInMemory: a window that fits in memory can still be too much for one transaction.
func TestStepsInMemory(t *testing.T) {
	events := make([]event, 4200)
	for i := range events {
		events[i] = event{page: int64(i)}
	}
	for kind, windows := range map[string]int{"tumbling": 1, "early": 1, "fill": 1, "hopping": 3, "cumulative": 3} {
		r := newSteppedRun(t, closingPlan(t, kind, operatortest.Map{{"n", "count()"}}), 1<<30)
		r.countOnly = true
		r.task.LimitEpoch(func() bool { return true })
		r.process(events)
		if r.step(columnar.MaxTime) || r.total >= int64(len(events)) {
			t.Errorf("%s: the first step has emitted %d rows", kind, r.total)
		}
		if r.advance(columnar.MaxTime); r.total != int64(windows*len(events)) {
			t.Errorf("%s: %d rows are counted, want %d", kind, r.total, windows*len(events))
		}
	}
}

// TestRowsForAHalfClosedWindow: after a restart with older data, a row whose key was emitted is not lost.
func TestRowsForAHalfClosedWindow(t *testing.T) {
	var events []event
	for i := range 6 {
		events = append(events, event{page: int64(i)})
	}
	for kind, want := range map[string]int64{"tumbling": 12, "fill": 12, "hopping": 36, "cumulative": 30} {
		r := newSteppedRun(t, closingPlan(t, kind, operatortest.Map{{"n", "count()"}}), 0)
		r.process(events)
		r.commit()
		if r.step(1e6) {
			t.Errorf("%s closes in one step", kind)
		}
		r.restart()
		r.process(events)
		if r.advance(columnar.MaxTime); r.total != want {
			t.Errorf("%s: %d rows are counted, want %d", kind, r.total, want)
		}
	}
}

// TestMemoryStaysLevel fills two panes with many times the budget, in keys or in the elements of one key.
func TestMemoryStaysLevel(t *testing.T) {
	testseed.Long(t)
	const batch, rows, budget = 1000, 100_000, 1 << 20
	for kind, windows := range map[string]int{"tumbling": 2, "early": 2, "fill": 2, "hopping": 6, "cumulative": 5} {
		for _, keys := range []int{1, rows} {
			if keys == 1 && kind != "hopping" && kind != "cumulative" {
				continue // only these merge elements
			}
			r := newSteppedRun(t, closingPlan(t, kind, operatortest.Map{{"prices", "count_distinct(price)"}}), budget)
			r.countOnly = true
			events := make([]event, batch)
			for first := 0; first < rows; first += batch {
				for i := range events {
					events[i] = event{page: int64((first + i) % keys), price: int64(first + i), at: int64(i%2) * 1e6}
				}
				r.process(events)
				r.commit()
			}
			if r.advance(columnar.MaxTime); r.total != int64(windows*rows/2) {
				t.Errorf("%s of %d keys: %d values are counted, want %d", kind, keys, r.total, windows*rows/2)
			}
			if r.peak > 3*budget || r.task.Stats().Evicted < rows/2 {
				t.Errorf("%s of %d keys: %d bytes at most, and %d rows evicted", kind, keys, r.peak, r.task.Stats().Evicted)
			}
		}
	}
}
