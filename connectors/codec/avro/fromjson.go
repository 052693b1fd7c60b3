package avro

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/jsontree"
	"github.com/millrace/millrace/connectors/codec/internal/registered"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var errTries = errors.New("the value can be matched with the schema's unions in too many ways")

// absent is the null that stands for a missing member.
var absent = new(jsontree.Value)

// appendFromJSON encodes a document in the notation of printer.
func appendFromJSON(dst []byte, t *avroschema.Type, text []byte) ([]byte, error) {
	return new(jsonEncoder).document(dst, t, text)
}

// appendFromAnyJSON also takes Avro's own notation, in which a union's value is {"string": "x"}, and each character of
// bytes and decimals is a byte. Since a mistake in Base64 or in a number also reads as such bytes, that takes
// evidence: a character that is not printable ASCII, or a wrapper around each union's value.
func appendFromAnyJSON(dst []byte, t *avroschema.Type, text []byte) ([]byte, error) {
	out, err := appendFromJSON(dst, t, text)
	if err == nil {
		return out, nil
	}
	e := jsonEncoder{avro: true}
	switch out, avroErr := e.document(dst, t, text); {
	case e.printable && (!e.wrapped || e.unwrapped):
	case avroErr == nil || e.wrapped:
		return out, avroErr
	}
	return dst, err
}

type jsonEncoder struct {
	tries int
	avro  bool // the notation is Avro's own

	wrapped, unwrapped bool // some union's value had a wrapper; one that is not null had none
	printable          bool // some bytes were all printable ASCII
}

func (e *jsonEncoder) document(dst []byte, t *avroschema.Type, text []byte) ([]byte, error) {
	doc, err := jsontree.Parse(text)
	if err != nil {
		return dst, err
	}
	defer doc.Release()
	e.tries = freeUnits + unitsPerByte*len(text)
	return e.value(dst, t, doc.Root, 0)
}

func (e *jsonEncoder) value(dst []byte, t *avroschema.Type, v *jsontree.Value, depth int) ([]byte, error) {
	if e.tries--; e.tries < 0 {
		return dst, errTries
	} else if depth > maxDepth {
		return dst, errDepth
	}
	if i, inner := e.named(t, v); i >= 0 {
		if t.Kind == avroschema.Union {
			dst = appendLong(dst, i)
		}
		return e.value(dst, t.Choices()[i], inner, depth)
	} else if t.Kind == avroschema.Union {
		return e.union(dst, t, v, depth)
	}
	switch v.Kind {
	case jsontree.Null:
		if t.Kind == avroschema.Null {
			return dst, nil
		}
		return dst, cannotHold(t, "null")
	case jsontree.Bool:
		if t.Kind == avroschema.Boolean {
			return appendBoolean(dst, v.Text == "true"), nil
		}
		return dst, cannotHold(t, v.Text)
	case jsontree.Number:
		return fromNumber(dst, t, v.Text)
	case jsontree.String:
		if e.avro && (t.Kind == avroschema.Bytes || t.Kind == avroschema.Fixed) {
			return e.characters(dst, t, v.Text)
		}
		return fromString(dst, t, v.Text)
	case jsontree.Array:
		if t.Kind != avroschema.Array {
			return dst, cannotHold(t, "an array")
		}
		return appendItems(dst, len(v.Items), func(dst []byte, i int) ([]byte, error) { return e.value(dst, t.Elem, v.Items[i], depth+1) })
	}
	return e.object(dst, t, v, depth+1)
}

// characters encodes text in which each character stands for a byte.
func (e *jsonEncoder) characters(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	var data []byte
	for _, r := range text {
		if r > 0xff {
			return dst, fmt.Errorf("the character %q stands for no byte", r)
		}
		data = append(data, byte(r))
	}
	e.printable = e.printable || !slices.ContainsFunc(data, func(b byte) bool { return b < ' ' || b > '~' })
	return appendBytes(dst, t, data)
}

// rounds reports whether t is a floating-point type that prints a number differently.
func rounds(t *avroschema.Type, x string) bool {
	if t.Kind != avroschema.Float && t.Kind != avroschema.Double {
		return false
	}
	data, err := fromNumber(nil, t, x)
	back, bits := (&cursor{buf: data}).real(t)
	return err != nil || string(registered.AppendFloat(nil, back, bits)) != x
}

