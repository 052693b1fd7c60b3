package fileline

import "testing"

func TestOffsetsRiseAndKeepTheLine(t *testing.T) {
	var last int64
	for _, c := range []struct{ files, line int64 }{{0, 1}, {0, 1 << 60}, {1, 1}, {1, maxLine}, {2, 1}, {maxFiles, 1}, {maxFiles + 1, 2}} {
		offset := Offset(c.files, c.line)
		if offset <= last || Line(offset) != c.line {
			t.Errorf("%+v: the offset %d follows %d, and has the line %d", c, offset, last, Line(offset))
		}
		last = offset
	}
}
