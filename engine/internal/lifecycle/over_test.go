package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestOverLaws plays scenarios with many operators that have over, row_id, peers or an exact percentile.
func TestOverLaws(t *testing.T) { playSeeds(t, overScenario, testseed.Size(2, 30)) }

func TestRewindsOfOver(t *testing.T) { playSeeds(t, withRewinds(overScenario), testseed.Size(1, 6)) }

func TestOverWithTemporaryState(t *testing.T) {
	playSeeds(t, func(seed uint64) scenario { return drawTemporaryWith(seed, true) }, testseed.Size(1, 10))
}

func overScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		d.analytic = true
		if seed%4 == 3 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
	})
}

func (d *drawer) drawAnalytic() {
	port := d.drawPort()
	if d.oneIn(2) {
		port = d.asTable(port)
	}
	if next := d.nextVerb(port, port); d.oneIn(3) { // fewer columns make rows equal, and can cost a table its key
		port = d.addEvaluated(mapping{[]string{next.column(text), next.column(number)}}, []string{port})
	}
	next := d.nextVerb(port, port)
	d.addEvaluated(pick(d, next.over, next.over, next.numbered, next.aggregate)(), []string{port})
}

// changeOver gives an over of a stream other settings.
func (d *drawer) changeOver(edit int) {
	n, name := d.drawStep(false)
	if name != "over" {
		panic(undetermined("the operator is no over"))
	}
	n.edit, n.rebuilds = edit, n.name
	n.edited = d.drawVerb(name, *n)
}

func (d verbDrawer) withPeersAndMedian(a aggregate) aggregate {
	if d.analytic {
		a.peers = a.window.kind == "last"
		a.compute = append(a.compute, computed{name: d.node + "m", function: "exact_percentile", argument: d.column(number)})
	}
	return a
}

// A numbered is a table with row_id.
type numbered struct{ name string }

func (d verbDrawer) numbered() verb { return numbered{d.node + "id"} }

func (n numbered) String() string { return "table: {row_id: " + n.name + "}" }

func (n numbered) apply(in ...relation) relation {
	if slices.Contains(in[0].names(), n.name) {
		panic(undetermined("the input has the column " + n.name))
	}
	out := in[0].keyedOutput()
	out.table, out.key = true, []string{n.name}
	out.columns = append(out.columns, column{n.name, guessed})
	for _, r := range unplaced(in[0].rows) {
		out.rows = append(out.rows, r.with(n.name, guess{}))
	}
	return out
}

// An over has a frame of rows, in ascending order with nulls first.
type over struct {
	by       []string
	order    string
	from, to int
	compute  []computed
}

func (d verbDrawer) over() verb {
	o := over{by: d.keyColumns(0), order: d.column(number), from: pick(d.drawer, -1000, -2, 0), to: pick(d.drawer, 0, 1, 1000)}
	if slices.Contains(d.in.names(), "window_start") {
		o.by = []string{"window_start"}
	}
	o.compute = []computed{{name: d.node + "r", function: "row_number"}, {name: d.node + "a", function: pick(d.drawer, plainFunctions...), argument: d.column(number)}}
	return o
}

func (o over) String() string {
	var entries []string
	for _, c := range o.compute {
		entries = append(entries, c.String())
	}
	return fmt.Sprintf("over: {by: %s, order: %s nulls first, frame: {from: %d, to: %d}, compute: {%s}}", flow(o.by), o.order, o.from, o.to, strings.Join(entries, ", "))
}

func (o over) apply(inputs ...relation) relation {
	in, out := inputs[0], inputs[0].keyedOutput()
	for _, c := range o.compute {
		out.columns = append(out.columns, c.column())
	}
	for _, rows := range groups(unplaced(in.rows), o.by) {
		slices.SortFunc(rows, func(a, b row) int {
			if order := compareNumbers(a.values.get(o.order), b.values.get(o.order)); order != 0 {
				return order
			}
			return in.byValues(a, b)
		})
		for i, r := range rows {
			frame := rows[max(0, i+o.from):min(len(rows), i+o.to+1)]
			out.rows = append(out.rows, r.with(o.compute[0].name, int64(i+1)).with(o.compute[1].name, o.compute[1].over(frame)))
		}
	}
	out.table, out.key = true, in.key
	if !in.table || in.key == nil {
		out = numbered{"row_id"}.apply(out)
		out.key = append(slices.Clone(o.by), "row_id")
	}
	return out
}
