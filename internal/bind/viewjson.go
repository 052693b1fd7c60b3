package bind

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

var shownProto = protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, AllowPartial: true}

// shownValue returns a part of a state as a value that package json can write. Fields have the names of columns,
// and a map can have any key.
func shownValue(v reflect.Value) (any, error) {
	if v = indirect(v); !v.IsValid() || isNonFinite(v) {
		return nil, nil
	}
	t := v.Type()
	switch k := t.Kind(); {
	case isTime(t):
		return timeOf(v), nil
	case isMessage(t):
		text, err := shownProto.Marshal(addressOf(v).(proto.Message))
		return json.RawMessage(text), err
	case marshalsItself(t):
		return addressOf(v), nil
	case k == reflect.Struct:
		return shownStruct(v)
	case k == reflect.Map:
		return shownMap(v)
	case k == reflect.Array, k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return shownList(v)
	}
	return v.Interface(), nil
}

func shownStruct(v reflect.Value) (_ any, err error) {
	object := map[string]any{}
	for _, m := range shownMembers(v.Type()) {
		if object[m.name], err = shownValue(v.FieldByIndex(m.Index)); err != nil {
			return nil, err
		}
	}
	return object, nil
}

func shownList(v reflect.Value) (_ any, err error) {
	list := make([]any, v.Len())
	for i := range list {
		if list[i], err = shownValue(v.Index(i)); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// shownMap names each member by its key's text, or by its key's JSON.
func shownMap(v reflect.Value) (any, error) {
	object := map[string]any{}
	for key, value := range v.Seq2() {
		shown, err := shownValue(key)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(shown)
		if err != nil {
			return nil, err
		}
		name := string(text)
		_ = json.Unmarshal(text, &name) // only a string changes the name
		if object[name], err = shownValue(value); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// marshalsItself reports whether t decides its own JSON. A struct that may only have inherited the method does not,
// since that would hide its other fields.
func marshalsItself(t reflect.Type) bool {
	if isTime(t) || isMessage(t) {
		return true
	}
	if t.Kind() == reflect.Struct && t.NumField() > 1 {
		for f := range t.Fields() {
			if f.Anonymous && marshalsItself(pointee(f.Type)) {
				return false
			}
		}
	}
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, encoding.TextMarshaler:
		return true
	}
	return false
}

// isWellKnown reports whether a message is one of Protobuf's own, whose JSON is not that of their fields.
func isWellKnown(m proto.Message) bool {
	return strings.HasPrefix(string(m.ProtoReflect().Descriptor().FullName()), "google.protobuf.")
}

// addressOf returns a pointer to v, or to a copy if v has no address.
func addressOf(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	held := reflect.New(v.Type())
	held.Elem().Set(v)
	return held.Interface()
}
