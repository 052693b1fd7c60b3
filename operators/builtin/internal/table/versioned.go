package table

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// Versioned answers lookups as of any event time that can still be requested.
//
// Nearly all lookups want a key's latest row. The horizon is the earliest time that a lookup can still ask for. Rows up
// to the horizon are therefore stored as in the table operator, one for each key. Each later change is stored
// separately, and is called pending. Once the horizon passes a change, the change is promoted: it becomes its key's
// latest row. (Storing a key's versions in one value would rewrite them on every change, and stall a table that is read
// far ahead of the streams.)
//
// Pending changes are indexed by key while they are all in memory. Once some are evicted they are
// scanned instead, until they fit again. So a table can be any distance ahead of its stream.
type Versioned struct {
	// Dated is operators.Plan.Dated.
	Dated   bool
	backlog backlog

	lateness int64
	rows     *Latest // as of the horizon, in spaces 0 and 1
	horizon  int64   // no lookup asks for an earlier time

	view      *statestore.View
	state     *statestore.Tables // the pending changes; see pendingLayout
	pending   *statestore.Table  // the only table of pending changes in state; set by begin
	indexed   bool               // index holds all pending changes
	evictions uint64             // state's count of evictions when index was built
	index     changeIndex
	scan      changeScan

	truncating       keyWalk
	pendingTruncated bool // Truncate has finished with the pending changes, and now walks over rows

	key     []byte
	keys    statekey.Builder
	now     []int32           // rows of a batch before the horizon
	ahead   []int32           // rows of a batch at or after the horizon, which become pending
	matches []statestore.Slot // by located row: its pending change, or 0
	due     []statestore.Slot // changes to promote
}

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

const pendingSpace = 2

// A pending change is stored as one word, holdsRow or isDeleted, and the row without its key columns. Its state key is
// the change's time, origin and offset (8 bytes each), followed by the table's key.
var pendingLayout = statestore.Layout{Words: 2, Blobs: 1}

const changeOrder = 24

// order returns the beginning of a change's key in state.
func (c change) order() (key [changeOrder]byte) {
	binary.BigEndian.PutUint64(key[:], columnar.OrderedInt64(c.time))
	binary.BigEndian.PutUint64(key[8:], c.origin)
	binary.BigEndian.PutUint64(key[16:], c.offset)
	return key
}

// decodeChange is the inverse of order.
func decodeChange(key []byte, slot statestore.Slot) change {
	word := func(i int) uint64 { return binary.BigEndian.Uint64(key[8*i:]) }
	return change{time: columnar.FromOrderedInt64(word(0)), origin: word(1), offset: word(2), slot: slot}
}

// NewVersioned returns a table by the given columns, for lookups up to lateness behind the watermark.
func NewVersioned(schema *columnar.Schema, key []int, lateness int64) *Versioned {
	return &Versioned{lateness: lateness, rows: NewLookup(schema, key)}
}

// Open opens the table in state spaces 0 to 2.
func (p *Versioned) Open(v *statestore.View) (err error) {
	if err := p.rows.OpenRows(v); err != nil {
		return err
	}
	p.view, p.horizon = v, operator.SinceEver
	p.state, err = v.Paged(pendingSpace, pendingLayout)
	return err
}

// begin gets the epoch's tables, and indexes the pending changes if they are all in memory.
func (p *Versioned) begin() error {
	p.rows.rows, p.pending = p.rows.state.At(0), p.state.At(0)
	if p.indexed && (p.pending.Partial() || p.evictions != p.state.Evictions()) {
		p.indexed = false
		p.index.clear(p.view)
	}
	if p.indexed || p.pending.Partial() {
		return nil
	}
	p.indexed, p.evictions = true, p.state.Evictions()
	for _, slot := range p.pending.Slots(nil) {
		p.index.add(p.decodePending(slot))
	}
	return p.index.account(p.view)
}

// beginLookups is like begin, but first reads the pending changes back into memory if there is room.
func (p *Versioned) beginLookups() error {
	if err := p.begin(); err != nil || p.indexed {
		return err
	}
	size, err := p.scan.size(p.pending)
	if err != nil || !p.view.HasRoom(size) {
		return err
	}
	if err := p.pending.FetchAll(); err != nil {
		return err
	}
	return p.begin()
}

