package copysource

import (
	"cmp"
	"errors"
	"regexp"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/operators/spec"
)

// neverCopied matches the sinks' own tables, and the shadow tables of gh-ost and pt-online-schema-change.
var neverCopied = regexp.MustCompile(`(?s)^millrace_|^_.+_(gho|ghc|ghk|del|new|old)$`)

// Fields adds the options of Select to those of a source, whose option table is then no longer required.
func Fields(fields []spec.Field) []spec.Field {
	i := slices.IndexFunc(fields, func(f spec.Field) bool { return f.Name == "table" })
	fields[i].Required = false
	return slices.Insert(fields, i+1,
		spec.Field{Name: "tables", Type: spec.Names, Doc: "in place of `table`, the tables to copy, as patterns `[schema.]table` with `*`"},
		spec.Field{Name: "exclude", Type: spec.Names, Doc: "patterns of tables that `tables` leaves out"},
		spec.Field{Name: "exclude_columns", Type: spec.Names, Doc: "patterns `[schema.]table.column` of columns that `tables` leaves out"},
		spec.Field{Name: "columns", Type: spec.Names, Doc: "patterns `[schema.]table.column`; a table that one of them matches gets only such columns"},
	)
}

// Selection is the tables and columns that a source copies.
type Selection struct {
	schema                                   string // the default one
	tables, exclude, excludeColumns, columns patterns
}

// Select reads the options of Fields. It returns nil for a source of one table.
func Select(in connectors.SourceInput, defaultSchema string) (*Selection, error) {
	get := in.Config.Get
	if !get("tables").Set {
		if !get("table").Set {
			return nil, spec.Errorf(in.Config.Pos, "missing-key", "the source needs table, or tables to copy many")
		}
		return nil, refuse(in.Config, "tables", "exclude", "exclude_columns", "columns")
	}
	if len(get("tables").Names) == 0 {
		return nil, spec.Errorf(get("tables").Pos, "bad-value", `tables needs a pattern, such as "*"`)
	}
	s, anySchema := &Selection{schema: defaultSchema}, wildcard("*")
	for _, option := range []struct {
		name   string
		into   *patterns
		parts  int
		schema *regexp.Regexp
		form   string
	}{
		{"tables", &s.tables, 2, literal(defaultSchema), "table"},
		{"exclude", &s.exclude, 2, anySchema, "table"},
		{"exclude_columns", &s.excludeColumns, 3, anySchema, "table.column"},
		{"columns", &s.columns, 3, anySchema, "table.column"},
	} {
		for _, v := range get(option.name).Names {
			p, ok := parsePattern(v.Text, option.parts, option.schema)
			if !ok {
				return nil, spec.Errorf(v.Pos, "bad-value", "%s %s: want %s or schema.%[3]s, with double quotes around a name that has a dot", option.name, v.Show(), option.form)
			}
			*option.into = append(*option.into, p)
		}
	}
	return s, refuse(in.Config, "a source of one table", "table", "snapshot", "changes")
}

func refuse(cfg spec.Config, owner string, options ...string) error {
	for _, name := range options {
		if v := cfg.Get(name); v.Set {
			e := spec.Errorf(v.Pos, "conflict", "%s is only for %s", name, owner)
			e.Hint = "remove " + name
			return e
		}
	}
	return nil
}

// Matches reports whether the option tables includes a table. It may still be excluded.
func (s *Selection) Matches(schema, table string) bool {
	return s.tables.match(schema, table) && !neverCopied.MatchString(table)
}

// Copies implements dbcopy.Origin.
func (s *Selection) Copies(schema, table, column string) bool {
	name := tableName{cmp.Or(schema, s.schema), table}
	return s.Matches(name.Schema, table) && !s.excludes(name) && (column == "" || !s.excludesColumn(name, column))
}

type tableName struct{ Schema, Name string }

func (s *Selection) excludes(t tableName) bool { return s.exclude.match(t.Schema, t.Name) }

func (s *Selection) excludesColumn(t tableName, column string) bool {
	return s.excludeColumns.match(t.Schema, t.Name, column) || s.columns.match(t.Schema, t.Name) && !s.columns.match(t.Schema, t.Name, column)
}

// escapes reports whether a table's new name is out of the reach of a pattern that restricts its old one.
func (s *Selection) escapes(from, to tableName) bool {
	return slices.ContainsFunc(slices.Concat(s.exclude, s.excludeColumns, s.columns), func(p pattern) bool {
		return p.matches(from.Schema, from.Name) && !p.matches(to.Schema, to.Name)
	})
}

// checkSpelling refuses the patterns that should match something, and do not.
func (s *Selection) checkSpelling(catalog []*Definition) error {
	var faults capture.Faults
	for _, p := range s.tables {
		if !slices.ContainsFunc(catalog, p.occursIn) {
			faults.Add("correct the pattern, or the database in the url", "tables: %q matches no table", p.text)
		}
	}
	for _, p := range slices.Concat(s.exclude, s.excludeColumns, s.columns) {
		if p.exact && !slices.ContainsFunc(catalog, p.occursIn) {
			faults.Add("correct it, or add a * if it is for something that comes later", "%q matches nothing in the source's tables", p.text)
		}
	}
	return errors.Join(faults...)
}

// unmatched returns the patterns of exclude_columns that match nothing, and that checkSpelling accepts.
func (s *Selection) unmatched(catalog []*Definition) (texts []string) {
	for _, p := range s.excludeColumns {
		if !p.exact && !slices.ContainsFunc(catalog, p.occursIn) {
			texts = append(texts, p.text)
		}
	}
	return texts
}
