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
}

// field is the part of a Go value that holds one column.
type field struct {
	column  columnar.Column
	where   place
	offset  uintptr
	pointer bool
	typ     reflect.Type // behind the pointer
	integer integer      // of an Int64 column
	list    reflect.Type // of a List: typ, or for a map a slice of its entries
	elem    *Layout      // of the elements of list
}

const (
	rowTypes     = "use a bool, integer, float, string, []byte, time.Time, Date, Decimal or JSON, a pointer to one, a struct, a slice or a map"
	defaultScale = 2
)

// OfType inspects t. The error names the field whose type has no column.
func OfType(t reflect.Type) (*Layout, error) { return layoutOf(t, "value", nil, top(t)) }

// Schema returns the columns that a Writer produces.
func (l *Layout) Schema() *columnar.Schema { return l.schema }

// Single reports whether the type is one value, and not a struct of columns.
func (l *Layout) Single() bool { return l.single }

// layoutOf gives the column of a type that is not a struct the given name and options.
func layoutOf(t reflect.Type, name string, options []string, at place) (*Layout, error) {
	l := &Layout{single: !isObject(t)}
	var path []string
	if l.single {
		path = []string{name}
	}
	if err := l.add(t, 0, path, options, at); err != nil {
		return nil, err
	}
	columns := make([]columnar.Column, len(l.fields))
	for i, f := range l.fields {
		columns[i] = f.column
	}
	var err error
	if l.schema, err = columnar.NewSchema(columns...); err != nil {
		return nil, at.errorf("%w", err)
	}
	return l, nil
}

func (l *Layout) add(t reflect.Type, offset uintptr, path, options []string, at place) error {
	if err := at.checkDepth(); err != nil {
		return err
	}
	if !isObject(t) {
		f := field{where: at, offset: offset, typ: t}
		if t.Kind() == reflect.Pointer {
			f.pointer, f.typ = true, t.Elem()
		}
		typ, err := f.inspect(options)
		typ.Nullable = typ.Nullable || f.pointer
		f.column = columnar.Member(typ, path...)
		l.fields = append(l.fields, f)
		return err
	}
	members, err := membersOf(t, false, isObject)
	if err != nil {
		return at.errorf("%w", err)
	}
	for _, m := range members {
		if err := l.add(m.Type, offset+m.Offset, append(slices.Clip(path), m.name), m.options, at.field(m.Name)); err != nil {
			return err
		}
	}
	return nil
}

// inspect returns the type of the field's column.
func (f *field) inspect(options []string) (typ columnar.Type, err error) {
	t, whole := f.typ, false
	f.integer, whole = integerOf(t)
	switch k := t.Kind(); {
	case t == durationType:
		return typ, f.where.unsupported(t, "use an int64 or float64 of seconds")
	case isDecimal(t):
		return f.inspectDecimal(options)
	case isTime(t):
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
	case k == reflect.Struct:
		return typ, f.where.unsupported(reflect.PointerTo(t), "an object is never null, so use the struct, with pointers in it")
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
