package statestore

import "bytes"

// A table's undo list has an entry for every row written in the open epoch: offset<<32 | id. At that
// offset, Table.images holds the row as it was: [meta, value words...]. The epoch's first write to a row
// (touch) adds the entry and sets the row's mark. New rows share the first image, which is all zeros.
//
// Blobs are not copied. The arena never overwrites committed strings, so the old refs suffice.

const (
	undoMeta = iota
	undoHeader
)

func (t *Table) imageWords() int { return undoHeader + int(t.width) - rowHeader }

// image returns the image of an entry of the undo list.
func (t *Table) image(entry uint64) []uint64 { return t.images[entry>>32:][:t.imageWords()] }

// touch prepares a row for writing: it saves an undo record once per epoch, and revives
// a dead row with a zeroed value.
func (t *Table) touch(at uint32) error {
	row := t.rows[at : at+t.width]
	task := t.family.view.task
	before := cap(t.undo) + cap(t.images)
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
	if cap(t.undo)+cap(t.images) != before {
		return t.account()
	}
	return nil
}

// save adds an existing row to the undo list.
func (t *Table) save(id uint32, row []uint64) {
	t.saveNew(id)
	t.undo[len(t.undo)-1] |= uint64(len(t.images)) << 32
	image := row[rowMeta:]
	if len(t.images)+len(image) > cap(t.images) {
		t.images = t.grow(t.images, 4*len(image))
	}
	t.images = append(t.images, image...)
}

// saveNew adds a row that did not exist to the undo list.
func (t *Table) saveNew(id uint32) {
	if len(t.undo) == 0 {
		task := t.family.view.task
		task.touched = append(task.touched, t)
		t.images = append(t.images[:0], make([]uint64, t.imageWords())...)
	}
	if len(t.undo) == cap(t.undo) {
		t.undo = t.grow(t.undo, 8)
	}
	t.undo = append(t.undo, uint64(id))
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
// writes. was is its image.
func (t *Table) eachTouched(fn func(id uint32, was, row []uint64, what change) error) error {
	for i, entry := range t.undo {
		if i%PrefetchRows == 0 {
			t.prefetchTouched(t.undo[i:])
		}
		id, rec := uint32(entry), t.image(entry)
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
	t.undo, t.images = t.undo[:0], t.images[:0]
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
	for _, entry := range t.undo {
		id, rec := uint32(entry), t.image(entry)
		row := t.row(id)
		was, is := rec[undoMeta]&flagLive != 0, row[rowMeta]&flagLive != 0
		if is && !was && t.order != nil {
			t.order.remove(id)
		}
		if row[rowMeta]&flagBlind != 0 { // the horizon may have passed it meanwhile
			t.spill.add(0, t.appendKey(nil, row))
			t.spill.rough = true
		}
		row[rowMeta] = row[rowMeta]&identMask | rec[undoMeta]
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
	t.undo, t.images = t.undo[:0], t.images[:0]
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
	rest := t.undo
	_ = t.eachTouched(func(id uint32, rec, row []uint64, what change) error {
		if what == changed || what == removed {
			dst = append(dst, Changed{Was: Slot(rest[0]>>32) + undoHeader, WasLive: rec[undoMeta]&flagLive != 0, Is: id*t.width + rowHeader, IsLive: row[rowMeta]&flagLive != 0})
		}
		rest = rest[1:]
		return nil
	})
	// An image ends with the same words as a row, and the old blobs are still in the arena.
	return &Table{family: t.family, ns: t.ns, width: t.width, rows: t.images, arena: t.arena}, dst
}
