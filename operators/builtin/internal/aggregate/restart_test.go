package aggregate

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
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
	for range testseed.Size(10, 60) {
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
		m.fail(m.state.open(old.view.Paged, rowSpace, c))
		for _, e := range events[:before] {
			first := old.op.(*aggregate).windows.Grid.At(e.at).Label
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

// restore loads a file of changelog records, each a partition, a key and a value, and starts an instance.
func (r *slidingRun) restore(file string, plan *operators.Plan) {
	records, err := os.ReadFile(file)
	if err != nil {
		r.t.Fatal(err)
	}
	for line := range strings.Lines(string(records)) {
		var partition int32
		var key, value []byte
		if _, err := fmt.Sscanf(line, "%d %x %x", &partition, &key, &value); err != nil {
			r.t.Fatal(err)
		}
		if err := r.task.Restore(partition, key, value); err != nil {
			r.t.Fatal(err)
		}
	}
	r.start(plan)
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
	for i := range b.Selected() {
		var values []any
		for _, col := range b.Cols {
			values = append(values, col.ValueStr(int(i)))
		}
		if b.EventTime != nil {
			values = append(values, b.EventTime[i])
		}
		r.rows = append(r.rows, fmt.Sprintln(values...))
	}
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
		for range testseed.Size(10, 40) {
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

// TestEarlyResultsAreTakenAway: what a pipeline gave while it had early results is not
// retracted by one that has them again later, for its sinks have got other rows since.
func TestEarlyResultsAreTakenAway(t *testing.T) {
	schema := operatortest.Schema(t, eventSchema)
	plan := func(emit string) *operators.Plan {
		return operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"window": operatortest.Config{"tumbling": "1s"},
			"by": []string{"ad", "page"}, "emit": emit, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(t)
	}
	m := merger{t: t, schema: schema}
	r := newSlidingRun(t, plan(onChange))
	for _, emit := range []string{"on_close", onChange} {
		r.process(m.batch([]event{{ad: "a", at: 1}}))
		m.fail(r.op.(operators.EpochFlusher).FlushEpoch(r))
		r.task.Commit()
		r.start(plan(emit))
		r.task.Commit()
	}
	if rows := r.end(); len(rows) != 2 || r.back != 0 {
		t.Errorf("%d rows are taken back, want none:\n%s", r.back, strings.Join(rows, "\n"))
	}
}

// TestFillIsTakenAway: a pipeline that no longer fills has no results of keys that were
// silent when it still did, nor has it them if it fills again later.
func TestFillIsTakenAway(t *testing.T) {
	schema := operatortest.Schema(t, eventSchema)
	plan := func(with operatortest.Config) *operators.Plan {
		with["window"], with["by"] = operatortest.Config{"tumbling": "1s"}, []string{"ad", "page"}
		with["compute"] = operatortest.Map{{"n", "count()"}}
		return operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: with}.Plan(t)
	}
	filled, plain := plan(operatortest.Config{"fill": operatortest.Config{"for": "1h"}}), plan(operatortest.Config{})
	if !filled.StateLayout.Equal(plain.StateLayout) {
		t.Errorf("the layouts are %q and %q", filled.StateLayout, plain.StateLayout)
	}
	m := merger{t: t, schema: schema}
	r := newSlidingRun(t, filled)
	r.process(m.batch([]event{{ad: "a", at: 1}}))
	m.fail(r.op.Watermark(2_500_000, r))
	r.task.Commit()
	r.start(plain)
	r.task.Commit()
	r.start(filled)
	if rows := r.end(); len(rows) != 2 {
		t.Errorf("%d results, want the window of the row and one behind it:\n%s", len(rows), strings.Join(rows, "\n"))
	}
}

// localResults collects the bounds and counts of windows, in hours since 1970.
type localResults struct {
	operators.Output
	rows []string
}

func (r *localResults) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		at := func(column int) int64 { return columnar.Int64s(b.Cols[column])[i] }
		r.rows = append(r.rows, fmt.Sprintf("%d-%d: %d", at(0)/calendar.Hour, at(1)/calendar.Hour, at(2)))
	}
	if len(r.rows) > 1000 {
		return fmt.Errorf("the results do not end: %v", r.rows[:50])
	}
	return nil
}

// TestWindowsOpenAcrossNewZoneData: an open window keeps its date and its rows, and ends where the
// new data say. Here they move midnight from 08:00 to 06:00 UTC, which the watermark has passed.
func TestWindowsOpenAcrossNewZoneData(t *testing.T) {
	schema := operatortest.Schema(t, "n: int64")
	for _, c := range []struct {
		kind   string
		length any
		want   []string // among the results after the change
	}{
		{"tumbling", "1d", []string{"6-30: 2", "30-54: 1"}},
		{"hopping", operatortest.Config{"size": "2d", "slide": "1d"}, []string{"-18-30: 2", "6-54: 3", "30-78: 1"}},
		{"cumulative", operatortest.Config{"size": "1d", "step": "1h"}, []string{"6-30: 2", "30-54: 1"}},
	} {
		plan := func(zone string) *operators.Plan {
			return operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{
				"window": operatortest.Config{c.kind: c.length, "zone": zone}, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(t)
		}
		run, out := newSlidingRun(t, plan("Etc/GMT+8")), &localResults{}
		step := func(watermark int64, hours ...int64) {
			for _, hour := range hours {
				b := &columnar.Batch{Schema: schema, Cols: []arrow.Array{columnar.NullArray(schema.Columns[0].Type, 1)}, Rows: 1,
					EventTime: []int64{hour * calendar.Hour}, Keys: &columnar.Keys{}}
				new(columnar.KeyEncoder).Encode(b, nil, 4, b.Keys)
				run.process(b)
			}
			if err := run.op.Watermark(watermark*calendar.Hour, out); err != nil {
				t.Fatalf("%s: %v", c.kind, err)
			}
		}
		step(31, 10, 30)
		out.rows = nil
		run.start(plan("Etc/GMT+6"))
		step(100, 31)
		run.end()
		for _, want := range c.want {
			if !slices.Contains(out.rows, want) {
				t.Errorf("%s: no result %s in %v", c.kind, want, out.rows)
			}
		}
	}
}
