package aggfunc

import (
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/statestore"
)

// floatSum is an exact sum of float64 values: in any order, the result is the true sum rounded once.
//
// Floating-point addition depends on order. A fixed-point number wide enough for every float64 does
// not, but takes 34 words per key. Real columns span few orders of magnitude, so a 192-bit window of
// that number suffices, positioned by the first value with 64 spare bits below it and 74 above. A
// value outside the window moves the sum into the wide number (the spill, a blob that most keys never
// have) and repositions the window. Both are exact, so it does not matter when that happens.
//
// State: four words and a blob.
//
//	control   bits 0-15: place + 1, where 2^(place-1074) is the lowest bit of the window; 0 = no window yet
//	          bit 16: a NaN was seen, 17: +Inf, 18: -Inf
//	low, middle, high   the window, two's complement
//	blob      absent, or the spill: 34 words little endian, two's complement, lowest bit 2^-1074
//
// Any NaN, or infinities of both signs, give NaN; one infinity gives itself. A sum of zeros or an
// exact cancellation is +0. A finite sum beyond the largest float64 rounds to an infinity.
type floatSum struct {
	word uint32
	blob int
}

const (
	floatSumWords = 4

	placeMask  = 1<<16 - 1
	seenNaN    = 1 << 16
	seenPlus   = 1 << 17
	seenMinus  = 1 << 18
	seenAny    = seenNaN | seenPlus | seenMinus
	belowFirst = 64  // bits of the window below the first value
	maxShift   = 137 // beyond it a value would reach the window's top

	// spillWords hold 2^-1074 to 2^1024, 63 bits of carry and a sign.
	spillWords = 34
	spillSize  = 8 * spillWords

	lowestExponent = -1074
)

func (c floatSum) add(p *Input, arg arrow.Array) error {
	values := arg.(*array.Float64).Float64Values()
	nulls := arg.NullN() > 0
	if p.Retract {
		for j, s := range p.Slots {
			if row := p.Rows[j]; !nulls || arg.IsValid(int(row)) {
				if err := c.addValue(p.Table, s, -values[row]); err != nil {
					return err
				}
			}
		}
		return nil
	}
	w := p.Table.Words()
	for j, s := range p.Slots {
		row := p.Rows[j]
		if nulls && arg.IsNull(int(row)) {
			continue
		}
		cell := w[s+c.word : s+c.word+floatSumWords : s+c.word+floatSumWords]
		if !addFast(cell, values[row]) {
			if err := c.addSlow(p.Table, s, values[row]); err != nil {
				return err
			}
		}
	}
	return nil
}

// addValue adds one value.
func (c floatSum) addValue(t *statestore.Table, s statestore.Slot, v float64) error {
	if addFast(t.Words()[s+c.word:][:floatSumWords], v) {
		return nil
	}
	return c.addSlow(t, s, v)
}

// decompose returns a finite value as mantissa * 2^(position-1074).
func decompose(v float64) (mantissa uint64, position int) {
	u := math.Float64bits(v)
	exponent := int(u >> 52 & 0x7ff)
	mantissa = u & (1<<52 - 1)
	if exponent == 0 {
		return mantissa, 0
	}
	return mantissa | 1<<52, exponent - 1
}

// addFast adds v if it fits into the window and the window is less than half full.
// Otherwise it changes nothing and returns false.
func addFast(cell []uint64, v float64) bool {
	u := math.Float64bits(v)
	exponent := int(u >> 52 & 0x7ff)
	shift := exponent - int(cell[0]&placeMask) // exponent-1 - place
	top := int64(cell[3])
	if exponent == 0 || exponent == 0x7ff || cell[0]&placeMask == 0 || uint(shift) > maxShift || top > 1<<61 || top < -1<<61 {
		return false
	}
	mantissa := u&(1<<52-1) | 1<<52
	low := mantissa << (shift & 63)
	high := mantissa >> 1 >> (63 - shift&63)
	sign := uint64(int64(u) >> 63) // all ones if negative
	// The first value lies on the border of two words, so a branch on the word would often be mispredicted.
	second, third := -uint64(shift>>6&1), -uint64(shift>>7)
	first := ^(second | third)
	a, b := low&first, high&first|low&second
	d := high&second | low&third
	var carry uint64
	cell[1], carry = bits.Add64(cell[1], a^sign, sign&1)
	cell[2], carry = bits.Add64(cell[2], b^sign, carry)
	cell[3], _ = bits.Add64(cell[3], d^sign, carry)
	return true
}

