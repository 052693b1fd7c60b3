package protoschema

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// CanRead returns the reasons why s cannot replace writer in a reader, or nil. The rules are those of
// Confluent's registry, and each reason begins with its name for the difference. Oneofs are also followed
// by their fields, since their names are not on the wire.
//
// Messages are matched by name within the package, and fields by number. Fields may be added, removed
// and renamed, and enums may change freely.
func (s *Schema) CanRead(writer *Schema) []string {
	c := comparison{seen: map[[2]protoreflect.FullName]bool{}}
	if r, w := s.file.Package(), writer.file.Package(); r != w {
		c.faults = append(c.faults, fmt.Sprintf("PACKAGE_CHANGED: the package is %q in the reader's schema and %q in the writer's", r, w))
	}
	c.messages(s.file.Messages(), writer.file.Messages())
	return c.faults
}

// comparison compares parts of a reader's schema, named r, with those of a writer's, named w.
type comparison struct {
	seen   map[[2]protoreflect.FullName]bool
	faults []string
}

func (c *comparison) fault(kind string, at protoreflect.Descriptor, format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf("%s: %s %s", kind, at.FullName(), fmt.Sprintf(format, args...)))
}

func (c *comparison) messages(readers, writers protoreflect.MessageDescriptors) {
	for w := range all(writers) {
		switch r := readers.ByName(w.Name()); {
		case w.IsMapEntry(): // compared with its field
		case r == nil:
			c.fault("MESSAGE_REMOVED", w, "is missing from the reader's schema")
		default:
			c.message(r, w)
			c.messages(r.Messages(), w.Messages())
		}
	}
}

func (c *comparison) message(r, w protoreflect.MessageDescriptor) {
	pair := [2]protoreflect.FullName{r.FullName(), w.FullName()}
	if c.seen[pair] {
		return
	}
	c.seen[pair] = true
	for wf := range all(w.Fields()) {
		rf := r.Fields().ByNumber(wf.Number())
		if rf != nil {
			c.field(rf, wf)
		} else if wf.Cardinality() == protoreflect.Required {
			c.fault("REQUIRED_FIELD_REMOVED", wf, "is required, and missing from the reader's schema")
		}
	}
	for o := range all(w.Oneofs()) {
		c.oneofMembers(r, o)
	}
	for rf := range all(r.Fields()) {
		if rf.Cardinality() == protoreflect.Required && w.Fields().ByNumber(rf.Number()) == nil {
			c.fault("REQUIRED_FIELD_ADDED", rf, "is required, and missing from the writer's schema")
		}
	}
	for o := range all(r.Oneofs()) {
		c.oneof(o, w)
	}
}

// oneofMembers reports the fields that a writer's oneof loses while the reader still has it, under any name:
// the reader would take the oneof for unset. A field can leave it to stand by itself.
func (c *comparison) oneofMembers(r protoreflect.MessageDescriptor, o protoreflect.OneofDescriptor) {
	if o.IsSynthetic() {
		return
	}
	kept := r.Oneofs().ByName(o.Name())
	for wf := range all(o.Fields()) {
		if rf := r.Fields().ByNumber(wf.Number()); kept == nil && rf != nil {
			kept = realOneof(rf)
		}
	}
	for wf := range all(o.Fields()) {
		rf := r.Fields().ByNumber(wf.Number())
		if kept != nil && (rf == nil || kept.Name() == o.Name() && realOneof(rf) != nil && realOneof(rf) != kept) {
			c.fault("ONEOF_FIELD_REMOVED", wf, "is missing from the reader's oneof %s", kept.Name())
		}
	}
}

// oneof reports fields that exclude each other in the reader, although the writer may set them together.
func (c *comparison) oneof(o protoreflect.OneofDescriptor, w protoreflect.MessageDescriptor) {
	moved, oneofs := 0, map[protoreflect.Name]bool{}
	for rf := range all(o.Fields()) {
		switch wf := w.Fields().ByNumber(rf.Number()); {
		case wf == nil:
		case realOneof(wf) == nil:
			moved++
		default:
			oneofs[realOneof(wf).Name()] = true
		}
	}
	switch {
	case moved > 1:
		c.fault("MULTIPLE_FIELDS_MOVED_TO_ONEOF", o, "holds %d fields that the writer may set together", moved)
	case len(oneofs) > 1:
		c.fault("MULTIPLE_FIELDS_MOVED_TO_ONEOF", o, "holds fields of %d oneofs, which the writer may set together", len(oneofs))
	case moved == 1 && len(oneofs) == 1:
		c.fault("FIELD_MOVED_TO_EXISTING_ONEOF", o, "has gained a field that the writer may set beside the others")
	}
}

func (c *comparison) field(r, w protoreflect.FieldDescriptor) {
	changed := func(kind string) {
		c.fault(kind, r, "(number %d) is %s in the reader's schema and %s in the writer's", r.Number(), describe(r), describe(w))
	}
	switch {
	case r.IsMap() != w.IsMap() || (r.Message() == nil) != (w.Message() == nil):
		changed("FIELD_KIND_CHANGED")
	case r.IsMap():
		c.field(r.MapKey(), w.MapKey())
		c.field(r.MapValue(), w.MapValue())
	case r.Message() != nil:
		if r.Kind() != w.Kind() || LocalName(r.Message()) != LocalName(w.Message()) {
			changed("FIELD_NAMED_TYPE_CHANGED")
		} else {
			c.message(r.Message(), w.Message()) // it may be imported
		}
	case family(r.Kind()) != family(w.Kind()):
		changed("FIELD_SCALAR_KIND_CHANGED")
	case r.IsList() != w.IsList() && family(r.Kind()) != protoreflect.BytesKind:
		changed("FIELD_NUMERIC_LABEL_CHANGED")
	}
}

// LocalName returns the name of a message within its package.
func LocalName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

// family returns one kind for all the kinds that can read each other's encoding.
func family(k protoreflect.Kind) protoreflect.Kind {
	switch k {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return k
}

func describe(f protoreflect.FieldDescriptor) string {
	if f.IsMap() {
		return "a map"
	}
	return when(f.IsList(), "repeated ") + when(f.Kind() == protoreflect.GroupKind, "group ") + strings.TrimPrefix(typeName(f), ".")
}
