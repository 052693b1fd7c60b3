package jsonscan

import "math/bits"

// ShortDigits reads an unsigned integer of 1 to 18 digits; otherwise end is 0. The caller matches
// what follows against the layout, which rules out a fraction.
//
// The digit count is unpredictable, so up to eight digits are converted without branching.
func ShortDigits(v []byte, p int) (n int64, end int) {
	if p+8 > len(v) || v[p] == '0' {
		return fewDigits(v, p, 0, p)
	}
	x := Word(v, p) ^ ones*'0'
	count := leadingDigits(x)
	if count < 8 {
		if count == 0 {
			return 0, 0
		}
		return eightDigits(x << (-8 * count & 63)), p + count
	}
	n = eightDigits(x)
	if p+16 > len(v) {
		return fewDigits(v, p+8, n, p)
	}
	x = Word(v, p+8) ^ ones*'0'
	if count = leadingDigits(x); count == 8 {
		return fewDigits(v, p+16, n*100_000_000+eightDigits(x), p)
	}
	return n*tens[count&7] + eightDigits(x<<8<<((56-8*count)&63)), p + 8 + count
}

var tens = [8]int64{1, 10, 100, 1000, 10_000, 100_000, 1_000_000, 10_000_000}

// fewDigits continues ShortDigits byte by byte. n is the value of v[start:p].
func fewDigits(v []byte, p int, n int64, start int) (int64, int) {
	for p < len(v) && v[p]-'0' <= 9 {
		n = n*10 + int64(v[p]-'0') // may wrap; then there are too many digits
		p++
	}
	if digits := p - start; digits == 0 || digits > 18 || v[start] == '0' && digits > 1 {
		return 0, 0
	}
	return n, p
}

// SkipDigits returns the index after digits, p if there are none.
func SkipDigits(v []byte, p int) int {
	for p+8 <= len(v) {
		count := leadingDigits(Word(v, p) ^ ones*'0')
		p += count
		if count < 8 {
			return p
		}
	}
	for p < len(v) && v[p]-'0' <= 9 {
		p++
	}
	return p
}

// leadingDigits counts the digits in x from the lowest byte up; each byte was XORed with '0'.
// Adding 0x76 sets the top bit of bytes above 9, and carries only affect later bytes.
func leadingDigits(x uint64) int {
	return bits.TrailingZeros64((x+ones*0x76|x)&tops) / 8
}

// eightDigits converts eight digits to a number by combining them into pairs, then fours.
func eightDigits(x uint64) int64 {
	x = x*10 + x>>8
	const low = 0x000000ff000000ff
	return int64(((x&low)*(100+1000000<<32) + (x>>16&low)*(1+10000<<32)) >> 32)
}
