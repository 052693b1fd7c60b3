package protobuf

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/protoschema"
	"github.com/millrace/millrace/operators/columnar"
)

// history holds one message as earlier versions declare it, oldest first.
type history []protoreflect.MessageDescriptor

// Derive implements registered.Writer. Readers know fields by number, so the schema continues the
// earlier ones:
//
//  1. A field keeps its number, also if it was gone for some versions.
//  2. A new field gets a number that was never used, and the numbers of dropped fields are reserved.
//  3. The message keeps its name, and no nested message disappears: a registry refuses that.
//  4. The same columns give the same text again, once that is among the earlier versions.
func (w *writer) Derive(name string, earlier []*codec.Schema) (string, error) {
	full := protoreflect.FullName(cmp.Or(strings.TrimPrefix(w.message, "."), messageName(name)))
	if !full.IsValid() {
		return "", fmt.Errorf("message: %q is no name such as shop.Order", w.message)
	}
	var past history
	for _, s := range earlier {
		f, err := parse(s)
		if err != nil {
			return "", fmt.Errorf("version %d: %w", s.Version, err)
		}
		if m, err := f.find(w.message); err == nil {
			past, full = append(past, m.MessageDescriptor), m.FullName()
		}
	}
	d := deriver{imports: map[string]bool{}}
	if err := d.message(string(full.Name()), past, w.schema, w.schema.Entries()); err != nil {
		return "", err
	}
	text := `syntax = "proto3";`
	if full.Parent() != "" {
		text += fmt.Sprintf("package %s;", full.Parent())
	}
	for _, path := range slices.Sorted(maps.Keys(d.imports)) {
		text += fmt.Sprintf("import %q;", path)
	}
	s, err := protoschema.Parse(text+d.out.String(), nil)
	if err != nil {
		return "", fmt.Errorf("the columns make no valid message: %w", err)
	}
	return s.Text(), nil
}

// deriver writes .proto text without layout.
type deriver struct {
	out     strings.Builder
	imports map[string]bool
}

func (d *deriver) message(name string, past history, schema *columnar.Schema, entries []columnar.Entry) error {
	fmt.Fprintf(&d.out, "message %s {", name)
	taken, unused := map[string]bool{}, past.numbers()
	highest := slices.Max(append(slices.Collect(maps.Keys(unused)), 0))
	for _, e := range entries {
		taken[e.Name] = true
	}
	for _, e := range entries {
		if !protoreflect.Name(e.Name).IsValid() {
			return fmt.Errorf("%q cannot be the name of a field; rename the column to letters, digits and _", e.Name)
		}
		number := past.number(e.Name)
		if !unused[number] { // it has none, or an earlier column has it under a later name
			highest = past.freeAfter(highest)
			number = highest
		}
		delete(unused, number)
		if err := d.field(e, number, past, schema, taken); err != nil {
			return err
		}
	}
	for _, number := range slices.Sorted(maps.Keys(unused)) {
		fmt.Fprintf(&d.out, "reserved %d;", number)
	}
	for _, name := range past.nestedNames() {
		if !taken[name] {
			_ = d.message(name, past.nested(name), nil, nil) // only a column can be at fault
		}
	}
	d.out.WriteString("}")
	return nil
}

// form is how a field's declaration encloses the type of its values.
type form struct{ before, after string }

var (
	single   = form{}
	optional = form{"optional ", ""}
	repeated = form{"repeated ", ""}
	mapped   = form{"map<string, ", ">"}
)

func (f form) of(typ string) string { return f.before + typ + f.after }

