package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// TestSlidingReadsTablesOfWindows: state directories used to hold hopping windows as a
// table each, with every row in all windows that have it. What was open continues, together
// with the panes of rows that come later.
func TestSlidingReadsTablesOfWindows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema := operatortest.Schema(t, eventSchema)
	for range 60 {
		const slide = 400_000
		panes := 2 + rng.Int64N(5)
		plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": []string{"ad", "page"},
			"window": operatortest.Config{"hopping": operatortest.Config{"size": fmt.Sprintf("%dus", panes*slide), "slide": fmt.Sprintf("%dus", slide)}},
			"compute": operatortest.Map{{"n", "count()"}, {"sum", "sum(share)"}, {"high", "max(price)"}, {"kinds", "count_distinct(share)"}, {"first", "min(ad)"},
				{"prices", "count_distinct(price)"}}}}.Plan(t)
		events := randomEvents(rng, 2+rng.IntN(100))
		before := rng.IntN(len(events))

		old := newSlidingRun(t, plan)
		c := old.op.(*aggregate).compute
		m := merger{t: t, schema: schema, c: c, accs: c.accumulators()}
		m.fail(m.state.open(old.view, rowSpace, c))
		for _, e := range events[:before] {
			first := old.op.(*aggregate).windows.grid.At(e.at).Label
			for i := range panes {
				m.add(first+i*slide, []event{e})
			}
		}
		old.task.Commit()
		old.process(m.batch(events[before:]))

		fresh := newSlidingRun(t, plan)
		fresh.process(m.batch(events))
		if got, want := old.end(), fresh.end(); !slices.Equal(got, want) {
			t.Fatalf("%d panes, %d of %d rows before: %d results, want %d:\n%v\n%v", panes, before, len(events), len(got), len(want), got, want)
		}
	}
}

// slidingRun is one instance with its state.
type slidingRun struct {
	t     *testing.T
	store *statestore.Store
	task  *statestore.Task
	view  *statestore.View
	op    operators.Operator
	rows  []string
	// counted is the sum of the column n, of cumulative windows at their last steps.
	counted int64
	back    int // rows of tables that were retracted
}

func newSlidingRun(t *testing.T, plan *operators.Plan) *slidingRun {
	r := &slidingRun{t: t}
	var err error
	if r.store, err = statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 4}}); err != nil {
		t.Fatal(err)
	}
	if r.task, err = r.store.Task([]int32{0, 1, 2, 3}); err != nil {
		t.Fatal(err)
	}
	r.view = r.task.View("op")
	r.start(plan)
	return r
}

// start makes an instance over the state that there is.
func (r *slidingRun) start(plan *operators.Plan) {
	var err error
	if r.op, err = plan.New(); err != nil {
		r.t.Fatal(err)
	}
	if err := r.op.Open(&operators.Context{State: r.view}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *slidingRun) process(b *columnar.Batch) {
	if err := r.op.Process(0, b, r); err != nil {
		r.t.Fatal(err)
	}
}

// end closes all windows and gives the results in the order in which they came.
func (r *slidingRun) end() []string {
	if err := r.op.Watermark(columnar.MaxTime, r); err != nil {
		r.t.Fatal(err)
	}
	if err := r.op.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.task.Release()
	if err := r.store.Close(); err != nil {
		r.t.Fatal(err)
	}
	return r.rows
}

func (r *slidingRun) Emit(b *columnar.Batch) error {
	r.rows = append(r.rows, fmt.Sprint(b.Cols, b.EventTime, b.Sel))
	for _, retract := range b.Back {
		if retract {
			r.back++
		}
	}
	for i, n := range b.Cols[b.Schema.Index("n")].(*array.Int64).Int64Values() {
		start, end := b.Cols[b.Schema.Index(windowStart)].(*array.Timestamp).Value(i), b.Cols[b.Schema.Index(windowEnd)].(*array.Timestamp).Value(i)
		if end-start == 1_600_000 {
			r.counted += n
		}
	}
	return nil
}

func (r *slidingRun) EmitTo(string, *columnar.Batch) error { panic("no port") }

func (r *slidingRun) RowError(_ *columnar.Batch, _ int32, cause error) { r.t.Error(cause) }

// TestWindowsOpenAgain: a second run finds a file of an earlier time, whose windows have
// been emitted. Its rows are still counted, each once in every window that has it; of a
// cumulative window in the steps that are left, the last one at least.
func TestWindowsOpenAgain(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema := operatortest.Schema(t, eventSchema)
	const slide, panes = 400_000, 4
	for _, window := range []operatortest.Config{
		{"hopping": operatortest.Config{"size": "1600ms", "slide": "400ms"}},
		{"cumulative": operatortest.Config{"size": "1600ms", "step": "400ms"}},
	} {
		for range 40 {
			plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": []string{"ad", "page"},
				"window": window, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(t)
			events := randomEvents(rng, 2+rng.IntN(100))
			before := 1 + rng.IntN(len(events)-1)
			m := merger{t: t, schema: schema}
			r := newSlidingRun(t, plan)
			r.process(m.batch(events[:before]))
			m.fail(r.op.Watermark(events[rng.IntN(before)].at+rng.Int64N(3*slide), r))
			r.task.Commit()
			m.fail(r.op.Close())
			r.start(plan)
			r.process(m.batch(events[before:]))
			r.end()
			want := int64(len(events))
			if window["hopping"] != nil {
				want *= panes
			}
			if r.counted != want {
				t.Fatalf("%v: %d rows count %d times, want %d", window, len(events), r.counted, want)
			}
		}
	}
}
