package statestore

import (
	"math"
	"slices"
	"time"

	"github.com/zeebo/xxh3"
)

// Evict frees memory if the budget is short: it writes dirty rows to Pebble, and removes those that have
// been unused for longest. Call it between epochs, and now and then during a restore. It waits while
// Pebble is behind. Slots of paged families do not survive it; see Tables.Evictions.
func (t *Task) Evict() error {
	if t.Changed() {
		return errOpenEpoch
	}
	defer t.trimSlack()
	keep, due := t.budget.evictionLevel(t)
	if !due {
		return nil
	}
	t.dropSpares()
	if t.used[cached].Load() <= keep {
		return nil
	}
	defer func(began time.Time) { t.stalled += time.Since(began) }(time.Now())
	var tables []*Table
	t.eachTable(func(table *Table) {
		if table.family.holding == cached && table.size > 0 {
			tables = append(tables, table)
		}
	})
	age := t.ageLimit(tables, keep-keep/4) // the rest is room to grow
	tables = slices.DeleteFunc(tables, func(table *Table) bool { return !table.worthEvicting(age) })
	return t.evict(tables, age)
}

// evict removes the rows that no epoch has used for the last age ones.
func (t *Task) evict(tables []*Table, age uint32) error {
	if err := t.writeNow(tables); err != nil {
		return err
	}
	for _, table := range tables {
		if table.family.by[table.ns] == table {
			table.shrink(age)
		}
	}
	return nil
}

// age returns the number of epochs since a row was last used.
func (t *Task) age(row []uint64) uint32 { return t.mark - uint32(row[rowMeta]&markMask) }

// neededBytes estimates what a table would take without spare capacity.
func (t *Table) neededBytes() int64 {
	const indexBytes = 24
	return int64(t.live)*(8*int64(t.width)+indexBytes) + int64(max(t.arena.used-t.arena.dead, 0))
}

// ageLimit returns the age below which the rows take about keep bytes. It judges from a sample.
func (t *Task) ageLimit(tables []*Table, keep int64) uint32 {
	const samples = 4096
	total := int64(0)
	for _, table := range tables {
		total += table.neededBytes()
	}
	if keep == 0 {
		return 0
	}
	var ages []uint32
	at := 0.0 // where the next sample lies, in samples from the table's beginning
	for _, table := range tables {
		width := samples * float64(table.neededBytes()) / float64(max(total, 1))
		for ; at < width; at++ {
			if row := table.row(min(uint32(at/width*float64(table.next)), max(table.next, 1)-1)); row[rowMeta]&flagLive != 0 {
				ages = append(ages, t.age(row))
			}
		}
		at -= width
	}
	if total <= keep || len(ages) == 0 {
		return math.MaxUint32
	}
	slices.Sort(ages)
	return ages[int64(len(ages))*keep/total]
}

// worthEvicting reports whether the table has old rows, many deleted ones, or much more memory than its rows need.
func (t *Table) worthEvicting(age uint32) bool {
	if age == 0 || t.idx.used-t.live > t.live/4 || t.size > 2*t.neededBytes()+smallTable {
		return true
	}
	task := t.family.view.task
	for id := range t.next {
		if row := t.row(id); row[rowMeta]&flagLive != 0 && task.age(row) >= age {
			return true
		}
	}
	return false
}

// shrink keeps the rows below an age, and moves them to the front. No row may be dirty.
func (t *Table) shrink(age uint32) {
	task, kept := t.family.view.task, 0
	var least []uint64 // of the evicted rows
	for id := range t.next {
		switch row := t.row(id); {
		case row[rowMeta]&flagLive == 0:
		case task.age(row) < age:
			kept++
		case least == nil || t.family.space == spaceTimers && t.compareKeys(row, least) < 0:
			least = row
		}
	}
	if least != nil {
		t.reserveFilter(t.live - kept)
		t.spill.add(t.live-kept, t.appendKey(nil, least))
		task.evicted += int64(t.live - kept)
	}
	t.family.evictions++
	t.starts = keyStarts{}
	t.keepYounger(age, kept)
	t.free = nil
	t.undo = nil
	t.images = nil
	t.order = nil
	t.compact()
	_ = t.account() // only growth can fail, and the next write will
	t.prune()
}

// keepYounger leaves the n rows below an age in the table, and adds the others to its filter.
//
// Most tables will soon be as large again, so the slab stays, with more slack.
func (t *Table) keepYounger(age uint32, n int) {
	from, rows := t.rows, t.next
	t.setRows(from[:n*int(t.width)])
	if 3*n > t.idx.limit {
		t.idx.clear()
	} else {
		t.idx = index{}
		if n > 0 {
			t.idx.reserve(n)
		}
	}
	t.next, t.live = 0, n
	var buf [inlineKey]byte
	evicted := make([]uint64, 0, PrefetchRows)
	for id := range rows {
		row := from[id*t.width:][:t.width]
		if row[rowMeta]&flagLive == 0 {
			continue
		}
		key := t.keyBytes(row, &buf)
		hash := xxh3.Hash(key)
		if t.family.view.task.age(row) >= age {
			if t.filter.hasPrefixes() {
				evicted = append(evicted, xxh3.Hash(t.family.prefixOf(key)))
			}
			if evicted = append(evicted, hash); len(evicted) >= PrefetchRows-1 {
				t.filter.add(evicted)
				evicted = evicted[:0]
			}
			continue
		}
		copy(t.row(t.next), row)
		t.idx.add(uint32(hash), t.next)
		t.next++
	}
	t.filter.add(evicted)
}

// dropSpares frees the memory pooled for new windows.
func (t *Task) dropSpares() {
	for _, v := range t.views {
		for _, ts := range v.spaces {
			ts.dropSpares()
		}
	}
}

func (ts *Tables) dropSpares() {
	for _, spare := range ts.spare {
		spare.discard()
	}
	ts.spare, ts.large = nil, 0
}
