package aggfunc

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// PlanPrevious plans the value of the n-th row before the last. Unlike other functions it depends on the
// order of Add, and takes nulls for values. If it is conditional, only rows count whose Input.By is not null.
func PlanPrevious(arg columnar.Type, n int, conditional bool) *Plan {
	arg.Nullable = true
	return &Plan{Result: arg, Words: 1, Blobs: 1, MayFail: true, New: func(l Location) Accumulator {
		return &previous{word: l.Word, blob: l.Blob, n: n, conditional: conditional, values: columnar.NewBuffer(arg, 0)}
	}}
}

// previous keeps the values of a group's last n+1 rows that count.
//
// State: a word with twice their number, plus one if the very last row is among them; and a blob with
// each, oldest first, as its length (uvarint) and columnar.Buffer.Encode.
type previous struct {
	word        uint32
	blob, n     int
	conditional bool

	values      *columnar.Buffer
	value, list []byte
}

func (c *previous) Add(p *Input, arg arrow.Array) error {
	c.values.Reset(c.values.Type)
	c.values.Gather(arg, p.Rows)
	for j, s := range p.Slots {
		w := &p.Table.Words()[s+c.word]
		if c.conditional && p.By.IsNull(int(p.Rows[j])) {
			*w &^= 1
			continue
		}
		kept, older := int(*w>>1), p.Table.Blob(s, c.blob)
		if kept > c.n {
			_, older = cutValue(older)
			kept--
		}
		*w = uint64(kept+1)<<1 | 1
		c.value = c.values.Encode(c.value[:0], []int32{int32(j)})
		c.list = append(binary.AppendUvarint(append(c.list[:0], older...), uint64(len(c.value))), c.value...)
		if err := c.store(p.Table, s); err != nil {
			return err
		}
	}
	return nil
}

// store writes c.list, in place if its length has not changed.
func (c *previous) store(t *statestore.Table, s statestore.Slot) error {
	if len(t.Blob(s, c.blob)) != len(c.list) {
		return t.SetBlob(s, c.blob, c.list)
	}
	b, err := t.MutBlob(s, c.blob)
	copy(b, c.list)
	return err
}

// cutValue splits the first value off a list.
func cutValue(list []byte) (value, rest []byte) {
	size, width := binary.Uvarint(list)
	return list[width:][:size], list[width:][size:]
}

// Merge has nothing to do: only trailing windows merge, whose Tracker has emptied the groups.
func (*previous) Merge(*Merge) error { return nil }

func (c *previous) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	for j, s := range slots {
		w := t.Words()[s+c.word]
		var value []byte
		for rest, skip := t.Blob(s, c.blob), int(w>>1)-int(w&1)-c.n; skip >= 0; skip-- {
			value, rest = cutValue(rest)
		}
		if err := AppendEncoded(out, value); err != nil {
			fail(j, err)
		}
	}
}

// AppendEncoded appends one value that columnar.Buffer.Encode wrote. It appends null for nil, and if it fails.
func AppendEncoded(out *columnar.Buffer, value []byte) (err error) {
	n := out.Len()
	if value != nil {
		if _, err = out.Decode(value, 1); err == nil {
			return nil
		}
		out.Truncate(n)
	}
	out.AppendNull()
	return err
}

// Track implements Tracked.
func (c *previous) Track(m TrackerMemory) Tracker {
	return &trailingPrevious{previous: c, view: m.View}
}

// trailingPrevious links the rows of a window that count. A key's state is the last of them, or 0.
type trailingPrevious struct {
	*previous
	view *statestore.View
	rows []linkedValue
	// counted is set if the row that entered last counts. Emit is about that row's window.
	counted bool
}

type linkedValue struct {
	value         []byte // empty if the row does not count
	before, after int32
}

const linkedValueBytes = 32

func (t *trailingPrevious) Take(row int32, r *TrackedRow) error {
	if err := growTo(&t.rows, row, linkedValueBytes, t.view); err != nil {
		return err
	}
	memory, list := t.rows[row].value[:0], r.Table.Blob(r.Partial, t.blob)
	t.rows[row] = linkedValue{value: memory}
	if len(list) == 0 {
		return nil
	}
	value, _ := cutValue(list)
	t.rows[row].value = append(memory, value...)
	if err := t.view.Charge(int64(cap(t.rows[row].value) - cap(memory))); err != nil {
		return err
	}
	r.Table.Words()[r.Partial+t.word] = 0
	return r.Table.SetBlob(r.Partial, t.blob, nil)
}

func (t *trailingPrevious) Enter(last *uint64, row int32) {
	if t.counted = len(t.rows[row].value) > 0; !t.counted {
		return
	}
	if *last != 0 {
		t.rows[row].before, t.rows[*last].after = int32(*last), row
	}
	*last = uint64(row)
}

func (t *trailingPrevious) Leave(last *uint64, row int32) error {
	if after := t.rows[row].after; after != 0 {
		t.rows[after].before = 0
	} else if *last == uint64(row) {
		*last = 0
	}
	return nil
}

func (t *trailingPrevious) Emit(_ Accumulator, last uint64, out *columnar.Buffer) {
	row, steps := int32(last), t.n
	if !t.counted {
		steps--
	}
	for ; steps > 0 && row != 0; steps-- {
		row = t.rows[row].before
	}
	_ = AppendEncoded(out, t.rows[row].value) // Add has encoded it; row 0 has no value
}
