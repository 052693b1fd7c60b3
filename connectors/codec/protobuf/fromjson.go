package protobuf

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec/internal/jsontree"
)

// This file is the inverse of render.go. Its functions take a value of parseJSON, and the number of
// messages around it.

// parseJSON returns a tree whose numbers keep their digits.
func parseJSON(text []byte) (*jsontree.Document, error) {
	if !utf8.Valid(text) {
		return nil, errUTF8
	}
	doc, err := jsontree.Parse(text)
	if errors.Is(err, jsontree.ErrTrailing) {
		return nil, errors.New("not JSON: text follows the value")
	}
	return doc, err
}

func notA(v *jsontree.Value, what string) error {
	text, _ := json.Marshal(v.Any())
	return fmt.Errorf("%.40s is not %s", text, what)
}

// fromJSON appends a whole field with its tags.
func (f *field) fromJSON(dst []byte, v *jsontree.Value, depth int) (_ []byte, err error) {
	switch {
	case f.isMap:
		return f.mapFromJSON(dst, v, depth)
	case !f.repeated:
		return f.oneFromJSON(dst, v, depth)
	}
	if v.Kind != jsontree.Array {
		return dst, notA(v, "an array")
	}
	element, start := f.oneFromJSON, 0
	if f.packed && len(v.Items) > 0 {
		dst = f.open(dst, protowire.BytesType)
		element, start = f.contentFromJSON, len(dst)
	}
	for i, v := range v.Items {
		if dst, err = element(dst, v, depth); err != nil {
			return dst, withinElement(i, err)
		}
	}
	if start > 0 {
		dst = f.close(dst, protowire.BytesType, start)
	}
	return dst, nil
}

func (f *field) oneFromJSON(dst []byte, v *jsontree.Value, depth int) ([]byte, error) {
	opened := f.open(dst, f.wire)
	out, err := f.contentFromJSON(opened, v, depth)
	if err != nil || f.omits(out[len(opened):]) {
		return out[:len(dst)], err
	}
	return f.close(out, f.wire, len(opened)), nil
}

func (f *field) mapFromJSON(dst []byte, v *jsontree.Value, depth int) (_ []byte, err error) {
	if v.Kind != jsontree.Object {
		return dst, notA(v, "an object")
	}
	key, val := f.message.whole.find(1), f.message.whole.find(2)
	k := new(jsontree.Value)
	for _, entry := range v.Items {
		name := entry.Name
		k.Kind, k.Text = jsontree.String, name
		if key.kind == protoreflect.BoolKind && (name == "true" || name == "false") {
			k.Kind = jsontree.Bool
		}
		dst = f.open(dst, f.wire)
		start := len(dst)
		if dst, err = key.oneFromJSON(dst, k, depth+1); err == nil {
			dst, err = val.oneFromJSON(dst, entry, depth+1)
		}
		if err != nil {
			return dst, within(fmt.Sprintf("[%.40q]", name), err)
		}
		dst = f.close(dst, f.wire, start)
	}
	return dst, nil
}

func (f *field) contentFromJSON(dst []byte, v *jsontree.Value, depth int) ([]byte, error) {
	if f.message != nil {
		return f.message.fromJSON(dst, v, depth)
	}
	if v.Kind == jsontree.Bool && f.kind == protoreflect.BoolKind {
		return f.appendBits(dst, protowire.EncodeBool(v.Text == "true")), nil
	}
	switch text, quoted, ok := textOf(v); {
	case ok && f.isFloat():
		if x, err := strconv.ParseFloat(text, 64); err == nil && !losesDigits(text, x) {
			return f.appendFloat(dst, x)
		}
	case quoted && f.kind == protoreflect.BytesKind:
		if out, err := base64.StdEncoding.AppendDecode(dst, []byte(text)); err == nil {
			return out, nil
		}
		return dst, notA(v, "Base64")
	case quoted && f.isText(), ok && f.isInteger():
		return f.appendText(dst, text)
	}
	return dst, notA(v, "a value of "+f.typeName())
}

// losesDigits reports whether text is an integer, such as an ID, that neither is x nor prints as x does.
func losesDigits(text string, x float64) bool {
	isInteger := !strings.ContainsFunc(text, func(c rune) bool { return c != '-' && (c < '0' || c > '9') })
	return isInteger && text != strconv.FormatFloat(x, 'f', 0, 64) && text != strconv.FormatFloat(x, 'f', -1, 64)
}

// textOf returns the text of a string or number.
func textOf(v *jsontree.Value) (text string, quoted, ok bool) {
	if v.Kind != jsontree.String && v.Kind != jsontree.Number {
		return "", false, false
	}
	return v.Text, v.Kind == jsontree.String, true
}

// fromJSON appends the content of a message.
func (m *message) fromJSON(dst []byte, v *jsontree.Value, depth int) ([]byte, error) {
	if depth++; depth > maxDepth {
		return dst, errDepth
	}
	text, _, isText := textOf(v)
	switch m.meaning {
	case timestamp:
		t, err := time.Parse(time.RFC3339Nano, text)
		if err != nil {
			return dst, notA(v, "a time in RFC 3339")
		}
		return appendTimestamp(dst, t.Unix(), int64(t.Nanosecond()))
	case decimal:
		if !isText {
			return dst, notA(v, "a number")
		}
		return appendDecimalText(dst, text)
	case wrapper:
		return m.fields[0].fromJSON(dst, v, depth)
	case anyValue:
		return m.valueFromJSON(dst, v, depth)
	}
	if v.Kind != jsontree.Object {
		return dst, notA(v, "an object")
	}
	return m.objectFromJSON(dst, v, depth)
}

// valueFromJSON appends a google.protobuf.Value.
func (m *message) valueFromJSON(dst []byte, v *jsontree.Value, depth int) ([]byte, error) {
	name := "null_value"
	switch v.Kind {
	case jsontree.Null:
		v = &jsontree.Value{Kind: jsontree.String, Text: "NULL_VALUE"}
	case jsontree.Number:
		name = "number_value"
	case jsontree.String:
		name = "string_value"
	case jsontree.Bool:
		name = "bool_value"
	case jsontree.Array:
		name = "list_value"
	default:
		name = "struct_value"
	}
	return m.byName(name).fromJSON(dst, v, depth)
}

// objectFromJSON appends the members by number. One that is null is not set.
func (m *message) objectFromJSON(dst []byte, object *jsontree.Value, depth int) (_ []byte, err error) {
	var few [32]*jsontree.Value // keeps the usual message off the heap
	set := append(few[:0], make([]*jsontree.Value, len(m.fields))...)
	for _, v := range object.Items {
		f := m.byName(v.Name)
		if f == nil {
			return dst, fmt.Errorf("%s has no field %.40q", m.FullName(), v.Name)
		}
		if set[f.index] != nil {
			return dst, fmt.Errorf("%s is given under two names", f.name)
		}
		if v.Kind != jsontree.Null || f.means(anyValue) && !f.repeated {
			set[f.index] = v
		}
	}
	for _, f := range m.byNumber {
		v := set[f.index]
		if v == nil && f.required {
			return dst, within(f.name, errRequired)
		} else if v == nil {
			continue
		}
		for _, rival := range f.oneof {
			if set[rival.index] != nil && rival != f {
				return dst, f.rivalry(rival)
			}
		}
		if dst, err = f.fromJSON(dst, v, depth); err != nil {
			return dst, within(f.name, err)
		}
	}
	return dst, nil
}
