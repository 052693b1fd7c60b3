package pgsink

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// The OIDs of types that package pg does not name.
const (
	oidChar     = 18 // "char", a single byte
	oidName     = 19
	oidTime     = 1083
	oidInterval = 1186
	oidTimetz   = 1266
)

// noText lists the types that take no string, because the server would change some in silence.
var noText = []uint32{pg.Bytea, pg.Float4, pg.Float8, pg.Date, pg.Timestamp, pg.Timestamptz}

// typeName returns the type of the column that is created for values.
func typeName(t columnar.Type) string { return pgtypes.Of(t).String() }

// conversion returns the expression that gives a column's values the typeName of t. Most go through their text.
// Between numbers and times it counts seconds since 1970.
func conversion(c pg.Column, t columnar.Type) string {
	value, typ := pg.Ident(c.Name), typeName(t)
	from := func(types ...uint32) bool { return !c.Array && slices.Contains(types, c.Type) }
	fromNumber := from(pg.Int2, pg.Int4, pg.Int8, pg.Numeric, pg.Float4, pg.Float8)
	toNumber := t.Kind == columnar.Int64 || t.Kind == columnar.Decimal || t.Kind == columnar.Float64
	switch {
	case toNumber && from(pg.Bool):
		return value + "::int"
	case toNumber && from(pg.Date, pg.Timestamp, pg.Timestamptz):
		return "extract(epoch FROM " + value + ")"
	case fromNumber && t.Kind == columnar.Bool:
		return value + " <> 0"
	case fromNumber && (t.Kind == columnar.Timestamp || t.Kind == columnar.Date):
		return "to_timestamp(" + value + ")"
	case t.Kind == columnar.Bytes:
		return "convert_to(" + value + "::text, 'UTF8')"
	case typ == "jsonb" && !from(pg.Varchar, pg.Char):
		return "to_jsonb(" + value + ")"
	case t.Kind == columnar.List && typ != "jsonb" && !c.Array:
		return "string_to_array(" + value + "::text, '')::" + typ
	}
	return value + "::text::" + typ
}

// rendererOf returns nil if the column takes no values of the type.
func rendererOf(v *flat.Values, c pg.Column, zone *time.Location) sqlsink.Renderer {
	if c.Array {
		return arrayRenderer(v, c, zone)
	}
	takesJSON := c.Type == pg.JSONB || c.Type == pg.JSON || c.Type == pg.Text
	switch kind := v.Type.Kind; {
	case kind == columnar.Bool && c.Type == pg.Bool:
		return func(dst []byte, row int) ([]byte, error) { return appendBool(dst, v.Bool(row)), nil }
	case kind == columnar.Int64, kind == columnar.Float64, kind == columnar.Decimal:
		return numberRenderer(v, c)
	case kind == columnar.Timestamp:
		return timeRenderer(v, c, zone)
	case kind == columnar.Date && c.Type == pg.Date:
		return func(dst []byte, row int) ([]byte, error) { return columnar.AppendDate(dst, v.Ints[row]), nil }
	case kind == columnar.Bytes && c.Type == pg.Bytea:
		return func(dst []byte, row int) ([]byte, error) {
			return hex.AppendEncode(append(dst, `\x`...), v.Bytes(row)), nil
		}
	case kind == columnar.String, kind == columnar.JSON && takesJSON:
		return textRenderer(v.Bytes, c)
	case kind == columnar.List && takesJSON:
		return v.AppendJSON
	}
	return nil
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 't')
	}
	return append(dst, 'f')
}

func numberRenderer(v *flat.Values, c pg.Column) sqlsink.Renderer {
	_, places, limited := c.Numeric()
	switch c.Type {
	case pg.Float4:
		return floatRenderer(v, 32)
	case pg.Float8:
		return floatRenderer(v, 64)
	case pg.Int2, pg.Int4, pg.Int8:
		places, limited = 0, true
	case pg.Numeric:
	default:
		return nil
	}
	if !limited {
		places = math.MaxInt
	}
	return sqlsink.ExactNumbers(v, places)
}

