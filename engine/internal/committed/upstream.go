package committed

import (
	"fmt"
	"hash/fnv"
	"io"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// TableView returns a hash of the expressions between a keyed operator and the tables that it
// reads, "" if it reads none. Epochs recorded it before they had fingerprints.
func TableView(n *dsl.Node) string {
	tables := n.TableInputs()
	if len(tables) == 0 {
		return ""
	}
	var between []*dsl.Node
	for _, from := range tables {
		for ; from.Kind == dsl.Operator && !plan.Keyed(from); from = from.Inputs[0][0].From {
			between = append(between, from)
		}
	}
	return hashExpressions(between)
}

// State stays readable when an upstream filter changes, but open windows then mix rows of both
// versions. Epochs record a hash of the upstream expressions to show when a rebuild would help.

// UpstreamHash returns a hash of the expressions upstream of a keyed operator.
func UpstreamHash(g *dsl.Graph, n *dsl.Node) string {
	return hashExpressions(slices.DeleteFunc(plan.UpstreamOf(g, []*dsl.Node{n}), func(upstream *dsl.Node) bool {
		return upstream == n || upstream.Kind != dsl.Operator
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

// loadUpstreamHashes restores the recorded hashes. A missing one defaults to the current hash.
func (c *Epoch) loadUpstreamHashes(log *Recorded) {
	c.upstreamHashes = map[string]string{}
	for _, f := range c.plan.Stages {
		as := c.StableName(f.Head)
		if c.upstreamHashes[as] = log.Epoch.UpstreamHashes[as]; c.upstreamHashes[as] == "" {
			c.upstreamHashes[as] = UpstreamHash(c.plan.Graph, f.Head)
		}
	}
}
