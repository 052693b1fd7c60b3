package outbox

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// An atomic sink behind a changefeed gets only deliveries that end with a whole epoch; see package dataflow.
// No epoch is whole unless SetWhole says so, which also keeps the epochs of a refresh together.

// partialCounter counts how often max_backlog has ended a delivery elsewhere.
const partialCounter = "partial_deliveries"

// SetWhole names the sinks for which the open epoch is whole.
func (s *Set) SetWhole(sinks []*dsl.Node) {
	for _, b := range s.boxes {
		b.whole = slices.Contains(sinks, b.node)
	}
}

// PartialSinks returns the names of the sinks with rows that wait for a whole epoch.
func (s *Set) PartialSinks() (names []string) {
	for _, b := range s.boxes {
		if b.partialBytes() > 0 {
			names = append(names, b.node.Name)
		}
	}
	return names
}

// ScanUndelivered emits a sink's rows that wait.
func (s *Set) ScanUndelivered(ctx context.Context, sink *dsl.Node, emit func(*columnar.Batch) error) error {
	b := s.boxes[slices.IndexFunc(s.boxes, func(b *box) bool { return b.node == sink })]
	for i, at := range b.record.Partitions {
		if at.To = at.End; at.Done == at.To {
			continue
		}
		for rows, err := range b.partitions[i].delivery(at).Batches(ctx) {
			if err == nil {
				err = emit(rows.Batch)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// holdsBack reports whether no delivery may end with the open epoch.
func (b *box) holdsBack() bool { return b.limits.whole && !b.whole && !b.overflows() }

// overflows reports whether the rows that wait for a whole epoch pause the sources, so that it would never come.
func (b *box) overflows() bool { return b.partialBytes() >= b.maxBacklog() }

func (b *box) partialBytes() (bytes int64) {
	for _, at := range b.record.Partitions {
		bytes += at.Partial.Bytes
	}
	return bytes
}

// endEpoch is called when an epoch has committed, before the box takes its record.
func (b *box) endEpoch() {
	if b.limits.whole && !b.whole && b.overflows() {
		b.set.Count(b.node, partialCounter)
		if !b.overflowed {
			b.set.Logger.Warn("the results of a snapshot or a transaction exceed a sink's max_backlog, so its readers see them in parts; raise max_backlog to avoid that",
				"sink", b.node.Name, "bytes", b.partialBytes())
		}
		b.overflowed = true
	}
	b.overflowed, b.whole = b.overflowed && !b.whole, false
}
