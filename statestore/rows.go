package statestore

import (
	"fmt"

	"github.com/zeebo/xxh3"
)

// Row lifecycle: alloc takes a free row, fill assigns its key, revive and kill mark the
// key as present or deleted, and release frees the row.

// alloc returns a free row, whose meta is undefined, and reserves index capacity for it.
func (t *Table) alloc() (id uint32, err error) {
	if t.idx.used >= t.idx.limit {
		t.idx.grow()
	}
	if n := len(t.free); n > 0 {
		id = t.free[n-1]
		t.free = t.free[:n-1]
		return id, nil
	}
	end := (uint64(t.next) + 1) * uint64(t.width)
	if end > 1<<32-1 || len(t.arena.chunks) > maxChunks {
		return 0, fmt.Errorf("operator %s: %w: more keys in one window than one task can address; raise parallelism", t.family.view.operator, ErrMemory)
	}
	if end > uint64(len(t.rows)) {
		t.growRows()
	}
	id = t.next
	t.next++
	return id, nil
}

// fill assigns a key to a free row, which starts dead and zeroed.
func (t *Table) fill(id uint32, p *probe) {
	row := t.row(id)
	clear(row[rowHeader:])
	row[rowKey0] = p.key0
	row[rowKey1] = p.key1
	row[rowMeta] = p.ident
	if p.long != nil {
		row[rowKey1] = t.arena.add(p.long)
	}
	t.idx.add(p.tag, id)
}

// put finds or creates a row outside an epoch, for restoring. A new row is dead. It does not ask the
// disk, which in a partial table may hold the key.
func (t *Table) put(partition int32, key []byte) (id uint32, err error) {
	p := makeProbe(partition, key, xxh3.Hash(key))
	if at, found := t.find(&p); found {
		return at / t.width, nil
	}
	if id, err = t.alloc(); err != nil {
		return 0, err
	}
	t.fill(id, &p)
	if t.spill.partial {
		t.row(id)[rowMeta] |= flagDisk
		t.spill.rough = true
	}
	return id, t.account()
}

// revive makes a dead row live, with a value of zeros.
func (t *Table) revive(id uint32) {
	row := t.row(id)
	row[rowMeta] |= flagLive
	clear(row[rowHeader:])
	t.live++
	if t.order != nil {
		t.order.insert(id)
	}
}

// kill makes a live row dead.
func (t *Table) kill(id uint32) {
	row := t.row(id)
	row[rowMeta] &^= flagLive
	for _, ref := range t.blobWords(row) {
		t.arena.drop(ref)
	}
	clear(row[rowHeader:])
	t.live--
	if t.order != nil {
		t.order.remove(id)
	}
}

// release frees a row and removes its key from the index.
func (t *Table) release(id uint32) {
	row := t.row(id)
	var buf [inlineKey]byte
	key := t.keyBytes(row, &buf)
	t.idx.remove(uint32(xxh3.Hash(key)), id)
	if row[rowMeta]&keyLenMask == longKey<<keyLenShift {
		t.arena.drop(row[rowKey1])
	}
	row[rowMeta] = 0
	t.free = append(t.free, id)
}

func (t *Table) row(id uint32) []uint64 { return t.rows[id*t.width : (id+1)*t.width] }
