package aggfunc

import (
	"bytes"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// CountDistinct is the count_distinct function.
var CountDistinct = &Function{
	Name: "count_distinct",
	Doc:  "the exact number of distinct non-null values; state grows with that number",
	plan: func(arg columnar.Type) (*Plan, error) {
		if err := needsArgument("count_distinct", arg); err != nil {
			return nil, err
		}
		if arg.Nested() {
			return nil, fmt.Errorf("count_distinct does not accept %s, which is not comparable; extract a value from it first", arg.Values())
		}
		f := &Plan{
			Result:   columnar.Type{Kind: columnar.Int64},
			Counts:   true,
			Words:    1,
			Elements: true,
			New:      func(p Location) Accumulator { return &Distinct{count: count{p.Word}, location: p} },
		}
		overTable := *f
		overTable.New = func(p Location) Accumulator {
			return &tableDistinct{Multiset{Distinct: Distinct{count: count{p.Word}, location: p}}}
		}
		f.OverTable = &overTable
		return f, nil
	},
}

// Distinct implements count_distinct. A set stored as one value would be rewritten to the changelog
// for every new element, so each element is its own state key (the group's key followed by the value)
// in the group's partition and window. The group's row holds the count.
type Distinct struct {
	count    count
	location Location
	values   encodedValues
	keys     statekey.Builder // group and element
	from     []int32          // by key: its index in Input.Rows or in groups
	groups   statekey.Builder // of merged elements
	group    []byte
	fresh    []int32
}

// CountWord returns the word of a group that holds its number of elements.
func (d *Distinct) CountWord() uint32 { return d.count.word }

// Add implements Accumulator.
func (d *Distinct) Add(p *Input, arg arrow.Array) error {
	d.values.of(p, arg)
	d.Reset()
	nulls := arg.NullN() > 0
	for j, row := range p.Rows {
		if (!nulls || arg.IsValid(int(row))) && d.values.earlier(p, arg, j) < 0 {
			d.Stage(p, j, d.values.Key(row))
		}
	}
	return d.upsert(&p.Groups, p.Slots)
}

// Set implements SetCounter.
func (d *Distinct) Set() int { return d.location.Element }

// AddElements implements SetCounter.
func (d *Distinct) AddElements(p *Input, elements []Element) error {
	d.Reset()
	for _, e := range elements {
		d.Stage(p, e.Row, e.Value)
	}
	return d.upsert(&p.Groups, p.Slots)
}

// upsert inserts the staged elements and counts the new ones in their groups.
func (d *Distinct) upsert(g *Groups, slots []statestore.Slot) error {
	if _, err := d.find(g); err != nil {
		return err
	}
	w := g.Table.Words()
	for _, j := range d.fresh {
		w[slots[d.from[j]]+d.count.word]++
	}
	return nil
}

// find upserts the staged elements and returns their slots. d.fresh lists the new ones.
func (d *Distinct) find(g *Groups) (slots []statestore.Slot, err error) {
	keys, rows, slots := d.keys.Args()
	d.fresh, err = g.Elements[d.location.Element].UpsertNew(keys, rows, slots, d.fresh[:0])
	return slots, err
}

// stageAll replaces the staged elements with the non-null values of arg.
func (d *Distinct) stageAll(p *Input, arg arrow.Array) {
	d.values.of(p, arg)
	d.Reset()
	nulls := arg.NullN() > 0
	for j, row := range p.Rows {
		if !nulls || arg.IsValid(int(row)) {
			d.Stage(p, j, d.values.Key(row))
		}
	}
}

// Stage queues value as an element of the group of p.Rows[j].
func (d *Distinct) Stage(p *Input, j int, value []byte) {
	d.from = append(d.from, int32(j))
	d.keys.Add(p.Keys.Partition[p.Rows[j]], p.Keys.Key(p.Rows[j]), value)
}

// Reset discards the staged elements.
func (d *Distinct) Reset() {
	d.keys.Reset()
	d.from = d.from[:0]
}

// Merge implements Accumulator by adding the counts, which is correct only for a new key. Otherwise the
// caller must recount, or use MergeElements instead.
func (d *Distinct) Merge(m *Merge) error { return d.count.Merge(m) }

// MergeElements adds the elements in some slots of a table to g, and counts the new ones in their groups.
// It is fastest for slots in key order.
func (d *Distinct) MergeElements(g *Groups, elements *statestore.Table, slots []statestore.Slot) error {
	d.Reset()
	d.groups.Reset()
	last := int32(-1)
	for _, e := range slots {
		d.group = elements.Key(d.group[:0], e)
		d.keys.Add(elements.Partition(e), d.group, nil)
		if last < 0 || !bytes.HasPrefix(d.group, d.groups.Key(last)) { // no key is the prefix of another
			d.groups.Add(elements.Partition(e), d.group[:columnar.KeyLen(d.group, d.location.Key)], nil)
			last++
		}
		d.from = append(d.from, last)
	}
	groups, err := d.groups.Upsert(g.Table)
	if err != nil {
		return err
	}
	return d.upsert(g, groups)
}

// Emit implements Accumulator.
func (d *Distinct) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	d.count.Emit(t, slots, out, fail)
}
