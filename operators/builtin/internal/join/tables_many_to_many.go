package join

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file holds the many-to-many case of a tablesJoin, in which the result has the keys of both tables. The left
// table takes the part of the many side, and the right table is stored in the same way: by its `on` values and its key.
// Each pair is a row of the result; tables_outer.go adds the unmatched rows.

// applyBoth stores the changes of both sides and emits their results.
func (j *tablesJoin) applyBoth(out operators.Output) error {
	// The left side must know which right changes are deferred, so the results of the right changes are measured first.
	// That also stores new right keys, without rows, so that a changed left row finds them too.
	if err := j.applyUntilFull(1, j.measureRight); err != nil {
		return err
	}
	if err := j.applyUntilFull(0, func(k int32, slot statestore.Slot) error { return j.applyRow(0, k, slot, out) }); err != nil {
		return err
	}
	return j.eachChanged(1, 0, func(k int32, slot statestore.Slot) error { return j.applyRow(1, k, slot, out) })
}

// measureRight adds to the burst the results that a change of the right side has with the stored left rows. It emits
// nothing.
func (j *tablesJoin) measureRight(k int32, slot statestore.Slot) error {
	changes := &j.changes[1]
	key, own := changes.Keys.Key(k), rowUpdate{was: j.tables[1].At(0).Blob(slot, 0)}
	_, own.is = changes.Rows(k)
	j.hasMatch = false
	return j.eachMatch(0, changes.Keys.Partition[k], key[:columnar.KeyLen(key, j.onKinds)], func(_ []byte, page *statestore.Table, s statestore.Slot) error {
		j.addToBurst(own, page.Blob(s, 0))
		return nil
	})
}

// mustApply reports whether a change of the left side is applied although the burst is full. That holds for a delete if
// keysMove is set. It also holds for a change with at most one match, which adds nothing to the burst and costs more to
// defer than to apply.
func (j *tablesJoin) mustApply(c deferredChange) (bool, error) {
	if c.row == nil && j.keysMove {
		return true, nil
	}
	matches := 0
	err := j.reader.Each(j.tables[1].At(0), c.partition, c.key[:columnar.KeyLen(c.key, j.onKinds)], 2, func([]byte, *statestore.Table, statestore.Slot) error {
		matches++
		return nil
	})
	return matches < 2, err
}

// applyRow stores the change of key k in its slot, and emits the changes of the row's pairs. If both rows of a pair
// have changed, the call for the left row emits the pair.
func (j *tablesJoin) applyRow(input int, k int32, slot statestore.Slot, out operators.Output) error {
	rows := j.tables[input].At(0)
	changes := &j.changes[input]
	others := &j.changes[1-input]
	key, partition := changes.Keys.Key(k), changes.Keys.Partition[k]
	on, own := key[:columnar.KeyLen(key, j.onKinds)], rowUpdate{was: rows.Blob(slot, 0)}
	own.is = j.newRow(input, k, own.was)
	j.out.Trace, j.hasMatch = j.traces.Get(int64(input), partition, key), false
	err := j.eachMatch(1-input, partition, on, func(key []byte, page *statestore.Table, s statestore.Slot) error {
		other := rowUpdate{page.Blob(s, 0), page.Blob(s, 0)}
		if n := others.Find(columnar.HashKey(key), key); n >= 0 && others.Changed(n) {
			if input == 1 {
				return nil
			}
			_, other.is = others.Rows(n)
		}
		if input == 0 {
			j.addToBurst(own, other.is)
		}
		pair := bySide(input, own, other)
		return j.emit(pair[0].was, pair[0].is, pair[1], out)
	})
	if err != nil {
		return err
	}
	if input == 0 {
		j.matches.update(rows, slot, on, own)
	}
	return store(rows, slot, len(on), own.is)
}

// eachMatch calls fn with the stored rows of an input that have some `on` values. Null matches nothing.
func (j *tablesJoin) eachMatch(input int, partition int32, on []byte, fn func(key []byte, page *statestore.Table, s statestore.Slot) error) (err error) {
	rest := on
	for i := range j.onKinds {
		size := columnar.KeyLen(rest, j.onKinds[i:i+1])
		if size == 1 { // only null is encoded in a single byte
			return nil
		}
		rest = rest[size:]
	}
	rows := j.tables[input].At(0)
	if input == 1 || rows.Partial() {
		return j.reader.Each(rows, partition, on, 0, fn)
	}
	j.matchSlots, err = j.matches.find(j.matchSlots[:0], rows, on)
	for i := 0; i < len(j.matchSlots) && err == nil; i++ {
		j.probe = rows.Key(j.probe[:0], j.matchSlots[i])
		err = fn(j.probe, rows, j.matchSlots[i])
	}
	return err
}

// scanBoth emits the unmatched rows in a span of either side, and the pairs of the left rows in it.
func (j *tablesJoin) scanBoth(span statestore.Span, out operators.Output) error {
	for input := range j.tables {
		if err := j.scanUnmatched(input, span, out); err != nil {
			return err
		}
	}
	return table.EachPage(j.tables[0].At(0), span, func(left *statestore.Table, slots []statestore.Slot) error {
		for _, l := range slots {
			j.probe = left.Key(j.probe[:0], l)
			err := j.eachMatch(1, left.Partition(l), j.probe[:left.Words()[l]], func(_ []byte, right *statestore.Table, r statestore.Slot) error {
				return j.emit(nil, left.Blob(l, 0), rowUpdate{is: right.Blob(r, 0)}, out)
			})
			if err != nil {
				return err
			}
		}
		return j.flush(out)
	})
}
