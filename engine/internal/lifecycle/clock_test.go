package lifecycle

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestClockFilterLaws plays scenarios in which half of the operators are filters by the clock.
func TestClockFilterLaws(t *testing.T) { playSeeds(t, clockScenario, testseed.Size(2, 24)) }

func TestRewindsOfClockFilters(t *testing.T) {
	playSeeds(t, withRewinds(clockScenario), testseed.Size(1, 6))
}

func clockScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		if d.clocked = true; seed%8 == 7 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
	})
}

// A clockFilter has a bound that moves once a year, since the model does not know when a history's events happen.
// So its other rows have left, or wait to enter.
type clockFilter struct {
	column string
	cutoff int64
	enters bool
}

func (d *drawer) drawClockFilter() {
	port := d.drawPort()
	d.addEvaluated(clockFilter{d.nextVerb(port, port).column(number), d.Int64N(8), d.oneIn(2)}, []string{port})
}

// changeClockFilter moves a bound in either direction.
func (d *drawer) changeClockFilter(edit int) {
	for i, n := range d.pipeline.nodes {
		if f, ok := n.verb.(clockFilter); ok && n.edit == 0 && d.oneIn(2) {
			f.cutoff += pick[int64](d, -3, -1, 2)
			n.edit, n.rebuilds, n.edited = edit, n.name, f
			d.pipeline.nodes[i] = n
			return
		}
	}
	panic(undetermined("no filter by the clock was drawn"))
}

func (f clockFilter) String() string {
	return fmt.Sprintf("filter: '%s %s year(now()) - %d'", f.column, map[bool]string{true: "<", false: ">="}[f.enters], 2000-f.cutoff)
}

func (f clockFilter) apply(in ...relation) relation {
	out := in[0].keyedOutput()
	out.table, out.key = true, in[0].key
	numbered := !in[0].table || in[0].key == nil
	if numbered {
		if slices.Contains(out.names(), "row_id") {
			panic(undetermined("the column row_id is taken"))
		}
		out.key, out.columns = []string{"row_id"}, append(out.columns, column{"row_id", guessed})
	}
	for _, r := range unplaced(in[0].rows) {
		if v, known := r.values[f.column].(int64); !known || v < f.cutoff != f.enters {
			continue
		}
		if numbered {
			r = r.with("row_id", guess{})
		}
		out.rows = append(out.rows, r)
	}
	return out
}
