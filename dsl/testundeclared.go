package dsl

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A test writes undeclared members inline, as a record has them. An expected row then compares only the members that it
// names, like its columns, unless it gives the whole of "*".

// inlineMember is a member of a test's row that belongs in a column "*".
type inlineMember struct {
	member
	column int
}

// otherMember reads a member that has no column, in the object whose columns begin with prefix.
func (r *testReader) otherMember(d *draft, schema *columnar.Schema, row *TestRow, object *tree, prefix string, m member) {
	column := schema.Index(prefix + undeclared.Member)
	kept := column >= 0 && undeclared.Is(schema.Columns[column])
	meant := spec.Nearest(m.key, omitted(schema, object, prefix))
	switch {
	case kept && (meant == "" || d.Kind != Source):
		row.inline = append(row.inline, inlineMember{m, column})
	case d.Kind != Source:
		r.errorf(m.pos, "unknown-column", "the rows of %s have no column %q", d.Name, prefix+m.key).Hint = spec.DidYouMean(prefix+m.key, schema.Names())
	case meant != "":
		r.errorf(m.pos, "unknown-column", "the rows of %s have no column %q", d.Name, prefix+m.key).Hint =
			"did you mean " + prefix + meant + "? If not, give the row that column too"
	} // a source skips any other member, as its decoder does
}

// omitted returns the declared members that an object in a test's row does not have.
func omitted(schema *columnar.Schema, object *tree, prefix string) (names []string) {
	for _, c := range schema.Columns {
		name, within := strings.CutPrefix(c.Name, prefix)
		first, _, _ := strings.Cut(name, ".")
		given := slices.ContainsFunc(object.entries, func(m member) bool { return m.key == name || m.key == first })
		if within && !given && !undeclared.Is(c) {
			names = append(names, first, name)
		}
	}
	return names
}

// fillUndeclared gives the nth row its columns "*".
func (r *testReader) fillUndeclared(columns []testColumn, row *TestRow, n int) {
	for i := range columns {
		c := &columns[i]
		if !undeclared.Is(c.Column) {
			continue
		}
		object := &tree{shape: isMapping}
		for _, m := range row.inline {
			if m.column == i {
				object.entries = append(object.entries, m.member)
			}
		}
		switch {
		case c.values.Len() == n && object.entries != nil:
			r.errorf(object.entries[0].pos, "duplicate-key", "the row has %q, so %s belongs in there", c.Name, object.entries[0].key)
		case object.entries != nil:
			c.values.AppendBytes(appendJSON(nil, object, c.Type, ""))
			row.Named, row.Values = append(row.Named, i), append(row.Values, object.entries[0].pos)
		case c.values.Len() < n && row.hasObjectOf(columns, c.Name):
			c.values.AppendString("{}")
		}
	}
}

// hasObjectOf reports whether a row has the object to which a column "*" belongs.
func (row *TestRow) hasObjectOf(columns []testColumn, name string) bool {
	prefix := strings.TrimSuffix(name, undeclared.Member)
	return prefix == "" || slices.ContainsFunc(row.objects, func(object string) bool { return strings.HasPrefix(object, prefix) }) ||
		slices.ContainsFunc(row.Named, func(i int) bool { return strings.HasPrefix(columns[i].Name, prefix) })
}

// Compared returns the part of a column's value, as JSON, that an expected row is compared with. That is the whole
// value, except in a column "*" whose members the row names inline. An absent member counts as null.
func (row *TestRow) Compared(column int, value string) string {
	named := map[string]json.RawMessage{}
	for _, m := range row.inline {
		if m.column == column {
			named[m.key] = json.RawMessage(memberText(value, m.key))
		}
	}
	if len(named) == 0 {
		return value
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(named) // the members were parsed as JSON
	return strings.TrimSpace(text.String())
}

// memberText returns a member of a JSON object, or null.
func memberText(object, name string) string {
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(object), &members) != nil || members[name] == nil {
		return "null"
	}
	return string(members[name])
}
