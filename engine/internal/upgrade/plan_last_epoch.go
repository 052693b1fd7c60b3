package upgrade

import (
	"cmp"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// past compares the present pipeline file with what the last committed epoch has recorded.
type past struct {
	plan     *plan.Plan
	last     *committed.Epoch // has loaded recorded
	recorded *committed.Recorded
}

// existed reports whether the keyed operator n was in the last epoch.
func (p past) existed(n *dsl.Node) bool {
	return p.recorded.Epoch.Names.Owners(dsl.Operator)[p.last.Names.Of(n)] != ""
}

// isNew reports whether the pipeline has run, and its last epoch lacks the keyed operator n.
func (p past) isNew(n *dsl.Node) bool { return p.recorded.Epoch.Epoch > 0 && !p.existed(n) }

// hadInput reports whether an earlier run has read a source that feeds, or once fed, one of the nodes.
func (p past) hadInput(nodes ...*dsl.Node) bool {
	return len(p.formerInputs(nodes...)) > 0 || slices.ContainsFunc(plan.UpstreamOf(p.plan.Graph, nodes), func(n *dsl.Node) bool {
		if n.Kind != dsl.Source {
			return false
		}
		for _, offset := range p.recorded.Epoch.OffsetsIn(p.plan.SourceTopics(n)) {
			if offset > 0 {
				return true
			}
		}
		for k, s := range p.recorded.Splits {
			if k.Source == p.last.Names.Of(n) && s.Position != nil {
				return true
			}
		}
		return false
	})
}

// formerInputs returns the inputs that once fed the nodes, or any node upstream of them, and that the file no longer
// connects.
func (p past) formerInputs(nodes ...*dsl.Node) (all []committed.Input) {
	for n := range plan.Feeding(p.plan.Graph, nodes...) {
		if n != nil {
			all = append(all, p.last.Provenance.FormerInputs(n)...)
		}
	}
	return all
}

// highestEventTime returns an upper bound of the event times in the rows that earlier runs have read for a node, or
// MaxTime if no bound is known.
func (p past) highestEventTime(n *dsl.Node) int64 {
	t := columnar.MinTime
	for _, source := range plan.SourcesOf(n) {
		if !p.plan.IsTableSource(source) {
			t = max(t, p.last.Provenance.HighestRead(p.recorded, source))
		} else if n.Table != nil && !plan.Windowed(n) && p.hadInput(source) {
			return columnar.MaxTime
		}
	}
	for _, in := range p.formerInputs(n) {
		t = max(t, *cmp.Or(in.End, new(columnar.MaxTime)))
	}
	return t
}

// highestKnownEventTime returns highestEventTime if that is known. Otherwise it returns the highest time that any input
// is known to have reached.
func (p past) highestKnownEventTime(n *dsl.Node) int64 {
	if t := p.highestEventTime(n); t != columnar.MaxTime {
		return t
	}
	t := columnar.MinTime
	for _, source := range plan.SourcesOf(n) {
		t = max(t, p.last.Positions.SourceWatermark(source, nil))
		for tp := range p.recorded.Epoch.OffsetsIn(p.plan.SourceTopics(source)) {
			at, _ := p.recorded.Epoch.Position(tp)
			t = max(t, at.Watermark)
		}
	}
	for _, in := range p.formerInputs(n) {
		t = max(t, *cmp.Or(in.End, new(columnar.MinTime)))
	}
	return t
}

// lacksTables reports whether an operator is new, and reads a table that has rows. It cannot start without them,
// since the table will retract them.
func (p past) lacksTables(n *dsl.Node) bool {
	older := slices.DeleteFunc(plan.Origins(n), func(origin *dsl.Node) bool { return plan.Keyed(origin) && !p.existed(origin) })
	return p.isNew(n) && p.hadInput(older...)
}

// isAddedLate reports whether an operator is new, and would go without the rows of earlier runs.
func (p past) isAddedLate(n *dsl.Node) bool {
	return p.isNew(n) && !n.Op.Regroups && !plan.EmitsChanges(n) && p.hadInput(n) && !p.lacksTables(n)
}

// needsEarlierRows reports whether an operator is new, and its results would lack the rows of earlier runs.
func (p past) needsEarlierRows(n *dsl.Node) bool {
	return p.isAddedLate(n) && keepsStreams(n) && !slices.ContainsFunc(p.plan.KeyedFrom(n), p.existed)
}

// wouldRepeatRows reports whether a new operator holds rows back that a sink has got already. A rebuild would fill the
// operator with the latest of them, and the sink would get those again.
func (p past) wouldRepeatRows(n *dsl.Node) bool {
	sinks, downstream := p.recorded.Epoch.Names.Owners(dsl.Sink), plan.DownstreamOf(p.plan.Graph, n)
	return n.Op.Holds != nil && slices.ContainsFunc(p.plan.Graph.Nodes, func(sink *dsl.Node) bool {
		return sink.Kind == dsl.Sink && sink.Table == nil && sink.Schema != dsl.ErrorSchema && downstream[sink] && sinks[p.last.Names.Of(sink)] != ""
	})
}

// hasVerdict reports whether an operator is recorded as stale, or will be because it was added after input was read.
func (p past) hasVerdict(n *dsl.Node) bool {
	_, recorded := p.last.Verdicts.Of(n)
	return recorded || p.isAddedLate(n)
}

// interrupted reports whether the changelog holds only a part of an operator's state.
func (p past) interrupted(n *dsl.Node) bool { return p.recorded.Epoch.Replacing(p.last.Names.Of(n)) }

// staleReason returns why an operator's readable state differs from the state that the present file would have built,
// or "".
func (p past) staleReason(n *dsl.Node) string {
	as := p.last.Names.Of(n)
	if v, stale := p.last.Verdicts.Of(n); stale {
		return v.Reason
	}
	if plan.ReadsOnlyTables(n) { // the operator follows its tables, whatever happens further upstream
		return ""
	}
	made, mixed := committed.MadeWith(p.recorded.Epoch.UpstreamHashes[as])
	if made != "" && made != committed.UpstreamHash(p.plan.Graph, n) {
		return "upstream expressions have changed, so its state mixes rows of both versions"
	}
	if made := p.last.Fingerprints.Next.Expressions[as]; made != "" && made != committed.OwnExpressions(p.plan, n) && !p.editsCalls(n) {
		return "its expressions have changed, so its state mixes rows of both versions"
	}
	if p.formatChanged(n) {
		return "a source's format, zone or way of reading rows has changed, so its state mixes rows of both versions"
	}
	if mixed {
		return "it has run with an edit that was undone since, so its state can mix rows of both versions"
	}
	return ""
}

// editsCalls reports whether the calls of an aggregate were edited. The calls that stay have kept their expressions.
func (p past) editsCalls(n *dsl.Node) bool {
	return p.last.Fingerprints.LayoutChanged(n) && HasCalls(n)
}

// formatChanged reports whether a source upstream now reads rows in another way than when the operator's state was
// built.
func (p past) formatChanged(n *dsl.Node) bool {
	return !maps.Equal(p.last.Fingerprints.FormatsOfState(n, &p.recorded.Epoch), p.last.Fingerprints.SourceFormats(n))
}
