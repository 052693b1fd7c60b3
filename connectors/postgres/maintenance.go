package postgres

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/reread"
)

// The server sends nothing for a partition that is attached, detached, dropped, truncated or rewritten. Whichever it
// was, a table replaces its rows within that partition's bounds:
//
//  1. It takes a snapshot, and lets the stream catch up with that. So no earlier change follows the new rows.
//  2. It has the old rows within the bounds deleted, and sends those that the snapshot has there.
//  3. It is Partial until then. After an interruption, it begins again.

// unboundedPartition is why the maintenance of a partition has the whole table read again.
const unboundedPartition = "a partition has come, gone or changed, and its bounds do not tell which rows it has"

// partitioning is what an origin or a definition records of a table's partitions.
type partitioning struct {
	Partitions map[uint32]string `json:"partitions,omitempty"` // see partition.Version
	Bounds     map[uint32]bounds `json:"bounds,omitempty"`     // a partition without an entry can have any rows
}

func (f *facts) partitioning() partitioning {
	p := partitioning{map[uint32]string{}, map[uint32]bounds{}}
	for oid, each := range f.migration.Partitions {
		p.Partitions[oid] = each.Version
		if b := f.boundsOf(oid); b != nil && len(f.migration.Partitions) <= capture.MaxPartitions {
			p.Bounds[oid] = b
		}
	}
	return p
}

// stalePartitions are those whose rows a member must replace. It is part of a position, and is never modified.
type stalePartitions struct {
	OIDs   []uint32 `json:"oids"`
	Bounds []bounds `json:"bounds"`
	// Held is set if the pipeline can have rows of them. To look for those takes a pass over all of the table's.
	Held bool `json:"held,omitempty"`
}

// staleSince returns nil if no partition has changed its rows.
func (f *facts) staleSince(was partitioning) (s *stalePartitions) {
	for _, oid := range slices.Sorted(maps.Keys(was.Partitions)) {
		if f.migration.Partitions[oid].Version != was.Partitions[oid] {
			s = s.with(&stalePartitions{[]uint32{oid}, []bounds{was.Bounds[oid]}, true})
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(f.migration.Partitions)) {
		now, bounded := f.migration.Partitions[oid], f.boundsOf(oid)
		if old, known := was.Partitions[oid]; known && old != now.Version && !reflect.DeepEqual(bounded, was.Bounds[oid]) || !known && !now.Created {
			s = s.with(&stalePartitions{[]uint32{oid}, []bounds{bounded}, f.table.Key == nil})
		}
	}
	return s
}

// with returns the union of two, either of which can be nil.
func (s *stalePartitions) with(more *stalePartitions) *stalePartitions {
	if s == nil {
		return more
	}
	if more == nil {
		return s
	}
	return &stalePartitions{slices.Concat(s.OIDs, more.OIDs), slices.Concat(s.Bounds, more.Bounds), s.Held || more.Held}
}

// notePartitions adds those that have changed to the position, or returns why the whole table must be read again.
func (m *member) notePartitions() string {
	p, f := &m.pos, m.facts
	if p.Origin.Partitions != nil {
		p.Stale = p.Stale.with(f.staleSince(p.Origin.partitioning))
	} else if f.table.Kind == 'p' && p.Origin.Files != f.files() { // it had none, or the origin lacks them
		return "its partitions have changed"
	}
	return m.judgeStale()
}

// judgeStale returns why the position's stale partitions cannot be read by themselves, or "".
func (m *member) judgeStale() string {
	if m.pos.Stale == nil {
		return ""
	}
	if span, _ := m.resolve(m.pos.Stale.Bounds); span == nil {
		return unboundedPartition
	}
	return ""
}

// matchPartition returns why the next change, if the server has just described its partition, cannot be applied.
func (m *member) matchPartition() string {
	if stale := m.pos.Stale; stale != nil && slices.Contains(stale.OIDs, m.partition) {
		m.pos.Stale = stale.with(&stalePartitions{Held: true})
	} else if _, known := m.facts.migration.Partitions[m.partition]; !known && m.partition != 0 {
		return "a change is of a partition that it has had only for a while"
	}
	return ""
}

// copyStale leaves the last chunk unsent.
func (m *member) copyStale(ctx context.Context) error {
	s := m.session
	span, where := m.resolve(m.pos.Stale.Bounds)
	var step *reread.Step
	if m.pos.Stale.Held {
		step = &reread.Step{Before: m.pos.Offset, Span: span}
	}
	m.chunk.BeginReread(step, s.clock)
	if err := m.copyRows(ctx, m.selectRows()+" WHERE "+where, s.snapshotAt, s.snapshotTime, func() {}); err != nil {
		return err
	}
	if step != nil && len(m.chunk.Rows) > 0 {
		if err := s.send(ctx, capture.Progress{}); err != nil {
			return err
		}
	}
	m.chunk.EndReread(step, s.clock)
	m.pos.Stale = nil
	return nil
}