// field writes a field, and its message under a name that is not taken.
func (d *deriver) field(e columnar.Entry, number protowire.Number, past history, schema *columnar.Schema, taken map[string]bool) error {
	form, entries := single, e.Entries
	if e.Column >= 0 {
		t := schema.Columns[e.Column].Type
		if t.Kind == columnar.List {
			form, schema = repeated, t.Elem
			if t.Map != nil {
				form, schema = mapped, t.Map
			}
			t, entries = schema.Columns[0].Type, schema.Entries()
		}
		switch isObject := form != single && !schema.Plain(); {
		case isObject:
		case t.Kind == columnar.List: // lists and maps nest only by way of a message
			entries = []columnar.Entry{{Name: "values", Column: 0}}
		default:
			d.scalar(form, t, e.Name, number)
			return nil
		}
	}
	name := messageName(e.Name)
	for taken[name] {
		name += "_"
	}
	taken[name] = true
	fmt.Fprintf(&d.out, "%s %s = %d;", form.of(name), e.Name, number)
	return d.message(name, past.nested(name), schema, entries)
}

var scalarTypes = map[columnar.Kind]string{
	columnar.Bool: "bool", columnar.Int64: "int64", columnar.Float64: "double",
	columnar.String: "string", columnar.JSON: "string", columnar.Bytes: "bytes",
}

func (d *deriver) scalar(form form, t columnar.Type, name string, number protowire.Number) {
	typ, options := scalarTypes[t.Kind], ""
	switch {
	case t.Kind == columnar.Timestamp:
		typ, d.imports["google/protobuf/timestamp.proto"] = ".google.protobuf.Timestamp", true
	case t.Kind == columnar.Date:
		typ, d.imports["google/type/date.proto"] = ".google.type.Date", true
	case t.Kind == columnar.Decimal: // the options are those of Kafka Connect
		typ = ".confluent.type.Decimal"
		d.imports["confluent/type/decimal.proto"] = true
		d.imports["confluent/meta.proto"] = true
		options = fmt.Sprintf(`[(confluent.field_meta) = {params: {key: "precision", value: "%d"}, params: {key: "scale", value: "%d"}}]`, columnar.DecimalDigits, t.Scale)
	case t.Nullable && form == single:
		form = optional
	}
	fmt.Fprintf(&d.out, "%s %s = %d %s;", form.of(typ), name, number, options)
}

// messageName turns line_items into LineItems.
func messageName(name string) string {
	var out string
	for word := range strings.FieldsFuncSeq(name, func(r rune) bool { return r == '_' }) {
		out += strings.ToUpper(word[:1]) + word[1:]
	}
	if out == "" || out[0] <= '9' {
		return "M" + out
	}
	return out
}

// number returns the latest number of a field, or 0.
func (h history) number(name string) protowire.Number {
	for _, m := range slices.Backward(h) {
		if f := m.Fields().ByName(protoreflect.Name(name)); f != nil {
			return f.Number()
		}
	}
	return 0
}

// numbers returns the numbers that fields have had.
func (h history) numbers() map[protowire.Number]bool {
	numbers := map[protowire.Number]bool{}
	for _, m := range h {
		for i := range m.Fields().Len() {
			numbers[m.Fields().Get(i).Number()] = true
		}
	}
	return numbers
}

// freeAfter returns the first number above n that neither Protobuf nor a version reserves.
func (h history) freeAfter(n protowire.Number) protowire.Number {
	if n++; n >= protowire.FirstReservedNumber && n <= protowire.LastReservedNumber {
		return h.freeAfter(protowire.LastReservedNumber)
	}
	for _, m := range h {
		for i := range m.ReservedRanges().Len() {
			if r := m.ReservedRanges().Get(i); r[0] <= n && n < r[1] {
				return h.freeAfter(r[1] - 1)
			}
		}
	}
	return n
}

func (h history) nested(name string) history {
	var nested history
	for _, m := range h {
		if n := m.Messages().ByName(protoreflect.Name(name)); n != nil {
			nested = append(nested, n)
		}
	}
	return nested
}

func (h history) nestedNames() []string {
	names := map[string]bool{}
	for _, m := range h {
		for i := range m.Messages().Len() {
			if n := m.Messages().Get(i); !n.IsMapEntry() {
				names[string(n.Name())] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
