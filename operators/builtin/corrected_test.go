package builtin

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestCorrectedSessions compares the sessions of shuffled rows with their definition, under everything that operatortest does.
func TestCorrectedSessions(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(4, 12) {
		gap := 50_000 + rng.Int64N(600_000)
		events := randomEvents(rng, 20+rng.IntN(200))
		rng.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), AnyOrder: true, Want: []string{},
			Config: operatortest.Config{"by": "page", "window": operatortest.Config{"session": fmt.Sprintf("%dus", gap)},
				"compute": operatortest.Map{{"n", "count()"}, {"shares", "sum(share)"}, {"kinds", "count_distinct(ad)"}, {"first", "min(seen)"}, {"last", "last(seen)"}}}}
		groups := map[any][]event{}
		for _, e := range events {
			c.Rows = append(c.Rows, e.row())
			groups[e.page] = append(groups[e.page], e)
		}
		for page, rows := range groups {
			for _, s := range sessionsOf(rows, gap, math.MaxInt64) {
				first, last := s[0].at, s[len(s)-1].at
				shares, kinds := values[float64](s, func(e event) any { return e.share }), values[string](s, func(e event) any { return e.ad })
				c.Want = append(c.Want, strings.TrimSpace(fmt.Sprintln(show(page), first, last+gap, len(s), exactly(shares, 1), distinctOf(kinds), first, last)))
			}
		}
		operatortest.Test(t, c)
	}
}
