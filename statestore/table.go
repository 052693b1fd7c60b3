package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
)

// Table maps (partition, key) to a row of words, the last of which can refer to byte
// strings. It holds one namespace of one family.
//
// A Go map from string to struct would allocate a string and a struct per key, rehash keys that
// the exchange has already hashed, and not track an epoch's changes. Here rows are a fixed
// number of words in one pointer-free slice, found through an index of hash tags, and one call
// looks up a whole batch: 6 to 17 ns per row, without allocation.
//
// Invariants:
//
//  1. A key has at most one row, which is indexed. Free rows have no key and are not indexed.
//  2. A row that carries the task's mark is in the undo list exactly once. Only its key
//     is fixed until the epoch ends.
//  3. Between epochs, a dead row is either dirty and awaiting deletion from disk, or free.
//  4. The order, if there is one, holds exactly the live rows.
type Table struct {
	family *Tables
	ns     int64
	width  uint32 // words per row, header included

	rows  []uint64 // see slab.go
	next  uint32   // rows below it have been used
	free  []uint32 // reusable rows below next
	idx   index
	arena arena
	live  int

	undo       []uint64 // see undo.go
	images     []uint64 // that undo refers to
	dirty      int      // rows with flagDirty
	dirtyFrom  uint32   // no row below it has flagDirty
	order      *order   // nil until the first scan
	onDisk     bool     // Pebble may hold keys of this namespace
	created    bool     // created in the open epoch
	spill      spill    // see fetch.go
	filter     *keyFilter
	starts     keyStarts
	loaded     bool   // rows were read since the arena's last commit
	size       int64  // bytes accounted to the budget
	prefetched uint64 // keeps prefetch's loads from being optimized away
}

// Slot identifies a row by the index of its first value word in Table.Words. It is
// valid until the key is removed, the namespace dropped or the epoch aborted. In a family of
// View.Paged it also ends with an eviction, which can follow any epoch.
type Slot = uint32

// Words returns the memory that slots point into: the value of slot s is
// Words()[s : s+Layout.Words]. It is valid until the next Upsert or Fetch, and in a family of
// View.Paged at most until the epoch ends.
func (t *Table) Words() []uint64 { return t.rows }

// Len returns the number of keys.
func (t *Table) Len() int {
	t.mustBeWhole()
	return t.live
}

// Upsert finds or creates the rows of the keys selected by sel and stores one slot per element;
// slots must be as long as sel. New rows are zeroed. Every row is marked as written in this
// epoch, so the caller may modify its value words (not its blob words) in place. It fails only
// with ErrMemory, ErrDisk or for a key above 16 MiB; the epoch must then be aborted.
func (t *Table) Upsert(k *Keys, sel []int32, slots []Slot) error {
	_, err := t.upsert(k, sel, slots, nil, false)
	return err
}

// UpsertNew is like Upsert, and appends to fresh the index in sel of each new key's
// first occurrence.
func (t *Table) UpsertNew(k *Keys, sel []int32, slots []Slot, fresh []int32) ([]int32, error) {
	return t.upsert(k, sel, slots, fresh, true)
}

