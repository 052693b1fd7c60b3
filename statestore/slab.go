package statestore

import (
	"runtime"
	"runtime/metrics"
)

// A table's rows are one slice, the slab, because slots index it. A slab that grows is held twice, and
// leaves as much garbage. So a large one gets its final capacity early, while the budget has room for a copy,
// and keeps it through evictions.
//
// The slab's length is charged to the table. The capacity beyond it is slack, which causes no eviction: it
// lies in the free part of the budget, and is given up when that is needed.

const largeSlab = 32 << 10 // words

// growRows makes room for more rows.
func (t *Table) growRows() {
	n, width := int(t.next), int(t.width)
	words := (n + n/16 + 1) * width
	switch {
	case len(t.rows)+width <= cap(t.rows):
		t.setRows(t.rows[:min(words, cap(t.rows)/width*width)])
	case len(t.rows) < largeSlab || t.family.holding != cached:
		rows := t.grow(t.rows, 8*width)
		t.setRows(rows[:cap(rows)])
	default:
		t.setRows(resized(t.rows, max(words, t.expectedWords()))[:words])
	}
}

// expectedWords returns the next capacity of a large slab. The slab doubles until a quarter of the budget is
// used. Then it gets the size that it has when the budget is full, if all state grows alike.
func (t *Table) expectedWords() int {
	b, words := t.family.view.task.budget, float64(len(t.rows))
	factor := b.tableBytes() / float64(max(b.used.total(), 1))
	if factor > 4 {
		factor = 2
	}
	return int(max(1.25*words, min(factor*words, words+b.freeBytes()/8)))
}

// roomAfterDecode returns the slack for a decoded slab of that many words. Without it, the first new key would copy the slab again.
func (t *Table) roomAfterDecode(words int) int {
	if words < largeSlab || t.family.holding != cached {
		return 0
	}
	return max(min(words/4, int(t.family.view.task.budget.freeBytes()/16)), 0)
}

// grow returns a copy of a list with room for at least that many more words. It doubles the list
// while that is small or memory is plentiful, since adding a quarter copies every word four times.
func (t *Table) grow(list []uint64, least int) []uint64 {
	more := len(list)
	if used, limit := t.family.view.task.budget.MemoryBytes(); more >= 8*largeSlab && used+8*int64(more) >= limit/4 {
		more /= 4
	}
	return resized(list, len(list)+max(more, least))
}

// setRows replaces the slab, and records its slack. The caller must account for its length.
func (t *Table) setRows(rows []uint64) {
	if more := cap(rows) - len(rows) - (cap(t.rows) - len(t.rows)); more != 0 {
		t.family.view.uncharge(slack, -8*int64(more))
	}
	t.rows = rows
}

// trimSlack gives up slack for which the budget has no room. A table keeps what its next growth would add again.
func (t *Task) trimSlack() {
	if t.used[slack].Load() == 0 || t.budget.freeBytes() >= 0 {
		return
	}
	t.dropSpares()
	t.eachTable(func(table *Table) {
		if n := len(table.rows); cap(table.rows) > n+n/2 && table.family.holding == cached && t.budget.freeBytes() < 0 {
			table.setRows(resized(table.rows, n+n/4))
		}
	})
}

// resized returns a copy of words that has the given capacity.
func resized(words []uint64, capacity int) []uint64 {
	collectFor(8 * capacity)
	// With a length of capacity, Go would clear the rest after the copy, and so touch pages that may never be used.
	to := make([]uint64, len(words), capacity)
	copy(to, words)
	return to
}

// collectFor collects garbage if a large allocation would pass the runtime's memory limit. The runtime itself
// allocates first and collects afterwards. Without a limit, collectFor does nothing.
func collectFor(bytes int) {
	if bytes < 2<<20 {
		return
	}
	samples := []metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) uint64 { return samples[i].Value.Uint64() }
	if limit, held := value(0), value(1)-value(2)-value(3); uint64(bytes) > limit/64 && held+uint64(bytes) > limit {
		runtime.GC()
	}
}
