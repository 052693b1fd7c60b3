package sql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/spec"
)

// A field is a column as a query names it.
type field struct {
	table, name string
	source      string // the name of a table with its schema
	value       *expr
	merged      bool // by USING, so it needs its table's name
	extra       bool // not part of *
	undeclared  bool // an input's column "*" with undeclared members
}

// read returns the value of a field of FROM, at the place that names it.
func (f field) read(at syntax.Span) *expr {
	if f.value.Typeless {
		return f.value
	}
	return columnAt(at, f.value.ID)
}

func valuesOf(fields []field) []*expr { return each(fields, func(f field) *expr { return f.value }) }

// names holds what an expression can name.
type names struct {
	fields  []field
	aliases []field // of the select list, which count where nothing else matches
	outer   *names
	// cross, if set, is called for a column of outer. It records or refuses the reference.
	cross func(column *expr)
}

// barred returns names that refuse every column of outer.
func barred(outer *names, what string) *names {
	return &names{outer: outer, cross: func(x *expr) { unsupported(x.Span, what, "write a join, or QUALIFY") }}
}

// matching returns the fields that have a name exactly, or else without regard to case.
func matching(fields []field, name syntax.Ident, of func(field) string) []field {
	var exact, folded []field
	for _, f := range fields {
		switch own := of(f); {
		case own == name.Name:
			exact = append(exact, f)
		case !name.Quoted && strings.EqualFold(own, name.Name):
			folded = append(folded, f)
		}
	}
	if exact != nil {
		return exact
	}
	return folded
}

func tableOf(f field) string { return f.table }

func sourceOf(f field) string { return f.source }

func nameOf(f field) string { return f.name }

func bareNameOf(f field) string {
	if f.merged {
		return ""
	}
	return f.name
}

// pick returns the only field of a name, or nil.
func pick(fields []field, name syntax.Ident, of func(field) string) *field {
	found := matching(fields, name, of)
	if found == nil {
		return nil
	}
	first := found[0]
	for _, f := range found[1:] {
		switch {
		case identity(f.value) == identity(first.value):
		case f.table == first.table || f.table == "" || first.table == "":
			refuse(invalid(name.Span, "several columns are named %s", name.Name).WithHint("give them different names with AS"))
		default:
			refuse(invalid(name.Span, "the column %s is ambiguous", name.Name).WithHint("write %s.%s or %s.%s", first.table, first.name, f.table, f.name))
		}
	}
	return &first
}

// lookup returns the field that a path begins with, and the members that follow. As in PostgreSQL, a table of an
// outer query comes before an object of this one.
func (n *names) lookup(path []syntax.Ident) (*field, []syntax.Ident) {
	if len(path) > 1 {
		for level := n; level != nil; level = level.outer {
			table := matching(level.fields, path[0], tableOf)
			if f := pick(table, path[1], nameOf); f != nil {
				return n.reach(level, f, path), path[2:]
			}
			if table != nil {
				break
			}
		}
	}
	if len(path) > 2 { // schema.table.column
		source := syntax.Ident{Name: spelled(path[:2]), Quoted: path[1].Quoted}
		for level := n; level != nil; level = level.outer {
			if f := pick(matching(level.fields, source, sourceOf), path[2], nameOf); f != nil {
				return n.reach(level, f, path), path[3:]
			}
		}
	}
	dotted := syntax.Ident{Span: path[0].Span, Name: spelled(path), Quoted: path[0].Quoted}
	for level := n; level != nil; level = level.outer {
		if f := pick(level.fields, path[0], bareNameOf); f != nil {
			return n.reach(level, f, path), path[1:]
		}
		if f := pick(level.fields, dotted, bareNameOf); f != nil {
			return n.reach(level, f, path), nil
		}
	}
	return pick(n.aliases, path[0], nameOf), path[1:]
}

// reach tells the levels below the owner of a field that it is read.
func (n *names) reach(owner *names, f *field, path []syntax.Ident) *field {
	at := syntax.Span{From: path[0].From, To: path[len(path)-1].To}
	crossed := false
	for level := n; level != owner; level = level.outer {
		if level.cross == nil || f.value.Typeless {
			continue
		}
		if crossed {
			unsupported(at, "a reference over two levels of subqueries", "write a join, or QUALIFY")
		}
		level.cross(columnAt(at, f.value.ID))
		crossed = true
	}
	return f
}

