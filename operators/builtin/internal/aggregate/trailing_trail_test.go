package aggregate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// trailResults collects the computed columns of a trailing window as text.
type trailResults struct {
	operators.Output
	rows []string
}

func (r *trailResults) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		text := ""
		for _, col := range b.Cols[6:] {
			text += col.ValueStr(int(i)) + " "
		}
		r.rows = append(r.rows, text)
	}
	return nil
}

// TestTrackersAgainstSorting uses windows with more values than a sketch or a histogram keeps exactly.
// Those were merged for every row, which took tens of microseconds.
func TestTrackersAgainstSorting(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema := operatortest.Schema(t, eventSchema)
	const size = 900
	for _, window := range []operatortest.Config{{"last_rows": size}, {"last": fmt.Sprint(size, "s")}} {
		plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": []string{"ad", "page"}, "window": window,
			"compute": operatortest.Map{{"about", "approx_count_distinct(price)"}, {"middle", "median(price)"}, {"kinds", "count_distinct(price)"},
				{"n", "count(price)"}, {"top", "percentile(price, 100)"}}}}.Plan(t)
		r, m, out := newSlidingRun(t, plan), merger{t: t, schema: schema}, &trailResults{}
		var events []event
		var sorted []int64
		var want []string
		for i := range testseed.Size(2000, 20_000) {
			e := event{ad: "a", at: int64(i) * 1e6}
			if i > 0 && rng.IntN(10) > 0 {
				e.price = rng.Int64N(3000) - 1500
				at, _ := slices.BinarySearch(sorted, e.price.(int64))
				sorted = slices.Insert(sorted, at, e.price.(int64))
			}
			if events = append(events, e); i >= size && events[i-size].price != nil {
				at := slices.Index(sorted, events[i-size].price.(int64))
				sorted = slices.Delete(sorted, at, at+1)
			}
			n, kinds := len(sorted), len(slices.Compact(slices.Clone(sorted)))
			if want = append(want, "0 (null) 0 0 (null) "); n > 0 {
				want[i] = fmt.Sprintf("%d %v %d %d %d ", kinds, float64(sorted[(n-1)/2]+sorted[n/2])/2, kinds, n, sorted[n-1])
			}
		}
		for rest := events; len(rest) > 0; {
			n := min(len(rest), 1+rng.IntN(1200))
			r.process(m.batch(rest[:n]))
			m.fail(r.op.Watermark(rest[n-1].at+1, out))
			m.fail(r.op.(operators.EpochFlusher).FlushEpoch(out))
			r.task.Commit()
			if rest = rest[n:]; rng.IntN(2) == 0 {
				m.fail(r.op.Close())
				r.start(plan)
			}
		}
		r.end()
		for i := range want {
			if out.rows[i] != want[i] {
				t.Fatalf("%v: row %d has %q, want %q", window, i, out.rows[i], want[i])
			}
		}
	}
}
