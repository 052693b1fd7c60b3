// Package plain encodes plain Go data for requests between nodes. It is not a storage format.
//
// The standard encodings change values in transit: JSON replaces invalid UTF-8 and rejects NaN,
// and gob turns an empty slice or a pointer to "" into nil. A request must mean the same on
// the controller as on the node that received it, so this encoding is exact:
//
//	bool, unsigned  uvarint
//	signed          varint
//	float           uvarint of the IEEE 754 bits
//	string, custom  length uvarint | bytes
//	pointer         0 for nil, or 1 | value
//	slice           0 for nil, or length+1 uvarint | elements (a []byte as it is)
//	map             0 for nil, or length+1 uvarint | (key | value)*
//	array           elements
//	struct          (field name as string | encoded value as string)* | 0
//
// A decoder skips unknown fields and leaves missing ones zero, so a later version can add
// fields. It must not rename a field or change its kind.
package plain

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
)

// Codec encodes and decodes values. The zero value is ready. After the last call of
// Register it is safe for concurrent use.
type Codec struct{ custom map[reflect.Type]custom }

type custom struct {
	encode func(reflect.Value) []byte
	decode func([]byte, reflect.Value) error
}

// Register sets the encoding of a type that is not plain data, such as an interface or a struct
// with unexported fields. encode never gets T's zero value and must not return an empty slice.
func Register[T any](c *Codec, encode func(T) []byte, decode func([]byte) (T, error)) {
	if c.custom == nil {
		c.custom = map[reflect.Type]custom{}
	}
	c.custom[reflect.TypeFor[T]()] = custom{
		encode: func(v reflect.Value) []byte {
			if v.IsZero() {
				return nil
			}
			return encode(v.Interface().(T))
		},
		decode: func(b []byte, v reflect.Value) (err error) {
			if len(b) > 0 {
				*v.Addr().Interface().(*T), err = decode(b)
			}
			return err
		},
	}
}

// Check returns an error unless every value of type t can be encoded. It rejects recursive
// types, so the input cannot choose the depth of a decoder's stack.
func (c *Codec) Check(t reflect.Type) error { return c.check(t, nil) }

func (c *Codec) check(t reflect.Type, outer []reflect.Type) error {
	if _, ok := c.custom[t]; ok {
		return nil
	}
	if slices.Contains(outer, t) {
		return fmt.Errorf("%s contains itself", t)
	}
	var inner []reflect.Type
	switch v, kind := reflect.Zero(t), t.Kind(); {
	case v.CanInt(), v.CanUint(), v.CanFloat(), kind == reflect.Bool, kind == reflect.String:
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array:
		inner = append(inner, t.Elem())
	case kind == reflect.Map:
		inner = append(inner, t.Key(), t.Elem())
	case kind == reflect.Struct:
		for f := range t.Fields() {
			if !f.IsExported() {
				return fmt.Errorf("%s has the unexported field %s", t, f.Name)
			}
			inner = append(inner, f.Type)
		}
	default:
		return fmt.Errorf("%s is not plain data", t)
	}
	for _, part := range inner {
		if err := c.check(part, append(outer, t)); err != nil {
			return err
		}
	}
	return nil
}

// Encode returns the encoding of v, whose type must pass Check.
func (c *Codec) Encode(v any) []byte { return c.append(nil, reflect.ValueOf(v)) }

func (c *Codec) append(b []byte, v reflect.Value) []byte {
	if custom, ok := c.custom[v.Type()]; ok {
		return appendString(b, custom.encode(v))
	}
	switch kind := v.Kind(); {
	case v.CanInt():
		return binary.AppendVarint(b, v.Int())
	case v.CanUint():
		return binary.AppendUvarint(b, v.Uint())
	case v.CanFloat():
		return binary.AppendUvarint(b, math.Float64bits(v.Float()))
	case kind == reflect.String:
		return appendString(b, v.String())
	case kind == reflect.Struct:
		return c.appendFields(b, v)
	case kind == reflect.Array:
		return c.appendElements(b, v)
	case v.IsZero():
		return append(b, 0)
	case kind == reflect.Bool:
		return append(b, 1)
	case kind == reflect.Pointer:
		return c.append(append(b, 1), v.Elem())
	}
	return c.appendElements(binary.AppendUvarint(b, uint64(v.Len())+1), v)
}

func (c *Codec) appendElements(b []byte, v reflect.Value) []byte {
	if isBytes(v) {
		return append(b, v.Bytes()...)
	}
	for key, element := range v.Seq2() {
		if v.Kind() == reflect.Map {
			b = c.append(b, key)
		}
		b = c.append(b, element)
	}
	return b
}

func (c *Codec) appendFields(b []byte, v reflect.Value) []byte {
	var value []byte
	for field, f := range v.Fields() {
		if !f.IsZero() {
			value = c.append(value[:0], f)
			b = appendString(appendString(b, field.Name), value)
		}
	}
	return append(b, 0)
}

func appendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func isBytes(v reflect.Value) bool {
	return v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}
