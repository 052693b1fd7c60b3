// Package presence records which members a row's JSON object lacks.
//
// An object is a column for each member, so an absent member and a null look the same. Reading the object as json would
// tell them apart, but its members would lose their types. So an object can have one more member, named Member:
//
//  1. The JSON decoder fills Member with the names of the absent members. Other formats leave it null.
//  2. Operators move it with the object, like any member.
//  3. Functions that list, count, compare or print members skip Member and the members that it names.
//  4. A query removes Member from its answer.
package presence

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// Member is the name of the additional member, whose type is Type.
const Member = "(absent)"

// Type is text and not a list, so that an object can still be compared and be a key.
var Type = columnar.Type{Kind: columnar.String, Nullable: true}

// None is the value of Member if no member is absent. It also begins every other value, and ends each name in it.
const None = "\x00"

// Append adds a name to a value of Member.
func Append(absent []byte, name string) []byte { return append(append(absent, name...), None...) }

// Lists reports whether a value of Member has a name.
func Lists(absent, name string) bool {
	for rest := strings.TrimPrefix(absent, None); rest != ""; {
		first, after, _ := strings.Cut(rest, None)
		if first == name {
			return true
		}
		rest = after
	}
	return false
}

// IsColumn reports whether a column's name is that of an object's Member.
func IsColumn(name string) bool { return strings.HasSuffix(name, "."+Member) }

// In reports whether a schema, which can be nil, has a Member at any depth.
func In(s *columnar.Schema) bool {
	return s != nil && slices.ContainsFunc(s.Columns, func(c columnar.Column) bool {
		return c.Name == Member || IsColumn(c.Name) || In(c.Type.Elem)
	})
}

// Removal returns the code before and after an expression that removes every Member from its value, or nothing if the
// value has none. For an object, t is the type of a list of such objects.
func Removal(t columnar.Type, object bool) (before, after string) {
	switch {
	case !In(t.Elem):
		return "", ""
	case object:
		return "let _whole = (", "); " + objectWithout("_whole", t.Elem, t.Elem.Entries())
	}
	return "let _whole = (", "); " + without("_whole", t)
}

func without(code string, t columnar.Type) string {
	switch {
	case !In(t.Elem):
		return code
	case t.Map != nil || t.Elem.Plain():
		return "json(" + code + ")"
	}
	return "map(" + code + ", {" + objectWithout("#", t.Elem, t.Elem.Entries()) + "})"
}

func objectWithout(code string, s *columnar.Schema, entries []columnar.Entry) string {
	var members []string
	for _, e := range entries {
		name := strings.ReplaceAll(strconv.Quote(e.Name), "${", `$\u007b`) // no variable of a pipeline file
		value := code + "[" + name + "]"
		switch {
		case e.Name == Member:
		case e.Column < 0:
			members = append(members, name+": "+objectWithout(value, s, e.Entries))
		default:
			members = append(members, name+": "+without(value, s.Columns[e.Column].Type))
		}
	}
	return "{" + strings.Join(members, ", ") + "}"
}
