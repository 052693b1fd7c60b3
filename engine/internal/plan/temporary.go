package plan

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
)

// A temporary plan's state ends with the run. If its input is bounded, an operator whose results nobody needs earlier
// can be silent: it emits only its final rows, at the end of input. See docs/internals/bounded-joins.md.

// NewTemporary returns a plan whose state ends with the run. Its Graph can be a copy of g. With endsEarly, no
// stream that reaches a sink waits for the end of input.
func NewTemporary(g *dsl.Graph, endsEarly bool) *Plan {
	var silent, final []*dsl.Node
	for _, n := range New(g).canEmitAtEnd(endsEarly) {
		switch {
		case n.Op.Final != nil && onlyInserts(n, silent) && (!n.Op.Positions || hasOwnPositions(n)):
			silent, final = append(silent, n), append(final, n)
		case n.Table != nil && Implements[operator.Silencer](n):
			silent = slices.Insert(silent, scanPosition(g, n, silent), n)
		}
	}
	p := New(g.WithFinal(final))
	p.Temporary, p.TemporaryLog = true, true
	for _, n := range silent {
		p.Silent = append(p.Silent, p.Graph.Nodes[slices.Index(g.Nodes, n)])
	}
	return p
}

// scanPosition returns the index at which an operator.Silencer is inserted among the earlier silent operators, which is
// the order in which they emit. It goes ahead of the last joins, unless they feed it. The joins' results could evict its
// state from memory, which costs far more per row than evicting a join's blocks.
func scanPosition(g *dsl.Graph, n *dsl.Node, earlier []*dsl.Node) int {
	at, feeds := len(earlier), Feeding(g, n)
	for at > 0 && len(earlier[at-1].Inputs) > 1 && !feeds[earlier[at-1]] && !feeds[nil] {
		at--
	}
	return at
}

// canEmitAtEnd returns the keyed operators whose results are not needed before the end of input, in topological order.
func (p *Plan) canEmitAtEnd(endsEarly bool) (nodes []*dsl.Node) {
	if !p.Graph.Bounded() {
		return nil
	}
	needsChanges := map[*dsl.Node]bool{}
	for _, f := range slices.Backward(p.Stages) {
		n := f.Head
		read := slices.ContainsFunc(f.Keyed, func(reader *dsl.Node) bool { return needsChanges[reader] })
		if !read && !(endsEarly && p.streamsToSink(n)) {
			nodes = slices.Insert(nodes, 0, n)
		}
		needsChanges[n] = read || !isTimeless(n)
	}
	return nodes
}

// isTimeless reports whether a keyed operator has the same final results whenever its rows arrive, even after the last watermark.
func isTimeless(n *dsl.Node) bool {
	if n.Op.Timing != nil || n.Op.Expires || n.Op.Lookup || n.Op.Changes != nil {
		return false
	}
	return n.Op.Final != nil || len(n.Inputs) == 1 && n.Table != nil && (n.Op.Regroups || Scannable(n))
}

// streamsToSink reports whether a node's results reach a sink without becoming a table.
func (p *Plan) streamsToSink(n *dsl.Node) bool {
	if n.Table != nil || n.Kind == dsl.Sink {
		return n.Table == nil
	}
	return slices.ContainsFunc(Outputs(n), func(e dsl.Edge) bool {
		return !CarriesRejected(e) && slices.ContainsFunc(p.Consumers[PortOf(e)], func(in Input) bool { return p.streamsToSink(in.Node) })
	})
}

// FeedsStreamSink reports whether a node's results reach the sink of a stream, other than one of failed rows.
func (p *Plan) FeedsStreamSink(n *dsl.Node) bool {
	return slices.ContainsFunc(p.Graph.Nodes, func(sink *dsl.Node) bool {
		return sink.Kind == dsl.Sink && sink.Table == nil && sink.Schema != dsl.ErrorSchema && Feeding(p.Graph, sink)[n]
	})
}

// onlyInserts reports whether all tables that an operator reads come from silent operators. Such tables never retract a
// row.
func onlyInserts(n *dsl.Node, silent []*dsl.Node) bool {
	tables := slices.DeleteFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return !IsTable(e) })
	return !slices.ContainsFunc(PathsTo(tables...), func(path TablePath) bool { return !slices.Contains(silent, path.Origin) })
}

// hasOwnPositions reports whether each row that reaches a node has a source position of its own, because no record
// becomes several rows on the way.
func hasOwnPositions(n *dsl.Node) bool {
	edges := slices.Concat(n.Inputs...)
	if len(edges) != 1 || CarriesRejected(edges[0]) {
		return false
	}
	from := edges[0].From
	if from.Kind == dsl.Source {
		return !Unpacks(from)
	}
	return !Keyed(from) && from.Op.InPlace && hasOwnPositions(from)
}

// IgnoresKeys reports whether a keyed operator needs its keys only for the choice of a task.
func (p *Plan) IgnoresKeys(n *dsl.Node) bool {
	return slices.Contains(p.Silent, n) && n.ByWindow == nil && Implements[operator.KeyIgnorer](n)
}

// HoldsTable reports whether a sink's table waits in the sink's ledger until the end of input; see package ledger. The
// sink then gets only the final rows, although the operator that computes the table is not silent.
func (p *Plan) HoldsTable(sink *dsl.Node) bool {
	return p.Temporary && p.Graph.Bounded() && sink.Table != nil && !slices.Contains(p.Silent, PathTo(sink.Inputs[0][0]).Origin)
}

// FillsLedgers reports whether a run can write to the ledger of any sink.
func (p *Plan) FillsLedgers() bool {
	return slices.ContainsFunc(p.TableSinks(), func(n *dsl.Node) bool { return !p.Temporary && p.Graph.Bounded() || p.HoldsTable(n) })
}

// CheckpointEvery returns the time between two checkpoints, or 0 if there are none.
func (p *Plan) CheckpointEvery() time.Duration {
	if p.Temporary {
		return 0
	}
	return p.Graph.Options.Checkpoint
}