func holds(t *avroschema.Type, x string) bool {
	_, err := fromNumber(nil, t, x)
	return err == nil && !rounds(t, x)
}

func (e *jsonEncoder) object(dst []byte, t *avroschema.Type, object *jsontree.Value, depth int) (_ []byte, err error) {
	members := object.Items
	if t.Kind == avroschema.Map {
		return appendItems(dst, len(members), func(dst []byte, i int) ([]byte, error) {
			return e.value(appendSized(dst, scalar.Text(members[i].Name)), t.Elem, members[i], depth)
		})
	} else if t.Kind != avroschema.Record {
		return dst, cannotHold(t, "an object")
	}
	for _, m := range members {
		if f := t.Field(m.Name); f == nil && m.Name == codec.TypeColumn {
			return dst, cannotHold(t, fmt.Sprintf("a %.200v", m.Any()))
		} else if f == nil || f.Name != m.Name {
			return dst, fmt.Errorf("%s has no field %q", t, m.Name)
		}
	}
	for _, f := range t.Fields {
		switch v := object.Member(f.Name); {
		case v == nil && f.Default != nil:
			dst, e.tries = append(dst, f.Default...), e.tries-len(f.Default)/unitsPerByte
		case v == nil && choice(f.Type, avroschema.Null) == nil:
			return dst, fmt.Errorf("field %s is missing and has no default", f.Name)
		default:
			if dst, err = e.value(dst, f.Type, cmp.Or(v, absent), depth); err != nil {
				return dst, fmt.Errorf("field %s: %w", f.Name, err)
			}
		}
	}
	return dst, nil
}

// appendItems encodes an array or map as one block.
func appendItems(dst []byte, n int, item func(dst []byte, i int) ([]byte, error)) (_ []byte, err error) {
	if n > 0 {
		dst = appendLong(dst, n)
	}
	for i := range n {
		if dst, err = item(dst, i); err != nil {
			return dst, fmt.Errorf("element %d: %w", i+1, err)
		}
	}
	return append(dst, 0), nil
}

func fromNumber(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	switch {
	case isDecimal(t):
		return appendDigits(dst, t, text)
	case t.Kind == avroschema.Int || t.Kind == avroschema.Long:
		number, _ := scalar.Scan(scalar.Text(text), 0)
		if n, err := number.Scaled(0, false); err == nil {
			return appendInteger(dst, t, n)
		}
	case t.Kind == avroschema.Float:
		if x, err := strconv.ParseFloat(text, 32); err == nil {
			return appendReal(dst, t, x)
		}
	case t.Kind == avroschema.Double:
		if x, err := strconv.ParseFloat(text, 64); err == nil {
			return appendReal(dst, t, x)
		}
	}
	return dst, cannotHold(t, fit.Short([]byte(text)))
}

func fromString(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	switch {
	case t.Kind == avroschema.String, t.Kind == avroschema.Enum, t.Logical == avroschema.UUID, isDecimal(t):
		return appendText(dst, t, text)
	case t.Kind == avroschema.Bytes || t.Kind == avroschema.Fixed:
		if data, err := base64.StdEncoding.DecodeString(text); err == nil {
			return appendBytes(dst, t, data)
		}
		return dst, fmt.Errorf("%q is not Base64", fit.Short([]byte(text)))
	case isTime(t):
		return fromTime(dst, t, text)
	case (t.Kind == avroschema.Float || t.Kind == avroschema.Double) && (text == "NaN" || text == "Infinity" || text == "-Infinity"):
		return fromNumber(dst, t, text)
	}
	return dst, cannotHold(t, fmt.Sprintf("%q", fit.Short([]byte(text))))
}

// fromTime encodes a time, which is in UTC if it names no zone.
func fromTime(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	if unit, _, _ := timeUnit(t); unit == columnar.Nanosecond {
		for _, layout := range []string{time.RFC3339, strings.TrimSuffix(time.RFC3339, "Z07:00")} {
			if at, err := time.Parse(layout, text); err == nil && time.Unix(0, at.UnixNano()).Equal(at) {
				return appendInteger(dst, t, at.UnixNano())
			}
		}
	}
	micros, _, err := scalar.Time([]byte(text))
	if err != nil {
		return dst, fmt.Errorf("%q is %w", fit.Short([]byte(text)), err)
	}
	return appendTime(dst, t, micros, columnar.Microsecond, new(calendar.NewClock(nil)))
}
