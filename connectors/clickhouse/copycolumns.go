package clickhouse

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/operators/columnar"
)

// columnMark and its ID are the comment of a copy's column. So a migration that was interrupted can be continued.
const columnMark = "millrace column "

// fittedScale has room for the 16 to 28 places of PostgreSQL's usual quotients. The server adds the scales of a product
// and lets it overflow unchecked, so with 38 places no product could exceed 5. With 30 it can have 16 digits.
const fittedScale = 30

// userClause matches the parts of CREATE TABLE that the sink never writes.
var userClause = regexp.MustCompile(`\s(INDEX|PROJECTION|CONSTRAINT|TTL|CODEC|STATISTICS|PARTITION BY|SAMPLE BY)[ (]`)

func markOf(c pertable.Column) string { return fmt.Sprint(columnMark, c.ID) }

func columnSQL(c pertable.Column) string {
	return ident(c.Def.Name) + " " + copyType(c) + " COMMENT " + literal(markOf(c))
}

// copyType makes a list JSON, since an array cannot be null.
func copyType(c pertable.Column) string {
	var typ string
	switch {
	case c.IsDecimal(maxDecimalDigits):
		typ = fmt.Sprintf("Decimal(%d, %d)", c.Def.Digits, c.Def.Scale)
	case isFitted(c):
		typ = fmt.Sprintf("Decimal(%d, %d)", maxDecimalDigits, fittedScale)
	case c.Def.Type.Kind == columnar.List:
		typ = "String"
	default:
		return typeName(c.Def.Type)
	}
	if c.Def.Type.Nullable {
		return "Nullable(" + typ + ")"
	}
	return typ
}

// isFitted reports whether a column is a decimal that cannot hold all that the source's type can.
func isFitted(c pertable.Column) bool { return c.Fitted && !c.IsDecimal(maxDecimalDigits) }

func flatRows(shape pertable.Shape) *flat.Table {
	rows := &flat.Table{Key: shape.KeyNames(), Changes: true}
	for i, c := range shape.Columns {
		rows.Columns = append(rows.Columns, flat.Column{Name: c.Def.Name, Type: c.Def.Type, Key: slices.Contains(shape.Key, i)})
	}
	return rows
}

func checkNames(shape pertable.Shape) error {
	for _, c := range shape.Columns {
		if c.Def.Name == versionColumn || c.Def.Name == deletedColumn {
			return fault("rename it, or add it to exclude_columns", "the sink needs the name of the column %s for its own", c.Def.Name)
		}
	}
	return nil
}

// column returns the one with a column's mark, or else an unmarked one with its name, or nil.
func (t *table) column(c pertable.Column) *columnInfo {
	i := slices.IndexFunc(t.columns, func(has columnInfo) bool { return has.Comment == markOf(c) })
	if i < 0 {
		i = slices.IndexFunc(t.columns, func(has columnInfo) bool {
			return has.Name == c.Def.Name && !strings.HasPrefix(has.Comment, columnMark)
		})
	}
	if i < 0 {
		return nil
	}
	return &t.columns[i]
}

// canBecome reports whether a table needs no other engine, key or type. The server also renames no column of the
// key, and takes one with a dot for a part of a nested structure.
func (t *table) canBecome(shape pertable.Shape) bool {
	for i, c := range shape.Columns {
		switch has, key := t.column(c), slices.Contains(shape.Key, i); {
		case has == nil && !key:
		case has == nil, has.Type != copyType(c), has.Name != c.Def.Name && (key || strings.Contains(has.Name+c.Def.Name, ".")):
			return false
		}
	}
	return t.replacesByVersion() && flatRows(shape).IsKey(t.orderedBy())
}

// hasAdditions reports whether a table, with its CREATE statement, has anything of the user's. plain is one that has not.
func (t *table) hasAdditions(statement string, plain *table) bool {
	settings := func(t *table) string {
		_, list, _ := strings.Cut(t.Definition, " SETTINGS ")
		return strings.Replace(list, ", allow_nullable_key = 1", "", 1)
	}
	return userClause.MatchString(statement) || settings(t) != settings(plain) || slices.ContainsFunc(t.columns, func(c columnInfo) bool {
		return c.Default != "" || !strings.HasPrefix(c.Comment, columnMark) && c.Name != versionColumn && c.Name != deletedColumn
	})
}

// alterations returns the statements that give a table a shape. Columns without a mark are the user's, and stay.
func (t *table) alterations(shape pertable.Shape) []string {
	var drops, asides, renames, rest []string
	add := func(to *[]string, format string, args ...any) {
		*to = append(*to, "ALTER TABLE "+t.name().SQL()+" "+fmt.Sprintf(format, args...))
	}
	for _, has := range t.columns {
		if strings.HasPrefix(has.Comment, columnMark) && !slices.ContainsFunc(shape.Columns, func(c pertable.Column) bool { return markOf(c) == has.Comment }) {
			add(&drops, "DROP COLUMN %s", ident(has.Name))
		}
	}
	for _, c := range shape.Columns {
		switch has := t.column(c); {
		case has == nil:
			add(&rest, "ADD COLUMN %s", columnSQL(c))
		case has.Comment != markOf(c):
			add(&rest, "COMMENT COLUMN %s %s", ident(has.Name), literal(markOf(c)))
		case has.Name == c.Def.Name:
		case flatRows(shape).Index(has.Name) >= 0: // another column needs its name
			aside := fmt.Sprint("millrace_renaming_", c.ID)
			add(&asides, "RENAME COLUMN %s TO %s", ident(has.Name), aside)
			add(&renames, "RENAME COLUMN %s TO %s", aside, ident(c.Def.Name))
		default:
			add(&renames, "RENAME COLUMN %s TO %s", ident(has.Name), ident(c.Def.Name))
		}
	}
	return slices.Concat(drops, asides, renames, rest)
}