func (t *Table) upsert(k *Keys, sel []int32, slots []Slot, fresh []int32, track bool) ([]int32, error) {
	if t.spill.partial {
		if err := t.loadMisses(k, sel, slots); err != nil {
			return fresh, err
		}
	}
	data := k.Data[:cap(k.Data)]
	off := k.Off
	hashes := k.Hash
	partitions := k.Partition
	written := flagLive | uint64(t.family.view.task.mark)
	rows, width := t.rows, t.width
	entries, mask := t.idx.entries, t.idx.mask
	slots = slots[:len(sel)]
	for j, i := range sel {
		if j%PrefetchRows == 0 {
			t.prefetch(hashes, sel[j:], slots[j:])
		}
		from, n := int(off[i]), int(off[i+1]-off[i])
		if from+inlineKey > len(data) || n > maxString || len(entries) == 0 {
			live := t.live
			slot, err := t.upsertKey(partitions[i], data[from:from+n], hashes[i])
			if err != nil {
				return fresh, err
			}
			slots[j] = slot
			if track && t.live > live {
				fresh = append(fresh, int32(j))
			}
			rows = t.rows
			entries = t.idx.entries
			mask = t.idx.mask
			continue
		}
		raw := data[from : from+inlineKey : from+inlineKey]
		key0, key1 := binary.BigEndian.Uint64(raw), binary.BigEndian.Uint64(raw[8:])
		ident := uint64(uint16(partitions[i])) << partitionShift
		long := n > inlineKey
		if long {
			key1 = noRef // compare the bytes instead
			ident |= longKey << keyLenShift
		} else {
			key0, key1 = key0&keepHigh[n], key1&keepLow[n]
			ident |= uint64(n) << keyLenShift
		}
		tag := uint32(hashes[i])
		pos := tag & mask
		for {
			e := entries[pos]
			if uint32(e>>32) == tag && e != 0 {
				at := (uint32(e) - 1) * width
				row := rows[at : at+rowHeader : at+rowHeader]
				if row[rowKey0] == key0 && row[rowMeta]&identMask == ident &&
					(row[rowKey1] == key1 || long && bytes.Equal(t.arena.get(row[rowKey1]), data[from:from+n])) {
					if row[rowMeta]&(flagLive|markMask) != written {
						if track && row[rowMeta]&flagLive == 0 {
							fresh = append(fresh, int32(j))
						}
						if err := t.touch(at); err != nil {
							return fresh, err
						}
					}
					slots[j] = at + rowHeader
					break
				}
			} else if e == 0 {
				p := probe{key0: key0, key1: key1, ident: ident, tag: tag}
				if long {
					p.key1, p.long = 0, data[from:from+n]
				}
				at, err := t.insert(&p)
				if err != nil {
					return fresh, err
				}
				if track {
					fresh = append(fresh, int32(j))
				}
				slots[j] = at + rowHeader
				rows = t.rows
				entries = t.idx.entries
				mask = t.idx.mask
				break
			}
			pos = (pos + 1) & mask
		}
	}
	return fresh, nil
}

// upsertKey is Upsert for one key of any length. It does not read the disk.
func (t *Table) upsertKey(partition int32, key []byte, hash uint64) (Slot, error) {
	if len(key) > maxString {
		return 0, fmt.Errorf("operator %s: a key of %d bytes; at most %d fit into state", t.family.view.operator, len(key), maxString)
	}
	p := makeProbe(partition, key, hash)
	at, found := t.find(&p)
	if !found {
		at, err := t.insert(&p)
		return at + rowHeader, err
	}
	if meta := t.rows[at+rowMeta]; meta&(flagLive|markMask) != flagLive|uint64(t.family.view.task.mark) {
		if err := t.touch(at); err != nil {
			return 0, err
		}
	}
	return at + rowHeader, nil
}

// find looks a key up; at is where its row begins. The row may be dead.
func (t *Table) find(p *probe) (at uint32, found bool) {
	if len(t.idx.entries) == 0 {
		return 0, false
	}
	for pos := p.tag & t.idx.mask; ; pos = (pos + 1) & t.idx.mask {
		e := t.idx.entries[pos]
		if e == 0 {
			return 0, false
		}
		if uint32(e>>32) == p.tag {
			at := (uint32(e) - 1) * t.width
			if t.matches(t.rows[at:at+rowHeader], p) {
				return at, true
			}
		}
	}
}

// lookup finds the slot of a live key.
func (t *Table) lookup(partition int32, key []byte) (Slot, bool) {
	if len(key) > maxString {
		return 0, false
	}
	p := makeProbe(partition, key, xxh3.Hash(key))
	at, found := t.find(&p)
	if !found || t.rows[at+rowMeta]&flagLive == 0 {
		return 0, false
	}
	return at + rowHeader, true
}

// insert creates the row for a new key and marks it as written in this epoch.
func (t *Table) insert(p *probe) (at uint32, err error) {
	id, err := t.alloc()
	if err != nil {
		return 0, err
	}
	t.fill(id, p)
	row, task := t.row(id), t.family.view.task
	if !task.derived {
		t.saveNew(id)
	}
	row[rowMeta] |= flagLive | uint64(task.mark)
	t.live++
	if t.order != nil {
		t.order.insert(id)
	}
	return id * t.width, t.account()
}

// Modify marks the row of an existing key as written in this epoch, as Upsert would.
func (t *Table) Modify(slot Slot) error { return t.touch(slot - rowHeader) }

// Remove deletes a key. The slot must not be used again.
func (t *Table) Remove(slot Slot) error {
	at := slot - rowHeader
	if err := t.touch(at); err != nil {
		return err
	}
	t.kill(at / t.width)
	if t.family.view.task.derived {
		t.release(at / t.width)
		t.compactScratch()
	}
	return nil
}

