package table

import (
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// lastTimesNamespace is the namespace in pendingSpace that serves rule 2 of backlog. It maps a split and a key to the
// time of the key's last change in that split, and is dropped once the horizon moves.
const lastTimesNamespace = 1

// backlog is the part of a Versioned that handles the records which a dated source already held at the pipeline's first
// start. A source is dated if those records count as versions with their own event times, and not as a snapshot. They
// arrive with times below operator.SinceEver, as a snapshot's rows do; see operators.Plan.Dated.
//
//  1. A key's earliest version is valid since ever, because compaction or retention may have removed versions
//     before it. It is stored like a snapshot's row, so a table with one version of each key costs no more.
//  2. Every other version is pending from its own time, but not before its key's previous version in the split.
//     So the last version wins in the end, as it does in the table.
//
// The outcome does not depend on how the splits interleave.
type backlog struct {
	rows   []int32           // the rows of the current batch that belong to the backlog
	slots  []statestore.Slot // parallel to rows: the slots of their keys in Versioned.rows
	times  []int64           // a copy of the batch's event times, changed for the rows that rule 2 makes pending
	origin uint64            // the rank of the batch's split; see columnar.Origin.Rank
	one    statekey.Builder
	key    []byte
}

// DatedOnDisk reports whether the table is dated, and its pending changes are not all in memory.
func (p *Versioned) DatedOnDisk() bool { return p.Dated && p.state.At(0).Partial() }

// keepsBacklog reports whether changes below operator.SinceEver count as versions. Once a backlog has begun, that
// stays true even if an edit makes the source undated. Otherwise the pending versions would replace the rest of the
// snapshot.
func (p *Versioned) keepsBacklog() bool {
	return p.Dated || p.state.Lookup(lastTimesNamespace) != nil
}

// placeBacklog adds the backlog's rows of b to p.now or p.ahead. It returns b with the times at which they take effect.
func (p *Versioned) placeBacklog(b *columnar.Batch) (*columnar.Batch, error) {
	k := &p.backlog
	if len(k.rows) == 0 {
		return b, nil
	}
	k.origin = columnar.NewOrigin(b.Pos.Source, b.Pos.Partition).Rank()
	k.times = append(k.times[:0], b.EventTime...)
	k.slots = slices.Grow(k.slots[:0], len(k.rows))[:len(k.rows)]
	if err := p.rows.rows.Upsert((*statestore.Keys)(b.Keys), k.rows, k.slots); err != nil {
		return nil, err
	}
	for n, i := range k.rows {
		if err := p.placeVersion(b, i, k.slots[n]); err != nil {
			return nil, err
		}
	}
	slices.Sort(p.now)
	slices.Sort(p.ahead)
	dated := *b
	dated.EventTime = k.times
	return &dated, nil
}

// placeVersion decides whether row i is its key's earliest version or a pending change, and adds it to p.now or
// p.ahead. s is the key's slot in p.rows.
func (p *Versioned) placeVersion(b *columnar.Batch, i int32, s statestore.Slot) (err error) {
	k, words := &p.backlog, p.rows.rows.Words()[s:]
	next := change{time: b.EventTime[i] + operator.Ever, origin: k.origin, offset: uint64(b.Pos.Offset[i])}
	if words[latestKind] == 0 {
		return p.reserveEarliest(i, s, next)
	}
	held := change{time: columnar.FromOrderedInt64(words[latestTime]), origin: words[latestOrigin], offset: words[latestOffset], slot: s}
	sinceEver := held.time < operator.SinceEver // if false, the split is new, and the horizon has passed the stored row
	if sinceEver {
		held.time += operator.Ever
	}
	if held.origin == next.origin {
		next.time = max(next.time, held.time)
	}
	partition, key := b.Keys.Partition[i], b.Keys.Key(i)
	if next.time, err = p.raiseLastTime(partition, key, next); err != nil {
		return err
	}
	switch {
	case held.origin == next.origin || next.compare(held) > 0:
		k.times[i] = next.time
		p.ahead = append(p.ahead, i)
	case sinceEver:
		if err := p.postpone(partition, key, held); err != nil {
			return err
		}
		return p.reserveEarliest(i, s, next)
	}
	return nil
}

// reserveEarliest makes row i the earliest version of its key. Until the row is applied, slot s holds a placeholder
// with which the batch's later rows are compared. The placeholder is a delete that loses against row i.
func (p *Versioned) reserveEarliest(i int32, s statestore.Slot, c change) error {
	p.now = append(p.now, i)
	words := [latestWords]uint64{isDeleted, columnar.OrderedInt64(p.backlog.times[i]), c.origin, c.offset}
	copy(p.rows.rows.Words()[s:], words[:])
	return p.rows.rows.SetBlob(s, latestValues, nil)
}

// postpone copies a row of p.rows to the pending changes, since another split has an earlier version.
func (p *Versioned) postpone(partition int32, key []byte, c change) (err error) {
	if _, err := p.raiseLastTime(partition, key, c); err != nil {
		return err
	}
	k, held := &p.backlog, c.slot
	order := c.order()
	k.key = append(append(k.key[:0], order[:]...), key...)
	if c.slot, err = k.one.UpsertOne(p.pending, partition, k.key); err != nil {
		return err
	}
	if p.indexed && p.pending.Words()[c.slot] == 0 {
		p.index.add(c, key)
	}
	p.scan.floor = nil
	p.pending.Words()[c.slot] = p.rows.rows.Words()[held+latestKind]
	return p.pending.SetBlob(c.slot, 0, p.rows.rows.Blob(held, latestValues))
}

// raiseLastTime records the time of change c, and returns the highest time that its key has had in its split.
func (p *Versioned) raiseLastTime(partition int32, key []byte, c change) (int64, error) {
	k, times := &p.backlog, p.state.At(lastTimesNamespace)
	k.key = append(binary.BigEndian.AppendUint64(k.key[:0], c.origin), key...)
	s, err := k.one.UpsertOne(times, partition, k.key)
	if err != nil {
		return 0, err
	}
	last := &times.Words()[s]
	*last = max(*last, columnar.OrderedInt64(c.time))
	return columnar.FromOrderedInt64(*last), nil
}

// truncateBacklog removes the pending versions that filter selects, as a truncation within a snapshot removes its rows.
// It can return operators.ErrUnfinished.
func (p *Versioned) truncateBacklog(filter KeyFilter) (err error) {
	if p.state.Lookup(lastTimesNamespace) == nil {
		return nil
	}
	p.indexed = false
	p.index.clear(p.view)
	later := p.state.At(0)
	var selected []statestore.Slot
	err = p.truncating.step(p.view, later, nil, func(page *statestore.Table, slots []statestore.Slot) error {
		selected = slices.DeleteFunc(append(selected[:0], slots...), func(s statestore.Slot) bool {
			p.key = page.Key(p.key[:0], s)
			return !filter.hasChange(p.key)
		})
		if p.due, err = upsertFrom(later, page, selected, p.due); err != nil {
			return err
		}
		return removeAll(later, p.due)
	})
	if err == nil && filter == nil {
		p.state.Drop(lastTimesNamespace)
	}
	return err
}
