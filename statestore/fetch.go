package statestore

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/zeebo/xxh3"
)

// spill is what a table knows of its keys that are only on disk.
//
//  1. A row in memory, live or dead, overrides the disk. Any other key of a partial table has its
//     committed value in Pebble, unless a sweep hides it.
//  2. Touched and dirty rows are in memory.
type spill struct {
	partial bool
	away    int    // the number of such keys
	rough   bool   // away is an estimate
	horizon []byte // of timers: none of them is below this key
}

// add counts evicted keys. least matters only for timers.
func (s *spill) add(keys int, least []byte) {
	if !s.partial || bytes.Compare(least, s.horizon) < 0 {
		s.horizon = least
	}
	s.partial, s.away = true, s.away+keys
}

// Partial reports whether some of the table's rows may be only on disk. Such a table is read with
// Fetch, FetchKey, FetchRange or a Cursor; methods that cannot report a failed read panic.
func (t *Table) Partial() bool { return t.spill.partial }

// Partitions is View.Partitions for the table's view.
func (t *Table) Partitions() []int32 { return t.family.view.Partitions() }

// Estimate returns the number of keys in memory and on disk. It is exact unless the table is partial.
func (t *Table) Estimate() int { return t.live + t.spill.away }

// holdsKeys reports whether the table has keys, or may have some on disk.
func (t *Table) holdsKeys() bool { return t.live > 0 || t.spill.partial }

// mustBeWhole guards the methods that would take a key on disk for an absent one.
func (t *Table) mustBeWhole() {
	if t.spill.partial {
		panic("statestore: a table of View.Paged has rows on disk; read it with Fetch, FetchKey, FetchRange or a Cursor")
	}
}

// Fetch is FindAll for a table that may be partial: it first reads the keys that are not in memory.
// That can move Words.
func (t *Table) Fetch(k *Keys, sel []int32, slots []Slot) error {
	if t.spill.partial {
		if err := t.loadMisses(k, sel, slots); err != nil {
			return err
		}
	}
	t.findAll(k, sel, slots)
	for _, s := range slots[:len(sel)] {
		if s != 0 {
			t.use(s)
		}
	}
	return nil
}

// FetchKey is Fetch for one key. A batch of keys is read much faster.
func (t *Table) FetchKey(partition int32, key []byte) (slot Slot, found bool, err error) {
	if err := t.loadKey(partition, key); err != nil {
		return 0, false, err
	}
	if slot, found = t.lookup(partition, key); found {
		t.use(slot)
	}
	return slot, found, nil
}

// Cached is Find among the rows that are in memory, which include all that the open epoch has written.
func (t *Table) Cached(partition int32, key []byte) (Slot, bool) { return t.lookup(partition, key) }

// FetchRange appends to dst the slots of the keys in a span of one partition, in order. It reads them into
// the table, so they must fit in memory; a Cursor has no such limit. Like Under it keeps the table sorted.
func (t *Table) FetchRange(s Span, dst []Slot) ([]Slot, error) {
	if t.spill.partial {
		if err := t.loadRange(s); err != nil {
			return dst, err
		}
	}
	first := len(dst)
	t.eachInSpan(s, func(id uint32) bool {
		dst = append(dst, id*t.width+rowHeader)
		t.use(dst[len(dst)-1])
		return len(dst)-first != s.Limit
	})
	return dst, nil
}

// FetchAll reads all of the table's rows, so that it is no longer partial.
func (t *Table) FetchAll() error {
	for _, p := range t.family.view.task.partitions {
		if !t.spill.partial {
			break
		}
		if err := t.loadRange(Span{Partition: p}); err != nil {
			return err
		}
	}
	t.spill = spill{}
	return nil
}

// use records a read for eviction. The open epoch's own mark would claim an undo record.
func (t *Table) use(s Slot) {
	meta, mark := &t.rows[s-rowHeader+rowMeta], t.family.view.task.mark
	if uint32(*meta)+1 != mark && uint32(*meta) != mark {
		*meta = *meta&^markMask | uint64(mark-1)
	}
}

// inMemory returns the row of a key, which may be dead, or nil.
func (t *Table) inMemory(partition int32, key []byte) []uint64 {
	if t.idx.used == 0 {
		return nil
	}
	p := makeProbe(partition, key, xxh3.Hash(key))
	if at, found := t.find(&p); found {
		return t.rows[at : at+t.width]
	}
	return nil
}

// miss is a key of a batch that is not in memory.
type miss struct {
	partition int32
	row       int32
	key0      uint64
}

