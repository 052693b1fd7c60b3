package statestore

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Layout describes a table's values: a row of 64-bit words, the last Blobs of which refer to
// byte strings and are set only by SetBlob. A new row has zeroed words and no blobs.
type Layout struct {
	Words int // including blob words
	Blobs int
}

// Keys are the encoded keys of a batch. It has the shape of columnar.Keys, so that
// (*Keys)(k) converts one for free. Hash must be xxh3 of the key's bytes.
type Keys struct {
	Off       []int32
	Data      []byte
	Hash      []uint64
	Partition []int32
}

// Tables is a family of tables with one layout, one table per namespace. Like its task,
// it is not safe for concurrent use. An abort invalidates everything that it returned.
type Tables struct {
	view    *View
	space   uint8
	layout  Layout
	holding holding
	// raw means that the state was loaded or restored before the operator declared its
	// layout. Each row then has one blob, the encoded value.
	raw bool

	prefix []byte // changelog key prefix, up to the namespace
	by     map[int64]*Table
	names  []int64 // keys of by, ascending
	last   *Table  // the table that At found last

	dropped  []*Table // dropped in this epoch, in their committed state; at most one per namespace
	toDelete []int64  // dropped by committed epochs, still in Pebble
	spare    []*Table // memory of dropped tables
	large    int      // spares above smallTable

	swept     map[place]bool // the places that sweeps hide: true once they only await their range delete
	evictions uint64
	prefixOf  func(key []byte) []byte // see FilterPrefixes
}

// These bound the dropped tables pooled for new windows. One batch of a quiet stream opens thousands of
// small ones.
const (
	maxSpare      = 4096
	maxLargeSpare = 8
	smallTable    = 2 << 10 // bytes
)

// Paged returns the table family in a space of the operator's state. Operators choose
// spaces below OperatorSpaces. It fails if stored values do not match l, which the
// operator's StateLayout should have caught.
//
// The family can be larger than memory, since rows may be evicted between epochs. So slots last for
// one epoch, and a table can be Partial.
func (v *View) Paged(space uint8, l Layout) (*Tables, error) {
	checkFamily(space, l)
	return v.tables(space, l, cached)
}

// Tables is like Paged for a family that is read whole and stays in memory. Its slots outlive the
// epoch and its tables are never partial, but writes fail with ErrMemory once such families fill the
// budget. Both read the same stored state.
func (v *View) Tables(space uint8, l Layout) (*Tables, error) {
	checkFamily(space, l)
	return v.tables(space, l, resident)
}

func checkFamily(space uint8, l Layout) {
	if space >= OperatorSpaces || l.Words < l.Blobs || l.Blobs < 0 {
		panic(fmt.Sprintf("statestore: bad space %d or layout %+v", space, l))
	}
}

func (v *View) tables(space uint8, l Layout, h holding) (*Tables, error) {
	if len(v.assembly.broken) > 0 {
		return nil, v.errBroken()
	}
	if err := v.resumeSweeps(); err != nil {
		return nil, err
	}
	ts := v.spaces[space]
	if ts == nil {
		ts = newTables(v, space, l)
		v.spaces[space] = ts
	}
	if ts.raw {
		if err := ts.decode(l); err != nil {
			return nil, fmt.Errorf("operator %s: state of space %d: %w", v.operator, space, err)
		}
	}
	if ts.layout != l {
		return nil, fmt.Errorf("operator %s: space %d holds values of layout %+v, not %+v", v.operator, space, ts.layout, l)
	}
	if ts.holding == h || v.task.derived {
		return ts, nil
	}
	return ts, ts.hold(h)
}

// hold makes a family resident, which reads all of it, or lets it be evicted.
func (ts *Tables) hold(h holding) error {
	for _, t := range ts.by {
		if h == resident && t.spill.partial {
			if err := t.FetchAll(); err != nil {
				return err
			}
		}
	}
	ts.dropSpares()
	for _, t := range slices.AppendSeq(slices.Clone(ts.dropped), maps.Values(ts.by)) {
		ts.view.uncharge(ts.holding, t.size)
		ts.view.uncharge(h, -t.size)
	}
	ts.holding = h
	return nil
}

func newTables(v *View, space uint8, l Layout) *Tables {
	ts := &Tables{view: v, space: space, layout: l, by: map[int64]*Table{}, prefix: appendFamilyPrefix(nil, v.operator, space)}
	if v.task.derived {
		ts.holding = derived
	} else if space == spaceLayout || space == spaceSweeps {
		ts.holding = resident
	}
	return ts
}

// Evictions counts the times that the family's rows have moved. While it stays the same, slots of
// earlier epochs are valid.
func (ts *Tables) Evictions() uint64 { return ts.evictions }

// At returns the table of a namespace, creating it if needed. The table is valid until
// the epoch ends or the namespace is dropped. At is cheap enough to call per batch.
func (ts *Tables) At(ns int64) *Table {
	if ts.last != nil && ts.last.ns == ns {
		return ts.last
	}
	t := ts.by[ns]
	if t == nil {
		t = ts.make(ns)
		t.created = true
		if task := ts.view.task; !task.derived {
			task.created = append(task.created, t)
		}
	}
	ts.last = t
	return t
}

// Lookup returns the table of a namespace, or nil if it holds no key. Here and in Namespaces and First,
// a partial table counts as holding keys, although it may have none left.
func (ts *Tables) Lookup(ns int64) *Table {
	if t := ts.by[ns]; t != nil && t.holdsKeys() {
		return t
	}
	return nil
}

