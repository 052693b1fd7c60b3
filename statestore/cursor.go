package statestore

import (
	"bytes"
	"cmp"
	"container/heap"
)

// AllPartitions in a Span stands for all of a task's partitions, merged by key. Only a Cursor takes it.
const AllPartitions = -1

// Span selects the keys in [From, To) of a partition. A nil bound is open.
type Span struct {
	Partition int32
	From, To  []byte
	Limit     int  // the most keys to take; 0 means all
	Reverse   bool // FetchRange begins with the last key
	// Prefix, if not nil, is what the function of Tables.FilterPrefixes returns for every key of the span.
	Prefix []byte
}

// Prefixed returns the span of a partition's keys that begin with prefix.
func Prefixed(partition int32, prefix []byte) Span {
	return Span{Partition: partition, From: prefix, To: AfterPrefix(prefix)}
}

// After returns the least key above key, in new memory.
func After(key []byte) []byte { return append(key[:len(key):len(key)], 0) }

// AfterPrefix returns the least key above all that begin with prefix, or nil if there is none.
func AfterPrefix(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return append(prefix[:i:i], prefix[i]+1)
		}
	}
	return nil
}

func (s Span) beyond(key []byte) bool { return s.To != nil && bytes.Compare(key, s.To) >= 0 }

// single reports whether From is the only key that the span can hold.
func (s Span) single() bool {
	n := len(s.From)
	return len(s.To) == n+1 && s.To[n] == 0 && bytes.HasPrefix(s.To, s.From)
}

// A page ends at either size.
const (
	pageRows  = 4096
	pageBytes = 2 << 20
)

// Cursor reads a table of any size in key order, a page at a time. It sees memory and disk, with the
// writes of the open epoch, and adds nothing to the table. The table may be written between pages.
// The zero value is ready for Open, and a cursor needs no closing.
type Cursor struct {
	// Page is a copy of the rows, which the caller may change. It is valid until the next call of Next.
	Page *Table
	// Slots are those of Page, in order.
	Slots []Slot

	table *Table
	rest  Span
	from  []byte // backs rest.From
	last  []byte // the page's last key
	// exhausted means that the span has no more keys; done also that the limit is reached.
	exhausted, done bool
	err             error
}

// Open begins to read a span, forwards. Like Under it keeps the table sorted, unless the span is one key.
func (c *Cursor) Open(t *Table, s Span) {
	c.from = append(c.from[:0], s.From...)
	s.From = c.from
	s.To = bytes.Clone(s.To)
	s.Prefix = bytes.Clone(s.Prefix)
	c.table = t
	c.rest = s
	c.Slots = c.Slots[:0]
	c.done = false
	c.err = nil
}

// Next reads the next page, which is not empty. After false, Err says whether a read has failed.
func (c *Cursor) Next() bool {
	c.Slots = c.Slots[:0]
	if c.done {
		return false
	}
	c.clearPage()
	rows := c.table.family.view.task.budget.portion(pageRows)
	if c.rest.Limit > 0 {
		rows = min(rows, c.rest.Limit)
	}
	c.exhausted = true
	c.err = c.table.merge(c.rest, true, func(s *source) (more bool, err error) {
		// Equal keys of different partitions stay together, since Rest is only a key.
		if full := len(c.Slots) >= rows || c.Page.arena.used >= pageBytes; full && !bytes.Equal(s.key, c.last) {
			c.exhausted = false
			return false, nil
		}
		c.Slots, c.last = append(c.Slots, c.Page.next*c.Page.width+rowHeader), append(c.last[:0], s.key...)
		return true, c.add(s)
	})
	if c.err != nil || len(c.Slots) == 0 {
		c.done, c.Slots = true, c.Slots[:0]
		return false
	}
	c.from = append(append(c.from[:0], c.last...), 0)
	c.rest.From, c.done = c.from, c.exhausted
	if c.rest.Limit > 0 {
		c.rest.Limit -= len(c.Slots)
		c.done = c.done || c.rest.Limit <= 0
	}
	return true
}

// Err returns the error that ended the cursor, if any.
func (c *Cursor) Err() error { return c.err }

// Rest returns the From of a span that continues after the current page. It is valid until the next call.
func (c *Cursor) Rest() []byte { return c.rest.From }

// Last reports whether the span has no keys after the current page, even beyond its limit.
func (c *Cursor) Last() bool { return c.exhausted }

// Bytes returns about the size of the current page.
func (c *Cursor) Bytes() int { return int(c.Page.neededBytes()) }