// loadMisses reads the selected keys that are not in memory. In Pebble's order, neighbors share their
// files and blocks. scratch must be as long as sel.
func (t *Table) loadMisses(k *Keys, sel []int32, scratch []Slot) error {
	task := t.family.view.task
	key := func(row int32) []byte { return k.Data[k.Off[row]:k.Off[row+1]] }
	misses := task.disk.misses[:0]
	for j, i := range sel {
		if j%PrefetchRows == 0 {
			t.prefetch(k.Hash, sel[j:], scratch[j:])
		}
		p := makeProbe(k.Partition[i], key(i), k.Hash[i])
		if _, found := t.find(&p); !found {
			misses = append(misses, miss{k.Partition[i], i, p.key0})
		}
	}
	n := 0
	for _, m := range misses { // in a loop of its own, the filter's loads overlap
		misses[n] = m
		if !t.filter.excludes(k.Hash[m.row]) {
			n++
		}
	}
	task.disk.misses, misses = misses, misses[:n]
	n = 0
	for _, m := range misses {
		misses[n] = m
		if isNew, err := t.hasNewStart(m, len(key(m.row))); err != nil {
			return err
		} else if !isNew {
			n++
		}
	}
	misses = misses[:n]
	compare := func(a, b miss) int {
		switch {
		case a.partition != b.partition:
			return cmp.Compare(a.partition, b.partition)
		case a.key0 != b.key0:
			return cmp.Compare(a.key0, b.key0)
		}
		return bytes.Compare(key(a.row), key(b.row))
	}
	slices.SortFunc(misses, compare)
	for i, m := range misses {
		if i%readAheadKeys == 0 && len(misses) > 1 && task.disk.direct.pace.isSlow() {
			for _, next := range misses[i:min(i+readAheadKeys, len(misses))] {
				t.readAhead(next.partition, key(next.row))
			}
		}
		if i > 0 && compare(misses[i-1], m) == 0 {
			continue
		}
		if err := t.read(m.partition, key(m.row)); err != nil {
			return err
		}
	}
	return nil
}

// loadKey reads a key unless it is in memory.
func (t *Table) loadKey(partition int32, key []byte) error {
	if !t.spill.partial || t.inMemory(partition, key) != nil || t.filter.excludes(xxh3.Hash(key)) {
		return nil
	}
	return t.read(partition, key)
}

// read loads a key that is not in memory, if the disk has it.
func (t *Table) read(partition int32, key []byte) error {
	value, err := t.get(partition, key)
	if value == nil {
		return err
	}
	return t.load(partition, key, value)
}

// loadRange reads the first keys of a span, enough to reach its limit.
func (t *Table) loadRange(s Span) error {
	found := 0
	t.family.view.task.misses++
	t.family.view.task.budget.reading.Store(true)
	return t.eachOnDisk(s, func(key, value []byte) (more bool, err error) {
		row := t.inMemory(s.Partition, key)
		if row == nil {
			err = t.load(s.Partition, key, value)
		}
		if row == nil || row[rowMeta]&flagLive != 0 {
			found++
		}
		return found != s.Limit || found == 0, err
	})
}

// load adds a row from the disk. It is committed, so an abort leaves it in the table.
func (t *Table) load(partition int32, key, value []byte) error {
	task := t.family.view.task
	if err := t.addRow(partition, key, value, flagDisk|flagLoaded|uint64(task.mark-1)); err != nil {
		return err
	}
	t.loaded = true
	if t.spill.away = max(t.spill.away-1, 0); t.spill.away == 0 && !t.spill.rough {
		t.spill = spill{}
	}
	return t.account()
}

// addRow adds a live row for a new key, without an undo record. value is encoded.
func (t *Table) addRow(partition int32, key, value []byte, meta uint64) error {
	id, err := t.alloc()
	if err != nil {
		return err
	}
	p := makeProbe(partition, key, xxh3.Hash(key))
	t.fill(id, &p)
	if err := t.decodeInto(t.row(id), value); err != nil {
		t.release(id)
		return t.family.view.task.failRead(err)
	}
	t.row(id)[rowMeta] |= flagLive | meta
	t.live++
	if t.order != nil {
		t.order.insert(id)
	}
	return nil
}

// unshareBlobs copies the blobs of a loaded row before its first write. The arena takes them for
// strings of the open epoch and would change them in place, but the undo record needs them.
func (t *Table) unshareBlobs(row []uint64) {
	row[rowMeta] &^= flagLoaded
	blobs := t.blobWords(row)
	for i, ref := range blobs {
		if t.arena.mutable(ref) {
			t.arena.drop(ref)
			blobs[i] = t.arena.add(t.arena.get(ref))
		}
	}
}

// appendEntryKey appends a key of the table as Pebble has it.
func (ts *Tables) appendEntryKey(dst []byte, partition int32, ns int64, key []byte) []byte {
	dst = append(appendPartition(dst, partition), ts.prefix...)
	return append(appendNamespace(dst, ns), key...)
}
