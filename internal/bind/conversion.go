package bind

import (
	"fmt"
	"net/url"
	"reflect"
	"strconv"
	"time"
	"unsafe"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/millrace/millrace/operators/columnar"
)

// conversion connects a column with a type whose memory is not that of the column's values.
type conversion struct {
	kind columnar.Kind
	get  func(p unsafe.Pointer) (Scalar, error)
	set  func(p unsafe.Pointer, v Scalar) error // it keeps no part of v
}

var protoTimestamp = &conversion{
	kind: columnar.Timestamp,
	get: func(p unsafe.Pointer) (Scalar, error) {
		micros, err := microsOf((*timestamppb.Timestamp)(p).AsTime())
		return Scalar{Int: micros}, err
	},
	set: func(p unsafe.Pointer, v Scalar) error {
		t, stamp := time.UnixMicro(v.Int), (*timestamppb.Timestamp)(p)
		stamp.Seconds, stamp.Nanos = t.Unix(), int32(t.Nanosecond())
		return nil
	},
}

var asProtoJSON = &marshaler{
	marshal:   func(v any) ([]byte, error) { return protojson.Marshal(v.(proto.Message)) },
	unmarshal: func(v any, src []byte) error { return protojson.Unmarshal(src, v.(proto.Message)) },
}

// conversionOf returns nil unless a field of type t needs a conversion and has one. A type that can do without keeps
// the columns that every release has given it.
func conversionOf(t reflect.Type, at place) *conversion {
	if at.plain {
		return nil
	}
	switch t {
	case reflect.TypeFor[*timestamppb.Timestamp]():
		return protoTimestamp
	case reflect.TypeFor[*structpb.Struct](), reflect.TypeFor[*structpb.Value](), reflect.TypeFor[*structpb.ListValue]():
		return marshaled(columnar.JSON, asProtoJSON, t.Elem())
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var c *conversion
	switch {
	case hasMethods[textMethods](t):
		c = marshaled(columnar.String, asText, t)
	case t == reflect.TypeFor[url.URL](): // its binary form is its text
		c = marshaled(columnar.String, asBinary, t)
	case hasMethods[binaryMethods](t):
		c = marshaled(columnar.Bytes, asBinary, t)
	default:
		return nil
	}
	at.plain = true
	if _, err := layoutOf(t, "value", nil, at); err == nil {
		return nil
	}
	return c
}

func marshaled(kind columnar.Kind, m *marshaler, t reflect.Type) *conversion {
	return &conversion{
		kind: kind,
		get: func(p unsafe.Pointer) (Scalar, error) {
			b, err := m.bytesOf(t, p)
			return Scalar{Text: unsafe.String(unsafe.SliceData(b), len(b))}, err
		},
		set: func(p unsafe.Pointer, v Scalar) error {
			return m.set(t, p, unsafe.Slice(unsafe.StringData(v.Text), len(v.Text)))
		},
	}
}

// enumByName returns the conversion that reads a generated enum from its name, or nil for another type. Like the
// format protobuf, it takes digits for a number without a name. An enum is always written as its number.
func enumByName(t reflect.Type) *conversion {
	enum, is := reflect.Zero(t).Interface().(protoreflect.Enum)
	if !is || t.Kind() != reflect.Int32 {
		return nil
	}
	values := enum.Descriptor().Values()
	return &conversion{kind: columnar.String, set: func(p unsafe.Pointer, v Scalar) error {
		if named := values.ByName(protoreflect.Name(v.Text)); named != nil {
			*(*int32)(p) = int32(named.Number())
			return nil
		}
		number, err := strconv.ParseInt(v.Text, 10, 32)
		if err != nil {
			return fmt.Errorf("it has no value %.64q", v.Text)
		}
		*(*int32)(p) = int32(number)
		return nil
	}}
}

// Basic returns a single value that needs a conversion, or a wrapper, as the bool, number, string, []byte or time.Time
// that its column holds, or nil. It returns any other value as it is.
func Basic(value any) (any, error) {
	if value == nil {
		return nil, nil
	}
	l, err := OfType(reflect.TypeOf(value))
	if err != nil || !l.single || l.fields[0].conversion == nil && l.fields[0].via == nil {
		return value, nil
	}
	held, cell := reflect.New(reflect.TypeOf(value)), &l.Cells()[0]
	held.Elem().Set(reflect.ValueOf(value))
	v, err := cell.Get(held.UnsafePointer(), 0)
	switch {
	case err != nil || v.Null:
		return nil, err
	case cell.conversion == nil:
		return reflect.NewAt(cell.typ, cell.find(held.UnsafePointer())).Elem().Interface(), nil
	case cell.Kind() == columnar.Timestamp:
		return time.UnixMicro(v.Int).UTC(), nil
	case cell.Kind() == columnar.Bytes:
		return []byte(v.Text), nil
	}
	return v.Text, nil
}
