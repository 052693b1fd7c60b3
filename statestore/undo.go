package statestore

import "bytes"

// A table's undo list holds the before-image of every row written in the open epoch:
// [id, meta, value words...]. The epoch's first write to a row (touch) adds the record
// and sets the row's mark.
//
// Blobs are not copied. The arena never overwrites committed strings, so the old refs suffice.

const (
	undoID = iota
	undoMeta
	undoHeader
)

func (t *Table) undoStride() int { return undoHeader + int(t.width) - rowHeader }

// touch prepares a row for writing: it saves an undo record once per epoch, and revives
// a dead row with a zeroed value.
func (t *Table) touch(at uint32) error {
	row := t.rows[at : at+t.width]
	task := t.family.view.task
	before := cap(t.undo)
	if mark := uint64(task.mark); row[rowMeta]&markMask != mark {
		t.save(at/t.width, row)
		if row[rowMeta] = row[rowMeta]&^markMask | mark; row[rowMeta]&flagLoaded != 0 {
			t.unshareBlobs(row)
			before = -1
		}
	}
	if row[rowMeta]&flagLive == 0 {
		t.revive(at / t.width)
	}
	if cap(t.undo) != before {
		return t.account()
	}
	return nil
}

// save appends a row's undo record.
func (t *Table) save(id uint32, row []uint64) {
	n, record := len(t.undo), row[rowHeader-undoHeader:]
	if n == 0 {
		task := t.family.view.task
		task.touched = append(task.touched, t)
	}
	if n+len(record) > cap(t.undo) {
		t.undo = t.grow(t.undo, len(record), 8)[:n]
	}
	t.undo = t.undo[:n+len(record)]
	copy(t.undo[n:], record) // meta and the value follow each other in both
	t.undo[n+undoID] = uint64(id)
}

// change is what an epoch did to one key.
type change uint8

const (
	unchanged change = iota
	changed          // inserted or updated
	removed          // was live
	vanished         // inserted and removed within the epoch
)

// eachTouched calls fn for every row that the epoch wrote to, in the order of first
// writes. was is its undo record.
func (t *Table) eachTouched(fn func(id uint32, was, row []uint64, what change) error) error {
	stride := t.undoStride()
	for n, i := 0, 0; i < len(t.undo); n, i = n+1, i+stride {
		if n%PrefetchRows == 0 {
			t.prefetchTouched(t.undo[i:])
		}
		rec := t.undo[i : i+stride]
		id := uint32(rec[undoID])
		row := t.row(id)
		if err := fn(id, rec, row, t.compareUndo(rec, row)); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) compareUndo(rec, row []uint64) change {
	was, is := rec[undoMeta]&flagLive != 0, row[rowMeta]&flagLive != 0
	switch {
	case !was && !is && row[rowMeta]&flagBlind == 0:
		return vanished
	case !is:
		return removed
	case !was:
		return changed
	}
	firstBlob := int(t.width) - rowHeader - t.family.layout.Blobs
	for i, before := range rec[undoHeader:] {
		after := row[rowHeader+i]
		if before == after || i >= firstBlob && before != 0 && after != 0 && bytes.Equal(t.arena.get(before), t.arena.get(after)) {
			continue
		}
		return changed
	}
	return unchanged
}

// commitTouched commits the epoch's writes: it marks changed rows dirty and frees dead
// rows that never reached the disk.
func (t *Table) commitTouched() {
	_ = t.eachTouched(func(id uint32, _, row []uint64, what change) error {
		if row[rowMeta]&flagBlind != 0 {
			row[rowMeta] = row[rowMeta]&^flagBlind | flagDisk
		}
		switch {
		case what == unchanged:
		case row[rowMeta]&(flagLive|flagDisk) == 0:
			t.clean(row)
			t.release(id)
		default:
			t.markDirty(id)
		}
		return nil
	})
	t.undo = t.undo[:0]
	t.created = false
	t.commitArena()
	_ = t.account() // only growth can fail
}

// clean clears a row's dirty flag.
func (t *Table) clean(row []uint64) {
	if row[rowMeta]&flagDirty != 0 {
		row[rowMeta] &^= flagDirty
		t.dirty--
	}
}

// rollback restores every row to its state before the epoch.
func (t *Table) rollback() {
	stride := t.undoStride()
	for i := 0; i < len(t.undo); i += stride {
		rec := t.undo[i : i+stride]
		id := uint32(rec[undoID])
		row := t.row(id)
		was, is := rec[undoMeta]&flagLive != 0, row[rowMeta]&flagLive != 0
		if is && !was && t.order != nil {
			t.order.remove(id)
		}
		if row[rowMeta]&flagBlind != 0 { // the horizon may have passed it meanwhile
			t.spill.add(0, t.appendKey(nil, row))
			t.spill.rough = true
		}
		row[rowMeta] = rec[undoMeta]
		copy(row[rowHeader:], rec[undoHeader:])
		switch {
		case was && !is:
			t.live++
		case !was && is:
			t.live--
		}
		if was && !is && t.order != nil {
			t.order.insert(id)
		}
		if row[rowMeta]&(flagLive|flagDisk) == 0 {
			t.release(id)
		}
	}
	t.undo = t.undo[:0]
	if t.loaded {
		t.arena.commit() // the loaded rows' strings lie among those of the epoch, which stay as garbage
	} else {
		t.arena.abort()
	}
}

// Changed is a key that the open epoch has changed.
type Changed struct {
	// Was is the slot of the old value, in the table that Table.Changed returns; Is is
	// the current one.
	Was, Is Slot
	// WasLive and IsLive report whether the key existed and exists. Is is always valid for Key.
	WasLive, IsLive bool
}

// Changed appends the keys changed in the open epoch to dst, in order of first write,
// and returns a view of their values before the epoch. The view supports only Words and
// Blob and is valid until the next write to t.
func (t *Table) Changed(dst []Changed) (was *Table, all []Changed) {
	at := Slot(undoHeader)
	_ = t.eachTouched(func(id uint32, rec, row []uint64, what change) error {
		if what == changed || what == removed {
			dst = append(dst, Changed{Was: at, WasLive: rec[undoMeta]&flagLive != 0, Is: id*t.width + rowHeader, IsLive: row[rowMeta]&flagLive != 0})
		}
		at += Slot(len(rec))
		return nil
	})
	// An undo record ends with the same words as a row, and the old blobs are still in the arena.
	return &Table{family: t.family, ns: t.ns, width: t.width, rows: t.undo, arena: t.arena}, dst
}
