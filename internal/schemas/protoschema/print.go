package protoschema

import (
	"fmt"
	"iter"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// printer writes a file as .proto text. Type names are absolute, so that no declaration hides another.
type printer struct {
	out    strings.Builder
	indent int
	syntax protoreflect.Syntax
	types  *dynamicpb.Types // to interpret custom options
}

// scope is a file or a message.
type scope interface {
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// list is one of protoreflect's lists of descriptors, names or ranges.
type list[T any] interface {
	Len() int
	Get(int) T
}

func all[T any](l list[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := 0; i < l.Len() && yield(l.Get(i)); i++ {
		}
	}
}

func printFile(f protoreflect.FileDescriptor, types *dynamicpb.Types) string {
	p := &printer{syntax: f.Syntax(), types: types}
	if p.syntax == protoreflect.Editions {
		p.line("edition = %q;", strings.TrimPrefix(protodesc.ToFileDescriptorProto(f).GetEdition().String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", p.syntax)
	}
	if f.Package() != "" {
		p.line("package %s;", f.Package())
	}
	for i := range all(f.Imports()) {
		p.line("import %s%s;", when(i.IsPublic, "public "), quote(i.Path(), false))
	}
	p.optionLines(f)
	p.rest(f, newNested(f, nil))
	for s := range all(f.Services()) {
		p.service(s)
	}
	return p.out.String()
}

func (p *printer) line(format string, args ...any) {
	p.out.WriteString(strings.Repeat("  ", p.indent))
	fmt.Fprintf(&p.out, format+"\n", args...)
}

func (p *printer) block(head string, body func()) {
	if p.indent == 0 {
		p.line("")
	}
	p.line("%s {", head)
	p.indent++
	body()
	p.indent--
	p.line("}")
}

// nested tracks which messages of a scope are printed. A map or group declares a message where the
// field stands, and records name their message by its index. So the messages that come before that
// one must be printed before the field.
type nested struct {
	messages protoreflect.MessageDescriptors
	inline   map[protoreflect.FullName]bool // declared by a field
	next     int
}

func newNested(s scope, fields protoreflect.FieldDescriptors) *nested {
	n := &nested{messages: s.Messages(), inline: map[protoreflect.FullName]bool{}}
	for _, fields := range []list[protoreflect.FieldDescriptor]{s.Extensions(), fields} {
		for i := 0; fields != nil && i < fields.Len(); i++ {
			if f := fields.Get(i); declaresMessage(f) {
				n.inline[f.Message().FullName()] = true
			}
		}
	}
	return n
}

func declaresMessage(f protoreflect.FieldDescriptor) bool { return f.IsMap() || isGroup(f) }

// isGroup reports whether f is written with proto2's keyword. Editions use an option instead.
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// messagesUpTo prints the messages with an index below end that are still missing.
func (p *printer) messagesUpTo(n *nested, end int) {
	for ; n.next < min(end, n.messages.Len()); n.next++ {
		if m := n.messages.Get(n.next); !n.inline[m.FullName()] {
			p.block("message "+string(m.Name()), func() { p.messageBody(m) })
		}
	}
}

func (p *printer) messagesBefore(n *nested, f protoreflect.FieldDescriptor) {
	if declaresMessage(f) {
		p.messagesUpTo(n, f.Message().Index())
	}
}

// rest prints what a file or message declares besides fields.
func (p *printer) rest(s scope, n *nested) {
	for x := range all(s.Extensions()) {
		p.messagesBefore(n, x)
		p.block("extend ."+string(x.ContainingMessage().FullName()), func() { p.field(x) })
	}
	p.messagesUpTo(n, math.MaxInt)
	for e := range all(s.Enums()) {
		p.enum(e)
	}
}

func (p *printer) messageBody(m protoreflect.MessageDescriptor) {
	p.optionLines(m)
	n := newNested(m, m.Fields())
	for f := range all(m.Fields()) {
		if o := realOneof(f); o == nil {
			p.messagesBefore(n, f)
			p.field(f)
		} else if o.Fields().Get(0).Number() == f.Number() {
			p.oneof(o, n)
		}
	}
	for r := range all(m.ReservedRanges()) {
		p.line("reserved %s;", span(int32(r[0]), int32(r[1]-1), int32(protowire.MaxValidNumber)))
	}
	p.reservedNames(m.ReservedNames())
	for i := range m.ExtensionRanges().Len() {
		r := m.ExtensionRanges().Get(i)
		p.line("extensions %s%s;", span(int32(r[0]), int32(r[1]-1), int32(protowire.MaxValidNumber)), bracket(p.options(m.ExtensionRangeOptions(i))))
	}
	p.rest(m, n)
}

// realOneof returns the oneof of f, unless that only stands for proto3's `optional`.
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

func (p *printer) oneof(o protoreflect.OneofDescriptor, n *nested) {
	for f := range all(o.Fields()) {
		p.messagesBefore(n, f)
	}
	p.block("oneof "+string(o.Name()), func() {
		p.optionLines(o)
		for f := range all(o.Fields()) {
			p.field(f)
		}
	})
}

func (p *printer) field(f protoreflect.FieldDescriptor) {
	var options []string
	if f.HasDefault() {
		options = append(options, "default = "+p.value(f, f.Default()))
	}
	if !f.IsExtension() && f.JSONName() != defaultJSONName(f.Name()) {
		options = append(options, "json_name = "+quote(f.JSONName(), false))
	}
	tail := fmt.Sprintf("= %d%s", f.Number(), bracket(append(options, p.options(f.Options())...)))
	switch {
	case f.IsMap():
		p.line("map<%s, %s> %s %s;", typeName(f.MapKey()), typeName(f.MapValue()), f.Name(), tail)
	case isGroup(f):
		p.block(fmt.Sprintf("%sgroup %s %s", p.label(f), f.Message().Name(), tail), func() { p.messageBody(f.Message()) })
	default:
		p.line("%s%s %s %s;", p.label(f), typeName(f), f.Name(), tail)
	}
}

func (p *printer) label(f protoreflect.FieldDescriptor) string {
	if f.IsList() || p.syntax == protoreflect.Proto2 && realOneof(f) == nil {
		return f.Cardinality().String() + " "
	}
	return when(p.syntax == protoreflect.Proto3 && f.HasOptionalKeyword(), "optional ")
}

func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return "." + string(f.Message().FullName())
	case f.Enum() != nil:
		return "." + string(f.Enum().FullName())
	}
	return f.Kind().String()
}

func defaultJSONName(name protoreflect.Name) string {
	words := strings.Split(string(name), "_")
	for i, w := range words {
		if i > 0 && w != "" {
			words[i] = strings.ToUpper(w[:1]) + w[1:]
		}
	}
	return strings.Join(words, "")
}

func (p *printer) enum(e protoreflect.EnumDescriptor) {
	p.block("enum "+string(e.Name()), func() {
		p.optionLines(e)
		for v := range all(e.Values()) {
			p.line("%s = %d%s;", v.Name(), v.Number(), bracket(p.options(v.Options())))
		}
		for r := range all(e.ReservedRanges()) {
			p.line("reserved %s;", span(int32(r[0]), int32(r[1]), math.MaxInt32))
		}
		p.reservedNames(e.ReservedNames())
	})
}

func (p *printer) reservedNames(names protoreflect.Names) {
	for name := range all(names) {
		if p.syntax == protoreflect.Editions {
			p.line("reserved %s;", name)
		} else {
			p.line("reserved %s;", quote(string(name), false))
		}
	}
}

func (p *printer) service(s protoreflect.ServiceDescriptor) {
	p.block("service "+string(s.Name()), func() {
		p.optionLines(s)
		for m := range all(s.Methods()) {
			head := fmt.Sprintf("rpc %s(%s.%s) returns (%s.%s)", m.Name(),
				when(m.IsStreamingClient(), "stream "), m.Input().FullName(), when(m.IsStreamingServer(), "stream "), m.Output().FullName())
			if len(p.options(m.Options())) == 0 {
				p.line("%s;", head)
			} else {
				p.block(head, func() { p.optionLines(m) })
			}
		}
	})
}

// span writes the numbers from first to last, inclusive.
func span(first, last, highest int32) string {
	switch last {
	case first:
		return fmt.Sprint(first)
	case highest:
		return fmt.Sprintf("%d to max", first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}
