package pipetest

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
)

// explain notes what may have kept the expected rows from a sink.
func (c *Check) explain(g *dsl.Graph, trial *engine.Trial) {
	missing := slices.ContainsFunc(c.Differences, func(d Difference) bool { return d.Came < 0 })
	if len(c.Differences) == 0 {
		return
	}
	upstream := map[*dsl.Node]bool{c.Expected.Node: true}
	for _, n := range slices.Backward(g.Nodes) {
		for _, e := range slices.Concat(n.Inputs...) {
			upstream[e.From] = upstream[e.From] || upstream[n]
		}
	}
	for _, n := range g.Nodes {
		if !upstream[n] || n.Kind != dsl.Operator {
			continue
		}
		late, waiting := trial.Withheld(n.Name)
		if late {
			c.causes = append(c.causes, fmt.Sprintf("rows were late at operator %s: put them before later rows and `advance`, or raise out_of_order", n.Name))
		}
		if waiting && missing {
			c.causes = append(c.causes, fmt.Sprintf("operator %s has rows or timers that wait for a later time: `advance` its sources past them before this step", n.Name))
		}
	}
}
