// Package protoschema parses, prints and compares Protobuf schemas as a Confluent-compatible registry
// holds them: one file each, as .proto text or as a FileDescriptorProto in base64.
//
// It reads no file and no network. Imports are passed to Parse, except Google's and Confluent's,
// which are built in.
package protoschema

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// fileName is the path of the parsed file. A registry stores none; Confluent's uses this one.
const fileName = "default"

// Schema is a parsed and linked file. It is safe for concurrent use.
type Schema struct {
	file  protoreflect.FileDescriptor
	types *dynamicpb.Types // of the file and its imports
}

// Parse reads .proto text or a descriptor in base64. imports holds the files that it imports, also
// indirectly, by path and in either form.
func Parse(text string, imports map[string]string) (*Schema, error) {
	return ParseWith(text, func(path string) (string, error) {
		if text, ok := imports[path]; ok {
			return text, nil
		}
		return "", ErrNoImport
	})
}

// ParseWith is like Parse, but asks find for each import.
func ParseWith(text string, find func(path string) (string, error)) (s *Schema, err error) {
	defer func() {
		// The compiler's own entry point recovers too: it does not promise to survive all input.
		if p := recover(); p != nil {
			s, err = nil, fmt.Errorf("the schema cannot be compiled: %v", p)
		}
	}()
	l := newLoader(find)
	file, err := l.compile(fileName, text)
	if err != nil {
		return nil, err
	}
	return &Schema{file: file, types: dynamicpb.NewTypes(l.files)}, nil
}

// File returns the linked descriptor.
func (s *Schema) File() protoreflect.FileDescriptor { return s.file }

// Text returns the file as .proto text without comments. Parsing it gives the same Identity.
func (s *Schema) Text() string { return printFile(s.file, s.types) }

// Serialized returns the file as a FileDescriptorProto in base64.
func (s *Schema) Serialized() string {
	return base64.StdEncoding.EncodeToString(marshal(protodesc.ToFileDescriptorProto(s.file)))
}

// Identity returns a digest that is equal for all spellings of one file. It ignores comments, spacing,
// the way type names are qualified, and the order of imports, fields, options and reservations. The
// order of messages counts, because records name their message by its index. What the imported files
// contain does not count.
func (s *Schema) Identity() string {
	f := protodesc.ToFileDescriptorProto(s.file)
	for _, i := range f.PublicDependency {
		f.Dependency[i] += " public"
	}
	f.PublicDependency = nil
	slices.Sort(f.Dependency)
	visit(f.ProtoReflect(), normalize)
	sum := sha256.Sum256(marshal(f))
	return hex.EncodeToString(sum[:])
}

// normalize sorts the parts of a descriptor whose order has no meaning.
func normalize(part proto.Message) {
	switch d := part.(type) {
	case *descriptorpb.DescriptorProto:
		sortBy(d.Field, (*descriptorpb.FieldDescriptorProto).GetNumber)
		sortBy(d.ReservedRange, (*descriptorpb.DescriptorProto_ReservedRange).GetStart)
		sortBy(d.ExtensionRange, (*descriptorpb.DescriptorProto_ExtensionRange).GetStart)
		slices.Sort(d.ReservedName)
	case *descriptorpb.EnumDescriptorProto:
		sortBy(d.ReservedRange, (*descriptorpb.EnumDescriptorProto_EnumReservedRange).GetStart)
		slices.Sort(d.ReservedName)
	}
}

func sortBy[T any](s []T, key func(T) int32) {
	slices.SortFunc(s, func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

// visit calls fn for m and for every message in it, except in maps.
func visit(m protoreflect.Message, fn func(proto.Message)) {
	fn(m.Interface())
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := range v.List().Len() {
				visit(v.List().Get(i).Message(), fn)
			}
		default:
			visit(v.Message(), fn)
		}
		return true
	})
}

// marshal encodes a part of a linked descriptor, which the compiler has validated.
func marshal(m proto.Message) []byte {
	b, _ := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(m)
	return b
}
