package expr

import (
	"encoding/binary"
	"maps"
	"math/bits"
	"slices"
)

// bloom is a Bloom filter with one hash. It rules out most values in a tenth of the time that a map takes.
type bloom struct {
	words []uint64
	shift uint
}

// newBloom returns an empty filter of which so many values set one bit in 128 at most.
func newBloom(values int) bloom {
	size := bits.Len(uint(values)) + 7
	return bloom{words: make([]uint64, 1<<(size-6)), shift: uint(64 - size)}
}

func (b bloom) place(v uint64) uint64 { return v * 0x9e3779b97f4a7c15 >> (b.shift & 63) }

func (b bloom) add(v uint64) {
	at := b.place(v)
	b.words[at>>6] |= 1 << (at & 63)
}

// mayHave returns 0 if v was not added.
func (b bloom) mayHave(v uint64) int {
	at := b.place(v)
	return int(b.words[at>>6] >> (at & 63) & 1)
}

// inSet is membership in a long list of constants: whole numbers, times or text.
type inSet struct {
	base
	arg   node
	ints  map[int64]struct{} // nil for text
	texts map[string]struct{}
	bloom bloom

	sorted []int64 // ints, for Foresee
}

func newInSet(arg node, ints map[int64]struct{}, texts map[string]struct{}, from, to int) *inSet {
	n := &inSet{base: newBase(typ{kBool, arg.info().t.null}, from, to, costCall, arg), arg: arg, texts: texts}
	if len(ints) > 0 {
		n.ints, n.sorted = ints, slices.Sorted(maps.Keys(ints))
	}
	n.bloom = newBloom(len(ints) + len(texts))
	for v := range ints {
		n.bloom.add(uint64(v))
	}
	for text := range texts {
		n.bloom.add(ending([]byte(text), 0, int32(len(text))))
	}
	return n
}

// ending returns the last eight bytes of data[from:to], where keys usually differ.
func ending(data []byte, from, to int32) uint64 {
	if to < 8 {
		return headAt(data[:to], from)
	}
	return binary.LittleEndian.Uint64(data[to-8:]) >> uint(8*max(8-(to-from), 0))
}

func (n *inSet) holds(v value) (in bool) {
	if n.ints != nil {
		_, in = n.ints[v.i]
	} else {
		_, in = n.texts[v.s]
	}
	return in
}

func (n *inSet) row(e *Eval, i int32) (value, *Fault) {
	v, fault := n.arg.row(e, i)
	if fault != nil || v.null {
		return nullValue, fault
	}
	return boolValue(n.holds(v)), nil
}

func (n *inSet) columns(e *Eval, sel []int32) vec {
	a := n.arg.columns(e, sel)
	out := e.newVec(laneTri)
	for _, i := range e.rows(sel) {
		out.tri[i] = triFalse
	}
	members := n.members(e, &a, sel)
	for _, i := range members {
		out.tri[i] = triTrue
	}
	toPool(&e.sels, members)
	e.nullTri(&out, &a)
	e.release(&a)
	return out
}

func (n *inSet) filter(e *Eval, sel []int32) []int32 {
	a := n.arg.columns(e, sel)
	members := n.members(e, &a, sel)
	e.release(&a)
	return members
}

// members returns the rows of sel whose value is in the set, in a slice from e.sels.
func (n *inSet) members(e *Eval, a *vec, sel []int32) []int32 {
	rows := e.rows(sel)
	out := fromPool(&e.sels, len(rows)+1)
	k := 0
	for _, i := range dropNulls(out[:n.candidates(out, a, rows)], a) {
		out[k] = i
		k += b2i(n.holds(a.scalarAt(i)))
	}
	return out[:k]
}

// candidates writes the rows that the Bloom filter does not rule out, and returns their number.
func (n *inSet) candidates(out []int32, a *vec, rows []int32) (k int) {
	filter, ints := n.bloom, a.ints
	off, data := a.off, a.data
	switch {
	case a.mask == 0 || n.ints == nil && off == nil:
		return copy(out, rows)
	case n.ints != nil:
		for _, i := range rows {
			out[k] = i
			k += filter.mayHave(uint64(ints[i]))
		}
	default:
		for _, i := range rows {
			out[k] = i
			k += filter.mayHave(ending(data, off[i], off[i+1]))
		}
	}
	return k
}
