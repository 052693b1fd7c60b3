package table

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// snapshot stages the rows of a source that is read in full (see operator.Completer).
//
// Nothing is applied until the snapshot is complete, so neither readers nor recovery see
// half a file. Unchanged rows are only marked, so a file with one changed row costs one
// state change. Within a snapshot, a key's last row wins.
//
// The table itself can spill. The snapshot's keys, and its new and changed rows, must fit in memory.
type snapshot struct {
	number  int64
	scratch *statestore.View  // nil if no snapshot is in progress
	staged  *statestore.Table // in scratch; see stagedLayout
	slots   []statestore.Slot
}

// The word of a staged key is holdsRow, isDeleted or isUnchanged. For holdsRow, the blob has the non-key columns.
var stagedLayout = statestore.Layout{Words: 2, Blobs: 1}

const isUnchanged = 3

// begin starts the snapshot with the given number, unless it is already in progress. It discards any other.
func (r *snapshot) begin(v *statestore.View, number int64) error {
	if r.scratch != nil && r.number == number {
		return nil
	}
	r.discard()
	r.number, r.scratch = number, v.Scratch()
	tables, err := r.scratch.Tables(0, stagedLayout)
	if err == nil {
		r.staged = tables.At(0)
	}
	return err
}

func (r *snapshot) discard() {
	if r.scratch != nil {
		r.scratch.Discard()
	}
	*r = snapshot{}
}

// stageSnapshot stages rows of a snapshot.
func (l *Latest) stageSnapshot(b *columnar.Batch, sel []int32) error {
	r, keys := &l.snapshot, (*statestore.Keys)(b.Keys)
	if err := r.begin(l.view, b.Pos.Reading); err != nil {
		return err
	}
	l.slots, r.slots = slices.Grow(l.slots[:0], len(sel))[:len(sel)], slices.Grow(r.slots[:0], len(sel))[:len(sel)]
	if err := l.rows.Fetch(keys, sel, l.slots); err != nil {
		return err
	}
	if err := r.staged.Upsert(keys, sel, r.slots); err != nil {
		return err
	}
	for j, i := range sel {
		kind, values := uint64(holdsRow), l.values.Key(i)
		if b.Back != nil && b.Back[i] {
			kind, values = isDeleted, nil
		} else if have, ok := l.row(l.slots[j]); ok && bytes.Equal(have, values) {
			kind, values = isUnchanged, nil
		}
		r.staged.Words()[r.slots[j]] = kind
		if err := r.staged.SetBlob(r.slots[j], 0, values); err != nil {
			return err
		}
	}
	return nil
}

// Complete implements operator.Completer: it replaces the table with the snapshot.
func (l *Latest) Complete(number int64) error { return l.applySnapshot(number, true) }

// Merge implements operator.Merger.
func (l *Latest) Merge(number int64) error { return l.applySnapshot(number, false) }

// applySnapshot stores the staged rows. If whole is set, it also removes the rows that the snapshot lacks.
func (l *Latest) applySnapshot(number int64, whole bool) error {
	defer l.snapshot.discard()
	if err := l.snapshot.begin(l.view, number); err != nil { // this task may have received no row of the snapshot
		return err
	}
	l.rows = l.state.At(0)
	if whole {
		if err := l.removeMissing(l.snapshot.staged); err != nil {
			return explainSnapshot(err)
		}
	}
	return explainSnapshot(l.storeChanged(l.snapshot.staged))
}

// removeMissing removes the rows that a snapshot lacks or deletes.
func (l *Latest) removeMissing(staged *statestore.Table) error {
	l.keys.Reset()
	err := EachPage(l.rows, AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			l.key = page.Key(l.key[:0], s)
			if at, ok := staged.Find(page.Partition(s), l.key); !ok || staged.Words()[at] == isDeleted {
				l.keys.Add(page.Partition(s), l.key, nil)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	slots, err := l.keys.Upsert(l.rows)
	if err != nil {
		return err
	}
	return removeAll(l.rows, slots)
}

// storeChanged stores the new and changed rows of a snapshot.
func (l *Latest) storeChanged(staged *statestore.Table) (err error) {
	changed := slices.DeleteFunc(staged.Slots(nil), func(s statestore.Slot) bool { return staged.Words()[s] != holdsRow })
	for theirs := range slices.Chunk(changed, pageRows) {
		if l.slots, err = upsertFrom(l.rows, staged, theirs, l.slots); err != nil {
			return err
		}
		for i, s := range l.slots {
			words := l.rows.Words()[s:][:latestWords]
			clear(words)
			words[latestKind] = holdsRow
			if err := l.rows.SetBlob(s, latestValues, staged.Blob(theirs[i], 0)); err != nil {
				return err
			}
		}
	}
	return nil
}

// explainSnapshot adds to an out-of-memory error that a snapshot must fit in memory. It returns any other error
// unchanged.
func explainSnapshot(err error) error {
	if !errors.Is(err, statestore.ErrMemory) {
		return err
	}
	return fmt.Errorf("a file that is read as a table must fit in memory, because it takes effect at once; a table from a topic need not: %w", err)
}

// Close implements operators.Operator.
func (l *Latest) Close() error {
	l.snapshot.discard()
	return nil
}
