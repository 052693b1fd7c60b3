package committed

import (
	"github.com/millrace/millrace/dsl"
)

// A node is stale if it differs from what a fresh start would have built, and neither the pipeline file nor its state
// shows that any longer. So the epoch that learns of the difference records a verdict, which later epochs repeat until
// the node is rebuilt or removed. For sources and sinks, see epoch_verdicts_connectors.go.

// Verdict is what is wrong with a stale node.
type Verdict struct {
	Reason string `json:"reason"`
	// Broken and Shared are copied from a connectors.Verdict.
	Broken bool   `json:"broken,omitempty"`
	Shared string `json:"shared,omitempty"`
}

// Verdicts holds the verdicts on stale nodes, by dsl.Kind string and then by stable name.
type Verdicts map[string]map[string]Verdict

// Verdict returns the verdict on a node, if it is stale.
func (c *Epoch) Verdict(n *dsl.Node) (v Verdict, stale bool) {
	v, stale = c.stale[n.Kind.String()][c.StableName(n)]
	return v, stale
}

// MarkStale makes the next epoch record a verdict on a node.
func (c *Epoch) MarkStale(n *dsl.Node, v Verdict) {
	kind := n.Kind.String()
	if c.stale[kind] == nil {
		c.stale[kind] = map[string]Verdict{}
	}
	c.stale[kind][c.StableName(n)], c.mustCommit = v, true
}

func (c *Epoch) clearVerdict(n *dsl.Node) {
	kind := n.Kind.String()
	delete(c.stale[kind], c.StableName(n))
	if len(c.stale[kind]) == 0 {
		delete(c.stale, kind)
	}
}

// loadVerdicts restores the verdicts on the nodes that still exist.
func (c *Epoch) loadVerdicts(log *Recorded) {
	c.stale = Verdicts{}
	c.verdicts = log.verdicts
	c.newVerdicts = nil
	for _, kind := range []dsl.Kind{dsl.Source, dsl.Operator, dsl.Sink} {
		if kept := owned(log.Epoch.Stale[kind.String()], c.Names, kind); len(kept) > 0 {
			c.stale[kind.String()] = kept
		}
	}
}