func floatRenderer(v *flat.Values, bits int) sqlsink.Renderer {
	return func(dst []byte, row int) ([]byte, error) {
		f, ok := v.AsFloat(row, bits)
		if !ok {
			return dst, fmt.Errorf("%s would be rounded", v.AppendNumber(nil, row))
		}
		return strconv.AppendFloat(dst, f, 'g', -1, bits), nil
	}
}

func textRenderer(textOf func(row int) []byte, c pg.Column) sqlsink.Renderer {
	_, places, limited := c.Numeric()
	length, exact := math.MaxInt, exactForm(c)
	switch {
	case (c.Type == pg.Varchar || c.Type == pg.Char) && c.Modifier >= 0:
		length = int(c.Modifier) - 4
	case slices.Contains(noText, c.Type):
		return nil
	}
	return func(dst []byte, row int) ([]byte, error) {
		text := textOf(row)
		switch {
		case bytes.IndexByte(text, 0) >= 0:
			return dst, errNUL
		case len(text) > length && utf8.RuneCount(text) > length: // the server would drop spaces
			return dst, fmt.Errorf("the text has %d characters", utf8.RuneCount(text))
		case c.Type == oidName && len(text) > pg.MaxName:
			return dst, fmt.Errorf("the text has %d bytes", len(text))
		case exact != nil && !exact.Match(text):
			return dst, fmt.Errorf("%.60q would be rounded or truncated, or is not written as the server prints this type", text)
		case limited:
			return append(dst, text...), sqlsink.CheckPlaces(text, places)
		}
		return append(dst, text...), nil
	}
}

func timeRenderer(v *flat.Values, c pg.Column, zone *time.Location) sqlsink.Renderer {
	unit, suffix := int64(1), ""
	if c.Modifier >= 0 && c.Modifier < 6 {
		unit = columnar.PowersOfTen[6-c.Modifier]
	}
	switch c.Type {
	case pg.Timestamptz:
		zone, suffix = time.UTC, "Z"
	case pg.Date:
		unit = calendar.Day
	case pg.Timestamp: // the server would ignore an offset
	default:
		return nil
	}
	return sqlsink.Times(v, zone, unit, suffix)
}

func (t *target) withoutRepeatedTimes(f field) sqlsink.Renderer {
	return sqlsink.WithoutRepeatedTimes(f.render, f.Values, t.Zone, func(seconds int64) string {
		// By itself, AT TIME ZONE would take the row that the table has for the second of the two.
		return fmt.Sprintf("run: ALTER TABLE %s ALTER %s TYPE timestamptz USING "+
			"least(%[2]s::timestamp AT TIME ZONE %s, (%[2]s - interval '%[4]d s') AT TIME ZONE %[3]s + interval '%[4]d s')",
			t.Table.SQL(), pg.Ident(f.column.Name), pg.Literal(t.Zone.String()), seconds)
	})
}

func arrayRenderer(v *flat.Values, c pg.Column, zone *time.Location) sqlsink.Renderer {
	c.Array = false
	if v.Elem == nil {
		return nil
	}
	render := rendererOf(v.Elem, c, zone)
	if render == nil {
		return nil
	}
	return func(dst []byte, row int) ([]byte, error) {
		dst = append(dst, '{')
		from, to := v.Range(row)
		for i := from; i < to; i++ {
			if i > from {
				dst = append(dst, ',')
			}
			if v.Elem.Null(i) {
				dst = append(dst, "NULL"...)
				continue
			}
			text, err := render(append(dst, '"'), i)
			if err != nil {
				return dst, err
			}
			dst = append(elementEscapes.apply(text, len(dst)+1), '"')
		}
		return append(dst, '}'), nil
	}
}
