package committed

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
)

// A version of a pipeline with another Shape can often still drain the rows that the last version has left in the
// exchange topic. The layout records what these rows look like, and Refits converts them.

// TrafficOf describes what the shards of a pipeline send each other.
func TrafficOf(p *plan.Plan) *layout.Traffic {
	t := &layout.Traffic{Frame: FrameUnder(p, statelayout.Layout.Encode), Operators: map[string]layout.Receiver{}}
	for _, hop := range p.Hops() {
		t.Hops = append(t.Hops, layout.Hop{From: hop.From.Head.Name, To: hop.To.Name, Sink: hop.To.Kind == dsl.Sink})
	}
	for _, f := range p.Stages {
		n := f.Head
		r := layout.Receiver{StateLayout: n.Op.StateLayout.EncodeHiding(p.Graph.Hide), Inputs: make([][]layout.Column, len(n.Inputs))}
		for i, edges := range n.Inputs {
			for _, c := range edges[0].Schema().Columns {
				sent := layout.Column{Name: c.Name}
				if plan.Travels(n, i, c.Name) {
					sent.Type = c.Type.String()
				}
				r.Inputs[i] = append(r.Inputs[i], sent)
			}
		}
		t.Operators[n.Name] = r
	}
	return t
}

// FrameUnder returns the layout.Traffic.Frame of a pipeline, given the encoding of its state layouts.
func FrameUnder(p *plan.Plan, encode func(statelayout.Layout) string) string {
	return shapeWith(p, func(w io.Writer, n *dsl.Node) { describeStageFrame(w, n, encode(n.Op.StateLayout)) })
}

func describeStageFrame(w io.Writer, n *dsl.Node, stateLayout string) {
	op := n.Op
	fmt.Fprintf(w, "operator %q %q state %d key %q\n", n.Name, n.Verb, op.StateVersion, op.Key)
	fmt.Fprintf(w, "positions %t before %t %t changes %v\n", op.Positions, op.Timing != nil, n.DecidesLate, op.Changes)
	if !migratesOwnState(n) {
		fmt.Fprintf(w, "layout %q\n", stateLayout)
	}
	if c := op.Combine; c.BetweenWorkers() {
		fmt.Fprintf(w, "partials %d\n", c.Version)
		describeSchema(w, c.Partials)
	}
}

// migratesOwnState reports whether an operator can read state of another layout by itself, without a conversion in the
// take-over.
func migratesOwnState(n *dsl.Node) bool {
	op := n.Op
	return op.ReadsLayout != nil && op.Combine == nil && n.Table == nil && (op.Timing == nil || op.Timing.FormerLayout == nil)
}

// Refits returns how a pipeline converts the rows that a layout of another shape has left in the exchange topic, by
// operator input. ok is false if the pipeline cannot drain that layout.
func Refits(p *plan.Plan, sent *layout.Traffic) (_ map[plan.Input]*plan.Refit, ok bool) {
	if sent == nil || sent.Frame != FrameUnder(p, statelayout.Layout.Encode) {
		return nil, false
	}
	refits := map[plan.Input]*plan.Refit{}
	for _, f := range p.Stages {
		n := f.Head
		was := sent.Operators[n.Name]
		if len(was.Inputs) != len(n.Inputs) {
			return nil, false
		}
		stored, err := statelayout.Decode(was.StateLayout)
		if migratesOwnState(n) && (err != nil || !stored.Equal(n.Op.StateLayout) && n.Op.ReadsLayout(stored) != nil) {
			return nil, false
		}
		for i, columns := range was.Inputs {
			in := plan.Input{Node: n, Index: i}
			r, ok := p.RefitOf(in, columns)
			if !ok || r != nil && r.Missing != nil && n.Op.Holds != nil && !migratesOwnState(n) { // the operator's buffered rows lack the missing columns too
				return nil, false
			}
			if r != nil {
				refits[in] = r
			}
		}
	}
	return refits, true
}
