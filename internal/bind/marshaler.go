package bind

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"
	"unsafe"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoimpl"
)

// marshaler turns a value into bytes and back with the methods of its type. Its functions take a pointer to the value.
type marshaler struct {
	name      string
	marshal   func(v any) ([]byte, error)
	unmarshal func(v any, src []byte) error
}

type textMethods interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

type binaryMethods interface {
	encoding.BinaryMarshaler
	encoding.BinaryUnmarshaler
}

var (
	asText = &marshaler{
		name:      "text",
		marshal:   func(v any) ([]byte, error) { return v.(textMethods).MarshalText() },
		unmarshal: func(v any, src []byte) error { return v.(textMethods).UnmarshalText(src) },
	}
	asBinary = &marshaler{
		name:      "binary",
		marshal:   func(v any) ([]byte, error) { return v.(binaryMethods).MarshalBinary() },
		unmarshal: func(v any, src []byte) error { return v.(binaryMethods).UnmarshalBinary(src) },
	}
	// A state is built over several calls, so it may lack required fields.
	asProtobuf = &marshaler{
		name: "protobuf",
		marshal: func(v any) ([]byte, error) {
			return proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(v.(proto.Message))
		},
		unmarshal: func(v any, src []byte) error {
			return proto.UnmarshalOptions{AllowPartial: true}.Unmarshal(src, v.(proto.Message))
		},
	}
)

// isMessage reports whether protoc-gen-go has generated t. A struct that embeds a message has its methods, but is none.
func isMessage(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).Type == reflect.TypeFor[protoimpl.MessageState]() &&
		hasMethods[proto.Message](t)
}

// hasMethods reports whether a pointer to t has the methods of M. Those that an embedded field may have lent do not
// count, since they would leave out the other fields.
func hasMethods[M any](t reflect.Type) bool {
	methods := reflect.TypeFor[M]()
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if f.Anonymous && (f.Type.Implements(methods) || reflect.PointerTo(f.Type).Implements(methods)) {
				return t.NumField() == 1 && hasMethods[M](f.Type)
			}
		}
	}
	return reflect.PointerTo(t).Implements(methods)
}

// bytesOf marshals the value of type t at p.
func (m *marshaler) bytesOf(t reflect.Type, p unsafe.Pointer) (_ []byte, err error) {
	defer recoverMarshaler(&err)
	return m.marshal(reflect.NewAt(t, p).Interface())
}

// set overwrites the value of type t at p. The value may keep the bytes that it gets, so they are a copy of src.
func (m *marshaler) set(t reflect.Type, p unsafe.Pointer, src []byte) (err error) {
	defer recoverMarshaler(&err)
	v := reflect.NewAt(t, p)
	v.Elem().SetZero()
	return m.unmarshal(v.Interface(), bytes.Clone(src))
}

// recoverMarshaler is deferred. A marshaler is the program's code, and also runs outside its callbacks.
func recoverMarshaler(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("panic: %v", cause)
	}
}
