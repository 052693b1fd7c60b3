package aggfunc

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Collect is the collect function.
var Collect = &Function{
	Name: "collect",
	Doc: "a list of the non-null values, ordered by event time, source partition and offset; over a table, by value. A list " +
		"over 8 MiB (250,000 numbers) sends the result to the `errors` side output",
	plan:       func(arg columnar.Type) (*Plan, error) { return planCollect(arg, false) },
	planObject: func(box columnar.Type) (*Plan, error) { return planCollect(box, true) },
}

func planCollect(arg columnar.Type, boxed bool) (*Plan, error) {
	if err := needsArgument("collect", arg); err != nil {
		return nil, err
	}
	form := newListForm(arg, boxed)
	return &Plan{
		Result: form.result, Words: 1, Blobs: 1, MayFail: true, Positions: true, KeepsValues: true,
		OverTable: planTableList(form, false),
		New: func(p Location) Accumulator {
			c := &collected{valueList: form.at(p)}
			c.values.unhashed = true
			return c
		},
	}, nil
}

// collected stores a group's values, each prefixed with its event time, source, partition and offset.
// State: the total size, and the entries in any order. Above maxCollected the entries are dropped but
// the size keeps growing, so that overflow does not depend on row order.
type collected struct {
	valueList
	entry []byte
	first *firstEntry // nil unless the call is a FirstExcerpt
}

const entryHeader = 8 * rankWords

func (c *collected) Add(p *Input, arg arrow.Array) error {
	c.values.of(p, arg)
	pos := p.Batch.Pos
	origins := pos.Origins()
	if c.first != nil {
		c.first.findBeaten(p, arg, &c.values)
	}
	for j, s := range p.Slots {
		row := p.Rows[j]
		if c.first != nil && c.first.beaten[j] || arg.IsNull(int(row)) {
			continue
		}
		offset := uint64(0)
		if pos != nil {
			offset = uint64(pos.Offset[row])
		}
		c.entry = binary.BigEndian.AppendUint64(c.entry[:0], p.timeRank(row))
		c.entry = binary.BigEndian.AppendUint64(c.entry, origins.At(row).Rank())
		c.entry = append(binary.BigEndian.AppendUint64(c.entry, offset), c.values.value(row)...)
		if err := c.addEntries(p.Table, s, c.entry, uint64(len(c.entry))); err != nil {
			return err
		}
	}
	return nil
}

// addEntries appends entries of the given size. They are nil if their list has overflowed.
func (c *collected) addEntries(t *statestore.Table, s statestore.Slot, entries []byte, size uint64) error {
	used := t.Words()[s+c.size]
	if c.first != nil && max(used, size) <= maxCollected {
		return c.keepFirst(t, s, entries)
	}
	t.Words()[s+c.size] = used + size
	if used+size > maxCollected {
		return t.SetBlob(s, c.blob, nil)
	}
	b := t.Blob(s, c.blob)
	var err error
	if need := int(used + size); need > len(b) {
		b, err = t.GrowBlob(s, c.blob, min(max(need, 2*len(b)), maxCollected))
	} else {
		b, err = t.MutBlob(s, c.blob)
	}
	if err == nil {
		copy(b[used:], entries)
	}
	return err
}

// entries returns a group's entries, or nil if it is empty or has overflowed.
func (c *collected) entries(t *statestore.Table, s statestore.Slot) []byte {
	if size := t.Words()[s+c.size]; size <= maxCollected {
		return t.Blob(s, c.blob)[:size]
	}
	return nil
}

func (c *collected) Merge(m *Merge) error {
	for i, s := range m.Src {
		size := m.From.Table.Words()[s+c.size]
		if size == 0 {
			continue
		}
		if err := c.addEntries(m.Into.Table, m.Dst[i], c.entries(m.From.Table, s), size); err != nil {
			return err
		}
	}
	return nil
}

func (c *collected) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	c.emit(t, slots, out, fail, func(entries []byte) [][]byte {
		sorted := c.split(entries, entryHeader)
		slices.SortFunc(sorted, bytes.Compare)
		for i, entry := range sorted {
			sorted[i] = entry[entryHeader:]
		}
		return sorted
	})
}
