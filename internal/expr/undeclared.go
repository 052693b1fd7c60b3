package expr

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/undeclared"
)

// An object that keeps undeclared members has them in its member "*", so that its shape is static and their text stays
// as it was. Functions that list, search, compare or print members look inside that member.

// markUndeclared marks the member "*" of an object that was read from columns. Elsewhere that name is data.
func markUndeclared(s *shape, members []value) {
	if s.keepsUndeclared {
		i, _ := slices.BinarySearch(s.names, undeclared.Member)
		members[i].inline = members[i].null || members[i].k == kObject
	}
}

// isInline reports whether member i holds the object's undeclared members.
func (x *composite) isInline(i int) bool {
	return x.values[i].inline && x.names != nil && x.names[i] == undeclared.Member
}

// inlineAt returns the position of the member that holds the undeclared members, or -1.
func (x *composite) inlineAt() int {
	if len(x.names) == 0 || compareNames(x.names[0], undeclared.Member) > 0 { // most names sort after it
		return -1
	}
	if i, found := slices.BinarySearch(x.names, undeclared.Member); found && x.isInline(i) {
		return i
	}
	return -1
}

// undeclaredMember returns an undeclared member of an object, and whether it exists.
func (x *composite) undeclaredMember(name string) (value, bool) {
	if i := x.inlineAt(); i >= 0 && !x.values[i].null {
		return x.values[i].member(name)
	}
	return nullValue, false
}

// flattened returns an object with its undeclared members in place of "*". A named member wins.
func (m *rowMemory) flattened(x *composite) *composite {
	i := x.inlineAt()
	if i < 0 {
		return x
	}
	others := &composite{}
	if !x.values[i].null {
		others = x.values[i].x
	}
	n := len(x.names) + len(others.names)
	names := append(append(append(fromSlab(&m.names, n)[:0], x.names[:i]...), x.names[i+1:]...), others.names...)
	values := append(append(append(fromSlab(&m.values, n)[:0], x.values[:i]...), x.values[i+1:]...), others.values...)
	return m.objectValue(names, values).x
}

// appendUndeclared appends the undeclared members in member i as they were written, to an open object.
func (x *composite) appendUndeclared(dst []byte, i int) (_ []byte, err error) {
	if x.values[i].null {
		return dst, nil
	}
	others := x.values[i].x
	for k, name := range others.names {
		if _, named := slices.BinarySearch(x.names, name); named && name != undeclared.Member {
			continue
		}
		if dst[len(dst)-1] != '{' {
			dst = append(dst, ',')
		}
		if dst, err = appendJSONText(dst, name); err != nil {
			return nil, err
		}
		if dst, err = appendOriginalJSON(append(dst, ':'), &others.values[k]); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

// appendKeptJSON is appendOriginalJSON for the members of a computed object too, at any depth.
func appendKeptJSON(dst []byte, v *value) ([]byte, error) {
	switch {
	case v.null || v.s != "" || len(dst) > MaxValueBytes:
	case v.k == kList:
		return appendJSONParts(dst, "[]", v.x, appendKeptJSON)
	case v.k == kObject:
		return appendJSONParts(dst, "{}", v.x, appendKeptJSON)
	}
	return appendOriginalJSON(dst, v)
}