// clearPage empties the page. It is outside the budget, which could not know when to take it back.
func (c *Cursor) clearPage() {
	of := c.table.family
	if t := c.Page; t != nil && t.family.layout == of.layout {
		t.idx.clear()
		t.next = 0
		t.live = 0
		t.free = t.free[:0]
		t.order = nil
		t.arena = t.arena.emptied()
		t.ns = c.table.ns
		return
	}
	task := newTask(of.view.task.store, NewBudget(unlimited), of.view.task.partitions)
	task.derived, task.mark = true, 0
	c.Page = newTables(task.View(of.view.operator), of.space, of.layout).At(c.table.ns)
}

func (c *Cursor) add(s *source) error {
	value := s.value
	if value == nil {
		task := c.table.family.view.task
		task.scratch = c.table.appendValue(task.scratch[:0], c.table.row(s.id))
		value = task.scratch
	}
	return c.Page.addRow(s.partition, s.key, value, 0)
}

// source is the rows of one partition that are in memory, or those that are on disk.
type source struct {
	partition int32
	key       []byte
	value     []byte // nil in memory
	id        uint32 // in memory

	disk  *diskScan
	list  []chunk
	at, i int
	buf   [inlineKey]byte
}

// advance moves to the next row, if the span has one.
func (s *source) advance(t *Table, span Span) bool {
	if s.disk != nil {
		found := s.disk.next()
		s.key, s.value = s.disk.key, s.disk.value
		return found
	}
	if s.at < len(s.list) && s.i == len(s.list[s.at].refs) {
		s.at, s.i = s.at+1, 0
	}
	if s.at == len(s.list) {
		return false
	}
	s.id = uint32(s.list[s.at].refs[s.i])
	s.key = t.keyBytes(t.row(s.id), &s.buf)
	s.i++
	return !span.beyond(s.key)
}

// sources is a heap.
type sources []*source

func (h sources) Len() int      { return len(h) }
func (h sources) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h sources) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].key, h[j].key), cmp.Compare(h[i].partition, h[j].partition)) < 0
}
func (h *sources) Push(s any) { *h = append(*h, s.(*source)) }
func (h *sources) Pop() any   { *h = (*h)[:len(*h)-1]; return nil }

// merge calls fn for the rows of a span by key and partition, while it asks for more: those that are only
// on disk, and if memory is set also the others.
func (t *Table) merge(span Span, memory bool, fn func(*source) (more bool, err error)) (err error) {
	partitions := t.family.view.task.partitions
	if span.Partition != AllPartitions {
		partitions = []int32{span.Partition}
	}
	if span.single() {
		return t.eachWithKey(partitions, span.From, fn)
	}
	var all, open sources
	for _, p := range partitions {
		if t.hasDisk(p) && !t.excludesPrefix(span) {
			t.family.view.task.budget.reading.Store(true)
			all = append(all, &source{partition: p, disk: t.family.scanDisk(t.ns, Span{Partition: p, From: span.From, To: span.To})})
		}
		if memory && t.live > 0 && len(*t.sorted().list(p)) > 0 {
			s := &source{partition: p, list: *t.order.list(p)}
			s.at, _, s.i = t.order.search(s.list, bound{span.From, p})
			all = append(all, s)
		}
	}
	more := true
	for _, s := range all {
		if s.advance(t, span) {
			heap.Push(&open, s)
		}
		more = more && !s.failed()
	}
	for more && err == nil && len(open) > 0 {
		s := open[0]
		// A row that memory overrides is skipped only in its turn, or every page would pass the same long run of them.
		if s.disk == nil || t.inMemory(s.partition, s.key) == nil {
			more, err = fn(s)
		}
		if more && s.advance(t, span) {
			heap.Fix(&open, 0)
		} else {
			heap.Pop(&open)
		}
		more = more && !s.failed()
	}
	for _, s := range all {
		if s.disk != nil {
			err = cmp.Or(s.disk.close(), err)
		}
	}
	return err
}

func (s *source) failed() bool { return s.disk != nil && s.disk.err != nil }

// eachWithKey is merge for one key. It needs no order, whose upkeep would slow later writes.
func (t *Table) eachWithKey(partitions []int32, key []byte, fn func(*source) (more bool, err error)) (err error) {
	for _, p := range partitions {
		s := source{partition: p, key: key}
		slot, found := t.lookup(p, key)
		if found {
			s.id = (slot - rowHeader) / t.width
		} else if t.inMemory(p, key) == nil {
			s.value, err = t.get(p, key)
		}
		if found || s.value != nil {
			_, err = fn(&s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
