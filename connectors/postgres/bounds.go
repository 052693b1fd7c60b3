package postgres

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/reread"
)

// bound restricts a column to some Values, or else to [From, To), of which "" is no limit. It is stored as JSON.
type bound struct {
	Column int      `json:"c"` // its attnum in the root
	From   string   `json:"f,omitempty"`
	To     string   `json:"t,omitempty"`
	Values []string `json:"v,omitempty"`
}

// bounds holds for all rows of a partition. It has none for a level that only the server can evaluate, such as a hash,
// so it can also hold for rows of others. Without any, it stands for the whole table.
type bounds []bound

var (
	// The values of orderedTypes have the same order in the pipeline and in a target, and those of listedTypes the same equality.
	orderedTypes = []uint32{pg.Int2, pg.Int4, pg.Int8, pg.Numeric, pg.Date, pg.Timestamp, pg.Timestamptz}
	listedTypes  = []uint32{pg.Int2, pg.Int4, pg.Int8, pg.Date, pg.Text, pg.Varchar, pg.Char, pg.UUID}

	rangeSyntax = regexp.MustCompile(`^FOR VALUES FROM \('?([^']+?)'?\) TO \('?([^']+?)'?\)$`)
	listItem    = regexp.MustCompile(`'(?:[^']|'')*'|[^\s,()']+`)
)

// boundsOf returns those of a partition and its ancestors.
func (f *facts) boundsOf(oid uint32) (all bounds) {
	for p, ok := f.migration.Partitions[oid]; ok; p, ok = f.migration.Partitions[p.Parent] {
		if c := f.table.Column(p.Column); c != nil && !c.Array {
			if b, ok := parseBound(*c, p.Bound); ok {
				all = append(all, b)
			}
		}
	}
	return all
}

// parseBound reads what pg_get_expr prints for a partition by one column.
func parseBound(c pg.Column, text string) (b bound, ok bool) {
	b.Column = c.Number
	if found := rangeSyntax.FindStringSubmatch(text); found != nil {
		b.From, b.To = strings.TrimPrefix(found[1], "MINVALUE"), strings.TrimPrefix(found[2], "MAXVALUE")
		return b, slices.Contains(orderedTypes, c.Type)
	}
	list, ok := strings.CutPrefix(text, "FOR VALUES IN ")
	for _, item := range listItem.FindAllString(list, -1) {
		if item[0] == '\'' {
			item = strings.ReplaceAll(item[1:len(item)-1], "''", "'")
		} else if item == "NULL" {
			return b, false
		}
		b.Values = append(b.Values, item)
	}
	return b, ok && (slices.Contains(listedTypes, c.Type) || c.Labels != nil)
}

// resolve returns the rows of some partitions, perhaps with others, for the pipeline and as a condition for the server.
// The span is nil if nothing less than the table has them.
func (m *member) resolve(partitions []bounds) (span reread.Span, where string) {
	var alternatives []string
	for _, all := range partitions {
		var encoded []reread.Bound
		var conditions []string
		for _, b := range all {
			if e, condition := m.resolveBound(b); condition != "" {
				encoded, conditions = append(encoded, e), append(conditions, condition)
			}
		}
		if encoded == nil {
			return nil, ""
		}
		span, alternatives = append(span, encoded), append(alternatives, strings.Join(conditions, " AND "))
	}
	return span, strings.Join(alternatives, " OR ")
}

// resolveBound returns no condition if the member does not read the column, or reads it in another order.
func (m *member) resolveBound(b bound) (encoded reread.Bound, condition string) {
	at := slices.IndexFunc(m.facts.table.Columns, func(c pg.Column) bool { return c.Number == b.Column })
	if at < 0 {
		return encoded, ""
	}
	column := m.facts.table.Columns[at]
	index := slices.Index(m.ColumnNames(), column.Name)
	if index < 0 || m.pos.Padding != trimmed {
		return encoded, ""
	}
	encoded, ok := m.Bound(index, &fieldParser{field: field{Column: column, key: true}}, b.From, b.To, b.Values)
	if !ok {
		return encoded, ""
	}
	name := pg.Ident(column.Name)
	var conditions []string
	if b.Values != nil {
		conditions = append(conditions, name+" IN ("+strings.Join(literals(b.Values), ", ")+")")
	}
	if b.From != "" {
		conditions = append(conditions, name+" >= "+pg.Literal(b.From))
	}
	if b.To != "" {
		conditions = append(conditions, name+" < "+pg.Literal(b.To))
	}
	return encoded, strings.Join(conditions, " AND ")
}
