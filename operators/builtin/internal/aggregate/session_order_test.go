package aggregate

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

var secondSessions = operatortest.Config{"session": "1s", "longest": "4s"}

// TestSessionsAtAnyBudget compares a run in memory with one that evicts everything, and is sometimes
// restarted or given memory between steps. Each watermark must bring the same results in both.
func TestSessionsAtAnyBudget(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{{"n", "count()"}, {"overflows", "sum(price)"}, {"prices", "count_distinct(price)"}, {"shares", "count_distinct(share)"}}
	for _, emit := range []string{"on_close", onChange} {
		for range testseed.Size(1, 20) {
			plan := windowPlan(t, secondSessions, emit, compute)
			plain, short := newSteppedRun(t, plan, 1<<30), newSteppedRun(t, plan, int64(rng.IntN(2))<<30)
			for watermark, epochs := int64(0), testseed.Size(10, 25); watermark != columnar.MaxTime; epochs-- {
				events := randomEvents(rng, 1+rng.IntN(25))
				for i := range events {
					events[i].at = watermark + rng.Int64N(1.5e6)
				}
				if watermark += rng.Int64N(800_000); epochs == 0 {
					watermark = columnar.MaxTime
				}
				plain.process(events)
				plain.advance(watermark)
				if rng.IntN(3) == 0 {
					short.budget.SetLimit(0)
				}
				for short.process(events); !short.step(watermark); short.budget.SetLimit(int64(rng.IntN(8)/7) << 30) {
					if rng.IntN(5) == 0 {
						short.restart()
					}
				}
				for _, rows := range [][]string{plain.rows, plain.failed, short.rows, short.failed} {
					slices.Sort(rows)
				}
				if !slices.Equal(short.rows, plain.rows) || !slices.Equal(short.failed, plain.failed) {
					t.Fatalf("%s at %d: short of memory:\n%v\n%v\nwith memory:\n%v\n%v", emit, watermark, short.rows, short.failed, plain.rows, plain.failed)
				}
			}
			requireNoState(short)
		}
	}
}

func requireNoState(r *steppedRun) {
	r.t.Helper()
	for r.commit(); r.task.Sweeping(); {
		r.commit()
	}
	r.fail(r.task.View("op").Entries(func(partition int32, key, _ []byte) error {
		r.t.Fatalf("partition %d still has the key %x", partition, key)
		return nil
	}))
}

// TestIndexedPaneOpensAgain: after a restart with more lateness, rows reach a pane that has its index.
// Their sessions must still end with the watermark, and not only with the pane.
func TestIndexedPaneOpensAgain(t *testing.T) {
	r := newSteppedRun(t, windowPlan(t, secondSessions, "on_close", operatortest.Map{{"n", "count()"}}), 0)
	r.process([]event{{page: int64(1), at: 300_000}, {page: int64(2), at: 900_000}})
	r.commit()
	r.advance(1_100_000)
	r.restart()
	r.process([]event{{page: int64(1), at: 600_000}, {page: int64(3), at: 400_000}})
	r.commit()
	for _, step := range []struct{ watermark, total int64 }{{1_350_000, 0}, {1_400_000, 1}, {1_600_000, 3}, {2_000_000, 4}} {
		if r.advance(step.watermark); r.total != step.total {
			t.Errorf("%d rows are counted at %d, want %d", r.total, step.watermark, step.total)
		}
	}
	requireNoState(r)
}

// TestSessionMemoryStaysLevel fills two panes with many times the budget, in keys or in the elements of
// one session, half of which are in both panes.
func TestSessionMemoryStaysLevel(t *testing.T) {
	const batch = 500
	budget := int64(testseed.Size(64<<10, 1<<20))
	for _, oneKey := range []bool{false, true} {
		rows := testseed.Size(1000, 40_000)
		if oneKey {
			rows = testseed.Size(9000, 100_000)
		}
		r := newSteppedRun(t, windowPlan(t, secondSessions, "on_close", operatortest.Map{{"prices", "count_distinct(price)"}}), budget)
		r.countOnly = true
		events, want := make([]event, batch), int64(2*rows)
		for pane := range 2 {
			for first := 0; first < rows; first += batch {
				for i := range events {
					n := first + i
					if events[i] = (event{price: int64(n + pane*rows/2), at: int64(pane*900_000 + 200_000 + n)}); !oneKey {
						events[i].page = int64(n)
					}
				}
				r.process(events)
				r.commit()
			}
		}
		if oneKey {
			want = int64(rows * 3 / 2)
		}
		r.advance(int64(1_200_000 + rows/2))
		for !r.step(columnar.MaxTime) {
			if r.steps%3 == 0 {
				r.restart()
			}
		}
		const pages = 4 << 20
		if t.Log(r.peak, r.steps); r.total != want || r.peak > 2*budget+pages || r.steps < 5 {
			t.Errorf("%d values are counted, want %d; %d bytes at most in %d steps", r.total, want, r.peak, r.steps)
		}
		requireNoState(r)
	}
}