// decodePending returns a stored change and the table key that it applies to, valid until the next call.
func (p *Versioned) decodePending(slot statestore.Slot) (change, []byte) {
	p.key = p.pending.Key(p.key[:0], slot)
	return decodeChange(p.key, slot), p.key[changeOrder:]
}

// row returns the row of a pending change, unless it is a delete.
func (p *Versioned) row(slot statestore.Slot) ([]byte, bool) {
	return p.pending.Blob(slot, 0), p.pending.Words()[slot] == holdsRow
}

// Apply applies a batch of changes, and reports those that fail to out.
func (p *Versioned) Apply(b *columnar.Batch, out operators.Output) (err error) {
	if err := p.begin(); err != nil {
		return err
	}
	p.now, p.ahead = p.now[:0], p.ahead[:0]
	p.backlog.rows = p.backlog.rows[:0]
	dated := p.keepsBacklog() && b.Pos != nil
	for i := range b.Selected() {
		switch t := b.EventTime[i]; {
		case t >= p.horizon:
			p.ahead = append(p.ahead, i)
		case dated && t < operator.SinceEver:
			p.backlog.rows = append(p.backlog.rows, i)
		default:
			p.now = append(p.now, i)
		}
	}
	if b, err = p.placeBacklog(b); err != nil {
		return err
	}
	if len(p.now) > 0 {
		if err := p.rows.Process(0, b.Select(p.now), out); err != nil {
			return err
		}
	}
	if len(p.ahead) == 0 {
		return p.index.account(p.view)
	}
	b = b.Select(p.ahead)
	if len(b.Unchanged) > 0 {
		if err := p.locateReplaced(b); err != nil {
			return err
		}
	}
	if err := p.storePending(b, out); err != nil {
		return err
	}
	if !p.indexed {
		p.index.clear(p.view)
	}
	return p.index.account(p.view)
}

// locateReplaced looks up the rows that the changes in b replace, so that the method replaced can return them. If the
// pending changes are not indexed, it indexes only the changes that it needs.
func (p *Versioned) locateReplaced(b *columnar.Batch) error {
	if err := p.beginLookups(); err != nil {
		return err
	}
	if err := p.rows.Locate(b); err != nil || p.indexed {
		return err
	}
	return p.scan.lastRead(p.pending, b, func(slot statestore.Slot) { p.index.add(p.decodePending(slot)) })
}

// replaced returns the row that the n-th change of the located batch replaces in the database.
func (p *Versioned) replaced(n int, key []byte) ([]byte, bool) {
	if slot := p.index.lastRead(key); slot != 0 {
		return p.row(slot)
	}
	return p.rows.Row(n)
}

// storePending stores the rows p.ahead of b as pending changes.
func (p *Versioned) storePending(b *columnar.Batch, out operators.Output) error {
	origin := columnar.NewOrigin(b.Pos.Source, b.Pos.Partition).Rank()
	changeAt := func(i int32, slot statestore.Slot) change {
		return change{time: b.EventTime[i], origin: origin, offset: uint64(b.Pos.Offset[i]), slot: slot}
	}
	p.keys.Reset()
	for _, i := range p.ahead {
		order := changeAt(i, 0).order()
		p.keys.Add(b.Keys.Partition[i], order[:], b.Keys.Key(i))
		if bytes.Compare(order[:], p.scan.floor) < 0 {
			p.scan.floor = nil
		}
	}
	slots, err := p.keys.Upsert(p.pending)
	if err != nil {
		return err
	}
	p.rows.values.Of(b, p.rows.valueColumns)
	words, omits := p.pending.Words(), len(b.Unchanged) > 0
	for n, i := range p.ahead {
		slot := slots[n]
		kind := uint64(holdsRow)
		row := p.rows.values.Key(i)
		if b.Back != nil && b.Back[i] {
			kind, row = isDeleted, nil
		} else if omits {
			previous, found := p.replaced(n, b.Keys.Key(i))
			if row, err = p.rows.omitted.complete(b, i, p.rows.valueColumns, row, previous, found); err != nil {
				out.RowError(b, i, err)
				continue
			}
		}
		if words[slot] == 0 && (p.indexed || omits) {
			p.index.add(changeAt(i, slot), b.Keys.Key(i))
		}
		words[slot] = kind
		if err := p.pending.SetBlob(slot, 0, row); err != nil {
			return err
		}
	}
	return removeAll(p.pending, slices.DeleteFunc(slots, func(s statestore.Slot) bool { return words[s] != 0 })) // the slots of rows that failed
}

