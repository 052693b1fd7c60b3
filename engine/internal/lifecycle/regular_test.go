package lifecycle

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestRegularJoinLaws plays scenarios in which half of the operators are regular joins with a stream.
func TestRegularJoinLaws(t *testing.T) { playSeeds(t, regularScenario, testseed.Size(2, 30)) }

func TestRewindsOfRegularJoins(t *testing.T) {
	playSeeds(t, withRewinds(regularScenario), testseed.Size(1, 6))
}

func regularScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		if d.regular = true; seed%8 == 7 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
	})
}

func (d *drawer) drawRegularJoin() {
	ports := [2]string{d.drawPort(), d.drawPort()}
	if side := pick(d, left, right, right); d.oneIn(2) {
		ports[side] = d.asTable(ports[side])
	}
	if port := ports[left]; !d.ports[port].table && d.oneIn(3) { // fewer columns make rows equal
		next := d.nextVerb(port, port)
		ports[left] = d.addEvaluated(mapping{[]string{next.column(text), next.column(number)}}, []string{port})
	}
	d.addEvaluated(d.nextVerb(ports[left], ports[right]).regularJoin(), []string{ports[left]}, []string{ports[right]})
}

func (d verbDrawer) regularJoin() join {
	d.require(!d.in.table || !d.right.table && d.in.key != nil)
	d.in.table, d.right.table, d.in.key, d.right.key = true, true, d.in.names(), d.right.names()
	j := d.conditionalJoin()
	j.regular = true
	if d.oneIn(3) {
		j.keep = "inner"
	}
	return j
}

// changeRegularJoin gives a regular join that emits a table other settings.
func (d *drawer) changeRegularJoin(edit int) {
	n, _ := d.drawStep(false)
	if j, _ := n.verb.(join); !j.regular || !d.ports[n.name].table {
		panic(undetermined("the operator is no regular join that emits a table"))
	}
	n.edit, n.rebuilds = edit, n.name
	n.edited = verbDrawer{d, n.name, d.ports[n.inputs[left][0]], d.ports[n.inputs[right][0]]}.regularJoin()
}

// withRowIDs returns the inputs of a regular join as it sees them: a stream is a table, except in an inner join with another.
func (j join) withRowIDs(in []relation) []relation {
	if !j.regular || j.keep == "inner" && !in[left].table && !in[right].table {
		return in
	}
	in = slices.Clone(in)
	for side, stream := range in {
		if stream.table {
			continue
		}
		r := stream.emptied()
		r.table, r.key, r.columns = true, append([]string{"row_id"}, j.on[side]...), append(r.columns, column{"row_id", guessed})
		for _, x := range unplaced(stream.rows) {
			r.rows = append(r.rows, x.with("row_id", guess{}))
		}
		in[side] = r
	}
	return in
}

// appendPairs joins two streams regardless of time. The results have no event time.
func (j join) appendPairs(out *relation, in []relation) {
	out.guessedTimes = true
	j.allPairs(out, unplaced(in[left].rows), unplaced(in[right].rows), func(l, r row) bool { return j.matches(l, r, false) })
}
