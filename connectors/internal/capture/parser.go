package capture

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// maxValue bounds the text of a value, so that a batch's column stays within its 32-bit offsets.
const maxValue = 256 << 20

// These errors complete a sentence that begins with a value and "is".
var (
	errNotUTF8     = errors.New("not UTF-8")
	errNotJSON     = fmt.Errorf("not JSON of at most %d levels", jsonscan.MaxDepth)
	errNoYear      = errors.New("not a time in the years 1 to 9999; declare the column as string")
	errSkippedTime = errors.New("a time that the zone's clocks skip, so it would collide with another key; set zone: UTC")
)

// Parser reads the values that SQL databases print alike. Where it fails, it appends nothing.
type Parser struct {
	zone    spec.Value
	clock   calendar.Clock
	scratch []byte
	lists   map[*columnar.Buffer]codec.Decoder // of JSON that is declared as a list
}

// NewParser returns a parser that reads local times in a zone.
func NewParser(zone spec.Value) *Parser {
	return &Parser{zone: zone, clock: calendar.NewClock(zone.Zone), lists: map[*columnar.Buffer]codec.Decoder{}}
}

// AppendNull fails unless the column may be null.
func AppendNull(b *columnar.Buffer) error {
	if !b.Type.Nullable {
		return fmt.Errorf("the value is null; declare it %s|null if that is allowed", b.Type)
	}
	b.AppendNull()
	return nil
}

// Quote puts a value in front of its error, if any, from AppendText or AppendTime.
func Quote(text []byte, err error) error {
	if err != nil {
		return fmt.Errorf("%.60q is %w", text, err)
	}
	return nil
}

// AppendText appends a number, a date, JSON or a string.
func AppendText(b *columnar.Buffer, text []byte) error {
	switch b.Type.Kind {
	case columnar.Int64, columnar.Decimal:
		return appendExact(b, text)
	case columnar.Float64:
		return appendFloat(b, text)
	case columnar.Date:
		return appendDate(b, text)
	case columnar.JSON:
		if text = bytes.TrimSpace(text); !isJSON(text) {
			return errNotJSON
		}
	case columnar.String:
		if !utf8.Valid(text) {
			return errNotUTF8
		}
	default:
		return fmt.Errorf("not readable as %s; declare the column as string", b.Type.Kind)
	}
	b.AppendBytes(text)
	return nil
}

func isJSON(text []byte) bool { return len(text) > 0 && jsonscan.ValidEnd(text, 0) == len(text) }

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

// AppendTime appends a time without an offset, or a date. If local, it is in the parser's zone, and otherwise in UTC.
// key is set for the key of a table.
func (p *Parser) AppendTime(b *columnar.Buffer, text []byte, local, key bool) error {
	if len(text) < len(time.DateOnly) || text[4] != '-' || string(text[:4]) == "0000" || text[len(text)-1] == 'C' { // infinity, year 10000, BC
		return errNoYear
	}
	isDate, rest := len(text) == len(time.DateOnly), "Z"
	if isDate {
		rest = " 00:00:00Z"
	}
	p.scratch = append(append(p.scratch[:0], text...), rest...) // as RFC 3339, which is quickest to read
	at, _, err := scalar.Time(p.scratch)
	if err != nil {
		return errNoYear
	}
	wall := at
	if local {
		if at = p.clock.Instant(wall); key && !isDate && p.clock.Read(at) != wall {
			return errSkippedTime
		}
	}
	b.AppendInt64(at)
	return nil
}

// AppendJSONList appends a JSON array by the rules of the format json.
func (p *Parser) AppendJSONList(b *columnar.Buffer, text []byte) (err error) {
	if !isJSON(bytes.TrimSpace(text)) { // it could be valid within the object below
		return Quote(text, errNotJSON)
	}
	if p.lists[b] == nil {
		format, _ := codec.Lookup("json")
		schema, _ := columnar.NewSchema(columnar.Column{Name: "list", Type: b.Type}) // one column has no duplicate
		if p.lists[b], err = format.NewDecoder(schema, nil, spec.Config{Values: map[string]spec.Value{"zone": p.zone}}); err != nil {
			return err
		}
	}
	p.scratch = append(append(append(p.scratch[:0], `{"list":`...), text...), '}')
	if err := p.lists[b].Decode(p.scratch); err != nil {
		return err
	}
	b.AppendFrom(p.lists[b].Flush().Cols[0], 0)
	return nil
}
