package undeclared

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// Hint says how to reach a member at a path, which begins in the object that has the column. It follows guess,
// if that is a question about a misspelt name.
func Hint(guess string, path ...string) string {
	hint := `to reach a member that "*" keeps, declare it beside "*" in the schema: ` + declaration(path)
	if strings.HasSuffix(guess, "?") && !strings.Contains(guess, Member) {
		return guess + " Otherwise, " + hint
	}
	return hint
}

// Reach says what to declare so that a name such as user.email becomes a column. It returns "" unless the name leads
// into a json column, a map or a list, or to a member that a "*" may keep. guess is as for Hint.
func Reach(s *columnar.Schema, name, guess string) string {
	path := steps(name)
	for n := len(path) - 1; n >= 0; n-- {
		outer := strings.Join(path[:n], ".")
		if i := s.Index(outer); i >= 0 {
			return reachInside(s.Columns[i], path[n:])
		}
		if n > 0 && s.Find(outer) == nil {
			continue
		}
		if Of(s, path[:n]...) >= 0 {
			return Hint(guess, path[n:]...)
		}
		break
	}
	return ""
}

// ReachTarget is Reach for a name that has just become a column or an object of s. It returns "" if that is
// where the name leads: a new member of a declared object wins over its namesake in "*".
func ReachTarget(s *columnar.Schema, name string) string {
	made := s.Find(name)
	var columns []columnar.Column
	for i, c := range s.Columns {
		if !slices.Contains(made, i) {
			columns = append(columns, c)
		}
	}
	others, _ := columnar.NewSchema(columns...) // a part of s
	path := steps(name)
	if len(path) < 2 {
		return ""
	}
	if outer := path[:len(path)-1]; others.Members(outer...) != nil {
		if dotted := strings.Join(path, "."); dotted != name {
			return "write " + dotted
		}
		return ""
	}
	return Reach(others, name, "")
}

// steps splits a name at the dots and brackets with which an expression would read a member.
func steps(name string) []string {
	if !strings.ContainsAny(name, ".[") {
		return []string{name}
	}
	return strings.FieldsFunc(strings.ReplaceAll(name, "?.", "."), func(r rune) bool { return strings.ContainsRune(`.[]"'`, r) })
}

// reachInside is Reach for the path that remains within a column.
func reachInside(c columnar.Column, path []string) string {
	own := Path(c)
	switch isList := c.Type.Kind == columnar.List && c.Type.Map == nil; {
	case Is(c):
		return Hint("", path...)
	case isList && c.Type.Elem.Plain():
		return fmt.Sprintf("compute the whole list, as in set: {%s: 'map(%[1]s, ...)'}", c.Name)
	case isList:
		return fmt.Sprintf("compute the whole list, as in set: {%s: 'map(%[1]s, merge(#, {%s: ...}))'}; without(#, %[2]q) removes the member", c.Name, path[len(path)-1])
	case c.Type.Nested():
		return "declare the member in the schema: " + declaration(append(own[len(own)-1:], path...))
	}
	return ""
}

// declaration declares the member at a path, in objects that keep their other members: user: {email: json|null, "*": json}.
func declaration(path []string) string {
	key := path[0]
	if strings.ContainsAny(key, `*:,#&!|>'"%@[]{}`) {
		key = fmt.Sprintf("%q", key)
	}
	if len(path) == 1 {
		return key + ": json|null"
	}
	return fmt.Sprintf("%s: {%s, %s}", key, declaration(path[1:]), Declaration)
}
