package fit

import "slices"

// Speller finds the digits of decimals of any width. It reuses its memory.
type Speller struct{ bytes, digits []byte }

// Spell returns a decimal as a database prints it. unscaled is big-endian two's complement. The time it
// takes is quadratic; see CheckDecimal. The result is valid until the next call.
func (s *Speller) Spell(unscaled []byte, scale int) []byte {
	s.bytes = append(s.bytes[:0], unscaled...)
	rest, negative := s.bytes, len(unscaled) > 0 && unscaled[0] >= 0x80
	if negative {
		negate(rest)
	}
	d := s.digits[:0] // from the last digit to the first
	for ; scale < 0; scale++ {
		d = append(d, '0')
	}
	for len(rest) > 0 {
		var group uint64
		rest, group = divide(rest, 1e9)
		for range 9 {
			d, group = append(d, byte('0'+group%10)), group/10
		}
	}
	for len(d) > 0 && d[len(d)-1] == '0' {
		d = d[:len(d)-1]
	}
	for len(d) <= scale {
		d = append(d, '0')
	}
	if scale > 0 {
		d = slices.Insert(d, scale, '.')
	}
	if negative {
		d = append(d, '-')
	}
	slices.Reverse(d)
	s.digits = d
	return d
}

// negate replaces a big-endian integer with its two's complement.
func negate(n []byte) {
	carry := 1
	for i, b := range slices.Backward(n) {
		sum := int(^b) + carry
		n[i], carry = byte(sum), sum>>8
	}
}

// divide divides a big-endian integer in place. The quotient has no leading zeros.
func divide(n []byte, by uint64) (quotient []byte, remainder uint64) {
	for i, b := range n {
		remainder = remainder<<8 | uint64(b)
		n[i], remainder = byte(remainder/by), remainder%by
	}
	for len(n) > 0 && n[0] == 0 {
		n = n[1:]
	}
	return n, remainder
}
