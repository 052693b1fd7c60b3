package builtin

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

var distinctFunction = &function{
	name: "count_distinct",
	doc:  "the exact number of different values that are not null; state grows with that number",
	plan: func(arg columnar.Type) (*formula, error) {
		if err := needsArgument("count_distinct", arg); err != nil {
			return nil, err
		}
		if arg.Nested() {
			return nil, fmt.Errorf("count_distinct is not of %s, which has no form in which equal values are equal; take a value out of it first", arg.Values())
		}
		f := &formula{
			result:   columnar.Type{Kind: columnar.Int64},
			counts:   true,
			words:    1,
			elements: true,
			make:     func(p place) accumulator { return &distinct{count: count{p.word}, place: p} },
		}
		overTable := *f
		overTable.make = func(p place) accumulator {
			return &keptDistinct{kept{distinct: distinct{count: count{p.word}, place: p}}}
		}
		f.overTable = &overTable
		return f, nil
	},
}

// distinct is count_distinct. A set as a value would be written to the changelog
// whole for every new element, so each element is a key of its own, without a value:
// the group's key followed by the element's, in the partition and window of the group.
// The row of the group keeps the number of them.
type distinct struct {
	count    count
	place    place
	encoder  columnar.KeyEncoder
	elements columnar.Keys
	keys     statekey.Builder // group and element
	from     []int32          // of each key, the index into the part's rows
	slots    []statestore.Slot
	at       []int32 // by slot of a group that is merged, its index
	group    []byte
	fresh    []int32
	cols     [1]arrow.Array
	selected columnar.Batch
}

// countWord returns the word of a group that holds its number of elements.
func (d *distinct) countWord() uint32 { return d.count.word }

func (d *distinct) add(p *part, arg arrow.Array) error {
	d.join(p, arg)
	return d.upsert(&p.groups, p.slots)
}

// upsert takes the keys in d.keys as elements of the slots that d.from names, and counts
// the new ones.
func (d *distinct) upsert(g *groups, slots []statestore.Slot) error {
	if _, err := d.find(g); err != nil {
		return err
	}
	w := g.table.Words()
	for _, j := range d.fresh {
		w[slots[d.from[j]]+d.count.word]++
	}
	return nil
}

// find is the slots of the elements whose keys are in d.keys. Those of new ones are in d.fresh.
func (d *distinct) find(g *groups) (slots []statestore.Slot, err error) {
	keys, rows, slots := d.keys.Args()
	d.fresh, err = g.elements[d.place.element].UpsertNew(keys, rows, slots, d.fresh[:0])
	return slots, err
}

// join makes the keys of the elements that are not null, and notes in from which row
// of the part each is.
func (d *distinct) join(p *part, arg arrow.Array) {
	d.cols[0] = arg
	d.selected = columnar.Batch{Cols: d.cols[:], Rows: arg.Len(), Sel: p.rows}
	d.encoder.Encode(&d.selected, []int{0}, 1, &d.elements)
	d.reset()
	nulls := arg.NullN() > 0
	for j, row := range p.rows {
		if !nulls || arg.IsValid(int(row)) {
			d.element(p, j, d.elements.Key(row))
		}
	}
}

// element makes the key of an element of the j-th row of a part.
func (d *distinct) element(p *part, j int, value []byte) {
	d.from = append(d.from, int32(j))
	d.keys.Add(p.keys.Partition[p.rows[j]], p.keys.Key(p.rows[j]), value)
}

func (d *distinct) reset() {
	d.keys.Reset()
	d.from = d.from[:0]
}

// merge finds the elements of the groups by their keys, which begin with the group's.
func (d *distinct) merge(m *merging) error {
	if len(m.from.elements) == 0 {
		return d.count.merge(m) // into a new key it is right; else see slidingElements
	}
	d.reset()
	elements := m.from.elements[d.place.element]
	if m.some {
		for i, s := range m.src {
			d.group = m.from.table.Key(d.group[:0], s)
			d.slots = elements.Under(m.from.table.Partition(s), d.group, d.slots[:0])
			for _, e := range d.slots {
				d.take(elements, e, int32(i))
			}
		}
		return d.upsert(&m.into, m.dst)
	}
	d.at = append(d.at[:0], make([]int32, len(m.from.table.Words()))...)
	for i, s := range m.src {
		d.at[s] = int32(i)
	}
	d.slots = elements.Slots(d.slots[:0])
	for _, e := range d.slots {
		d.group = elements.Key(d.group[:0], e)
		group, _ := m.from.table.Find(elements.Partition(e), d.group[:columnar.KeyLen(d.group, d.place.key)])
		d.take(elements, e, d.at[group])
	}
	return d.upsert(&m.into, m.dst)
}

// take makes an element one of the i-th key of a merge.
func (d *distinct) take(elements *statestore.Table, e statestore.Slot, i int32) {
	d.from = append(d.from, i)
	d.group = elements.Key(d.group[:0], e)
	d.keys.Add(elements.Partition(e), d.group, nil)
}

func (d *distinct) emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	d.count.emit(t, slots, out, fail)
}
