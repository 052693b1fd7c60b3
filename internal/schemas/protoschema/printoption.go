package protoschema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func (p *printer) optionLines(d protoreflect.Descriptor) {
	for _, o := range p.options(d.Options()) {
		p.line("option %s;", o)
	}
}

func bracket(options []string) string {
	return when(len(options) > 0, " ["+strings.Join(options, ", ")+"]")
}

// options returns each option as `name = value`. One that no imported file declares has no name, and
// is left out.
func (p *printer) options(options proto.Message) []string {
	raw := marshal(options)
	if len(raw) == 0 {
		return nil
	}
	m := options.ProtoReflect().New()
	if err := (proto.UnmarshalOptions{Resolver: p.types, AllowPartial: true, RecursionLimit: maxNesting}).Unmarshal(raw, m.Interface()); err != nil {
		return []string{"malformed = true"} // only a descriptor can hold this, and compiling its text fails here
	}
	return p.assignments(m, " = ", func(extension string) string {
		return "(" + when(!isConfluentOption(extension), ".") + extension + ")"
	})
}

// assignments returns the fields of m by number, a repeated one once for each value.
func (p *printer) assignments(m protoreflect.Message, sign string, extension func(name string) string) []string {
	var fields []protoreflect.FieldDescriptor
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		fields = append(fields, f)
		return true
	})
	sortBy(fields, func(f protoreflect.FieldDescriptor) int32 { return int32(f.Number()) })
	var out []string
	for _, f := range fields {
		name := f.TextName()
		if f.IsExtension() {
			name = extension(string(f.FullName()))
		}
		for _, v := range p.values(f, m.Get(f)) {
			out = append(out, name+sign+v)
		}
	}
	return out
}

func (p *printer) values(f protoreflect.FieldDescriptor, v protoreflect.Value) (out []string) {
	switch {
	case f.IsMap():
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			out = append(out, fmt.Sprintf("{key: %s, value: %s}", p.value(f.MapKey(), k.Value()), p.value(f.MapValue(), v)))
			return true
		})
		slices.Sort(out)
	case f.IsList():
		for e := range all(v.List()) {
			out = append(out, p.value(f, e))
		}
	default:
		out = append(out, p.value(f, v))
	}
	return out
}

func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		fields := p.assignments(v.Message(), ": ", func(extension string) string { return "[" + extension + "]" })
		return "{" + strings.Join(fields, ", ") + "}"
	case protoreflect.EnumKind:
		if e := f.Enum().Values().ByNumber(v.Enum()); e != nil {
			return string(e.Name())
		}
	case protoreflect.StringKind:
		return quote(v.String(), false)
	case protoreflect.BytesKind:
		return quote(string(v.Bytes()), true)
	case protoreflect.FloatKind:
		return floatText(v.Float(), 32)
	case protoreflect.DoubleKind:
		return floatText(v.Float(), 64)
	}
	return v.String()
}

func floatText(v float64, bits int) string {
	switch {
	case math.IsNaN(v):
		return "nan"
	case math.IsInf(v, 0):
		return when(v < 0, "-") + "inf"
	case v == 0 && math.Signbit(v):
		return "-0.0"
	}
	return strconv.FormatFloat(v, 'g', -1, bits)
}

// quote writes a string literal. Text keeps its characters beyond ASCII, because Java reads an escape
// as a character where protoc reads a byte.
func quote(s string, binary bool) string {
	binary = binary || !utf8.ValidString(s)
	out := []byte{'"'}
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c == 0x7f || c > 0x7f && binary:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
