package bind

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

// link is a pointer to a struct, on the way to the fields that hold its members. An object has no column of its own,
// so nil is written as a null in every member, and such nulls are read as nil.
type link struct {
	offset     uintptr
	typ        reflect.Type // of the struct
	depth      int          // the length of the object's path
	first, end int          // the range of its members in Layout.fields
	required   bool         // it is the whole row, and so never nil
}

// isLink reports whether t is a pointer to a struct whose fields are bound one by one.
func isLink(t reflect.Type, at place) bool {
	return !at.plain && t.Kind() == reflect.Pointer && isObject(t.Elem()) && conversionOf(t, at) == nil
}

// isWrapper reports whether t points to a message such as Int64Value, which counts as its value.
func isWrapper(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().PkgPath() == "google.golang.org/protobuf/types/known/wrapperspb" && isMessage(t.Elem())
}

// addLink adds the columns of the struct that a pointer of type t points to.
func (l *Layout) addLink(t reflect.Type, s site, required bool) error {
	k := &link{offset: s.offset, typ: t.Elem(), depth: len(s.path), first: len(l.fields), required: required}
	s.via, s.offset = append(slices.Clip(s.via), k), 0
	held := t.Elem()
	if isWrapper(t) && !required {
		value, _ := held.FieldByName("Value")
		held, s.offset = value.Type, value.Offset
	}
	if err := l.add(held, s); err != nil {
		return err
	}
	k.end = len(l.fields)
	if k.first == k.end {
		return s.where.unsupported(t, "its struct needs a field, or nothing tells it from nil")
	}
	return nil
}

func (k *link) in(base unsafe.Pointer) *unsafe.Pointer {
	return (*unsafe.Pointer)(unsafe.Add(base, k.offset))
}

// follow returns the address of the struct behind some links, or nil if one of them is nil.
func follow(via []*link, base unsafe.Pointer) unsafe.Pointer {
	for _, k := range via {
		if base = *k.in(base); base == nil {
			return nil
		}
	}
	return base
}

func slabsOf(via []*link) (slabs []slab) {
	for _, k := range via {
		slabs = append(slabs, newSlab(k.typ))
	}
	return slabs
}

// open is follow for a reader's column. The first member of each object sets its link.
func (r *RawReader) open(column, row int, base unsafe.Pointer) unsafe.Pointer {
	c := &r.columns[column]
	for i, k := range c.via {
		switch {
		case k.first != column:
		case !k.required && r.isAbsent(k, row):
			*k.in(base) = nil
		default:
			*k.in(base) = c.structs[i].next()
		}
		if base = *k.in(base); base == nil {
			return nil
		}
	}
	return base
}

// isAbsent reports whether all members of an object are null. Some formats have no null list. So an empty one also
// counts, beside a null that the struct could not hold.
func (r *RawReader) isAbsent(k *link, row int) bool {
	emptyList, unfitNull := false, false
	for i := k.first; i < k.end; i++ {
		c := &r.columns[i]
		switch {
		case c.nulls && c.array.IsNull(row):
			unfitNull = unfitNull || c.via[len(c.via)-1] == k && !c.holdsNull()
		case c.from.Type.Kind != columnar.List:
			return false
		default:
			if from, to := c.array.(*array.List).ValueOffsets(row); from < to {
				return false
			}
			emptyList = true
		}
	}
	return !emptyList || unfitNull
}

// Linked reports whether the cell's field is behind a pointer to a struct.
func (c *Cell) Linked() bool { return c.via != nil }

// Open prepares the part of a value that holds the cell's column, some levels of objects above it; 0 is the column
// itself. If that part is a pointer to a struct, it becomes a new struct, or nil if null is set. Open reports
// whether it has become nil, so that no member may be set. Outer parts must have been opened before.
func (c *Cell) Open(base unsafe.Pointer, levels int, null bool) (isNil bool) {
	for i, k := range c.via {
		if k.depth != len(c.path)-levels {
			continue
		}
		p := k.in(follow(c.via[:i], base))
		if null {
			*p = nil
			return true
		}
		*p = c.structs[i].next()
	}
	return false
}
