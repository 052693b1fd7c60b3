package aggfunc

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// elementCounts is the part of a Tracker that counts distinct values. It counts the rows in the
// window that have each element, and removes the element with its last row. A key's state is the
// number of its elements.
type elementCounts struct {
	TrackerMemory
	byRow []statestore.Slot // 0 for null
	one   statekey.Builder
}

// Words of an element: the rows that have it, and how many of those have entered the
// window. The rest come later in their batch.
const (
	elementRows = iota
	elementIn
	elementWords
)

// TrackedLayout is the layout of TrackerMemory.Elements.
var TrackedLayout = statestore.Layout{Words: elementWords}

// find looks elements up and counts a row for each.
func (c *elementCounts) find(k *statekey.Builder) ([]statestore.Slot, error) {
	slots, err := k.Upsert(c.Elements)
	if err != nil {
		return slots, err
	}
	for _, e := range slots {
		c.Elements.Words()[e+elementRows]++
	}
	return slots, nil
}

// findOne is find for one value of a key. A nil value has slot 0.
func (c *elementCounts) findOne(partition int32, key, value []byte) (statestore.Slot, error) {
	if value == nil {
		return 0, nil
	}
	c.one.Reset()
	c.one.Add(partition, key, value)
	slots, err := c.find(&c.one)
	return slots[0], err
}

func (c *elementCounts) assign(row int32, element statestore.Slot) error {
	err := growTo(&c.byRow, row, 4, c.View)
	c.byRow[row] = element
	return err
}

func (c *elementCounts) Enter(state *uint64, row int32) {
	if e := c.byRow[row]; e != 0 {
		in := &c.Elements.Words()[e+elementIn]
		if *in++; *in == 1 {
			*state++
		}
	}
}

func (c *elementCounts) Leave(state *uint64, row int32) error {
	e := c.byRow[row]
	if e == 0 {
		return nil
	}
	w := c.Elements.Words()[e:]
	if w[elementIn]--; w[elementIn] == 0 {
		*state--
	}
	if w[elementRows]--; w[elementRows] == 0 {
		return c.Elements.Remove(e)
	}
	return nil
}

func (*elementCounts) Emit(_ Accumulator, state uint64, out *columnar.Buffer) {
	out.AppendInt64(int64(state))
}

// trailingHashes is approx_count_distinct over trailing windows. Those keep every row anyway, so it
// counts the distinct hashes instead of estimating their number.
type trailingHashes struct {
	elementCounts
	list wordList
}

// Track implements Tracked.
func (c *approxDistinct) Track(m TrackerMemory) Tracker {
	return &trailingHashes{elementCounts{TrackerMemory: m}, c.list}
}

func (c *trailingHashes) Take(row int32, r *TrackedRow) error {
	hash, found, err := c.list.takeOnly(r.Table, r.Partial)
	var element statestore.Slot
	if found && err == nil {
		var value [8]byte
		element, err = c.findOne(r.Partition, r.Key, binary.BigEndian.AppendUint64(value[:0], hash))
	}
	if err != nil {
		return err
	}
	return c.assign(row, element)
}

// TrailingDistinct is count_distinct over trailing windows. Its values are not in the partial
// aggregates, so each Take must follow a call of Next or Restore.
type TrailingDistinct struct {
	elementCounts
	staged *Distinct
	slots  []statestore.Slot // of the staged elements
	passed int               // staged elements of earlier rows
	next   statestore.Slot   // for Take
}

// Track implements Tracked. The result is a *TrailingDistinct.
func (d *Distinct) Track(m TrackerMemory) Tracker {
	return &TrailingDistinct{elementCounts: elementCounts{TrackerMemory: m}, staged: d}
}

// Lift finds the elements of p's rows.
func (d *TrailingDistinct) Lift(p *Input, arg arrow.Array) (err error) {
	d.staged.stageAll(p, arg)
	d.slots, err = d.find(&d.staged.keys)
	d.passed = 0
	return err
}

// Next selects the element of the next row, given its index among the lifted rows and its key. It
// returns the encoded value, or nil for null.
func (d *TrailingDistinct) Next(row int32, key []byte) []byte {
	d.next = 0
	if d.passed == len(d.slots) || d.staged.from[d.passed] != row {
		return nil
	}
	d.next = d.slots[d.passed]
	d.passed++
	return d.staged.keys.Key(int32(d.passed - 1))[len(key):]
}

// Restore selects a value that Next has returned in an earlier run.
func (d *TrailingDistinct) Restore(partition int32, key, value []byte) (err error) {
	d.next, err = d.findOne(partition, key, value)
	return err
}

// Take implements Tracker.
func (d *TrailingDistinct) Take(row int32, _ *TrackedRow) error { return d.assign(row, d.next) }
