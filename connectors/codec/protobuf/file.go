package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/protoschema"
)

// minTag is the lowest tag of a field.
const minTag = 1 << 3

var errIndexes = errors.New("the message indexes after the schema's ID are malformed")

// file is a parsed schema.
type file struct {
	protoreflect.FileDescriptor
	messages map[protoreflect.FullName]*message // those used so far, also of imports
	enums    map[protoreflect.FullName]map[int64]string

	// The last answer of named. Most topics hold one kind of message.
	lastIndexes string
	last        *message

	unindexed *message // of the payloads without indexes, once open has met one
}

func parse(s *codec.Schema) (*file, error) {
	parsed, err := protoschema.Parse(s.Text, s.Imports)
	if err != nil {
		return nil, err
	}
	return &file{FileDescriptor: parsed.File(), messages: map[protoreflect.FullName]*message{}, enums: map[protoreflect.FullName]map[int64]string{}}, nil
}

// all returns the messages that the file declares, outer ones first.
func (f *file) all() []*message {
	var all []*message
	add := func(list protoreflect.MessageDescriptors) {
		for i := range list.Len() {
			if d := list.Get(i); !d.IsMapEntry() {
				all = append(all, f.message(d))
			}
		}
	}
	add(f.Messages())
	for i := 0; i < len(all); i++ {
		add(all[i].Messages())
	}
	return all
}

// find returns the message of a name, or the first if name is "".
func (f *file) find(name string) (*message, error) {
	var names []string
	for _, m := range f.all() {
		if m.is(name) {
			return m, nil
		}
		names = append(names, string(m.FullName()))
	}
	if names == nil {
		return nil, errors.New("the schema declares no message")
	}
	return nil, fmt.Errorf("the schema has no message %s, but %s", name, strings.Join(names, ", "))
}

// is reports whether the option `message` means m. The package may be left out, and "" means any.
func (m *message) is(name string) bool {
	full := string(m.FullName())
	return name == "" || full == strings.TrimPrefix(name, ".") || full == string(m.ParentFile().Package())+"."+name
}

// open returns the message of a payload, and its content. Some clients, such as @kafkajs/confluent-schema-registry, write no
// indexes. Their payload is the message of the given name, or the first, provided that its fields are that message's.
//
// Indexes that name a message always prevail. A tag is at least minTag, so it can pass for their count only in a schema that nests four messages.
func (f *file) open(payload []byte, name string) (*message, []byte, error) {
	m, content, err := f.named(payload)
	if err != errIndexes {
		return m, content, err
	}
	if f.unindexed == nil {
		if f.unindexed, err = f.find(name); err != nil {
			return nil, nil, err
		}
	}
	if !f.unindexed.hasFieldsOf(payload) {
		return nil, nil, fmt.Errorf("%w; nor is the record a %s without indexes, so if its writer omits them, set the format's option `message`", errIndexes, f.unindexed.FullName())
	}
	return f.unindexed, payload, nil
}

// hasFieldsOf reports whether m declares each field of some content, with that wire type.
func (m *message) hasFieldsOf(content []byte) bool {
	for len(content) > 0 {
		number, wire, size := protowire.ConsumeField(content)
		d := m.Fields().ByNumber(number)
		if size < 0 || d == nil || wire != m.fields[d.Index()].wire && (wire != protowire.BytesType || !d.IsList()) {
			return false
		}
		content = content[size:]
	}
	return true
}

// named returns the message that the indexes at the start of data name, and the rest of data.
//
//	count, index of the outermost message, …, index of the message itself   (zigzag varints)
//
// A count of 0 is short for the first message.
func (f *file) named(data []byte) (*message, []byte, error) {
	if n := len(f.lastIndexes); n > 0 && len(data) >= n && data[0] == f.lastIndexes[0] && (n == 1 || string(data[:n]) == f.lastIndexes) {
		return f.last, data[n:], nil
	}
	count, p := varint(data, 0)
	if p < 0 || count&1 != 0 {
		return nil, nil, errIndexes
	}
	var d protoreflect.MessageDescriptor
	list := f.Messages()
	for range max(count>>1, 1) {
		index := uint64(0)
		if count > 0 {
			if index, p = varint(data, p); p < 0 || index&1 != 0 {
				return nil, nil, errIndexes
			}
		}
		if index>>1 >= uint64(list.Len()) {
			if count >= minTag {
				return nil, nil, errIndexes
			}
			return nil, nil, fmt.Errorf("the record names message %d where the schema has %d", index>>1+1, list.Len())
		}
		d = list.Get(int(index >> 1))
		list = d.Messages()
	}
	f.lastIndexes, f.last = string(data[:p]), f.message(d)
	return f.last, data[p:], nil
}

// indexes is the inverse of named.
func (m *message) indexes() []byte {
	var path []int
	for d := protoreflect.Descriptor(m.MessageDescriptor); d.Parent() != nil; d = d.Parent() {
		path = append(path, d.Index())
	}
	if slices.Equal(path, []int{0}) {
		return []byte{0}
	}
	var out []byte
	for _, n := range slices.Backward(append(path, len(path))) {
		out = protowire.AppendVarint(out, protowire.EncodeZigZag(int64(n)))
	}
	return out
}
