package protobuf

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// message is a descriptor with the answers that records need, which a descriptor computes on each call.
type message struct {
	protoreflect.MessageDescriptor
	meaning  meaning
	fields   []*field
	byNumber []*field // the order in which libraries write the fields
	whole    *table   // finds all fields
}

// meaning tells the well-known messages that stand for one value from those that are objects.
type meaning uint8

const (
	object    meaning = iota
	timestamp         // google.protobuf.Timestamp
	decimal           // confluent.type.Decimal
	wrapper           // Int64Value and its like, Struct and ListValue: the value of the only field
	anyValue          // google.protobuf.Value: the value of the field that is set
)

// The fields of Timestamp and Decimal, by index.
const (
	secondsField, nanosField                  = 0, 1
	unscaledField, precisionField, scaleField = 0, 1, 2
)

// field is to a field's descriptor what message is to a message's.
type field struct {
	protoreflect.FieldDescriptor
	name     string
	index    int
	number   protowire.Number
	kind     protoreflect.Kind
	wire     protowire.Type // of one value
	repeated bool           // also a map
	isMap    bool
	packed   bool // when it is written; a reader accepts both forms
	presence bool // unset differs from zero
	required bool
	oneof    []*field // all fields of its oneof, itself included
	message  *message
	enum     map[int64]string
}

// message returns the message of a descriptor, with all that its fields lead to.
func (f *file) message(d protoreflect.MessageDescriptor) *message {
	if m := f.messages[d.FullName()]; m != nil {
		return m
	}
	m := &message{MessageDescriptor: d, meaning: meaningOf(d)}
	f.messages[d.FullName()] = m
	for i := range d.Fields().Len() {
		m.fields = append(m.fields, f.field(d.Fields().Get(i)))
	}
	for i := range d.Oneofs().Len() {
		m.link(d.Oneofs().Get(i).Fields())
	}
	m.byNumber = slices.SortedFunc(slices.Values(m.fields), func(a, b *field) int { return cmp.Compare(a.number, b.number) })
	m.whole = newTable(m.fields)
	return m
}

// link tells the fields of a oneof about each other. One that is alone, as proto3's `optional` is, excludes nothing.
func (m *message) link(members protoreflect.FieldDescriptors) {
	if members.Len() == 1 {
		return
	}
	oneof := make([]*field, members.Len())
	for i := range oneof {
		oneof[i] = m.fields[members.Get(i).Index()]
		oneof[i].oneof = oneof
	}
}

func (f *file) field(d protoreflect.FieldDescriptor) *field {
	x := &field{
		FieldDescriptor: d, name: string(d.Name()), index: d.Index(), number: d.Number(), kind: d.Kind(), wire: wireType(d.Kind()),
		repeated: d.Cardinality() == protoreflect.Repeated, required: d.Cardinality() == protoreflect.Required,
		isMap: d.IsMap(), packed: d.IsPacked(), presence: d.HasPresence(),
	}
	if d.Message() != nil {
		x.message = f.message(d.Message())
	}
	if d.Enum() != nil {
		x.enum = f.enum(d.Enum())
	}
	return x
}

// enum returns the names of an enum's numbers. The first of several aliases wins.
func (f *file) enum(d protoreflect.EnumDescriptor) map[int64]string {
	names := f.enums[d.FullName()]
	if names == nil {
		names = map[int64]string{}
		for i := d.Values().Len() - 1; i >= 0; i-- {
			names[int64(d.Values().Get(i).Number())] = string(d.Values().Get(i).Name())
		}
		f.enums[d.FullName()] = names
	}
	return names
}

func meaningOf(d protoreflect.MessageDescriptor) meaning {
	if d.FullName() == "confluent.type.Decimal" && hasFields(d, protoreflect.BytesKind, protoreflect.Uint32Kind, protoreflect.Int32Kind) {
		return decimal
	}
	// A schema can declare anything under these names, but it cannot replace a built-in file.
	if _, err := protoregistry.GlobalFiles.FindFileByPath(d.ParentFile().Path()); err != nil {
		return object
	}
	switch name := d.FullName(); {
	case name == "google.protobuf.Timestamp":
		return timestamp
	case name == "google.protobuf.Value":
		return anyValue
	case name == "google.protobuf.Struct", name == "google.protobuf.ListValue", d.ParentFile().Path() == "google/protobuf/wrappers.proto":
		return wrapper
	}
	return object
}

func hasFields(d protoreflect.MessageDescriptor, kinds ...protoreflect.Kind) bool {
	for i, kind := range kinds {
		if f := d.Fields().ByNumber(protowire.Number(i + 1)); f == nil || f.Index() != i || f.Kind() != kind || f.IsList() {
			return false
		}
	}
	return true
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	}
	return protowire.VarintType
}

// byName returns the field with a name, or else with that JSON name, or nil.
func (m *message) byName(name string) *field {
	d := m.Fields().ByName(protoreflect.Name(name))
	if d == nil {
		d = m.Fields().ByJSONName(name)
	}
	if d == nil {
		return nil
	}
	return m.fields[d.Index()]
}

// wrapped returns the only field of f's message if that stands for the message, or nil. A message around
// one repeated field does so where a list is expected, because Protobuf has no lists of lists.
func (f *field) wrapped(list bool) *field {
	if m := f.message; m != nil && len(m.fields) == 1 && (m.meaning == wrapper || list && m.fields[0].repeated) {
		return m.fields[0]
	}
	return nil
}

func (f *field) means(m meaning) bool { return f.message != nil && f.message.meaning == m }

func (f *field) isFloat() bool {
	return f.kind == protoreflect.DoubleKind || f.kind == protoreflect.FloatKind
}

func (f *field) isText() bool {
	return f.kind == protoreflect.StringKind || f.kind == protoreflect.BytesKind
}

func (f *field) isUint64() bool {
	return f.kind == protoreflect.Uint64Kind || f.kind == protoreflect.Fixed64Kind
}

// isInteger is also true for an enum.
func (f *field) isInteger() bool {
	return f.message == nil && !f.isFloat() && !f.isText() && f.kind != protoreflect.BoolKind
}

// typeName returns the type of one value, as a .proto file writes it.
func (f *field) typeName() string {
	switch {
	case f.isMap:
		return "map"
	case f.message != nil:
		return string(f.message.FullName())
	case f.enum != nil:
		return string(f.Enum().FullName())
	}
	return f.kind.String()
}

// declaredType is typeName for the whole field.
func (f *field) declaredType() string {
	if f.IsList() {
		return "repeated " + f.typeName()
	}
	return f.typeName()
}

// join returns the path of a member, for messages. Either name may be "".
func join(object, member string) string { return strings.Trim(object+"."+member, ".") }
