package aggfunc

import (
	"bytes"
	"fmt"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// sharedDistinct adds rows to several calls of count_distinct that differ only in their conditions.
//
// A set per call would look a value up, store it and log it once for each condition that its row meets. So the
// calls share one set, whose element has a word with a bit for each call that has counted it.
//
// Older state has a set per call, and one task can restore partitions of both kinds. So an element
// moves to the shared set when a row next has it. Invariants:
//
//  1. A call has counted the elements of its own set, and those of the shared set that have its bit.
//  2. No element is both.
type sharedDistinct struct {
	calls   []Location
	element int             // index of the shared set
	values  []encodedValues // by call

	masks  []uint64         // by index in Input.Rows: the calls that count the row
	keys   statekey.Builder // group and value
	staged []stagedElement  // by key
	recent [1024]int32      // by hash of group and value: an index in staged, possibly of an earlier input
	asked  []int32
	found  []statestore.Slot
}

// stagedElement is a value of a group, with the calls that are to count it.
type stagedElement struct {
	hash, calls uint64
	group       statestore.Slot
}

// NewSharedDistinct returns the accumulator of the first of at most 64 calls of count_distinct, which also
// maintains the others. Input.Args has an argument for each call, and those that are not null in a row must
// be equal. Their shared set is the given table of elements, which has one word.
func NewSharedDistinct(calls []Location, element int) Accumulator {
	return &sharedDistinct{calls: calls, element: element, values: make([]encodedValues, len(calls))}
}

func (d *sharedDistinct) Add(p *Input, _ arrow.Array) error {
	d.stage(p)
	return d.upsert(p)
}

// Set implements SetCounter.
func (d *sharedDistinct) Set() int { return d.element }

// AddElements implements SetCounter.
func (d *sharedDistinct) AddElements(p *Input, elements []Element) error {
	d.keys.Reset()
	d.staged = d.staged[:0]
	for _, e := range elements {
		if bits.Len64(e.Calls) > len(d.calls) {
			return fmt.Errorf("count_distinct: an element has the bits %b, but only %d calls share its set", e.Calls, len(d.calls))
		}
		row := p.Rows[e.Row]
		d.staged = append(d.staged, stagedElement{calls: e.Calls, group: p.Slots[e.Row]})
		d.keys.Add(p.Keys.Partition[row], p.Keys.Key(row), e.Value)
	}
	return d.upsert(p)
}

// upsert inserts the staged elements, and counts each for the calls to which it is new.
func (d *sharedDistinct) upsert(p *Input) error {
	set := p.Elements[d.element]
	slots, err := d.keys.Upsert(set)
	if err != nil {
		return err
	}
	elements, groups := set.Words(), p.Table.Words()
	for k, s := range slots {
		e := &d.staged[k]
		e.calls &^= elements[s]
		elements[s] |= e.calls
		for rest := e.calls; rest != 0; rest &= rest - 1 {
			groups[e.group+d.calls[bits.TrailingZeros64(rest)].Word]++
		}
	}
	for i, call := range d.calls {
		if own := p.Elements[call.Element]; own.Partial() || own.Len() > 0 {
			if err := d.takeOver(i, own, groups); err != nil {
				return err
			}
		}
	}
	return nil
}

// stage lists the elements of p's rows. A frequent one is listed once, for the calls of all its rows.
func (d *sharedDistinct) stage(p *Input) {
	d.keys.Reset()
	d.staged = d.staged[:0]
	encoded := uint64(0) // the calls whose values are available
	for j, calls := range d.callsByRow(p) {
		if calls == 0 {
			continue
		}
		if calls&encoded == 0 {
			i := bits.TrailingZeros64(calls)
			d.values[i].of(p, p.Args[i])
			encoded |= 1 << i
		}
		row, values := p.Rows[j], &d.values[bits.TrailingZeros64(calls&encoded)]
		key := p.Keys.Key(row)
		value := values.Key(row)
		hash := values.Hash[row] + p.Keys.Hash[row]
		entry := &d.recent[hash%uint64(len(d.recent))]
		if int(*entry) < len(d.staged) {
			if e := &d.staged[*entry]; e.hash == hash && e.group == p.Slots[j] && bytes.Equal(d.keys.Key(*entry)[len(key):], value) {
				e.calls |= calls
				continue
			}
		}
		*entry, d.staged = int32(len(d.staged)), append(d.staged, stagedElement{hash, calls, p.Slots[j]})
		d.keys.Add(p.Keys.Partition[row], key, value)
	}
}

// callsByRow returns, for each of p.Rows, the calls whose arguments are not null.
func (d *sharedDistinct) callsByRow(p *Input) []uint64 {
	masks := append(d.masks[:0], make([]uint64, len(p.Rows))...)
	for i, arg := range p.Args {
		if arg.NullN() == 0 {
			for j := range masks {
				masks[j] |= 1 << i
			}
			continue
		}
		valid, offset := arg.NullBitmapBytes(), arg.Data().Offset()
		for j, row := range p.Rows { // without a branch, which a condition would make unpredictable
			at := uint(offset + int(row))
			masks[j] |= uint64(valid[at/8]>>(at%8)&1) << i
		}
	}
	d.masks = masks
	return masks
}

// takeOver removes the elements that have just got the i-th call's bit from its own set. It had counted those already.
func (d *sharedDistinct) takeOver(i int, own *statestore.Table, groups []uint64) error {
	d.asked = d.asked[:0]
	for k, e := range d.staged {
		if e.calls&(1<<i) != 0 {
			d.asked = append(d.asked, int32(k))
		}
	}
	d.found = slices.Grow(d.found[:0], len(d.asked))[:len(d.asked)]
	if err := own.Fetch((*statestore.Keys)(&d.keys.Keys), d.asked, d.found); err != nil {
		return err
	}
	for n, s := range d.found {
		if s == 0 {
			continue
		}
		groups[d.staged[d.asked[n]].group+d.calls[i].Word]--
		if err := own.Remove(s); err != nil {
			return err
		}
	}
	return nil
}

// Merge adds the counts, which is correct only for a new key.
func (d *sharedDistinct) Merge(m *Merge) error {
	for _, call := range d.calls {
		if err := (count{call.Word}).Merge(m); err != nil {
			return err
		}
	}
	return nil
}

func (d *sharedDistinct) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	count{d.calls[0].Word}.Emit(t, slots, out, fail)
}
