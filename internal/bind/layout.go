package bind

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// Layout tells which columns a Go type has, and where their values are in it. A struct has a column for each
// exported field, and an object for each struct in it. Any other type is one column, named value.
type Layout struct {
	schema *columnar.Schema
	fields []field // one per column
	single bool    // the type is not a struct

	unexported [][]name // the paths that unexported fields would have
}

// site tells where a part of a Go value is.
type site struct {
	via     []*link
	offset  uintptr // from the struct behind the last link, or else from the value
	path    []name
	options []string
	where   place
}

// field is the part of a Go value that holds one column.
type field struct {
	site
	column  columnar.Column
	pointer bool
	typ     reflect.Type // behind the pointer
	integer integer      // of an Int64 column
	list    reflect.Type // of a List: typ, or for a map a slice of its entries
	elem    *Layout      // of the elements of list

	conversion *conversion // nil if the memory of typ is that of the column's values
}

const (
	rowTypes     = "use a bool, integer, float, string, []byte, time.Time, Date, Decimal or JSON, a struct, a pointer to one of those, a slice, a map, or a type with MarshalText and UnmarshalText"
	defaultScale = 2
)

// OfType inspects t. The error names the field whose type has no column.
func OfType(t reflect.Type) (*Layout, error) { return layoutOf(t, "value", nil, top(t)) }

// Schema returns the columns that a Writer produces.
func (l *Layout) Schema() *columnar.Schema { return l.schema }

// Single reports whether the type is one value, and not a struct of columns.
func (l *Layout) Single() bool { return l.single }

// layoutOf gives the column of a type that is not a struct the given name and options.
func layoutOf(t reflect.Type, column string, options []string, at place) (*Layout, error) {
	l := &Layout{single: !isRecord(t, at) && (!isLink(t, at) || isWrapper(t))}
	s := site{options: options, where: at}
	if l.single {
		s.path = []name{{column: column}}
	}
	if err := l.add(t, s); err != nil {
		return nil, err
	}
	return l, l.complete(at)
}

// rowLayoutOf is OfType for a whole row. A pointer to a struct is then never nil, and has the columns of the struct.
func rowLayoutOf(t reflect.Type) (*Layout, error) {
	if !isLink(t, top(t)) {
		return OfType(t)
	}
	l := &Layout{}
	if err := l.addLink(t, site{where: top(t)}, true); err != nil {
		return nil, err
	}
	return l, l.complete(top(t))
}

func (l *Layout) complete(at place) (err error) {
	columns := make([]columnar.Column, len(l.fields))
	for i, f := range l.fields {
		columns[i] = f.column
	}
	if l.schema, err = columnar.NewSchema(columns...); err != nil {
		return at.errorf("%w", err)
	}
	return nil
}

// isRecord reports whether t is a struct with a column or an object for each field.
func isRecord(t reflect.Type, at place) bool { return isObject(t) && conversionOf(t, at) == nil }

func (l *Layout) add(t reflect.Type, s site) error {
	switch err := s.where.checkDepth(); {
	case err != nil:
		return err
	case isRecord(t, s.where):
		return l.addMembers(t, s)
	case isLink(t, s.where):
		return l.addLink(t, s, false)
	}
	f := field{site: s, typ: t, conversion: conversionOf(t, s.where)}
	if t.Kind() == reflect.Pointer {
		f.pointer, f.typ = true, t.Elem()
	}
	typ, err := f.inspect(s.options)
	typ.Nullable = typ.Nullable || f.pointer || slices.ContainsFunc(s.via, func(k *link) bool { return !k.required })
	f.column = columnar.Member(typ, columnNames(s.path)...)
	l.fields = append(l.fields, f)
	return err
}

func (l *Layout) addMembers(t reflect.Type, s site) error {
	flattens := func(t reflect.Type) bool { return isRecord(t, s.where) }
	members, err := membersOf(t, false, flattens)
	switch {
	case err != nil && isMessage(t):
		return s.where.errorf("%w; %s", err, generatedRemedy)
	case err != nil:
		return s.where.errorf("%w", err)
	}
	for _, m := range members {
		if err := l.add(m.Type, s.member(m)); err != nil {
			return err
		}
	}
	all, _ := membersOf(t, true, flattens) // there are none if two have one name, which only costs a warning
	for _, m := range all {
		if !m.IsExported() && !m.generated {
			l.unexported = append(l.unexported, s.member(m).path)
		}
	}
	return nil
}

// member returns the site of a field of the struct at s.
func (s site) member(m member) site {
	s.where = s.where.field(m.Name)
	s.where.generated = s.where.generated || m.generated
	s.path = append(slices.Clip(s.path), name{m.name, m.json, s.where})
	s.offset += m.Offset
	s.options = m.options
	return s
}

// inspect returns the type of the field's column.
func (f *field) inspect(options []string) (typ columnar.Type, err error) {
	t, whole := f.typ, false
	f.integer, whole = integerOf(t)
	switch k := t.Kind(); {
	case f.conversion != nil && f.conversion.kind != columnar.Timestamp:
		typ.Kind = f.conversion.kind
	case t == durationType:
		return typ, f.where.unsupported(t, "use an int64 or float64 of seconds")
	case isDecimal(t):
		return f.inspectDecimal(options)
	case isTime(t), f.conversion != nil:
		typ.Kind, typ.Unit = columnar.Timestamp, columnar.Microsecond
	case t == dateType:
		typ.Kind = columnar.Date
	case t == jsonType:
		typ.Kind = columnar.JSON
	case whole:
		typ.Kind = columnar.Int64
	case k == reflect.Bool:
		typ.Kind = columnar.Bool
	case k == reflect.Float32, k == reflect.Float64:
		typ.Kind = columnar.Float64
	case k == reflect.String:
		typ.Kind = columnar.String
	case k == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		typ.Kind = columnar.Bytes
	case k == reflect.Slice:
		return f.inspectList(options)
	case k == reflect.Map:
		return f.inspectMap(options)
	case k == reflect.Interface && f.where.generated:
		return typ, f.where.errorf("a row cannot hold a oneof; %s", generatedRemedy)
	default:
		return typ, f.where.unsupported(t, rowTypes)
	}
	if len(options) > 0 {
		err = f.where.errorf("the tag's option %q does not apply to %s", options[0], t)
	}
	return typ, err
}

func (f *field) inspectDecimal(options []string) (columnar.Type, error) {
	option := cmp.Or(strings.Join(options, ","), "scale="+strconv.Itoa(defaultScale))
	digits, known := strings.CutPrefix(option, "scale=")
	scale, err := strconv.ParseUint(digits, 10, 8)
	if !known || err != nil || scale > columnar.DecimalDigits {
		return columnar.Type{}, f.where.errorf("the tag's option is %q; write scale=0 to scale=%d", option, columnar.DecimalDigits)
	}
	return columnar.Type{Kind: columnar.Decimal, Scale: uint8(scale)}, nil
}

func (f *field) inspectList(options []string) (typ columnar.Type, err error) {
	f.list = f.typ
	if f.elem, err = layoutOf(f.typ.Elem(), "", options, f.where.element()); err != nil {
		return typ, err
	}
	if len(f.elem.fields) == 0 {
		return typ, f.where.unsupported(f.typ, "its elements need a field")
	}
	return columnar.ListOf(f.elem.schema), nil
}
