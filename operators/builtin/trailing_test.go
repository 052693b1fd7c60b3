package builtin

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

func TestTrailing(t *testing.T) {
	const s = 1_000_000
	rows := []operatortest.Row{
		{Values: []any{"ann", 0, 1}, At: 1 * s},
		{Values: []any{"ann", 0, 2}, At: 3 * s},
		{Values: []any{"ann", 0, 8}, At: 2 * s, Split: 1}, // comes later and counts before
		{Values: []any{"ben", 0, 4}, At: 3 * s, Split: 1},
		{Values: []any{"ann", 0, nil}, At: 11 * s}, // the first one is 10 s old
		{Values: []any{"ann", 1, 16}, At: 40 * s},
		{Values: []any{"ann", 0, 32}, At: 39 * s}, // late
	}
	compute := operatortest.Map{{"n", "count()"}, {"total", "sum(amount)"}, {"before", "first(amount)"}, {"odd", "count() where sold_at > 0"}}
	for _, c := range []struct {
		window operatortest.Config
		want   []string
	}{
		{operatortest.Config{"last": "10s"}, []string{"ann 0 1 1 1 1 0 @1000000", "ann 0 8 2 9 1 0 @2000000", "ann 0 2 3 11 1 0 @3000000", "ben 0 4 1 4 4 0 @3000000",
			"ann 0 null 3 10 8 0 @11000000", "ann 1 16 1 16 16 1 @40000000", "late: ann 0 32 @39000000"}},
		{operatortest.Config{"last_rows": 2, "lateness": "1s"}, []string{"ann 0 1 1 1 1 0 @1000000", "ann 0 8 2 9 1 0 @2000000", "ann 0 2 2 10 8 0 @3000000", "ben 0 4 1 4 4 0 @3000000",
			"ann 0 null 2 2 2 0 @11000000", "ann 0 32 2 32 32 0 @39000000", "ann 1 16 2 48 32 1 @40000000"}},
	} {
		operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, Want: c.want,
			Config: operatortest.Config{"by": "shop", "window": c.window, "compute": compute}})
	}
}

// TestTrailingErrors: a row whose argument fails is in no window; one whose result does not
// exist is in those of later rows.
func TestTrailingErrors(t *testing.T) {
	rows := []operatortest.Row{
		{Values: []any{"9223372036854775807", 0, 1}, At: 1},
		{Values: []any{"1", 0, 2}, At: 2},
		{Values: []any{"one", 0, 3}, At: 3},
		{Values: []any{"2", 0, 4}, At: 11},
	}
	operatortest.Test(t, operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows,
		Config: operatortest.Config{"window": operatortest.Config{"last": "10us"}, "compute": operatortest.Map{{"total", "sum(int(shop))"}}},
		Want: []string{"9223372036854775807 0 1 9223372036854775807 @1", "errors: 1 0 2 null @2: total: " + aggfunc.ErrOverflow.Error(),
			`errors: one 0 3 @3: int: "one" is not an integer (in "int(shop)" at character 1)`, "2 0 4 3 @11"}})
}

func TestTrailingFaults(t *testing.T) {
	for _, c := range []struct {
		window, more operatortest.Config
		want         string
	}{
		{operatortest.Config{"last": "10m", "last_rows": 3}, nil, `a window is either last or last_rows [window]`},
		{operatortest.Config{"last": "10m", "offset": "1m"}, nil, `a last window ends with its row, so offset does not apply [window]`},
		{operatortest.Config{"last": "10m"}, operatortest.Config{"fill": operatortest.Config{"with": "zero", "for": "1h"}}, `fill requires a tumbling window [window]`},
		{operatortest.Config{"last_rows": 5}, operatortest.Config{"emit": "on_change"}, `a trailing window emits each row exactly once; remove emit [emit]`},
		{operatortest.Config{"last": "10m"}, operatortest.Config{"compute": operatortest.Map{{"amount", "sum(amount)"}}}, `column "amount" already exists; choose another name: a row keeps its columns [duplicate]`},
	} {
		config := operatortest.Config{"by": "shop", "window": c.window, "compute": operatortest.Map{{"n", "count()"}}}
		for k, v := range c.more {
			config[k] = v
		}
		_, err := operatortest.Case{Spec: aggregateSpec, Config: config, Schema: operatortest.Schema(t, saleSchema)}.TryPlan()
		if err == nil || !operatortest.Contains(err, c.want) {
			t.Errorf("%v: %v, want %s", config, err, c.want)
		}
	}
}

