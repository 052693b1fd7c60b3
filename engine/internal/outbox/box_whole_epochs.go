package outbox

import (
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// An epoch is whole if it ends between two transactions of a changefeed, and the sink has all their results; see
// docs/internals/changefeeds.md. An atomic sink downstream of a changefeed gets only deliveries that end with a whole
// epoch. No epoch is whole unless SetWhole marks it, which also keeps the epochs of a refresh in one delivery.

// partialCounter counts the epochs that were not whole, but could end a delivery because `max_backlog` was reached.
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

// ScanUndelivered emits the committed rows in a sink's outbox that have not been delivered.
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

// overflows reports whether the rows that wait for a whole epoch have reached `max_backlog`. That pauses the sources, so
// the whole epoch would never come.
func (b *box) overflows() bool { return b.partialBytes() >= b.maxBacklog() }

func (b *box) partialBytes() (bytes int64) {
	for _, at := range b.record.Partitions {
		bytes += at.Partial.Bytes
	}
	return bytes
}

// endEpoch is called when an epoch has committed, before b.record is updated. It counts and logs an overflow.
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
