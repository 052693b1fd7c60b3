package expr

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/presence"
)

// absent returns an object's presence.Member, and whether it has one. Other text under that name is data.
func (x *composite) absent() (names string, recorded bool) {
	if len(x.names) == 0 || compareNames(x.names[0], presence.Member) > 0 { // most names sort after it
		return "", false
	}
	i, found := slices.BinarySearch(x.names, presence.Member)
	if !found {
		return "", false
	}
	v := &x.values[i]
	return v.s, v.null || strings.HasPrefix(v.s, presence.None)
}

// hides reports whether member i is not one that the row has.
func (x *composite) hides(i int) bool {
	absent, recorded := x.absent()
	return recorded && (x.names[i] == presence.Member || x.values[i].null && presence.Lists(absent, x.names[i]))
}

// present returns those members of an object that its row has, declared or not. It returns a list as it is.
func (e *Eval) present(x *composite) *composite { return e.flattened(e.withoutAbsent(x)) }

// withoutAbsent returns an object without the declared members that its row lacks.
func (e *Eval) withoutAbsent(x *composite) *composite {
	if _, recorded := x.absent(); !recorded {
		return x
	}
	names, values := fromSlab(&e.names, len(x.names))[:0], fromSlab(&e.values, len(x.names))[:0]
	for i, name := range x.names {
		if !x.hides(i) {
			names, values = append(names, name), append(values, x.values[i])
		}
	}
	return e.compositeValue(kObject, names, values).x
}

// withPresenceOf adds a presence.Member to an object's shape if another has one, so that the two have a common shape.
func (s *shape) withPresenceOf(other *shape) *shape {
	if s.field(presence.Member) != nil || other.field(presence.Member) == nil {
		return s
	}
	return objectOf(append(slices.Clone(s.fields), field{name: presence.Member, shape: columnShape(presence.Type)}))
}

// absentFrom returns the presence.Member of an object whose shape has the names all, and whose row has only some.
func (e *Eval) absentFrom(all, some []string) value {
	text := append(e.arena, presence.None...)
	for _, name := range all {
		if name != presence.Member && !slices.Contains(some, name) {
			text = presence.Append(text, name)
		}
	}
	return value{k: kString, s: e.added(text)}
}
