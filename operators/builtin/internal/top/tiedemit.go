package top

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// elementChange is what an epoch has done to the copies of an element.
type elementChange struct {
	key       []byte
	partition int32
	was, is   int64
}

// groupChanges holds the changes of one group, by key.
type groupChanges struct {
	partition int32
	group     []byte
	list      []elementChange
}

// cutPrefix splits sorted changes into the leading ones whose keys have a prefix, and the rest.
func cutPrefix(changes []elementChange, prefix []byte) (with, rest []elementChange) {
	n := 0
	for n < len(changes) && bytes.HasPrefix(changes[n].key, prefix) {
		n++
	}
	return changes[:n], changes[n:]
}

// startingAt returns the changes whose keys are not below one.
func startingAt(changes []elementChange, key []byte) []elementChange {
	at, _ := slices.BinarySearchFunc(changes, key, func(c elementChange, key []byte) int { return bytes.Compare(c.key, key) })
	return changes[at:]
}

// FlushEpoch ranks the levels of the groups that have changed, and emits what is different.
func (t *tiedTable) FlushEpoch(out operators.Output) error {
	defer t.traces.Drop(table.ThisEpoch)
	elements := t.elements.At(0)
	t.listChanges(elements)
	if err := t.countLevels(); err != nil {
		return err
	}
	for rest := t.changes; len(rest) > 0; {
		g := groupChanges{partition: rest[0].partition, group: rest[0].key[:columnar.KeyLen(rest[0].key, t.groupKinds)]}
		g.list, rest = cutPrefix(rest, g.group)
		if err := t.storeAndEmit(g, out); err != nil {
			return err
		}
	}
	for _, c := range t.changed {
		if t.ofTable && elements.Words()[c.Is] == 0 {
			if err := elements.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return t.results.out.Flush(out)
}

// listChanges sets t.changes, sorted by key.
func (t *tiedTable) listChanges(elements *statestore.Table) {
	var was *statestore.Table
	was, t.changed = elements.Changed(t.changed[:0])
	t.changes, t.data = t.changes[:0], t.data[:0]
	for _, c := range t.changed {
		change := elementChange{partition: elements.Partition(c.Is), is: int64(elements.Words()[c.Is])}
		t.NoteCount(uint64(change.is))
		if c.WasLive {
			change.was = int64(was.Words()[c.Was])
		}
		at := len(t.data)
		if change.was != change.is {
			t.data = elements.Key(t.data, c.Is)
			change.key = t.data[at:]
			t.changes = append(t.changes, change)
		}
	}
	slices.SortFunc(t.changes, func(a, b elementChange) int { return bytes.Compare(a.key, b.key) })
}

// countLevels applies t.changes to the levels.
func (t *tiedTable) countLevels() error {
	t.keys.Reset()
	for _, c := range t.changes {
		n := columnar.KeyLen(c.key, t.groupKinds)
		order, _ := splitElement(c.key[n:])
		t.keys.Add(c.partition, c.key[:n], order)
	}
	levels := t.levels.At(0)
	slots, err := t.keys.Upsert(levels)
	if err != nil {
		return err
	}
	for i, c := range t.changes {
		levels.Words()[slots[i]] += uint64(c.is - c.was)
	}
	for _, s := range slices.Compact(slots) {
		if levels.Words()[s] == 0 {
			if err := levels.Remove(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// storeAndEmit stores a group's top levels, and emits how its results have changed.
func (t *tiedTable) storeAndEmit(g groupChanges, out operators.Output) error {
	last, err := t.rankLevels(g)
	if err != nil {
		return err
	}
	groups := t.groups.At(0)
	s, err := t.keys.UpsertOne(groups, g.partition, g.group)
	if err != nil {
		return err
	}
	if err := t.compareLevels(g, groups.Blob(s, 0), t.top); err != nil {
		return err
	}
	t.results.out.Trace = t.traces.Get(table.ThisEpoch, g.partition, g.group)
	if err := t.results.flush(out); err != nil {
		return err
	}
	if len(t.top) == 0 {
		return groups.Remove(s)
	}
	if !t.ofTable && last != nil {
		if err := t.dropBelow(g, last, groups.Blob(s, 0), groups.Words()[s]); err != nil {
			return err
		}
	}
	groups.Words()[s] = uint64(len(last))
	return groups.SetBlob(s, 0, t.top)
}

// rankLevels sets t.top to a group's top levels. It returns the last sort key if they reach the limit.
func (t *tiedTable) rankLevels(g groupChanges) (last []byte, err error) {
	rank := int64(1)
	t.top = t.top[:0]
	err = t.reader.Each(t.levels.At(0), g.partition, g.group, int(t.limit), func(key []byte, page *statestore.Table, s statestore.Slot) error {
		if rank > t.limit {
			return nil
		}
		order := key[len(g.group):]
		t.top = level{order, rank}.appendTo(t.top)
		if rank += int64(page.Words()[s]); rank > t.limit {
			last = t.top[len(t.top)-len(order):]
		}
		return nil
	})
	return last, err
}

// compareLevels records the results of the levels in either of a group's blobs.
func (t *tiedTable) compareLevels(g groupChanges, before, now []byte) (err error) {
	was, before := firstLevel(before)
	is, now := firstLevel(now)
	for err == nil && was.rank+is.rank > 0 {
		switch order := bytes.Compare(was.order, is.order); {
		case order == 0:
			err = t.compareLevel(g, is.order, was.rank, is.rank)
			was, before = firstLevel(before)
			is, now = firstLevel(now)
		case is.rank == 0 || was.rank > 0 && order < 0:
			err = t.compareLevel(g, was.order, was.rank, 0)
			was, before = firstLevel(before)
		default:
			err = t.compareLevel(g, is.order, 0, is.rank)
			is, now = firstLevel(now)
		}
	}
	return err
}

// compareLevel records the old and new results of a level, whose rank is 0 outside the top.
func (t *tiedTable) compareLevel(g groupChanges, order []byte, wasRank, rank int64) error {
	t.key = append(append(t.key[:0], g.group...), order...)
	changes, _ := cutPrefix(startingAt(g.list, t.key), t.key)
	old, now := result{rank: wasRank, retract: true}, result{rank: rank}
	if wasRank == rank && (len(changes) == 0 || !t.numbered) { // no other row is affected
		for _, c := range changes {
			_, values := splitElement(c.key[len(g.group):])
			t.results.record(&old, values, c.was)
			t.results.record(&now, values, c.is)
		}
		return nil
	}
	return t.eachElement(g.partition, g.group, order, func(key, values []byte, copies int64) error {
		was := copies
		if len(changes) > 0 && bytes.Equal(changes[0].key, key) {
			was, changes = changes[0].was, changes[1:]
		}
		t.results.record(&old, values, was)
		t.results.record(&now, values, copies)
		return nil
	})
}

// dropBelow removes the levels of a stream's group that follow its last, and their elements. before
// and bar are the group's old blob and word.
func (t *tiedTable) dropBelow(g groupChanges, last, before []byte, bar uint64) (err error) {
	oldLast := before[len(before)-int(bar):] // only removed rows lie beyond, which are slow to pass
	if bytes.Equal(last, oldLast) {
		return nil
	}
	span := statestore.Span{Partition: g.partition, From: statestore.AfterPrefix(slices.Concat(g.group, last)), To: statestore.AfterPrefix(slices.Concat(g.group, oldLast))}
	if span.From == nil || bytes.Equal(span.From, span.To) {
		return nil
	}
	for _, family := range [...]*statestore.Tables{t.levels, t.elements} {
		rows := family.At(0)
		if t.slots, err = rows.FetchRange(span, t.slots[:0]); err != nil {
			return err
		}
		for _, s := range t.slots {
			err = cmp.Or(err, rows.Remove(s))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
