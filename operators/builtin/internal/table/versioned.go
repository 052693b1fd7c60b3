package table

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Versioned answers lookups as of any event time that can still be requested.
//
// Nearly all lookups want a key's latest row. Rows up to a horizon are therefore stored as in the
// table operator, and only later changes have a version list per key. Once the horizon passes a
// change, it becomes the key's latest row. (Storing a key's versions in one value would rewrite them
// on every change, and stall a table that is read far ahead of the streams.)
type Versioned struct {
	lateness int64
	rows     *Latest // as of the horizon, in spaces 0 and 1
	horizon  int64   // no lookup asks for an earlier time

	state *statestore.Tables // changes after the horizon; see laterLayout
	later *statestore.Table  // the only table in state
	by    map[string]*history
	spare []*history
	key   []byte
	queue changeQueue
	keys  statekey.Builder
	now   []int32 // rows of a batch before the horizon
	ahead []int32 // the other rows

	located *columnar.Batch
}

// history holds one key's changes after the horizon.
type history struct {
	held.SortedList[change]
	lastRead change // the one with the highest offset; its slot is 0 if that is not known
}

// maxSpareHistories limits the empty histories kept for reuse.
const maxSpareHistories = 1024

// change is an update or delete that takes effect after the horizon.
type change struct {
	time   int64
	origin uint64
	offset uint64
	slot   statestore.Slot
}

func (c change) compare(o change) int {
	if c.time != o.time {
		return cmp.Compare(c.time, o.time)
	}
	return cmp.Or(cmp.Compare(c.origin, o.origin), cmp.Compare(c.offset, o.offset))
}

const laterSpace = 2

// A change in state has one word, holdsRow or isDeleted, and the row without its key. Its key
// is the order of change (8 bytes each) and then the table's key.
var laterLayout = statestore.Layout{Words: 2, Blobs: 1}

const changeOrder = 24

// NewVersioned returns a table by the given columns, for lookups up to lateness behind the watermark.
func NewVersioned(schema *columnar.Schema, key []int, lateness int64) *Versioned {
	return &Versioned{lateness: lateness, rows: NewLookup(schema, key)}
}

// Open loads the table from state spaces 0 to 2.
func (p *Versioned) Open(v *statestore.View) (err error) {
	if err := p.rows.OpenRows(v); err != nil {
		return err
	}
	if p.state, err = v.Tables(laterSpace, laterLayout); err != nil {
		return err
	}
	p.horizon, p.by = operators.SinceEver, map[string]*history{}
	p.begin()
	for _, slot := range p.later.Slots(nil) {
		p.index(p.read(slot))
	}
	return nil
}

// begin fetches the epoch's tables.
func (p *Versioned) begin() {
	p.rows.rows, p.later = p.rows.state.At(0), p.state.At(0)
}

// read returns a stored change and the table key that it applies to, valid until the next call.
func (p *Versioned) read(slot statestore.Slot) (change, []byte) {
	p.key = p.later.Key(p.key[:0], slot)
	key := p.key
	word := func(i int) uint64 { return binary.BigEndian.Uint64(key[8*i:]) }
	return change{time: columnar.FromOrderedInt64(word(0)), origin: word(1), offset: word(2), slot: slot}, key[changeOrder:]
}

// index adds a change to its key's version list and to the queue.
func (p *Versioned) index(c change, key []byte) {
	h := p.by[string(key)]
	switch n := len(p.spare); {
	case h != nil:
	case n > 0:
		h, p.spare = p.spare[n-1], p.spare[:n-1]
		p.by[string(key)] = h
	default:
		h = &history{}
		p.by[string(key)] = h
	}
	if h.Len() == 0 || h.lastRead.slot != 0 && c.offset > h.lastRead.offset {
		h.lastRead = c
	}
	h.Add(c)
	p.queue.push(c)
}

// unindex removes c, the oldest change of its key, from the key's version list.
func (p *Versioned) unindex(c change, key []byte) {
	h := p.by[string(key)]
	if h.DropFirst(change.compare); h.lastRead == c {
		h.lastRead.slot = 0
	}
	if h.Len() > 0 {
		return
	}
	delete(p.by, string(key))
	if len(p.spare) < maxSpareHistories {
		p.spare = append(p.spare, h)
	}
}

// Apply applies a batch of changes, and reports those that fail to out.
func (p *Versioned) Apply(b *columnar.Batch, out operators.Output) error {
	p.begin()
	p.now, p.ahead = p.now[:0], p.ahead[:0]
	for i := range b.Selected() {
		if b.EventTime[i] < p.horizon {
			p.now = append(p.now, i)
		} else {
			p.ahead = append(p.ahead, i)
		}
	}
	if len(p.now) > 0 {
		if err := p.rows.Process(0, b.Select(p.now), out); err != nil {
			return err
		}
	}
	if len(p.ahead) == 0 {
		return nil
	}
	return p.keep(b.Select(p.ahead), out)
}

