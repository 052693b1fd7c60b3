package upgrade

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/operators/columnar"
)

// Downstream pipelines skip all that a rewound pipeline has written after its rewind point. So that pipeline needs all
// input that it has read since the point, even if it has no state. This file checks for that input. planGaps checks
// only the input of state, and checkReread finds what compaction has removed.

// cannotReread records that input since the point is gone. That requires --accept-gap if the pipeline has readers, or
// if it is rewound to a time rather than to earliest.
func (r *rewind) cannotReread(g gap) {
	r.chain.lacksInput = true
	switch {
	case len(r.link.Readers) > 0:
		r.requireAcceptGap(g, "the pipelines that read its results would lose those of the missing input")
	case r.asked != columnar.MinTime:
		r.requireAcceptGap(g, "it would have to go back before that input")
	}
}

// checkChainInput looks for deleted records in the range of a partition that the workers are to read again.
func (r *rewind) checkChainInput(n *dsl.Node, read *replay, p partitionReplay) {
	at, _ := r.positionAtPoint(p.tp).Offset()
	i := slices.IndexFunc(read.gaps, func(g gap) bool { return g.byRetention })
	if i >= 0 && !r.plan.IsTableSource(n) && max(at, p.origin) < p.first() {
		r.cannotReread(read.gaps[i])
	}
}

// checkChainHistory looks for missing input since the point outside the present partitions, such as a topic that the
// pipeline no longer reads. The sources must already have their target positions.
func (r *rewind) checkChainHistory() {
	for _, in := range r.formerInputs() {
		if (!r.atPoint() || in.LastEpoch > r.chain.point[0].Epoch) && !r.isWrittenAgain(in.Topic) {
			r.cannotReread(formerGap(r.past, in))
		}
	}
	if r.atPoint() {
		return
	}
	for _, f := range r.plan.Sources {
		switch n := f.Head; {
		case r.plan.IsTableSource(n) || r.positionsOf(n) == nil:
		case r.plan.SourceTopics(n) != "":
			r.checkOrigins(n)
		default:
			for _, g := range r.replays.known[n].gaps {
				r.cannotReread(g)
			}
			if g, retired := r.retired[n]; retired {
				r.cannotReread(g)
			}
		}
	}
}

// checkOrigins looks for results of the records before a source's origin, which a deleted pipeline may have written.
func (r *rewind) checkOrigins(n *dsl.Node) {
	if !slices.ContainsFunc(r.replays.known[n].partitions, func(p partitionReplay) bool { return p.origin > 0 }) {
		return
	}
	for _, topic := range r.last.Sinks.EarlierOutputs() {
		r.chain.lacksInput = true
		if r.link.Readers[topic] != nil {
			cause := fmt.Sprintf("topic %s has records from before the pipeline's first run, and source %s did not begin at the first record of its topic", topic, n.Name)
			r.cannotReread(newGap(cause, columnar.MaxTime))
		}
	}
}

// formerInputs returns the inputs that the pipeline no longer reads. The rewind points also reveal the inputs of nodes
// that an edit has removed.
func (r *rewind) formerInputs() []committed.Input {
	all := r.past.formerInputs(r.plan.Graph.Nodes...)
	for _, part := range slices.Concat(r.last.Rewinds.Points()...) {
		for _, topic := range slices.Sorted(maps.Keys(part.Inputs)) {
			in := committed.Input{Topic: topic, TopicID: part.TopicIDs[topic], LastEpoch: part.Epoch + 1}
			read := r.Recorded.Selects(topic)
			known := slices.ContainsFunc(all, func(was committed.Input) bool {
				return was.Topic == topic && was.TopicID == in.TopicID && was.LastEpoch >= part.Epoch
			})
			if !known && (!read || r.Recorded.Recreated(in)) {
				all = append(all, in)
			}
		}
	}
	return all
}

// isWrittenAgain reports whether the only pipeline that writes a topic is rewound to earliest. That pipeline has all
// its input, or the user has given --accept-gap.
func (r *rewind) isWrittenAgain(topic string) bool {
	return slices.ContainsFunc(r.chain.pending, func(in committed.ChainRewind) bool {
		return in.Topic == topic && in.To == columnar.MinTime && len(in.Cowriters) == 0
	})
}
