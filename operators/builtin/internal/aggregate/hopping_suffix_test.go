package aggregate

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/operators/operatortest"
)

// TestSuffixMemoryFollowsThePanes: an hour every 30 seconds over 60 000 rows exceeded 256 MiB,
// because each suffix held the keys, or the collected values, of all later panes.
func TestSuffixMemoryFollowsThePanes(t *testing.T) {
	const panes, rows = 100, 10_000
	schema := operatortest.Schema(t, eventSchema)
	for call, keys := range map[string]int{"count()": rows, "collect(ad)": 5} {
		plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": "ad", "compute": operatortest.Map{{"x", call}},
			"window": operatortest.Config{"hopping": operatortest.Config{"size": fmt.Sprintf("%dms", panes), "slide": "1ms"}}}}.Plan(t)
		r := newSlidingRun(t, plan)
		events := randomEvents(rand.New(rand.NewPCG(1, 1)), rows)
		for i := range events {
			events[i].at, events[i].ad = int64(i*1000*panes/rows), fmt.Sprint(i%keys)
		}
		m := merger{t: t, schema: schema, c: r.op.(*aggregate).compute}
		r.process(m.batch(events))
		r.task.Commit()
		before, _ := r.store.MemoryBytes()
		s := r.op.(*aggregate).strategy.(*hopping)
		for label := int64(1000 * panes); label < 2000*panes; label += 1000 {
			if _, err := s.merge(label); err != nil {
				t.Fatal(err)
			}
			if used, _ := r.store.MemoryBytes(); used > 12*before {
				t.Fatalf("%s: panes of %d bytes take %d", call, before, used)
			}
			s.stacks.merged.Drop(resultTable)
		}
	}
}
