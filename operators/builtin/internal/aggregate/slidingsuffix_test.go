package aggregate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

func hoppingOver(panes int, compute operatortest.Map) operatortest.Config {
	return operatortest.Config{"by": "ad", "compute": compute,
		"window": operatortest.Config{"hopping": operatortest.Config{"size": fmt.Sprintf("%dms", panes), "slide": "1ms"}}}
}

// TestSuffixMemoryFollowsThePanes: an hour every 30 seconds over 60 000 rows exceeded 256 MiB,
// because each suffix held the keys, or the collected values, of all later panes.
func TestSuffixMemoryFollowsThePanes(t *testing.T) {
	const panes, rows = 100, 10_000
	schema := operatortest.Schema(t, eventSchema)
	for call, keys := range map[string]int{"count()": rows, "collect(ad)": 5} {
		plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: hoppingOver(panes, operatortest.Map{{"x", call}})}.Plan(t)
		r := newSlidingRun(t, plan)
		events := randomEvents(rand.New(rand.NewPCG(1, 1)), rows)
		for i := range events {
			events[i].at, events[i].ad = int64(i*1000*panes/rows), fmt.Sprint(i%keys)
		}
		m := merger{t: t, schema: schema, c: r.op.(*aggregate).compute}
		r.process(m.batch(events))
		r.task.Commit()
		before, _ := r.store.MemoryBytes()
		s := r.op.(*aggregate).strategy.(*sliding)
		for label := int64(1000 * panes); label < 2000*panes; label += 1000 {
			if _, err := s.merge(label); err != nil {
				t.Fatal(err)
			}
			if used, _ := r.store.MemoryBytes(); used > 12*before {
				t.Fatalf("%s: panes of %d bytes take %d", call, before, used)
			}
			s.merged.Drop(resultTable)
		}
	}
}

// TestSuffixOfGrowingRows: collected values make savepoints cover several panes. Every window must
// still equal a tumbling one over the same rows.
func TestSuffixOfGrowingRows(t *testing.T) {
	const panes = 30
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	compute := operatortest.Map{{"n", "count()"}, {"all", "collect(x)"}, {"most", "max(x)"}}
	c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, "ad: string, x: string"), Config: hoppingOver(panes, compute)}
	for i := range 400 {
		ad := fmt.Sprint(rng.IntN(2) * rng.IntN(30))
		c.Rows = append(c.Rows, operatortest.Row{At: int64(i * 200), Values: []any{ad, []string{"", "a", "bb"}[rng.IntN(3)]}})
	}
	got := operatortest.Run(t, c)
	var want []string
	for offset := range panes {
		c.Config["window"] = operatortest.Config{"tumbling": fmt.Sprintf("%dms", panes), "offset": fmt.Sprintf("%dms", offset)}
		want = append(want, operatortest.Run(t, c)...)
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("%d results, want %d, or others", len(got), len(want))
	}
}