// Key appends the key of a row to dst. It can overwrite up to 16 bytes of dst's spare capacity.
func (t *Table) Key(dst []byte, s Slot) []byte {
	return t.appendKey(dst, t.rows[s-rowHeader:])
}

// Partition returns the state partition of a row.
func (t *Table) Partition(s Slot) int32 { return rowPartition(t.rows[s-rowHeader+rowMeta]) }

// account charges the change in the table's size to the budget.
func (t *Table) account() error {
	size := 8*int64(len(t.rows)+cap(t.undo)+cap(t.images)+cap(t.idx.entries)) + 4*int64(cap(t.free)) + int64(t.arena.size)
	if t.order != nil {
		size += orderBytes * int64(len(t.rows)/int(t.width))
	}
	delta := size - t.size
	if delta == 0 {
		return nil
	}
	t.size = size
	return t.family.view.charge(t.family.holding, delta)
}

// discard returns the table's memory to the budget.
func (t *Table) discard() {
	t.setRows(nil)
	t.family.view.uncharge(t.family.holding, t.size)
}

// FindAll looks up the keys selected by sel and stores one slot per element, or 0 for a
// missing key. Unlike Upsert, it marks no row as written.
func (t *Table) FindAll(k *Keys, sel []int32, slots []Slot) {
	t.findAll(k, sel, slots)
	if t.spill.partial && slices.Contains(slots[:len(sel)], 0) {
		t.mustBeWhole()
	}
}

func (t *Table) findAll(k *Keys, sel []int32, slots []Slot) {
	slots = slots[:len(sel)]
	for j, i := range sel {
		if j%PrefetchRows == 0 {
			t.prefetch(k.Hash, sel[j:], slots[j:])
		}
		slots[j] = 0
		key := k.Data[k.Off[i]:k.Off[i+1]]
		if len(key) > maxString {
			continue
		}
		p := makeProbe(k.Partition[i], key, k.Hash[i])
		if at, found := t.find(&p); found && t.rows[at+rowMeta]&flagLive != 0 {
			slots[j] = at + rowHeader
		}
	}
}

// Slots appends the slots of all keys to dst, in unspecified order.
func (t *Table) Slots(dst []Slot) []Slot {
	t.mustBeWhole()
	for id := range t.next {
		if at := id * t.width; t.rows[at+rowMeta]&flagLive != 0 {
			dst = append(dst, at+rowHeader)
		}
	}
	return dst
}

// Find returns the slot of a key, if it exists. The caller must not modify the row.
func (t *Table) Find(partition int32, key []byte) (Slot, bool) {
	slot, found := t.lookup(partition, key)
	if !found && t.spill.partial && t.inMemory(partition, key) == nil {
		t.mustBeWhole()
	}
	return slot, found
}

// UpsertFrom is like Upsert for the keys in other's slots theirs. t and other must be
// distinct tables of the same task, or pages of its cursors.
func (t *Table) UpsertFrom(other *Table, theirs, slots []Slot) error {
	k := &t.family.view.task.moving
	for len(theirs) > 0 {
		n := k.load(other, theirs)
		if err := t.Upsert(&k.Keys, k.sel[:n], slots); err != nil {
			return err
		}
		theirs, slots = theirs[n:], slots[n:]
	}
	return nil
}

// movingKeys is a batch of keys on their way from one table to another.
type movingKeys struct {
	Keys
	sel []int32 // 0, 1, 2, ...
}

// load replaces the keys with those of the first slots, few enough to stay in the CPU's cache. It
// returns their number.
func (k *movingKeys) load(t *Table, slots []Slot) int {
	const maxKeys, maxBytes = 512, 32 << 10
	k.Off = append(k.Off[:0], 0)
	k.Data = k.Data[:0]
	k.Hash = k.Hash[:0]
	k.Partition = k.Partition[:0]
	for _, s := range slots[:min(len(slots), maxKeys)] {
		k.Data = t.Key(k.Data, s)
		k.Off, k.Partition = append(k.Off, int32(len(k.Data))), append(k.Partition, t.Partition(s))
		if len(k.Data) > maxBytes {
			break
		}
	}
	for i := range k.Partition {
		k.Hash = append(k.Hash, xxh3.Hash(k.Data[k.Off[i]:k.Off[i+1]]))
	}
	for len(k.sel) < len(k.Hash) {
		k.sel = append(k.sel, int32(len(k.sel)))
	}
	return len(k.Hash)
}
