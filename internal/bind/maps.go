package bind

import (
	"reflect"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// A map column is a list of entries, so a Go map goes by way of a slice of them.

func (f *field) inspectMap(options []string) (typ columnar.Type, err error) {
	values, err := layoutOf(f.typ.Elem(), "", options, f.where.element())
	if err != nil {
		return typ, err
	}
	key := conversionOf(f.typ.Key(), f.where)
	textKey := key != nil && key.kind == columnar.String && f.typ.Key().Kind() != reflect.Pointer
	if f.typ.Key().Kind() != reflect.String && !textKey || len(values.fields) == 0 {
		return typ, f.where.unsupported(f.typ, "a map needs strings as keys, and values with a field")
	}
	tag := reflect.StructTag(`millrace:"value` + tagOptions(options) + `"`)
	f.list = reflect.SliceOf(reflect.StructOf([]reflect.StructField{{Name: "Key", Type: f.typ.Key()}, {Name: "Value", Type: f.typ.Elem(), Tag: tag}}))
	f.elem, err = layoutOf(f.list.Elem(), "", nil, f.where.element())
	return columnar.MapOf(values.schema), err
}

func tagOptions(options []string) (text string) {
	for _, o := range options {
		text += "," + o
	}
	return text
}

// entriesOf returns the entries of the map at p, in any order.
func (f *field) entriesOf(p unsafe.Pointer) slice {
	word := *(*unsafe.Pointer)(p) // a copy, so that the value around it need not escape
	m := reflect.NewAt(f.typ, unsafe.Pointer(&word)).Elem()
	entries := reflect.MakeSlice(f.list, m.Len(), m.Len())
	for i, it := 0, m.MapRange(); it.Next(); i++ {
		entries.Index(i).Field(0).SetIterKey(it)
		entries.Index(i).Field(1).SetIterValue(it)
	}
	return slice{entries.UnsafePointer(), m.Len(), m.Len()}
}

// mapOf reverses entriesOf.
func (f *field) mapOf(s slice) unsafe.Pointer {
	m, entries := reflect.MakeMapWithSize(f.typ, s.len), reflect.SliceAt(f.list.Elem(), s.data, s.len)
	for i := range s.len {
		m.SetMapIndex(entries.Index(i).Field(0), entries.Index(i).Field(1))
	}
	return m.UnsafePointer()
}
