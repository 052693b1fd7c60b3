package codec

import (
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// A shortcut reads a value in its type's most common notation. It appends what jsonDecoder.value
// would, or it appends nothing and returns 0.

const noShortcut = columnar.Invalid

func (d *jsonDecoder) shortcutFor(kind columnar.Kind) columnar.Kind {
	if d.connect && kind == columnar.String || kind == columnar.Timestamp && d.times.layout != nil {
		return noShortcut
	}
	return kind
}

// read takes the field's shortcut for the value at p, and returns the index after it or 0.
func (f *jsonField) read(v []byte, p int) int {
	switch f.shortcut {
	case columnar.Int64:
		if n, end := jsonscan.ShortDigits(v, p); endsNumber(v, end) {
			f.col.AppendInt64(n)
			return end
		}
		if n, places, end := shortNumber(v, p); end > 0 && places == 0 {
			f.col.AppendInt64(n)
			return end
		}
	case columnar.String:
		if v[p] != '"' {
			break
		}
		if end, ok := jsonscan.PlainString(v, p+1); ok {
			f.col.AppendBytes(v[p+1 : end])
			return end + 1
		}
	case columnar.Timestamp:
		if v[p] == '"' && f.zoned {
			return f.readTime(v, p+1)
		}
		if n, end := jsonscan.ShortDigits(v, p); endsNumber(v, end) && n >= f.unit.from && n < f.unit.end {
			f.col.AppendInt64(n * f.unit.scale)
			return end
		}
	case columnar.Decimal:
		if n, places, end := shortNumber(v, p); end > 0 && places <= int(f.typ.Scale) && max(n, -n) < columnar.PowersOfTen[columnar.DecimalDigits-int(f.typ.Scale)+places] {
			f.col.AppendInt64(n * columnar.PowersOfTen[int(f.typ.Scale)-places])
			return end
		}
	case columnar.Float64:
		if n, places, end := shortNumber(v, p); end > 0 {
			f.col.AppendFloat64(columnar.DecimalToFloat(n, uint8(places)))
			return end
		}
	case columnar.Bool:
		if end := max(jsonscan.Literal(v, p, "true"), jsonscan.Literal(v, p, "false")); end > 0 {
			f.col.AppendBool(v[p] == 't')
			return end
		}
	}
	return 0
}

// endsNumber reports whether digits that end at p, 0 for none, have neither fraction nor exponent.
func endsNumber(v []byte, p int) bool { return p > 0 && p < len(v) && v[p] != '.' && v[p]|0x20 != 'e' }

// shortNumber reads up to 18 digits, of which places follow a point. end is 0 for other numbers, and for a negative zero.
func shortNumber(v []byte, p int) (n int64, places, end int) {
	negative := v[p] == '-'
	if negative {
		p++
	}
	n, end = jsonscan.ShortDigits(v, p)
	if end > 0 && end+1 < len(v) && v[end] == '.' && v[end+1]-'0' <= 9 {
		if fraction, after := jsonscan.ShortDigits(v, end+1); after > 0 { // unless it has leading zeros
			places = after - end - 1
			n, end = n*columnar.PowersOfTen[places]+fraction, after-1
		}
		for end++; end < len(v) && v[end]-'0' <= 9; end++ {
			n, places = n*10+int64(v[end]-'0'), places+1
		}
		if end-p-1 > columnar.DecimalDigits {
			return 0, 0, 0
		}
	}
	if !endsNumber(v, end) || negative && n == 0 {
		return 0, 0, 0
	}
	if negative {
		n = -n
	}
	return n, places, end
}

// readTime reads a time with a zone, whose text starts at p.
func (f *jsonField) readTime(v []byte, p int) int {
	end, ok := jsonscan.PlainString(v, p)
	if !ok || end-p < len("2026-01-31T10:00:00Z") {
		return 0
	}
	t, local, err := scalar.Time(v[p:end])
	if local || err != nil {
		return 0
	}
	f.col.AppendInt64(t)
	return end + 1
}
