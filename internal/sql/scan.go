package sql

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/sql/syntax"
)

var keyName = regexp.MustCompile(`(?i)(id|key)$`)

// A scan has the rows of an input. An object counts as one column.
type scan struct {
	header
	input   Output
	columns map[int]column
}

func (b *binder) scan(source *syntax.Source) relation {
	in := must(b.input(source))
	s := &scan{header: b.header(source.Span, word(in.Name), columns{}), input: in, columns: map[int]column{}}
	b.words = append(b.words, s.label)
	parts := strings.Split(source.Name, ".")
	table, qualified := parts[len(parts)-1], strings.Join(parts[max(len(parts)-2, 0):], ".")
	if source.Literal {
		table = in.Name
	}
	r := relation{plan: s}
	ids := map[string]int{}
	for _, entry := range in.Schema.Entries() {
		id := b.newColumn()
		ids[entry.Name] = id
		s.has[id] = true
		s.columns[id] = column{name: entry.Name, sql: "the column " + entry.Name + " of " + table, typ: in.Classes.TypeOf(in.Schema, entry)}
		r.fields = append(r.fields, field{table: table, source: qualified, name: entry.Name, value: columnAt(source.Span, id),
			undeclared: undeclared.IsEntry(in.Schema, entry)})
	}
	if in.Table != nil {
		key := each(in.Table.Key, func(name string) int { return ids[name] })
		for id := range s.has {
			b.tableKeys[id] = key
		}
	} else if b.presumedKeys != nil && r.fields != nil && keyName.MatchString(r.fields[0].name) {
		for id := range s.has {
			b.presumedKeys[id] = r.fields[0].value.ID
		}
	}
	return r
}

func (s *scan) push(terms []*expr) node { return filtered(s, terms) }

func (s *scan) require(columns) {}

func (s *scan) emit(e *emitter) *rows {
	r := &rows{Output: s.input, columns: s.columns}
	if e.options.Prompt || !r.isTimed() {
		return r
	}
	r.time = s.input.TimeColumn
	if s.input.Windows != "" {
		r.window = &window{start: windowStart, end: windowEnd}
	}
	return r
}

// constantLabel stands for the input of a query without one.
const constantLabel = "values"

// A oneRow has a single row without columns.
type oneRow struct{ header }

func (b *binder) oneRow(at syntax.Span) node {
	return &oneRow{header{at: at, scope: b.scope, label: constantLabel}}
}

func (o *oneRow) push(terms []*expr) node { return filtered(o, terms) }

func (o *oneRow) require(columns) {}

func (o *oneRow) emit(e *emitter) *rows {
	if e.oneRow == nil {
		e.oneRow = &rows{Output: must(e.host.OneRow(partName(e.options.Name, "row", 1))), columns: map[int]column{}}
	}
	return e.oneRow
}
