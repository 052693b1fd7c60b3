package dsl

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// checkMaxAges refuses a max_age that has no age to go by, or that would skip the rows of a pipeline that keeps up.
func (r *reader) checkMaxAges() {
	delays := liveDelays(r.graph)
	for _, d := range r.drafts {
		switch {
		case d.MaxAge == 0:
		case d.Table != nil:
			hint := "remove max_age, or put the operator changes before the sink"
			if d.TakesCorrections {
				hint = "remove max_age, or state out_of_order in the source's event_time, which makes the windows final"
			}
			r.errorf(d.maxAgePos, "table-input", "max_age needs a stream, but %s reads a table, whose target would be wrong without some of its changes", d.Name).Hint = hint
		case !d.HasEventTime:
			r.errorf(d.maxAgePos, "event-time", "max_age needs event time, but the rows of %s have none", d.Name).Hint = maxAgeTimeHint(d.Node)
		case d.MaxAge <= delays[d.Node].rows:
			wait := spec.DurationText(delays[d.Node].rows)
			r.errorf(d.maxAgePos, "range", "max_age would skip results that are on time: out_of_order and the operators before %s hold them back for %s", d.Name, wait).Hint =
				"add " + wait + " to max_age"
		}
	}
}

// maxAgeTimeHint says how the rows of a sink can get event time.
func maxAgeTimeHint(sink *Node) string {
	switch {
	case readsErrors(sink):
		return "error rows have no age, so remove max_age"
	case slices.ContainsFunc(sourcesOf(sink), func(n *Node) bool { return n.EventTime == nil && n.tableKey == nil }):
		return "name a timestamp column in the source's event_time, or remove max_age"
	}
	return "an operator before the sink drops it; remove max_age, or write the rows to a topic and read that with event_time in another pipeline"
}

// liveDelay is how far a node's output is behind the present by design, while its input arrives on time.
type liveDelay struct {
	watermark time.Duration
	rows      time.Duration // of those that wait longest
}

func liveDelays(g *Graph) map[*Node]liveDelay {
	delays := map[*Node]liveDelay{}
	for _, n := range g.Nodes {
		var d liveDelay
		if n.EventTime != nil {
			d.watermark = n.EventTime.OutOfOrder
		}
		for _, e := range slices.Concat(n.Inputs...) {
			if n.Op == nil || !n.Op.Lookup || e.From.Table == nil { // a lookup join does not wait for its table
				d = liveDelay{max(d.watermark, delays[e.From].watermark), max(d.rows, delays[e.From].rows)}
			}
		}
		if n.Op != nil && n.Op.Timing != nil {
			d.watermark += time.Duration(n.Op.Timing.Hold) * time.Microsecond
		}
		if n.Op != nil && (n.Op.EmitsChanges || n.Op.Timing != nil && !pairsAtOnce(n)) {
			d.rows = d.watermark
		}
		delays[n] = d
	}
	return delays
}

// pairsAtOnce reports whether an operator is an inner join of two streams, which waits for no watermark.
func pairsAtOnce(n *Node) bool {
	return n.Verb == "join" && n.Config.Values["keep"].Text == "inner" && n.TableInputs() == nil
}