// keep stores changes after the horizon.
func (p *Versioned) keep(b *columnar.Batch, out operators.Output) error {
	p.keys.Reset()
	origin := columnar.NewOrigin(b.Pos.Source, b.Pos.Partition).Rank()
	var order [changeOrder]byte
	for _, i := range p.ahead {
		binary.BigEndian.PutUint64(order[:], columnar.OrderedInt64(b.EventTime[i]))
		binary.BigEndian.PutUint64(order[8:], origin)
		binary.BigEndian.PutUint64(order[16:], uint64(b.Pos.Offset[i]))
		p.keys.Add(b.Keys.Partition[i], order[:], b.Keys.Key(i))
	}
	slots, err := p.keys.Upsert(p.later)
	if err != nil {
		return err
	}
	p.rows.values.Of(b, p.rows.others)
	for n, i := range p.ahead {
		slot, row := slots[n], p.rows.values.Key(i)
		kind := &p.later.Words()[slot]
		if *kind = holdsRow; b.Back != nil && b.Back[i] {
			*kind, row = isDeleted, nil
		} else if len(b.Unchanged) > 0 {
			previous, found := p.lastRead(b.Keys.Partition[i], b.Keys.Key(i))
			if row, err = p.rows.omitted.complete(b, i, p.rows.others, row, previous, found); err != nil {
				out.RowError(b, i, err)
				if err := p.later.Remove(slot); err != nil {
					return err
				}
				continue
			}
		}
		if err := p.later.SetBlob(slot, 0, row); err != nil {
			return err
		}
		p.index(change{time: b.EventTime[i], origin: origin, offset: uint64(b.Pos.Offset[i]), slot: slot}, b.Keys.Key(i))
	}
	return nil
}

// lastRead returns the row that a key's next change replaces in the database.
func (p *Versioned) lastRead(partition int32, key []byte) ([]byte, bool) {
	h := p.by[string(key)]
	if h == nil {
		at, _ := p.rows.rows.Find(partition, key)
		return p.rows.row(at)
	}
	if h.lastRead.slot == 0 {
		h.lastRead = slices.MaxFunc(h.Items(change.compare), func(a, b change) int { return cmp.Compare(a.offset, b.offset) })
	}
	slot := h.lastRead.slot
	return p.later.Blob(slot, 0), p.later.Words()[slot] == holdsRow
}

// Locate looks up the keys of a batch, for Row. The batch must stay valid until then.
func (p *Versioned) Locate(b *columnar.Batch) {
	p.begin()
	p.rows.Locate(b)
	p.located = b
}

// Row returns the match of the n-th selected row of the located batch as of its event time,
// without the key's columns.
func (p *Versioned) Row(n int) ([]byte, bool) {
	i := p.rows.sel[n]
	h := p.by[string(p.located.Keys.Key(i))]
	if h == nil {
		return p.rows.Row(n)
	}
	list := h.Items(change.compare)
	valid, _ := slices.BinarySearchFunc(list, p.located.EventTime[i], func(c change, t int64) int {
		if c.time <= t {
			return -1
		}
		return 1
	})
	if valid == 0 {
		return p.rows.Row(n)
	}
	slot := list[valid-1].slot
	return p.later.Blob(slot, 0), p.later.Words()[slot] == holdsRow
}

// Advance promotes the changes before the new horizon, except at the end of input, which
// may grow before the next run.
func (p *Versioned) Advance(watermark int64) error {
	to := verb.Cutoff(watermark, p.lateness)
	if to <= p.horizon || to == columnar.MaxTime {
		return nil
	}
	p.horizon = to
	p.begin()
	for len(p.queue) > 0 && p.queue[0].time < p.horizon {
		if err := p.promote(p.queue.pop()); err != nil {
			return err
		}
	}
	return p.rows.Watermark(p.horizon, nil)
}

// promote makes a key's oldest change its latest row. All future changes are later, so a
// delete needs no tombstone.
func (p *Versioned) promote(c change) error {
	_, key := p.read(c.slot)
	partition := p.later.Partition(c.slot)
	p.unindex(c, key)
	l := p.rows
	if p.later.Words()[c.slot] == isDeleted {
		if at, ok := l.rows.Find(partition, key); ok {
			if err := l.rows.Remove(at); err != nil {
				return err
			}
		}
		return p.later.Remove(c.slot)
	}
	slot, err := p.keys.UpsertOne(l.rows, partition, key)
	if err != nil {
		return err
	}
	next := latestRow{words: [latestWords]uint64{holdsRow, columnar.OrderedInt64(c.time), c.origin, c.offset}, values: p.later.Blob(c.slot, 0)}
	if err := l.offer(slot, &next); err != nil {
		return err
	}
	return p.later.Remove(c.slot)
}

// changeQueue is a min-heap of changes.
type changeQueue []change

func (q *changeQueue) push(c change) {
	*q = append(*q, c)
	h := *q
	for i := len(h) - 1; i > 0; {
		up := (i - 1) / 2
		if h[i].compare(h[up]) >= 0 {
			return
		}
		h[i], h[up] = h[up], h[i]
		i = up
	}
}

func (q *changeQueue) pop() change {
	h := *q
	first, last := h[0], len(h)-1
	h[0] = h[last]
	h = h[:last]
	*q = h
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].compare(h[least]) < 0 {
				least = child
			}
		}
		if least == i {
			return first
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}
