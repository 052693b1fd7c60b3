package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

var collectDistinctFunction = &Function{
	Name:       "collect_distinct",
	Doc:        "a list of the distinct non-null values in ascending order, with the limit of `collect`",
	plan:       func(arg columnar.Type) (*Plan, error) { return planCollectDistinct(arg, false) },
	planObject: func(box columnar.Type) (*Plan, error) { return planCollectDistinct(box, true) },
}

func planCollectDistinct(arg columnar.Type, boxed bool) (*Plan, error) {
	if err := needsArgument("collect_distinct", arg); err != nil {
		return nil, err
	}
	form := newListForm(arg, boxed)
	return &Plan{
		Result: form.result, Words: 1, Blobs: 1, MayFail: true, KeepsValues: true,
		OverTable: planTableList(form, true),
		New:       func(p Location) Accumulator { return &collectedSet{valueList: form.at(p)} },
	}, nil
}

// collectedSet is collect_distinct. Keeping its values sorted would move half of them for each row. So it
// appends until the blob is full, then sorts, drops the duplicates, and leaves room for half as many again.
//
// A set only grows, so one that overflows does so for any order of rows.
type collectedSet struct {
	valueList
	all, kept []byte // scratch
}

// minSetRoom keeps a small set from being sorted for every row.
const minSetRoom = 64

func (c *collectedSet) Add(p *Input, arg arrow.Array) error {
	c.values.of(p, arg)
	for j, row := range p.Rows {
		if arg.IsNull(int(row)) || c.values.earlier(p, arg, j) >= 0 {
			continue
		}
		if err := c.add(p.Table, p.Slots[j], c.values.value(row)); err != nil {
			return err
		}
	}
	return nil
}

func (c *collectedSet) add(t *statestore.Table, s statestore.Slot, values []byte) error {
	used := t.Words()[s+c.size]
	if used == overflowed {
		return nil
	}
	if int(used)+len(values) <= len(t.Blob(s, c.blob)) {
		b, err := t.MutBlob(s, c.blob)
		if err == nil {
			t.Words()[s+c.size] += uint64(copy(b[used:], values))
		}
		return err
	}
	c.all, c.kept = append(append(c.all[:0], t.Blob(s, c.blob)[:used]...), values...), c.kept[:0]
	for _, value := range c.distinct(c.all) {
		c.kept = append(c.kept, value...)
	}
	size := len(c.kept)
	if size > maxCollected {
		return c.overflow(t, s)
	}
	t.Words()[s+c.size] = uint64(size)
	c.kept = append(c.kept, make([]byte, max(size/2, minSetRoom))...)
	return t.SetBlob(s, c.blob, c.kept)
}

func (c *collectedSet) Merge(m *Merge) (err error) {
	from := m.From.Table
	for i := 0; i < len(m.Src) && err == nil; i++ {
		if size := from.Words()[m.Src[i]+c.size]; size == overflowed {
			err = c.overflow(m.Into.Table, m.Dst[i])
		} else if size > 0 {
			err = c.add(m.Into.Table, m.Dst[i], from.Blob(m.Src[i], c.blob)[:size])
		}
	}
	return err
}

func (c *collectedSet) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	c.emit(t, slots, out, fail, c.distinct)
}