// Namespaces appends the namespaces that hold keys to dst, ascending.
func (ts *Tables) Namespaces(dst []int64) []int64 {
	return ts.Between(math.MinInt64, math.MaxInt64, dst)
}

// Between is like Namespaces for those from first to last, inclusive.
func (ts *Tables) Between(first, last int64, dst []int64) []int64 {
	from, _ := slices.BinarySearch(ts.names, first)
	for _, ns := range ts.names[from:] {
		if ns > last {
			break
		}
		if ts.by[ns].holdsKeys() {
			dst = append(dst, ns)
		}
	}
	return dst
}

// First returns the lowest namespace that holds keys.
func (ts *Tables) First() (ns int64, ok bool) {
	for _, ns := range ts.names {
		if ts.by[ns].holdsKeys() {
			return ns, true
		}
	}
	return 0, false
}

// Drop deletes a namespace. It takes constant time, except for keys written in this epoch, and
// costs one range delete in Pebble and one tombstone per key in the changelog. The tombstones of
// a large paged table are spread over the following epochs, unless the namespace is written again.
func (ts *Tables) Drop(ns int64) {
	t := ts.by[ns]
	if t == nil {
		return
	}
	ts.detach(t)
	if t.created {
		ts.recycle(t) // never committed
		return
	}
	t.rollback()
	ts.dropped = append(ts.dropped, t)
	ts.view.task.dropped = append(ts.view.task.dropped, t)
}

func (ts *Tables) make(ns int64) *Table {
	var t *Table
	if n := len(ts.spare); n > 0 {
		t = ts.spare[n-1]
		ts.spare = ts.spare[:n-1]
		if t.size > smallTable {
			ts.large--
		}
	} else {
		t = &Table{}
	}
	t.family = ts
	t.ns = ns
	t.width = uint32(rowHeader + ts.layout.Words)
	ts.attach(t)
	return t
}

func (ts *Tables) attach(t *Table) {
	ts.by[t.ns] = t
	i, _ := slices.BinarySearch(ts.names, t.ns)
	ts.names = slices.Insert(ts.names, i, t.ns)
	ts.last = nil
}

func (ts *Tables) detach(t *Table) {
	delete(ts.by, t.ns)
	// Namespaces expire from the front, so the shorter side moves.
	if i, _ := slices.BinarySearch(ts.names, t.ns); i < len(ts.names)/2 {
		copy(ts.names[1:], ts.names[:i])
		ts.names = ts.names[1:]
	} else {
		ts.names = slices.Delete(ts.names, i, i+1)
	}
	ts.last = nil
}

// recycle pools the memory of an unused table in a new struct, so that a running
// checkpoint cannot mistake it for the old one.
func (ts *Tables) recycle(t *Table) {
	t.dropFilter()
	t.starts = keyStarts{}
	// Clearing a large index for a few keys would slow all windows that follow a burst.
	worthKeeping := t.size <= smallTable || ts.large < maxLargeSpare && t.idx.limit <= 64*int(t.next)
	if len(ts.spare) < maxSpare && worthKeeping {
		t.idx.clear()
		spare := &Table{family: ts, rows: t.rows, free: t.free[:0], idx: t.idx, undo: t.undo[:0], images: t.images[:0], arena: t.arena.emptied(), size: t.size}
		_ = spare.account() // the next write fails if the budget is exceeded
		ts.spare = append(ts.spare, spare)
		if spare.size > smallTable {
			ts.large++
		}
	} else {
		t.discard()
	}
	*t = Table{family: ts, ns: t.ns, width: t.width} // the epoch's lists may still refer to it
}

// commitDrops makes the epoch's drops final.
func (ts *Tables) commitDrops() {
	for _, t := range ts.dropped {
		if t.onDisk {
			ts.toDelete = append(ts.toDelete, t.ns)
		}
		ts.recycle(t)
	}
	ts.dropped = ts.dropped[:0]
}

// abortDrops reattaches the tables dropped in the epoch. Any replacements are already detached.
func (ts *Tables) abortDrops() {
	for _, t := range ts.dropped {
		ts.attach(t)
	}
	ts.dropped = ts.dropped[:0]
}

// decode converts a raw family to layout l.
func (ts *Tables) decode(l Layout) error {
	task := ts.view.task
	task.restoring = true
	defer func() { task.restoring = false }()
	ts.raw, ts.layout = false, l
	if task.checkpoint != nil {
		task.checkpoint.started = false // its slots change
	}
	for _, ns := range ts.names {
		if err := ts.by[ns].decode(); err != nil {
			return err
		}
	}
	return nil
}

// decode gives a raw table its family's layout. Rows keep their ids, so the index stays.
func (t *Table) decode() error {
	old := t.drain(kvLayout.Blobs)
	rows := t.rows
	width := t.width
	t.width = uint32(rowHeader + t.family.layout.Words)
	words := int(t.next) * int(t.width)
	t.setRows(resized(nil, words+t.roomAfterDecode(words))[:words])
	for id := range t.next {
		raw, row := rows[id*width:][:width], t.row(id)
		copy(row, raw[:rowHeader])
		if raw[rowMeta]&keyLenMask == longKey<<keyLenShift {
			row[rowKey1] = t.arena.add(old.take(raw[rowKey1]))
		}
		if raw[rowMeta]&flagLive == 0 {
			continue
		}
		if err := t.setValue(row, old.take(raw[rowHeader])); err != nil {
			return err
		}
	}
	t.arena.commit()
	return t.account()
}
