package aggregate

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// earlyTable applies early results by ad, page and window, and checks that each change fits the table.
type earlyTable struct {
	operators.Output
	t    *testing.T
	rows map[string]string
}

func (e *earlyTable) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		var text [2]string // of the key and of the rest
		for c, col := range b.Cols {
			text[min(c/3, 1)] += fmt.Sprintf("%q", col.ValueStr(int(i)))
		}
		have, found := e.rows[text[0]]
		if found != b.Back[i] || found && have != text[1] {
			e.t.Fatalf("%s gets %s (retraction: %v), and has %q", text[0], text[1], b.Back[i], have)
		}
		if e.rows[text[0]] = text[1]; b.Back[i] {
			delete(e.rows, text[0])
		}
	}
	return nil
}

func (*earlyTable) RowError(*columnar.Batch, int32, error) {}

func earlyPlan(t *testing.T, more ...[2]string) *operators.Plan {
	compute := append(operatortest.Map{{"n", "sum(price)"}, {"name", "max(ad)"}}, more...)
	return operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), Config: operatortest.Config{"by": []string{"ad", "page"},
		"window": operatortest.Config{"tumbling": "1s"}, "emit": onChange, "compute": compute}}.Plan(t)
}

// TestUndoAgainstStoredRows runs the same epochs with both ways to retract, and with sums that overflow
// and recover. One run stores the rows of its first windows, as versions before undoVersion did.
func TestUndoAgainstStoredRows(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	plan, m := earlyPlan(t, [2]string{"prices", "collect(price)"}, [2]string{"distinct", "count_distinct(price)"}, [2]string{"middle", "median(page)"}), merger{t: t, schema: operatortest.Schema(t, eventSchema)}
	for range testseed.Size(5, 100) {
		runs := [2]*slidingRun{newSlidingRun(t, plan), newSlidingRun(t, plan)}
		tables := [2]*earlyTable{{t: t, rows: map[string]string{}}, {t: t, rows: map[string]string{}}}
		for label := int64(1e6); label <= 3e6; label += 1e6 {
			runs[1].op.(*aggregate).strategy.(*earlyTumbling).sources[label] = []retractFrom{fromStored, fromStored, fromStored, fromStored}
		}
		for epoch := range int64(13) {
			events := randomEvents(rng, 1+rng.IntN(60))
			for i := range events {
				events[i].at = epoch*300_000 + rng.Int64N(2e6)
			}
			watermark, restart := (epoch+1)*300_000, rng.IntN(3) == 0
			if epoch == 12 {
				watermark = math.MaxInt64
			}
			for i, r := range runs {
				r.process(m.batch(events))
				m.fail(r.op.Watermark(watermark, tables[i]))
				m.fail(r.op.(operators.EpochFlusher).FlushEpoch(tables[i]))
				if r.task.Commit(); restart {
					r.start(plan)
				}
			}
			if !maps.Equal(tables[0].rows, tables[1].rows) {
				t.Fatalf("after epoch %d:\n%v\nwith stored rows:\n%v", epoch, tables[0].rows, tables[1].rows)
			}
		}
		for _, r := range runs {
			if keys, _ := r.task.Size(); keys != 0 {
				t.Errorf("%d keys are left", keys)
			}
			r.end()
		}
	}
}

// TestEarlyResultsOfVersion1 continues a window whose row version 1 has emitted and stored.
func TestEarlyResultsOfVersion1(t *testing.T) {
	plan, m := earlyPlan(t), merger{t: t, schema: operatortest.Schema(t, eventSchema)}
	rows := m.batch([]event{{ad: "a", price: int64(2), at: 1}})
	table := &earlyTable{t: t, rows: map[string]string{}}
	r := newSlidingRun(t, plan)
	r.process(rows)
	m.fail(r.op.(operators.EpochFlusher).FlushEpoch(table))
	r.end()

	r = newSlidingRun(t, plan)
	r.restore("testdata/early-version1.txt", plan)
	r.process(rows)
	m.fail(r.op.Watermark(1e6, table))
	if keys, _ := r.task.Size(); keys != 0 || !strings.Contains(fmt.Sprint(table.rows), `"4""a""true"]`) {
		t.Errorf("%v, want a final sum of 4; %d keys are left", table.rows, keys)
	}
	r.end()
}

type noOutput struct{ operators.Output }

func (noOutput) Emit(*columnar.Batch) error { return nil }

// TestEarlyResultsAllocatePerBatch: every changed key cost several allocations.
func TestEarlyResultsAllocatePerBatch(t *testing.T) {
	r, m := newSlidingRun(t, earlyPlan(t)), merger{t: t, schema: operatortest.Schema(t, eventSchema)}
	events := make([]event, 2000)
	for i := range events {
		events[i] = event{ad: "a", page: int64(i), price: int64(1)}
	}
	rows := m.batch(events)
	allocs := testing.AllocsPerRun(3, func() {
		r.process(rows)
		m.fail(r.op.(operators.EpochFlusher).FlushEpoch(noOutput{}))
		r.task.Commit()
	})
	if allocs > float64(len(events)/10) {
		t.Errorf("%v allocations for %d changed keys", allocs, len(events))
	}
	r.end()
}
