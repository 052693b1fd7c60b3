package aggregate

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// paneMerge computes a hopping window from its panes one range of keys at a time. It reads a pane once
// per window that contains it, but needs neither whole tables nor memory that grows with them.
type paneMerge struct {
	windowState
	distinct []*aggfunc.Distinct
	others   []aggfunc.Accumulator // the other accumulators; see splitDistinct
	view     *statestore.View
	scratch  *statestore.View
	merged   windowTables // the current range, under label 0

	groups, elements rangeReader
	pairs            aggfunc.Merge
	sorter           statestore.Sorter
	key              []byte
}

// windowPart is one input of the merge: a pane, or a window's own table in hopping.wholeWindows.
type windowPart struct {
	tables *windowTables
	label  int64
	skip   func(partition int32) bool // nil if all partitions count
}

func newPaneMerge(v *statestore.View, state windowState) (*paneMerge, error) {
	m := &paneMerge{windowState: state, view: v, scratch: v.Scratch()}
	m.distinct, m.others = splitDistinct(m.accs)
	return m, m.merged.open(m.scratch.Tables, rowSpace, m.compute)
}

// pages returns the groups of the window that consists of parts.
func (m *paneMerge) pages(label int64, parts []windowPart) pager {
	return func(from []byte, visit visitor) error {
		m.groups.open(from, nil)
		for _, p := range parts {
			m.groups.add(p.tables.rows.Lookup(p.label), p.skip)
		}
		for !m.groups.done {
			m.merged.drop(0)
			page := m.merged.rows.At(0)
			if err := m.groups.next(m.mergeGroups); err != nil {
				return err
			}
			for slots := m.sorter.Sort(page); len(slots) > 0; {
				counted, err := m.count(label, parts, page, slots)
				if err != nil {
					return err
				}
				if err := visit(page, counted); err != nil {
					return err
				}
				slots = slots[len(counted):]
			}
		}
		return nil
	}
}

func (m *paneMerge) mergeGroups(t *statestore.Table, slots []statestore.Slot) error {
	p := &m.pairs
	p.Into.Table = m.merged.rows.At(0)
	p.From.Table = t
	p.Src = slots
	if err := p.Locate(); err != nil {
		return err
	}
	return m.compute.merge(m.others, p)
}

// count sets the distinct counts of the groups in slots, and returns the groups that it has finished. A page of groups
// can have any number of elements. So if the epoch fills up, count returns only the first groups, or pauses within the
// first group.
func (m *paneMerge) count(label int64, parts []windowPart, page *statestore.Table, slots []statestore.Slot) ([]statestore.Slot, error) {
	if len(m.distinct) == 0 {
		return slots, nil
	}
	first, from, err := m.resume(label, page, slots[0])
	if err != nil {
		return nil, err
	}
	if from != nil {
		slots = slots[:1]
	}
	for i := first; i < len(m.distinct); i, from = i+1, nil {
		if from == nil {
			from = page.Key(nil, slots[0])
			for _, s := range slots {
				page.Words()[s+m.distinct[i].CountWord()] = 0
			}
		}
		m.elements.open(from, statestore.AfterPrefix(page.Key(nil, slots[len(slots)-1])))
		for _, p := range parts {
			m.elements.add(p.tables.elements[i].Lookup(p.label), p.skip)
		}
		if err := m.countElements(i); err != nil {
			return nil, err
		}
		if m.elements.done {
			continue
		}
		group := m.elements.from[:columnar.KeyLen(m.elements.from, m.compute.key)]
		n := countBefore(page, slots, group, &m.key)
		if n == 0 {
			return nil, m.pause(label, page, slots[0], i)
		}
		slots = slots[:n]
	}
	return slots, nil
}

// countElements counts the elements of the i-th function in their groups, until the epoch is full.
func (m *paneMerge) countElements(i int) error {
	for {
		m.merged.elements[i].Drop(0)
		m.merged.at(0, &m.pairs.Into)
		err := m.elements.next(func(t *statestore.Table, slots []statestore.Slot) error {
			return m.distinct[i].MergeElements(&m.pairs.Into, t, slots)
		})
		if err != nil || m.elements.done || m.view.EpochFull() {
			return err
		}
	}
}

// countingSpace is the state namespace of groups whose count has paused. A key is the window's label and the
// group's key. A value is the index of a function (1 byte), the counts up to and including its own (8 bytes
// each), and the key of its next element. Without the entry, the count starts over.
const countingSpace = closingSpace + 1

// pause stores how far the i-th function has counted a group, and returns operators.ErrUnfinished.
func (m *paneMerge) pause(label int64, page *statestore.Table, s statestore.Slot, i int) error {
	value := []byte{byte(i)}
	for _, d := range m.distinct[:i+1] {
		value = binary.BigEndian.AppendUint64(value, page.Words()[s+d.CountWord()])
	}
	if err := m.view.Put(page.Partition(s), countingSpace, page.Key(bookmarkKey(label), s), append(value, m.elements.from...)); err != nil {
		return err
	}
	return m.closing.pause(label, bookmark{key: page.Key(nil, s)})
}

// resume restores the counts that pause has stored for a group. It returns the function and the element
// to continue with, or nil for a new count.
func (m *paneMerge) resume(label int64, page *statestore.Table, s statestore.Slot) (i int, from []byte, err error) {
	key := page.Key(bookmarkKey(label), s)
	value, err := m.view.Get(page.Partition(s), countingSpace, key)
	if len(value) == 0 {
		return 0, nil, err
	}
	if i = int(value[0]); i >= len(m.distinct) || len(value) <= 1+8*(i+1) {
		return 0, nil, fmt.Errorf("aggregate: the paused count %x of a window is malformed", key)
	}
	for j, d := range m.distinct[:i+1] {
		page.Words()[s+d.CountWord()] = binary.BigEndian.Uint64(value[1+8*j:])
	}
	return i, bytes.Clone(value[1+8*(i+1):]), m.view.Delete(page.Partition(s), countingSpace, key)
}
