package lifecycle

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestCorrectedWindowLaws plays laws 1 to 7 with a source that has no bound.
func TestCorrectedWindowLaws(t *testing.T) { playSeeds(t, correctedScenario, testseed.Size(2, 24)) }

func TestRewindsOfCorrectedWindows(t *testing.T) {
	playSeeds(t, withRewinds(correctedScenario), testseed.Size(1, 6))
}

func correctedScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		if seed%8 == 7 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
		first := &d.pipeline.sources[0]
		if first.table || first.connector == "generate" || d.pipeline.tied {
			panic(undetermined("a corrected window needs a stream"))
		}
		d.corrected = true
		first.unbound = true
	})
}

// A correctedWindow is a tumbling, hopping or session aggregate over a source without a bound.
type correctedWindow struct{ aggregate }

func (d *drawer) drawCorrectedWindow() {
	ports := slices.DeleteFunc(d.readable(), func(port string) bool { return !d.ports[port].unbound || d.ports[port].table })
	port := pick(d, ports...)
	d.addEvaluated(d.nextVerb(port, port).correctedWindow(), []string{port})
}

func (d verbDrawer) correctedWindow() correctedWindow {
	a, _ := d.aggregate().(aggregate)
	d.require(a.compute != nil && !a.window.trails())
	a.window = d.correctableWindow()
	a.onChange, a.fillFor = false, 0
	return correctedWindow{a}
}

func (d *drawer) correctableWindow() window {
	step := d.seconds(5, 10, 30)
	tumbling := window{kind: "tumbling", size: step, step: step}
	return pick(d, tumbling, tumbling, window{kind: "hopping", size: 2 * step, step: step}, window{kind: "session", size: d.seconds(3, 8)})
}

// changeCorrectedWindow gives an aggregate other windows.
func (d *drawer) changeCorrectedWindow(edit int) {
	n, _ := d.drawStep(false)
	c, ok := n.verb.(correctedWindow)
	c.window = d.correctableWindow()
	if !ok || reflect.DeepEqual(c, n.verb) {
		panic(undetermined("no corrected window changes"))
	}
	n.edit, n.rebuilds = edit, n.name
	n.edited = c
}

// requireCorrections gives up a scenario that lacks a corrected window, or in which an operator or a sink asks for a bound.
func (d *drawer) requireCorrections() {
	corrects := slices.ContainsFunc(d.pipeline.nodes, func(n node) bool { _, ok := n.verb.(correctedWindow); return ok })
	if !corrects || d.parses() != nil {
		panic(undetermined("no corrected window runs"))
	}
}

func (c correctedWindow) String() string {
	return strings.Replace(c.aggregate.String(), ", lateness: 0s", "", 1)
}

// apply returns the early results of all rows, without their column final.
func (c correctedWindow) apply(inputs ...relation) relation {
	if !inputs[0].unbound || inputs[0].table {
		panic(undetermined("the window is not a corrected one"))
	}
	in := inputs[0].emptied()
	in.unbound = false
	for _, r := range inputs[0].rows {
		r.undecided = false
		in.rows = append(in.rows, r)
	}
	c.onChange = true
	out := c.aggregate.apply(in)
	out.columns = out.columns[:len(out.columns)-1]
	out.ports, out.lineage = nil, inputs[0].keyedOutput().lineage
	return out
}
