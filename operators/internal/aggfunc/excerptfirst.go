package aggfunc

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// memberOrder sorts encoded objects by some of their members.
type memberOrder struct {
	kinds []columnar.Kind // of all members
	keys  []memberKey
}

// A memberKey is one step of a memberOrder. Nulls come last in both directions, as in sortBy.
type memberKey struct {
	column   int
	desc     bool
	onlyNull bool // nulls come first, and all other values tie
}

// newMemberOrder returns the order that the arguments of a FirstExcerpt describe, if the objects have such members.
func newMemberOrder(columns []columnar.Column, args []string) (o memberOrder, ok bool) {
	for _, c := range columns {
		o.kinds = append(o.kinds, c.Type.Kind)
	}
	for _, arg := range args {
		name, direction, _ := strings.Cut(arg, ":")
		at := slices.IndexFunc(columns, func(c columnar.Column) bool { return c.Name == name })
		if at < 0 || columns[at].Type.Nested() {
			return o, false
		}
		o.keys = append(o.keys, memberKey{column: at, desc: direction == "desc", onlyNull: direction == "null"})
	}
	return o, columns[0].Name != ""
}

// rank appends bytes that sort as the object does.
func (o memberOrder) rank(dst, object []byte, _ int64) []byte {
	var member []byte
	for k, key := range o.keys {
		if k == 0 || key.column != o.keys[k-1].column {
			member = object[columnar.KeyLen(object, o.kinds[:key.column]):]
			member = member[:columnar.KeyLen(member, o.kinds[key.column:][:1])]
		}
		switch {
		case key.onlyNull:
			dst = append(dst, member[0])
		case len(member) == 1:
			dst = append(dst, 1)
		default:
			dst = appendDirected(append(dst, 0), member[1:], key.desc)
		}
	}
	return dst
}

// appendDirected appends an encoded value, inverted if desc is set.
func appendDirected(dst, value []byte, desc bool) []byte {
	if desc && len(value) == 8 {
		return binary.BigEndian.AppendUint64(dst, ^binary.BigEndian.Uint64(value))
	}
	dst = append(dst, value...)
	for i := len(dst) - len(value); desc && i < len(dst); i++ {
		dst[i] = ^dst[i]
	}
	return dst
}

// planFirstCollected plans a FirstExcerpt over a stream: a collect that drops all entries but the first.
func planFirstCollected(whole *Plan, order memberOrder) *Plan {
	plan := *whole
	plan.KeepsValues = false
	plan.New = func(p Location) Accumulator {
		c := whole.New(p).(*collected)
		c.first = &firstEntry{order: order}
		return c
	}
	return &plan
}

// firstEntry finds the first of some entries of collect. Of equal objects, that is the earliest.
type firstEntry struct {
	order      memberOrder
	entry      []byte // the first so far
	best, rank []byte

	beaten  []bool      // by index in Input.Rows
	leaders [256]leader // by a hash of the group's slot
}

// A leader is the row of an input that has the least rank in its group so far.
type leader struct {
	row  int // its index in Input.Rows
	rank []byte
}

// findBeaten marks rows of p that are known to rank after another row of their group, so that they need not touch state.
func (f *firstEntry) findBeaten(p *Input, arg arrow.Array, values *encodedValues) {
	f.beaten = append(f.beaten[:0], make([]bool, len(p.Rows))...)
	var led [len(f.leaders)]bool
	nulls := arg.NullN() > 0
	for j, s := range p.Slots {
		if nulls && arg.IsNull(int(p.Rows[j])) {
			continue
		}
		f.rank = f.order.rank(f.rank[:0], values.value(p.Rows[j]), 0)
		at := uint32(s) * 0x9e3779b9 >> 24
		l := &f.leaders[at]
		if led[at] && p.Slots[l.row] == s {
			order := bytes.Compare(f.rank, l.rank)
			f.beaten[j], f.beaten[l.row] = order > 0, order < 0
			if order > 0 {
				continue
			}
		}
		led[at], l.row = true, j
		l.rank, f.rank = f.rank, l.rank
	}
}

// keepFirst replaces a group's entries with the first of them and of the added ones.
func (c *collected) keepFirst(t *statestore.Table, s statestore.Slot, added []byte) error {
	f, stored := c.first, c.entries(t, s)
	f.entry = nil
	for _, entries := range [][]byte{stored, added} {
		for _, entry := range c.split(entries, entryHeader) {
			f.rank = f.order.rank(f.rank[:0], entry[entryHeader:], 0)
			if order := bytes.Compare(f.rank, f.best); f.entry == nil || order < 0 || order == 0 && bytes.Compare(entry, f.entry) < 0 {
				f.entry = entry
				f.best, f.rank = f.rank, f.best
			}
		}
	}
	if bytes.Equal(f.entry, stored) {
		return nil
	}
	f.best = append(f.best[:0], f.entry...) // the entry can lie in the blob
	return c.set(t, s, f.best)
}

// rankedTag begins the elements of a rankedPicker. No value begins with it.
const rankedTag = 2

// rankedPicker picks the value of a table's group that has the least rank, and of several the least. Any value can
// leave, so it keeps a second element for each: rankedTag, the rank, the value and the value's length in four bytes.
type rankedPicker struct {
	*excerpted
	rank         func(dst, value []byte, rows int64) []byte
	byRows       bool // the rank depends on the number of rows
	gone, added  statekey.Builder
	owner, entry []byte
}

func newRankedPicker(k *excerpted, rank func(dst, value []byte, rows int64) []byte, byRows bool) *rankedPicker {
	r := &rankedPicker{excerpted: k, rank: rank, byRows: byRows}
	r.reset()
	return r
}

func (r *rankedPicker) reset() {
	r.gone.Reset()
	r.added.Reset()
}

func (r *rankedPicker) change(g *Groups, group statestore.Slot, value []byte, was, is int64) error {
	if r.byRows || (was > 0) != (is > 0) {
		r.stage(&r.gone, g, group, value, was)
		r.stage(&r.added, g, group, value, is)
	}
	return nil
}

func (r *rankedPicker) stage(keys *statekey.Builder, g *Groups, group statestore.Slot, value []byte, rows int64) {
	if rows <= 0 {
		return
	}
	r.owner = g.Table.Key(r.owner[:0], group)
	r.entry = append(r.rank(append(r.entry[:0], rankedTag), value, rows), value...)
	r.entry = binary.BigEndian.AppendUint32(r.entry, uint32(len(value)))
	keys.Add(g.Table.Partition(group), r.owner, r.entry)
}

func (r *rankedPicker) settle(g *Groups, groups []statestore.Slot) error {
	defer r.reset()
	elements := g.Elements[r.location.Element]
	gone, err := r.gone.Upsert(elements)
	for i := 0; i < len(gone) && err == nil; i++ {
		err = elements.Remove(gone[i])
	}
	if err == nil {
		_, err = r.added.Upsert(elements)
	}
	for i := 0; i < len(groups) && err == nil; i++ {
		err = r.pickFirst(g, groups[i])
	}
	return err
}

func (r *rankedPicker) pickFirst(g *Groups, group statestore.Slot) error {
	entry, err := r.first(g, group, []byte{rankedTag})
	if err != nil {
		return err
	}
	end := len(entry) - 4
	if entry != nil {
		entry = entry[end-int(binary.BigEndian.Uint32(entry[end:])) : end]
	}
	return r.pick(g.Table, group, entry)
}
