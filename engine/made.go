package engine

import (
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// State can be read whatever stands in front of its operator: after a filter has changed,
// open windows have rows that went through either one. So epochs record by which expressions
// state was made, and a rebuild knows whether there is anything to do.

// madeBy is a hash of the expressions in front of a keyed operator.
func madeBy(g *dsl.Graph, n *dsl.Node) string {
	return hashExpressions(slices.DeleteFunc(inFront(g, []*dsl.Node{n}), func(front *dsl.Node) bool {
		return front == n || front.Kind != dsl.Operator
	}))
}

// hashExpressions returns a hash of the operators' expressions that ignores their order.
func hashExpressions(operators []*dsl.Node) string {
	var texts []string
	for _, n := range operators {
		for _, note := range n.Op.Notes {
			texts = append(texts, n.Verb+" "+note.Text+"\n")
		}
	}
	slices.Sort(texts)
	h := fnv.New64a()
	for _, text := range texts {
		io.WriteString(h, text)
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// loadMade takes over what the last epoch has recorded; state of which it says nothing counts
// as made by the expressions of now.
func (c *committedEpoch) loadMade(log *splitsLog) {
	c.made = map[string]string{}
	for _, f := range c.plan.stages {
		as := c.keptAs(f.head)
		if c.made[as] = log.epoch.Made[as]; c.made[as] == "" {
			c.made[as] = madeBy(c.plan.graph, f.head)
		}
	}
}

// mixes says whether state has rows that have gone through other expressions than those of now.
func (p *statePlanner) mixes(n *dsl.Node) bool {
	made := p.log.epoch.Made[p.last.keptAs(n)]
	return made != "" && made != madeBy(p.plan.graph, n)
}