// TestTrailingAgainstNaiveModel compares each row's results with those that one window of all
// time gives over the rows that its own window has.
func TestTrailingAgainstNaiveModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(4, 20) {
		outOfOrder, lateness := []int64{0, 500_000}[rng.IntN(2)], []int64{0, 0, 700_000, 3_000_000}[rng.IntN(4)]
		size, limit := []int64{1000, 800_000, 3_000_000, 60_000_000}[rng.IntN(4)], 1+rng.IntN(50)
		window := operatortest.Config{"lateness": fmt.Sprintf("%dus", lateness)}
		byRows := rng.IntN(2) == 0
		if byRows {
			window["last_rows"] = limit
		} else {
			window["last"] = fmt.Sprintf("%dus", size)
		}
		rows, accepted, want := randomSales(rng, outOfOrder, lateness)
		for i, r := range accepted {
			var in []sale
			for _, o := range accepted[:i+1] {
				if o.Values[0] == r.Values[0] && (byRows || o.At > r.At-size) {
					in = append(in, o)
				}
			}
			if byRows {
				in = in[max(0, len(in)-limit):]
			}
			want = append(want, trailingText(r, in))
		}
		operatortest.Test(t, operatortest.Case{
			Spec: aggregateSpec, Schema: operatortest.Schema(t, saleSchema), Rows: rows, OutOfOrder: outOfOrder, Want: want,
			Config: operatortest.Config{"by": "shop", "window": window, "compute": operatortest.Map{
				{"rows", "count()"}, {"ones", "count() where sold_at == 1"}, {"total", "sum(amount)"}, {"mean", "avg(float(amount) / 4)"}, {"low", "min(amount)"}, {"high", "max(amount % 7)"},
				{"begin", "first(amount)"}, {"text", "last(string(amount))"}, {"kinds", "count_distinct(amount % 7)"}, {"middle", "median(amount)"}, {"all", "collect(amount)"},
			}},
		})
	}
}

// trailingText returns a row and what its window gives.
func trailingText(r sale, in []sale) string {
	ones, total, low, high, kinds := 0, 0, 1<<60, 0, map[int]bool{}
	for _, o := range in {
		amount := o.Values[2].(int)
		ones, total = ones+o.Values[1].(int), total+amount
		low, high, kinds[amount%7] = min(low, amount), max(high, amount%7), true
	}
	var amounts []int
	all := ""
	for _, o := range in {
		amounts = append(amounts, o.Values[2].(int))
		all += fmt.Sprint(o.Values[2], ",")
	}
	return fmt.Sprintf("%s %s %s %d %d %d %v %d %d %v %v %d %v [%s] @%d", show(r.Values[0]), show(r.Values[1]), show(r.Values[2]),
		len(in), ones, total, float64(total)/4/float64(len(in)), low, high, amounts[0], amounts[len(amounts)-1], len(kinds), medianOf(amounts), all, r.At)
}

func medianOf(values []int) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return float64(sorted[(n-1)/2]+sorted[n/2]) / 2
}

// trailingRun is an aggregate that is run again and again over the same state.
type trailingRun struct {
	t     *testing.T
	plan  *operators.Plan
	store *statestore.Store
	task  *statestore.Task
	op    operators.Operator
	got   []int64 // the count of each row
}

