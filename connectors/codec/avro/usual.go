package avro

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// runUsual is where a pipeline that reads Avro spends its time. It runs steps from buf[p] on while they
// have the usual ops and valid values, and returns how many it ran and where the next value begins. It
// reports no errors: the step that it stops at is left to decoder.runStep.
func runUsual(steps []step, buf []byte, p int) (done, next int) {
	for i := range steps {
		s, q := &steps[i], p
		if s.op == opUnion {
			if q >= len(buf) || buf[q]&0x81 != 0 || int(buf[q]>>1) >= len(s.steps) {
				return i, p
			}
			s, q = &s.steps[buf[q]>>1], q+1
		}
		var n int64
		if s.op <= opSkipSized { // the value begins with a long
			if q < len(buf) && buf[q] < 0x80 {
				n, q = int64(buf[q]>>1)^-int64(buf[q]&1), q+1
			} else if n, q = varint(buf, q); q <= 0 {
				return i, p
			}
		}
		switch rest := buf[q:]; {
		case s.op == opLong:
			s.col.AppendInt64(n)
		case s.op == opString && uint64(n) <= uint64(len(rest)) && (isShortASCII(rest, n) || utf8.Valid(rest[:n])):
			s.col.AppendBytes(rest[:n])
			q += int(n)
		case s.op == opSkipLong:
		case s.op == opSkipSized && uint64(n) <= uint64(len(rest)):
			q += int(n)
		case s.op == opTime && uint64(n) < 1<<52: // so that the product is in range
			s.col.AppendInt64(n * s.factor)
		case s.op == opDouble && len(rest) >= 8:
			s.col.AppendFloat64(math.Float64frombits(binary.LittleEndian.Uint64(rest)))
			q += 8
		case s.op == opBoolean && len(rest) > 0 && rest[0] <= 1:
			s.col.AppendBool(rest[0] == 1)
			q++
		case s.op == opNull && s.col.Type.Nullable:
			s.col.AppendNull()
		default:
			return i, p
		}
		p = q
	}
	return len(steps), p
}

// isShortASCII reports whether the first n bytes of text are ASCII, if two words can tell.
func isShortASCII(text []byte, n int64) bool {
	if n > 16 || len(text) < 16 {
		return false
	}
	const tops = 0x8080808080808080
	first, second := binary.LittleEndian.Uint64(text)&tops, binary.LittleEndian.Uint64(text[8:])&tops
	if n <= 8 {
		return first<<uint(64-8*n) == 0
	}
	return first|second<<uint(128-8*n) == 0
}
