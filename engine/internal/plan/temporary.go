package plan

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
)

// Silencer is an operator that can emit each row of its table once, when that is final.
type Silencer interface {
	// Silence is called before Open. An operators.TableScanner then leaves all rows, and their failures, to
	// a scan after the end of input.
	Silence()
}

// NewTemporary returns a plan whose state ends with the run.
func NewTemporary(g *dsl.Graph) *Plan {
	p := New(g)
	p.Temporary = true
	if !g.Bounded() {
		return p
	}
	needsChanges := map[*dsl.Node]bool{}
	for _, f := range slices.Backward(p.Stages) {
		n := f.Head
		read := slices.ContainsFunc(f.Keyed, func(reader *dsl.Node) bool { return needsChanges[reader] })
		if !read && n.Table != nil && Implements[Silencer](n) {
			p.Silent = slices.Insert(p.Silent, 0, n)
		}
		needsChanges[n] = read || !derivesTable(n)
	}
	return p
}

// derivesTable reports whether a keyed operator computes a table from one other, whenever its rows arrive.
func derivesTable(n *dsl.Node) bool {
	timeless := n.Op.Timing == nil && !n.Op.Expires
	return timeless && len(slices.Concat(n.Inputs...)) == 1 && ReadsOnlyTables(n) && n.Table != nil && (n.Op.Regroups || Scannable(n))
}

// HoldsTable reports whether a sink's table waits in its ledger for the end of input. That keeps the changes
// of a table that is not silent from the sink.
func (p *Plan) HoldsTable(sink *dsl.Node) bool {
	return p.Temporary && p.Graph.Bounded() && sink.Table != nil && !slices.Contains(p.Silent, PathTo(sink.Inputs[0][0]).Origin)
}

// FillsLedgers reports whether a run can write to the ledger of any sink.
func (p *Plan) FillsLedgers() bool {
	return !p.Temporary && p.Graph.Bounded() || slices.ContainsFunc(p.TableSinks(), p.HoldsTable)
}

// CheckpointEvery returns the time between two checkpoints, or 0 if there are none.
func (p *Plan) CheckpointEvery() time.Duration {
	if p.Temporary {
		return 0
	}
	return p.Graph.Options.Checkpoint
}
