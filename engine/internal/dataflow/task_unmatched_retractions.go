package dataflow

import (
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// unmatchedRetraction is the reason reported for an operator whose state does not match its input tables.
const unmatchedRetraction = "a table has retracted a row that it never had, so its results are wrong"

// checkRetractions stops a run in which a table retracts a row that its reader never had. That reader's state was
// computed from other rows, or an expression before it is not deterministic. It is called after FlushEpoch.
func (t *task) checkRetractions() error {
	if r, ok := t.op.(operator.Retractor); !ok || !r.StrayRetraction() {
		return nil
	}
	if t.tolerate != nil {
		t.tolerate()
		return nil
	}
	return &connectors.BrokenError{Node: t.node.Name, Verdict: connectors.Verdict{Reason: unmatchedRetraction, Broken: true}}
}

// tolerating returns a function that warns once, if an operator is to continue after an unmatched retraction, and otherwise
// nil. It continues with --at-least-once, and while it is known to be broken and awaits its rebuild.
func (b *Builder) tolerating(n *dsl.Node) func() {
	if b.env.Inexact == nil || !b.env.Inexact(n) {
		return nil
	}
	return sync.OnceFunc(func() { b.env.Progress.Context(n).Log().Warn("operator " + n.Name + ": " + unmatchedRetraction) })
}
