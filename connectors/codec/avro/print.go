package avro

import (
	"bytes"
	"encoding/base64"
	"errors"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var errUTF8 = errors.New("a string is not UTF-8")

// printer converts values to plain JSON: decimals are numbers, times are RFC 3339, unions are as union.go
// describes, and bytes are Base64. Errors are left in the cursor.
type printer struct {
	// connect keeps decimals, and the types that Kafka Connect has named, in their underlying types.
	connect bool
	speller fit.Speller
	tag     []byte // scratch
}

func (p *printer) value(dst []byte, in *cursor, t *avroschema.Type) []byte {
	switch t.Kind {
	case avroschema.Null:
		return append(dst, "null"...)
	case avroschema.Boolean:
		return strconv.AppendBool(dst, in.boolean())
	case avroschema.Int, avroschema.Long:
		return p.integer(dst, in.long(), t)
	case avroschema.Float, avroschema.Double:
		x, bits := in.real(t)
		return registered.AppendFloat(dst, x, bits)
	case avroschema.String:
		return printString(dst, in)
	case avroschema.Bytes, avroschema.Fixed:
		return p.bytes(dst, in, t)
	case avroschema.Enum:
		return jsonscan.AppendString(dst, scalar.Text(in.symbol(t)))
	case avroschema.Union:
		return p.branch(dst, in, t, in.branch(t))
	}
	if !in.enter() {
		return dst
	}
	defer in.leave()
	if t.Kind == avroschema.Record {
		return p.record(dst, in, t)
	}
	return p.items(dst, in, t)
}

func (p *printer) record(dst []byte, in *cursor, t *avroschema.Type) []byte {
	dst = append(dst, '{')
	for i, f := range t.Fields {
		if !in.spend(1 + len(f.Name)/2) {
			break
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(jsonscan.AppendString(dst, scalar.Text(f.Name)), ':')
		dst = p.value(dst, in, f.Type)
	}
	return append(dst, '}')
}

func (p *printer) items(dst []byte, in *cursor, t *avroschema.Type) []byte {
	brackets := "[]"
	if t.Kind == avroschema.Map {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	for first, left := true, int64(0); in.item(&left); first = false {
		if !first {
			dst = append(dst, ',')
		}
		if t.Kind == avroschema.Map {
			dst = append(printString(dst, in), ':')
		}
		dst = p.value(dst, in, t.Elem)
	}
	return append(dst, brackets[1])
}

func printString(dst []byte, in *cursor) []byte {
	text := in.sized()
	if !utf8.Valid(text) {
		in.fail(errUTF8)
	}
	return jsonscan.AppendString(dst, text)
}

// integer prints a number, or the time that it stands for if that is in the years 0 to 9999.
func (p *printer) integer(dst []byte, n int64, t *avroschema.Type) []byte {
	if isTime(t) && !(p.connect && t.ConnectName() != "") {
		if text, ok := printTime(append(dst, '"'), n, t); ok {
			return append(text, '"')
		}
	}
	return strconv.AppendInt(dst, n, 10)
}

func printTime(dst []byte, n int64, t *avroschema.Type) (_ []byte, ok bool) {
	unit, local, ok := timeUnit(t)
	if !ok { // a date
		dst, err := fit.AppendTime(dst, max(min(n, 1<<23), -1<<23)*calendar.Day)
		return bytes.TrimSuffix(dst, []byte("T00:00:00Z")), err == nil
	}
	micros, err := fit.Micros(n, unit)
	if unit == columnar.Nanosecond {
		dst = time.Unix(0, n).UTC().AppendFormat(dst, time.RFC3339Nano)
	} else if err == nil {
		dst, err = fit.AppendTime(dst, micros)
	}
	if local {
		dst = bytes.TrimSuffix(dst, []byte("Z"))
	}
	return dst, err == nil
}

func (p *printer) bytes(dst []byte, in *cursor, t *avroschema.Type) []byte {
	if isDecimal(t) && !(p.connect && t.Logical == avroschema.Decimal) {
		unscaled, scale := in.decimal(t)
		if err := fit.CheckDecimal(unscaled, scale); err != nil {
			in.fail(err)
		}
		if !in.spend(max(scale, -scale)) {
			return dst
		}
		return append(dst, p.speller.Spell(unscaled, scale)...)
	}
	data := in.bytes(t)
	if t.Logical == avroschema.UUID && in.err == nil {
		return append(appendUUID(append(dst, '"'), data), '"')
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), data), '"')
}