// addSlow adds any value: it places the first window, keeps NaN and infinities as flags,
// and moves the window if needed.
func (c floatSum) addSlow(t *statestore.Table, s statestore.Slot, v float64) error {
	cell := t.Words()[s+c.word:][:floatSumWords]
	switch {
	case v == 0:
		return nil
	case v != v:
		cell[0] |= seenNaN
		return nil
	case math.IsInf(v, 1):
		cell[0] |= seenPlus
		return nil
	case math.IsInf(v, -1):
		cell[0] |= seenMinus
		return nil
	}
	if cell[1]|cell[2]|cell[3] != 0 {
		if err := c.spill(t, s); err != nil {
			return err
		}
		cell = t.Words()[s+c.word:][:floatSumWords]
	}
	mantissa, position := decompose(v)
	place := max(position-belowFirst, 0)
	cell[0] = cell[0]&^placeMask | uint64(place+1)
	var wide [3]uint64
	shiftInto(wide[:], mantissa, position-place)
	if v < 0 {
		negate(wide[:])
	}
	cell[1] = wide[0]
	cell[2] = wide[1]
	cell[3] = wide[2]
	return nil
}

// spill adds the window to the wide number and empties it.
func (c floatSum) spill(t *statestore.Table, s statestore.Slot) error {
	if t.Blob(s, c.blob) == nil {
		if err := t.SetBlob(s, c.blob, make([]byte, spillSize)); err != nil {
			return err
		}
	}
	b, err := t.MutBlob(s, c.blob)
	if err != nil {
		return err
	}
	var wide [spillWords]uint64
	loadSpill(&wide, b)
	cell := t.Words()[s+c.word:][:floatSumWords]
	addWindow(&wide, cell)
	storeSpill(b, &wide)
	cell[1] = 0
	cell[2] = 0
	cell[3] = 0
	return nil
}

// merge adds sums, using the spill only if one window cannot hold both.
func (c floatSum) merge(m *Merge) error {
	for i, s := range m.Src {
		d := m.Dst[i]
		from, spilt := m.From.Table.Words()[s+c.word:][:floatSumWords], m.From.Table.Blob(s, c.blob)
		into := m.Into.Table.Words()[d+c.word:][:floatSumWords]
		into[0] |= from[0] & seenAny
		if spilt == nil && mergeWindows(into, from) {
			continue
		}
		if err := c.spill(m.Into.Table, d); err != nil {
			return err
		}
		b, err := m.Into.Table.MutBlob(d, c.blob)
		if err != nil {
			return err
		}
		var wide, more [spillWords]uint64
		loadSpill(&wide, b)
		addWindow(&wide, from)
		if spilt != nil {
			loadSpill(&more, spilt)
			addWide(&wide, &more)
		}
		storeSpill(b, &wide)
	}
	return nil
}

// mergeWindows adds the window of from to that of into, moved to the lower place of the
// two. If the sum might not fit it does nothing and returns false.
func mergeWindows(into, from []uint64) bool {
	if from[1]|from[2]|from[3] == 0 {
		return true
	}
	if into[1]|into[2]|into[3] == 0 {
		into[0] = into[0]&^placeMask | from[0]&placeMask
		copy(into[1:], from[1:floatSumWords])
		return true
	}
	low, high := into, from
	if low[0]&placeMask > high[0]&placeMask {
		low, high = high, low
	}
	a, fits := shifted([3]uint64(low[1:]), 0)
	b, fitsToo := shifted([3]uint64(high[1:]), int(high[0]&placeMask)-int(low[0]&placeMask))
	if !fits || !fitsToo {
		return false
	}
	into[0] = into[0]&^placeMask | low[0]&placeMask
	var carry uint64
	into[1], carry = bits.Add64(a[0], b[0], 0)
	into[2], carry = bits.Add64(a[1], b[1], carry)
	into[3], _ = bits.Add64(a[2], b[2], carry)
	return true
}