// resolve returns the value of a Name.
func (n *names) resolve(x *expr) *expr {
	f, members := n.lookup(x.Path)
	if f == nil && x.Otherwise != nil && n.hasTable(x.Path[:len(x.Path)-1]) {
		return x.Otherwise
	}
	if f == nil {
		refuse(n.unknown(x))
	}
	value := f.value
	if value.Kind == syntax.Column {
		value = columnAt(x.Span, value.ID)
	}
	for i := range members {
		value = &expr{Span: x.Span, Kind: syntax.Member, Args: []*expr{value}, Path: members[i : i+1]}
	}
	return value
}

// hasTable reports whether the qualifier of a column is empty or names a table.
func (n *names) hasTable(qualifier []syntax.Ident) bool {
	if len(qualifier) == 0 {
		return true
	}
	return n != nil && (matching(n.fields, qualifier[len(qualifier)-1], tableOf) != nil || n.outer.hasTable(qualifier))
}

func (n *names) unknown(x *expr) *syntax.Error {
	var all []field
	for level := n; level != nil; level = level.outer {
		all = append(all, level.fields...)
	}
	first := x.Path[0]
	table := matching(all, first, tableOf)
	switch {
	case len(x.Path) > 1 && table == nil:
		return unknownTable(first, all)
	case len(x.Path) > 1:
		name := x.Path[1]
		return syntax.Errorf(name.Span, "unknown-column", "%s has no column %q", first.Name, name.Name).WithHint("%s", orDeclare(suggest(name, table, nameOf), name, table))
	case table != nil:
		return syntax.Unsupported(x.Span, "a whole row as a value", "name a column of "+first.Name)
	}
	hint := suggest(first, slices.Concat(all, n.aliases), nameOf)
	if all == nil || first.Quoted && spec.Nearest(first.Name, each(all, nameOf)) == "" {
		hint = "text stands in single quotes"
	}
	err := syntax.Errorf(x.Span, "unknown-column", "unknown column %q", first.Name).WithHint("%s", orDeclare(hint, first, all))
	return diagnosis.With(err, diagnosis.Diagnosis{Kind: diagnosis.UnknownColumn, Name: first.Name})
}

// orDeclare returns the hint for an unknown column, which can be among the members that a column "*" keeps.
func orDeclare(hint string, name syntax.Ident, known []field) string {
	if object, nested := strings.CutSuffix(name.Name, "."+undeclared.Member); nested {
		return fmt.Sprintf(`for the undeclared members of an object, write %s."*" AS %q`, object, name.Name)
	}
	if slices.ContainsFunc(known, func(f field) bool { return f.undeclared }) {
		return undeclared.Hint(hint, name.Name)
	}
	return hint
}

func unknownTable(name syntax.Ident, known []field) *syntax.Error {
	return syntax.Errorf(name.Span, "unknown-name", "FROM has no table or alias %q", name.Name).WithHint("%s", suggest(name, known, tableOf))
}

func suggest(name syntax.Ident, fields []field, of func(field) string) string {
	known := slices.DeleteFunc(each(fields, of), func(name string) bool { return name == "" })
	slices.Sort(known)
	return spec.DidYouMean(name.Name, slices.Compact(known))
}

func spelled(path []syntax.Ident) string {
	return strings.Join(each(path, func(i syntax.Ident) string { return i.Name }), ".")
}

// star returns the fields of * or of table.*.
func (n *names) star(x *expr) []field {
	fields, _ := divide(n.fields, func(f field) bool { return !f.extra && (x.Path != nil || !f.merged) })
	if x.Path != nil {
		name := x.Path[0]
		name.Name = spelled(x.Path)
		if own := matching(fields, name, tableOf); own != nil {
			fields = own
		} else if fields = matching(fields, name, sourceOf); fields == nil {
			refuse(unknownTable(name, n.fields))
		}
	}
	if fields == nil {
		refuse(invalid(x.Span, "* has no columns here").WithHint("add FROM"))
	}
	return each(fields, func(f field) field { return field{name: f.name, value: f.read(x.Span)} })
}

// renamed returns fields with the names of a list such as t(a, b).
func renamed(fields []field, as []syntax.Ident) []field {
	if len(as) > len(fields) {
		refuse(invalid(as[len(fields)].Span, "there are %d names for %d columns", len(as), len(fields)).WithHint("remove this name"))
	}
	fields = slices.Clone(fields)
	for i, name := range as {
		fields[i].name = name.Name
	}
	return fields
}