func newTrailingRun(t *testing.T, window operatortest.Config) *trailingRun {
	plan := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "key: int64"),
		Config: operatortest.Config{"by": "key", "window": window, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(t)
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 1}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	task, err := store.Task([]int32{0})
	if err != nil {
		t.Fatal(err)
	}
	return &trailingRun{t: t, plan: plan, store: store, task: task}
}

func (r *trailingRun) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *trailingRun) open() {
	var err error
	r.op, err = r.plan.New()
	r.check(err)
	r.check(r.op.Open(&operators.Context{State: r.task.View("op")}))
}

// add takes rows of a key in and ends an epoch at a watermark.
func (r *trailingRun) add(key int64, watermark int64, times ...int64) {
	col := columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, len(times))
	for range times {
		col.AppendInt64(key)
	}
	b := &columnar.Batch{Cols: []arrow.Array{col.Array()}, Rows: len(times), EventTime: times, Keys: &columnar.Keys{}}
	new(columnar.KeyEncoder).Encode(b, []int{0}, 1, b.Keys)
	r.check(r.op.Process(0, b, r))
	r.check(r.op.Watermark(watermark, r))
	r.check(r.op.(operators.EpochFlusher).FlushEpoch(r))
	r.check(r.task.Changes(func(int32, []byte, []byte) error { return nil }))
	r.task.Commit()
}

func (r *trailingRun) Emit(b *columnar.Batch) error {
	r.got = append(r.got, columnar.Int64s(b.Cols[1])...)
	return nil
}
func (r *trailingRun) EmitTo(string, *columnar.Batch) error { return nil }
func (r *trailingRun) RowError(_ *columnar.Batch, _ int32, cause error) {
	r.t.Error(cause)
}

// TestTrailingGoesOn: a later run continues with the windows, also if it first finds a file
// of an earlier time.
func TestTrailingGoesOn(t *testing.T) {
	const s = 1_000_000
	for _, c := range []struct {
		window operatortest.Config
		want   []int64
	}{
		{operatortest.Config{"last": "10s"}, []int64{1, 2, 1, 2, 1, 3, 4, 1}},
		{operatortest.Config{"last_rows": 4}, []int64{1, 2, 3, 4, 4, 4, 4, 4}},
	} {
		r := newTrailingRun(t, c.window)
		for _, times := range [][]int64{{100 * s, 105 * s}, {50 * s, 52 * s, 62 * s, 108 * s}, {109 * s}, {200 * s}} {
			r.open()
			r.add(1, columnar.MaxTime, times...)
			r.check(r.op.Close())
		}
		if !slices.Equal(r.got, c.want) {
			t.Errorf("%v: counts %v, want %v", c.window, r.got, c.want)
		}
	}
}

// TestTrailingKeepsLittle: state and what is derived from it are as large as the windows, not as
// the input, and a key that is silent keeps its rows.
func TestTrailingKeepsLittle(t *testing.T) {
	for _, c := range []struct {
		window operatortest.Config
		silent int64
	}{{operatortest.Config{"last": "10s"}, 1}, {operatortest.Config{"last_rows": 5}, 4}} {
		r := newTrailingRun(t, c.window)
		r.open()
		r.add(1, 0, 0, 0, 0)
		times := make([]int64, 4096)
		limit := int64(0)
		for epoch := range int64(testseed.Size(40, 80)) {
			for i := range times {
				times[i] = epoch*1_000_000 + int64(i)
			}
			r.add(2, (epoch+1)*1_000_000, times...)
			used, _ := r.store.MemoryBytes()
			limit = max(limit, used)
		}
		r.check(r.op.Close())
		if limit > 12<<20 {
			t.Errorf("%v: state grew to %d bytes", c.window, limit)
		}
		r.open()
		r.got = nil
		r.add(1, columnar.MaxTime, 90_000_000)
		if want := c.silent; r.got[0] != want {
			t.Errorf("%v: the silent key's window has %d rows, want %d", c.window, r.got[0], want)
		}
		r.check(r.op.Close())
	}
}