// Locate looks up the keys of a batch, for Row.
func (p *Versioned) Locate(b *columnar.Batch) error {
	if err := p.beginLookups(); err != nil {
		return err
	}
	if err := p.rows.Locate(b); err != nil {
		return err
	}
	sel := p.rows.sel
	p.matches = append(p.matches[:0], make([]statestore.Slot, len(sel))...)
	if !p.indexed {
		return p.scan.validAt(p.pending, b, sel, p.matches)
	}
	for n, i := range sel {
		p.matches[n] = p.index.validAt(b.Keys.Key(i), b.EventTime[i])
	}
	return nil
}

// Row returns the match of the n-th selected row of the located batch as of its event time,
// without the key's columns.
func (p *Versioned) Row(n int) ([]byte, bool) {
	if slot := p.matches[n]; slot != 0 {
		return p.row(slot)
	}
	return p.rows.Row(n)
}

// Advance promotes the changes before the new horizon, except at the end of input, which
// may grow before the next run. It can return operators.ErrUnfinished.
func (p *Versioned) Advance(watermark int64) error {
	to := verb.Cutoff(watermark, p.lateness)
	if to < p.horizon || to == columnar.MaxTime {
		return nil
	}
	if err := p.begin(); err != nil {
		return err
	}
	if p.state.Lookup(lastTimesNamespace) != nil { // every split has left its backlog
		p.state.Drop(lastTimesNamespace)
	}
	promoteBefore := p.promoteScanned
	if p.indexed {
		promoteBefore = p.promoteIndexed
	}
	if err := promoteBefore(to); err != nil {
		return err
	}
	p.horizon = to // set last, so that no change overtakes an older change that is still pending
	return p.rows.Watermark(p.horizon, nil)
}

// promoteIndexed promotes the changes before t, and finds them through p.index. It can return operators.ErrUnfinished.
func (p *Versioned) promoteIndexed(t int64) error {
	for {
		p.due = p.due[:0]
		c, more := p.index.oldest(t)
		for ; more && len(p.due) < pageRows; c, more = p.index.oldest(t) {
			_, key := p.decodePending(c.slot)
			p.index.removeOldest(key)
			p.due = append(p.due, c.slot)
		}
		if err := cmp.Or(p.index.account(p.view), p.promote(p.due)); err != nil || !more {
			return err
		}
		if p.view.EpochFull() {
			return operators.ErrUnfinished
		}
	}
}

// promoteScanned promotes the changes before t, and finds them by a scan. It can return operators.ErrUnfinished.
func (p *Versioned) promoteScanned(t int64) (err error) {
	c := p.scan.open(p.pending, timeKey(t), 0)
	for c.Next() {
		if p.due, err = upsertFrom(p.pending, c.Page, c.Slots, p.due); err != nil {
			return err
		}
		if err := p.promote(p.due); err != nil {
			return err
		}
		if p.view.EpochFull() {
			return operators.ErrUnfinished
		}
	}
	return c.Err()
}

// promote makes pending changes the latest rows of their keys. They must be the oldest pending changes, in order. All
// future changes are later, so a delete needs no tombstone.
func (p *Versioned) promote(changes []statestore.Slot) error {
	if len(changes) == 0 {
		return nil
	}
	p.keys.Reset()
	for _, slot := range changes {
		_, key := p.decodePending(slot)
		p.keys.Add(p.pending.Partition(slot), key, nil)
	}
	p.scan.floor = slices.Clone(p.key[:changeOrder])
	l := p.rows
	rows, err := p.keys.Upsert(l.rows)
	if err != nil {
		return err
	}
	for i, slot := range changes {
		c, _ := p.decodePending(slot)
		next := latestRow{words: [latestWords]uint64{p.pending.Words()[slot], columnar.OrderedInt64(c.time), c.origin, c.offset}, values: p.pending.Blob(slot, 0)}
		if err := cmp.Or(l.offer(rows[i], &next), p.pending.Remove(slot)); err != nil {
			return err
		}
	}
	return removeAll(l.rows, slices.DeleteFunc(rows, func(s statestore.Slot) bool { return l.rows.Words()[s+latestKind] == holdsRow }))
}
