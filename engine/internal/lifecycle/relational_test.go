package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Unions of tables, their outer joins, and joins of different numeric types need inputs that chance seldom gives.
// So they have scenarios of their own, which draw those inputs too.

func TestRelationalLaws(t *testing.T) { playSeeds(t, relationalScenario, testseed.Size(2, 30)) }

func relationalScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		if d.relational = true; seed%8 == 7 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
	})
}

func (d *drawer) drawRelational() {
	d.try(8, pick(d, d.drawUnion, d.drawOuterJoin, d.drawNumericJoin))
}

// addEvaluated adds a node, and makes its ports readable.
func (d *drawer) addEvaluated(v verb, inputs ...[]string) string {
	n := d.addNode("", v)
	n.inputs = inputs
	if d.ports = d.model(len(d.history)); len(d.ports[n.name].rows) > 150 {
		panic(undetermined("the operator has too many rows"))
	}
	return n.name
}

// nextVerb returns the drawer of the next node's verb.
func (d *drawer) nextVerb(in, right string) verbDrawer {
	return verbDrawer{d, fmt.Sprint("n", len(d.pipeline.nodes)+1), d.ports[in], d.ports[right]}
}

// asTable returns a port that has a table with a key: the given one, or a new one behind it.
func (d *drawer) asTable(port string) string {
	if d.ports[port].key != nil {
		return port
	}
	return d.addEvaluated(d.nextVerb(port, port).table(), []string{port})
}

// alike returns the ports that have the columns of one, and are tables if it is.
func (d *drawer) alike(port string) []string {
	return slices.DeleteFunc(d.readable(), func(o string) bool {
		return d.ports[o].table != d.ports[port].table || !slices.Equal(d.ports[o].columns, d.ports[port].columns)
	})
}

func (d *drawer) drawUnion() {
	port := d.drawPort()
	a, b := d.asTable(port), d.asTable(pick(d, d.alike(port)...))
	if a == b {
		b = d.addEvaluated(filter{d.nextVerb(a, a).condition()}, []string{a})
	}
	merged := []string{a, b}
	if d.oneIn(2) {
		merged = []string{d.addEvaluated(filter{}, merged)}
	}
	n := node{name: d.nextVerb(a, a).node, inputs: [][]string{merged}}
	d.addEvaluated(d.drawVerb(pick(d, "aggregate", "aggregate", "table", "top"), n), merged)
}

// mergeTable edits a reader of a table so that it reads a second one too.
func (d *drawer) mergeTable(edit int) {
	reader, _ := d.drawStep(true)
	edge, at := &reader.inputs[0][0], slices.IndexFunc(d.pipeline.nodes, func(n node) bool { return n.name == reader.name })
	earlier := slices.DeleteFunc(without(d.alike(*edge), *edge), func(port string) bool {
		return slices.ContainsFunc(d.pipeline.nodes[at:], func(n node) bool { return n.name == owner(port) })
	})
	n := node{name: fmt.Sprint("n", len(d.pipeline.nodes)+1), inputs: [][]string{{*edge, pick(d, earlier...)}}, edit: edit, edited: filter{}}
	*edge, d.pipeline.nodes = n.name, slices.Insert(d.pipeline.nodes, at, n)
}

func (d *drawer) drawOuterJoin() {
	l, r := d.asTable(d.drawPort()), d.asTable(d.drawPort())
	j := d.nextVerb(l, r).conditionalJoin()
	j.keep = pick(d, "left", "right", "full")
	d.addEvaluated(j, []string{l}, []string{r})
}

// A half is a float64 that no integer equals. The model holds other floats of a halved column as integers.
type half float64

// A halved is a set that divides a number by 2.
type halved struct{ column, from string }

func (h halved) String() string { return fmt.Sprintf("set: {%s: %s / 2}", h.column, h.from) }

func (h halved) apply(in ...relation) relation {
	return eachRow(in[0], append(slices.Clone(in[0].columns), column{h.column, halves}), in[0].key, func(r row) []row {
		v := r.values.get(h.from)
		if v != nil && asNumber(v)%2 == 0 {
			v = asNumber(v) / 2
		} else if v != nil {
			v = half(asNumber(v)) / 2
		}
		return []row{r.with(h.column, v)}
	})
}

func (d *drawer) drawNumericJoin() {
	ports, side := [2]string{d.drawPort(), d.drawPort()}, d.IntN(2)
	if d.oneIn(2) {
		ports = [2]string{d.asTable(ports[left]), d.asTable(ports[right])}
	}
	next := d.nextVerb(ports[side], ports[side])
	h := halved{next.node + "x", next.column(number)}
	ports[side] = d.addEvaluated(h, []string{ports[side]})
	j := d.nextVerb(ports[left], ports[right]).conditionalJoin()
	j.on[side], j.on[1-side] = []string{h.column}, []string{pick(d, d.ports[ports[1-side]].names(number)...)}
	if j.where != nil && j.where[right] == j.on[right][0] {
		j.where = nil
	}
	d.addEvaluated(j, []string{ports[left]}, []string{ports[right]})
}

// convertKeys gives the `on` columns of out their kinds. It returns the inputs without the rows whose value
// that kind lacks, which are not even late.
func (j join) convertKeys(out *relation, in []relation) []relation {
	in = slices.Clone(in)
	for i, name := range j.on[left] {
		kinds := []kind{in[left].column(name).kind, in[right].column(j.on[right][i]).kind}
		floats := slices.Index(kinds, halves)
		if floats < 0 || in[left].table != in[right].table {
			continue
		}
		common := &out.columns[slices.Index(out.names(), name)].kind
		if j.keep == "full" {
			*common = halves
		} else if j.keep == "right" {
			*common = kinds[right]
		}
		in[floats] = where(in[floats], func(r row) bool {
			_, inexact := r.values.get(j.on[floats][i]).(half)
			return *common == halves || !inexact
		})
	}
	return in
}

func TestRelationalShapesAreDrawn(t *testing.T) {
	missing := []string{"union", "edit to a union", "distinct", "outer join with both keys", "full join with where", "numeric join"}
	for seed := uint64(0); seed < 500 && len(missing) > 0; seed++ {
		s := relationalScenario(seed)
		m := s.model(1)
		for _, n := range s.pipeline.nodes {
			in, out := m[n.inputs[0][0]], m[n.name]
			j, joins := n.verb.(join)
			a, aggregates := n.verb.(aggregate)
			switch {
			case in.table && len(n.inputs[0]) > 1 && n.verb == nil:
				missing = without(missing, "edit to a union")
			case in.table && len(n.inputs[0]) > 1:
				missing = without(missing, "union")
			case aggregates && a.compute == nil:
				missing = without(missing, "distinct")
			case joins && len(j.on[left]) > 0 && in.column(j.on[left][0]).kind == halves:
				missing = without(missing, "numeric join")
			case j.keep == "left" && len(out.key) > len(in.key):
				missing = without(missing, "outer join with both keys")
			case j.keep == "full" && j.where != nil && out.table:
				missing = without(missing, "full join with where")
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("no scenario has: %s", strings.Join(missing, ", "))
	}
}
