package bind

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/operators/columnar"
)

// View shows a state to readers that lack its Go type. It has a column for each field of a struct or a Protobuf message,
// and one named value for any other type. A field that is no scalar is a json column.
//
// Like package json, it leaves out unexported fields and those tagged `json:"-"`, at any depth.
type View struct {
	Columns []columnar.Column
	values  []func(state reflect.Value) (reflect.Value, error) // by column
}

// ViewOf returns the view of a type that StateOf accepts.
func ViewOf(t reflect.Type) *View {
	v := &View{}
	t = pointee(t)
	message, _ := reflect.New(t).Interface().(proto.Message)
	switch {
	case isMessage(t) && !isWellKnown(message):
		fields := message.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			v.addProtoField(fields.Get(i))
		}
	case t.Kind() == reflect.Struct && !marshalsItself(t):
		for _, m := range shownMembers(t) {
			v.add(m.name, m.Type, func(state reflect.Value) (reflect.Value, error) { return state.FieldByIndex(m.Index), nil })
		}
	default:
		v.add("value", t, func(state reflect.Value) (reflect.Value, error) { return state, nil })
	}
	return v
}

// Append adds the row of a state to a buffer for each of Columns. state points to it.
func (v *View) Append(columns []*columnar.Buffer, state any) error {
	root := indirect(reflect.ValueOf(state))
	for i, column := range columns {
		value, err := v.values[i](root)
		if err == nil {
			err = appendShown(column, indirect(value))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *View) add(name string, t reflect.Type, value func(reflect.Value) (reflect.Value, error)) {
	typ := columnar.Type{Kind: shownKind(pointee(t)), Nullable: true}
	if typ.Kind == columnar.Timestamp {
		typ.Unit = columnar.Microsecond
	}
	v.Columns = append(v.Columns, columnar.Member(typ, name))
	v.values = append(v.values, value)
}

func (v *View) addProtoField(field protoreflect.FieldDescriptor) {
	scalar, t := field.Message() == nil && field.Enum() == nil && !field.IsList(), reflect.TypeFor[json.RawMessage]()
	if scalar {
		t = reflect.TypeOf(field.Default().Interface())
	}
	v.add(string(field.Name()), t, func(state reflect.Value) (reflect.Value, error) {
		m := state.Addr().Interface().(proto.Message).ProtoReflect()
		switch {
		case field.HasPresence() && !m.Has(field):
			return reflect.Value{}, nil
		case scalar:
			return reflect.ValueOf(m.Get(field).Interface()), nil
		}
		alone, members := m.New(), map[string]json.RawMessage{}
		if m.Has(field) {
			alone.Set(field, m.Get(field))
		}
		text, err := shownProto.Marshal(alone.Interface())
		if err == nil {
			err = json.Unmarshal(text, &members)
		}
		return reflect.ValueOf(members[field.TextName()]), err
	})
}

// shownKind returns the kind of the column that holds every value of t.
func shownKind(t reflect.Type) columnar.Kind {
	zero := reflect.Zero(t)
	switch k := t.Kind(); {
	case isTime(t):
		return columnar.Timestamp
	case t == dateType:
		return columnar.Date
	case marshalsItself(t):
		return columnar.JSON
	case zero.CanInt(), k == reflect.Uint8, k == reflect.Uint16, k == reflect.Uint32:
		return columnar.Int64
	case zero.CanFloat():
		return columnar.Float64
	case k == reflect.Bool:
		return columnar.Bool
	case k == reflect.String:
		return columnar.String
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return columnar.Bytes
	}
	return columnar.JSON
}

// appendShown appends v, or null if there is none or JSON cannot express it.
func appendShown(column *columnar.Buffer, v reflect.Value) error {
	switch kind := column.Type.Kind; {
	case !v.IsValid(), isNonFinite(v):
		column.AppendNull()
	case kind == columnar.JSON:
		shown, err := shownValue(v)
		if err != nil {
			return err
		}
		text, err := json.Marshal(shown)
		column.AppendBytes(text)
		return err
	case kind == columnar.Timestamp:
		column.AppendInt64(timeOf(v).UnixMicro())
	case v.CanInt():
		column.AppendInt64(v.Int())
	case v.CanUint():
		column.AppendInt64(int64(v.Uint()))
	case v.CanFloat():
		column.AppendFloat64(v.Float())
	case kind == columnar.Bool:
		column.AppendBool(v.Bool())
	case kind == columnar.String:
		column.AppendString(strings.ToValidUTF8(v.String(), "\uFFFD"))
	default:
		column.AppendBytes(v.Bytes())
	}
	return nil
}

// shownMembers returns the stored fields of a struct that package json would write.
func shownMembers(t reflect.Type) []member {
	members, _ := membersOf(t, true, func(t reflect.Type) bool { return isObject(t) && !marshalsItself(t) }) // StateOf reports the error
	return slices.DeleteFunc(members, func(m member) bool {
		for depth := range m.Index {
			if t.FieldByIndex(m.Index[:depth+1]).Tag.Get("json") == "-" {
				return true
			}
		}
		return !m.IsExported()
	})
}

func isNonFinite(v reflect.Value) bool {
	return v.CanFloat() && (math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0))
}

func timeOf(v reflect.Value) time.Time {
	return v.Convert(reflect.TypeFor[time.Time]()).Interface().(time.Time)
}

func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// indirect follows pointers. It returns the zero Value for nil.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	return v
}
