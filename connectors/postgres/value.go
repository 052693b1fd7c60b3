package postgres

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/calendar"
	"github.com/millrace/millrace/internal/jsonscan"
	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxValue bounds the text of a value, so that a batch's column stays within its 32-bit offsets.
const maxValue = 256 << 20

// These errors complete a sentence that begins with a value and "is".
var (
	errNotUTF8     = errors.New("not UTF-8")
	errNotBool     = errors.New("neither true nor false")
	errNotHex      = errors.New("not bytes in hexadecimal")
	errNotJSON     = fmt.Errorf("not JSON of at most %d levels", jsonscan.MaxDepth)
	errNoYear      = errors.New("not a time in the years 1 to 9999")
	errSkippedTime = errors.New("a time that the zone's clocks skip, so it would collide with another key; set zone: UTC")
)

// parser reads values as PostgreSQL prints them under the settings of package pg.
type parser struct {
	zone    spec.Value
	clock   calendar.Clock
	scratch []byte
	element []byte                             // of an array, without its escapes
	lists   map[*columnar.Buffer]codec.Decoder // of JSON that is declared as a list
}

func newParser(zone spec.Value) parser {
	return parser{zone: zone, clock: calendar.NewClock(zone.Zone), lists: map[*columnar.Buffer]codec.Decoder{}}
}

func appendNull(b *columnar.Buffer) error {
	if !b.Type.Nullable {
		return fmt.Errorf("the value is null; declare it %s|null if that is allowed", b.Type)
	}
	b.AppendNull()
	return nil
}

// append appends a value, or nothing if it fails.
func (p *parser) append(b *columnar.Buffer, f *field, text []byte) error {
	switch {
	case len(text) > maxValue:
		return fmt.Errorf("the value has more than %d MiB", maxValue>>20)
	case b.Type.Kind == columnar.List && f.Array:
		return p.appendArray(b, f, text)
	case b.Type.Kind == columnar.List:
		return p.appendJSONList(b, text)
	}
	if err := p.appendScalar(b, f, text); err != nil {
		return fmt.Errorf("%.60q is %w", text, err)
	}
	return nil
}

func (p *parser) appendScalar(b *columnar.Buffer, f *field, text []byte) (err error) {
	switch b.Type.Kind {
	case columnar.Int64, columnar.Decimal:
		return appendExact(b, text)
	case columnar.Float64:
		return appendFloat(b, text)
	case columnar.Timestamp:
		return p.appendTime(b, f, text)
	case columnar.Date:
		return appendDate(b, text)
	case columnar.Bool:
		if string(text) != "t" && string(text) != "f" {
			return errNotBool
		}
		b.AppendBool(text[0] == 't')
		return nil
	case columnar.Bytes:
		digits, ok := bytes.CutPrefix(text, []byte(`\x`))
		if p.scratch, err = hex.AppendDecode(p.scratch[:0], digits); !ok || err != nil {
			return errNotHex
		}
		text = p.scratch
	case columnar.JSON:
		if text = bytes.TrimSpace(text); len(text) == 0 || jsonscan.ValidEnd(text, 0) != len(text) {
			return errNotJSON
		}
	case columnar.String:
		if !utf8.Valid(text) {
			return errNotUTF8
		}
		if f.Type == pg.Char && !f.padded {
			text = bytes.TrimRight(text, " ")
		}
	default:
		return fmt.Errorf("not readable as %s; declare the column as string", b.Type.Kind)
	}
	b.AppendBytes(text)
	return nil
}

// appendExact appends an integer or a decimal, and never rounds.
func appendExact(b *columnar.Buffer, text []byte) error {
	n, end := scalar.Scan(text, 0)
	if end == 0 || end != len(text) {
		return scalar.ErrNotNumber
	}
	units, err := n.Scaled(int(b.Type.Scale), false)
	if err != nil || b.Type.Kind == columnar.Decimal && !columnar.IsDecimal(units) {
		return errInexact(b.Type, text)
	}
	b.AppendInt64(units)
	return nil
}

// errInexact tells a number that is too large from one that is too precise.
func errInexact(t columnar.Type, number []byte) error {
	whole, fraction, _ := bytes.Cut(bytes.TrimLeft(number, "-0"), []byte("."))
	places := len(bytes.TrimRight(fraction, "0"))
	switch {
	case len(whole)+places > columnar.DecimalDigits:
		return fmt.Errorf("not a value of %s, and has more than the %d digits of any decimal; declare the column as string", t.Values(), columnar.DecimalDigits)
	case places > int(t.Scale):
		return fmt.Errorf("not a value of %s; declare the column with more decimal places, or as string", t.Values())
	}
	return fmt.Errorf("not a value of %s, which has %d digits before the point; declare the column with fewer decimal places, or as string",
		t.Values(), columnar.DecimalDigits-int(t.Scale))
}

func appendFloat(b *columnar.Buffer, text []byte) (err error) {
	var f float64
	if n, end := scalar.Scan(text, 0); end > 0 && end == len(text) {
		f, err = n.Float(text)
	} else {
		f, err = strconv.ParseFloat(string(text), 64) // NaN or an infinity
	}
	if err != nil {
		return scalar.ErrNotNumber
	}
	b.AppendFloat64(f)
	return nil
}

func appendDate(b *columnar.Buffer, text []byte) error {
	date, err := scalar.ParseDate(text)
	if err != nil || len(text) != len("2006-01-02") { // infinity would collide with the last day
		return fmt.Errorf("%w; declare the column as string", columnar.ErrDateRange)
	}
	b.AppendInt64(date)
	return nil
}

func (p *parser) appendTime(b *columnar.Buffer, f *field, text []byte) error {
	if len(text) < len("2006-01-02") || text[4] != '-' || text[len(text)-1] == 'C' { // infinity, year 10000, BC
		return errNoYear
	}
	p.scratch = append(p.scratch[:0], text...) // as RFC 3339, which is quickest to read
	switch f.Type {
	case pg.Timestamptz:
		p.scratch = append(p.scratch, ":00"...)
	case pg.Date:
		p.scratch = append(p.scratch, " 00:00:00Z"...)
	default:
		p.scratch = append(p.scratch, 'Z')
	}
	at, _, err := scalar.Time(p.scratch)
	if err != nil {
		return errNoYear
	}
	if f.Type != pg.Timestamptz {
		wall := at
		if at = p.clock.Instant(wall); f.key && f.Type != pg.Date && p.clock.Read(at) != wall {
			return errSkippedTime
		}
	}
	b.AppendInt64(at)
	return nil
}
