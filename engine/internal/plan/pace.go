package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// This file tells the coordinator when a pipeline's sources can be read less often, without a delay to its results.

// FollowsClock reports whether results depend on when rows are read: an operator reads the clock, or a source uses
// the time of arrival.
func (p *Plan) FollowsClock() bool {
	return slices.ContainsFunc(p.Graph.Nodes, func(n *dsl.Node) bool {
		return n.Op != nil && n.Op.ReadsClock || n.EventTime != nil && n.EventTime.Arrival
	})
}

// ReadsOnlyTopics reports whether all sources are endless topics that others write.
func (p *Plan) ReadsOnlyTopics() bool {
	return !slices.ContainsFunc(p.Sources, func(f *Fragment) bool {
		return HasIntake(f.Head) || f.Head.Source.Bounded || p.SourceTopics(f.Head) == ""
	})
}

// LastWindows are the operators nearest to the sinks whose windows are corrected, or are final and have fixed bounds.
type LastWindows struct {
	Final     []*dsl.Node
	Corrected bool
}

// LastWindows returns the windows that all results come from. ok is false if a result can appear at another time than
// those windows emit. Late and failed rows do not count as results.
func (p *Plan) LastWindows() (w LastWindows, ok bool) {
	seen := map[*dsl.Node]bool{}
	for _, n := range p.Graph.Nodes {
		if n.Kind == dsl.Sink && !w.addInputs(n, seen) {
			return LastWindows{}, false
		}
	}
	return w, w.Corrected || len(w.Final) > 0
}

// HasFinalFixedWindows reports whether an operator emits only when its watermark passes the end of a fixed window.
func HasFinalFixedWindows(n *dsl.Node) bool {
	return n.Op.Timing != nil && n.Op.Timing.Grid != "" && n.Table == nil
}

// addInputs adds the windows before a node, and reports whether all its input comes from them.
func (w *LastWindows) addInputs(to *dsl.Node, seen map[*dsl.Node]bool) bool {
	for _, e := range slices.Concat(to.Inputs...) {
		n := e.From
		if n == nil || e.Port == ErrorsPort || slices.Contains(slices.Concat(n.LatePorts...), e.Port) || seen[n] {
			continue
		}
		seen[n] = true
		switch {
		case n.Op == nil:
			return false
		case n.Op.Corrected != nil:
			w.Corrected = true
		case HasFinalFixedWindows(n):
			w.Final = append(w.Final, n)
		case EmitsByWatermark(n) || n.Op.Expires || !w.addInputs(n, seen):
			return false
		}
	}
	return true
}