// shifted returns a window's number times 2^by; false if that fills more than a quarter of
// the window.
func shifted(window [3]uint64, by int) ([3]uint64, bool) {
	negative := absolute(window[:])
	length := bits.Len64(window[2]) + 128
	if window[2] == 0 {
		length = bits.Len64(window[1]) + 64
		if window[1] == 0 {
			length = bits.Len64(window[0])
		}
	}
	if length+by > 64*len(window)-3 {
		return window, false
	}
	var out [3]uint64
	for i, w := range window {
		shiftInto(out[:], w, by+64*i)
	}
	if negative {
		negate(out[:])
	}
	return out, true
}

func storeSpill(b []byte, wide *[spillWords]uint64) {
	for i, w := range wide {
		binary.LittleEndian.PutUint64(b[8*i:], w)
	}
}

func loadSpill(wide *[spillWords]uint64, b []byte) {
	for i := range wide {
		wide[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
}

// addWindow adds the window of a cell to the wide number.
func addWindow(wide *[spillWords]uint64, cell []uint64) {
	place := int(cell[0]&placeMask) - 1
	if place < 0 {
		return
	}
	window := [3]uint64{cell[1], cell[2], cell[3]}
	negative := absolute(window[:])
	var aligned [spillWords]uint64
	for i, w := range window {
		shiftInto(aligned[:], w, place+64*i)
	}
	if negative {
		negate(aligned[:])
	}
	addWide(wide, &aligned)
}

func addWide(wide, more *[spillWords]uint64) {
	carry := uint64(0)
	for i := range wide {
		wide[i], carry = bits.Add64(wide[i], more[i], carry)
	}
}

// shiftInto ORs v into words at a bit position. The target bits must be clear.
func shiftInto(words []uint64, v uint64, position int) {
	if v == 0 {
		return
	}
	i, s := position/64, position%64
	words[i] |= v << s
	if s > 0 && i+1 < len(words) {
		words[i+1] |= v >> (64 - s)
	}
}

func negate(words []uint64) {
	carry := uint64(1)
	for i, w := range words {
		words[i], carry = bits.Add64(^w, 0, carry)
	}
}

// value returns the sum divided by divisor, rounded once.
func (c floatSum) value(t *statestore.Table, s statestore.Slot, divisor uint64) float64 {
	cell := t.Words()[s+c.word:][:floatSumWords]
	switch cell[0] & seenAny {
	case 0:
	case seenPlus:
		return math.Inf(1)
	case seenMinus:
		return math.Inf(-1)
	default:
		return math.NaN()
	}
	if b := t.Blob(s, c.blob); b != nil {
		var wide [spillWords]uint64
		loadSpill(&wide, b)
		addWindow(&wide, cell)
		negative := absolute(wide[:])
		return nearest(negative, wide[:], lowestExponent, divisor)
	}
	window := [3]uint64{cell[1], cell[2], cell[3]}
	negative := absolute(window[:])
	return nearest(negative, window[:], lowestExponent+int(cell[0]&placeMask)-1, divisor)
}

// exact sets mantissa to the sum times 2^-exponent; false if it is infinite or NaN. word is scratch.
func (c floatSum) exact(t *statestore.Table, s statestore.Slot, mantissa, word *big.Int) (exponent int, finite bool) {
	cell := t.Words()[s+c.word:][:floatSumWords]
	if cell[0]&seenAny != 0 {
		return 0, false
	}
	var wide [spillWords]uint64
	words, exponent := wide[:3], lowestExponent+max(int(cell[0]&placeMask)-1, 0)
	copy(words, cell[1:])
	if b := t.Blob(s, c.blob); b != nil {
		loadSpill(&wide, b)
		addWindow(&wide, cell)
		words, exponent = wide[:], lowestExponent
	}
	negative := absolute(words)
	mantissa.SetUint64(0)
	for _, w := range slices.Backward(words) {
		mantissa.Or(mantissa.Lsh(mantissa, 64), word.SetUint64(w))
	}
	if negative {
		mantissa.Neg(mantissa)
	}
	return exponent, true
}
