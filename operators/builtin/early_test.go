package builtin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestEarlyResults: whatever has left before, the table holds in the end what the same windows
// give once, each row with final true.
func TestEarlyResults(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for i := range testseed.Size(4, 8) {
		size := 50_000 + rng.Int64N(1_000_000)
		window := operatortest.Config{"tumbling": fmt.Sprintf("%dus", size)}
		if i%4 > 0 {
			window = operatortest.Config{"session": fmt.Sprintf("%dus", size), "longest": fmt.Sprintf("%dus", size*(2+rng.Int64N(6)))}
		}
		window["lateness"] = fmt.Sprintf("%dus", []int64{0, 300_000}[rng.IntN(2)])
		c := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(t, eventSchema), OutOfOrder: 1_500_000, // so no row is late
			Config: operatortest.Config{"by": []string{"page"}[:rng.IntN(2)], "window": window,
				"compute": operatortest.Map{{"n", "count()"}, {"high", "max(price)"}, {"kinds", "count_distinct(ad)"}, {"first", "first(ad)"}, {"share", "avg(share)"}}}}
		for _, e := range randomEvents(rng, 20+rng.IntN(100)) {
			c.Rows = append(c.Rows, e.row())
		}
		for _, line := range operatortest.Run(t, c) {
			c.Want = append(c.Want, line[:strings.LastIndex(line, " @")]+" true")
		}
		c.Config["emit"] = "on_change"
		operatortest.Test(t, c)
	}
}

func TestEarlyFaults(t *testing.T) {
	for want, config := range map[string]operatortest.Config{
		"emit:1:1: hopping windows have no early results; cumulative windows emit exact results at each step [emit]": {"window": operatortest.Config{"hopping": operatortest.Config{"size": "2m", "slide": "1m"}}},
		"emit:1:1: cumulative windows already emit results at each step; remove emit [emit]":                         {"window": operatortest.Config{"cumulative": operatortest.Config{"size": "1d", "step": "1m"}}},
		"fill:1:1: fill requires emit: on_close [emit]":                                                              {"window": operatortest.Config{"tumbling": "1m"}, "fill": operatortest.Config{"for": "1h"}},
		"compute.final:1:1: column \"final\" is taken by emit: on_change [duplicate]":                                {"window": operatortest.Config{"tumbling": "1m"}, "compute": operatortest.Map{{"final", "count()"}}},
	} {
		if config["emit"] = "on_change"; config["compute"] == nil {
			config["compute"] = operatortest.Map{{"n", "count()"}}
		}
		_, err := operatortest.Case{Spec: aggregateSpec, Config: config, Schema: operatortest.Schema(t, "n: int64")}.TryPlan()
		checkFault(t, want, err, want)
	}
}
