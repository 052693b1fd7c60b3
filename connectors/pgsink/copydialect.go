package pgsink

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

const nullCell = `\N`

// typeOIDs has those of typeName's results.
var typeOIDs = [...]uint32{columnar.Bool: pg.Bool, columnar.Int64: pg.Int8, columnar.Float64: pg.Float8, columnar.String: pg.Text, columnar.Bytes: pg.Bytea,
	columnar.Timestamp: pg.Timestamptz, columnar.Date: pg.Date, columnar.JSON: pg.JSONB, columnar.List: pg.JSONB, columnar.Decimal: pg.Numeric}

// dialect implements sqlcopy.Dialect. Its cells are in the text format of COPY.
type dialect struct{ removesNULs bool }

func (dialect) TransactionalDDL() bool   { return true }
func (dialect) Ident(name string) string { return pg.Ident(name) }
func (dialect) Text(text string) string  { return pg.Literal(text) }
func (dialect) Fold(name string) string  { return name }

func (dialect) CheckName(name string) error {
	if len(name) > pg.MaxName {
		return fmt.Errorf("PostgreSQL allows %d bytes", pg.MaxName)
	}
	return nil
}

func (dialect) Type(t *dbcopy.Table, column int) string {
	return cmp.Or(t.Columns[column].Declared, copyOf(t.Columns[column]).TypeName)
}

// copyOf returns a column that holds one of the source. The Declared type reads the same cells.
func copyOf(source dbcopy.Column) pg.Column {
	if t, err := columnar.ParseType(source.Printed); err == nil {
		source.Type, source.Printed = t, ""
	}
	c := pg.Column{Type: typeOIDs[source.Type.Kind], TypeName: typeName(source.Type), Modifier: -1}
	switch {
	case strings.HasSuffix(c.TypeName, "[]"):
		source.Type = source.Type.Elem.Columns[0].Type
		c = copyOf(source)
		c.Array, c.TypeName = true, c.TypeName+"[]"
	case c.Type == pg.JSONB:
	case source.Numeric && source.Digits > 0 && 0 <= source.Scale && source.Scale <= source.Digits:
		c.Type, c.TypeName = pg.Numeric, fmt.Sprintf("numeric(%d,%d)", source.Digits, source.Scale)
	case source.Numeric: // other scales need version 15
		c.Type, c.TypeName = pg.Numeric, "numeric"
	case c.Type == pg.Timestamptz && source.Zoneless:
		c.Type, c.TypeName = pg.Timestamp, "timestamp without time zone"
	case c.Type == pg.Timestamptz:
		c.TypeName = "timestamp with time zone"
	}
	return c
}

func (d dialect) Renderer(t *dbcopy.Table, column int, v *flat.Values) sqlsink.Renderer {
	c := copyOf(t.Columns[column])
	if t.Columns[column].Printed != "" { // the server reads its own text exactly
		c.Type, c.Array = pg.Text, false
	}
	f := &field{Values: v, column: &c, escaped: needsEscapes(v.Type), render: rendererOf(v, c, time.UTC)}
	if d.removesNULs && !slices.Contains(t.Key, column) {
		f.removeNULs()
	}
	if element, array := strings.CutSuffix(t.Columns[column].Declared, "[]"); element == "money" {
		f.render = withoutLocale(f.render, array)
	}
	return func(dst []byte, row int) ([]byte, error) { return f.encode(dst, row, false) }
}

func (dialect) Literal(cell []byte) string {
	if string(cell) == nullCell {
		return "NULL"
	}
	return "E" + pg.Literal(string(cell)) // which has the escapes of COPY
}

func (dialect) LiteralOf(c sqlcopy.Column) string {
	return "pg_catalog.quote_nullable(" + pg.Ident(c.Name) + ")"
}

func (dialect) Differs(a, b string) string { return a + "::text IS DISTINCT FROM " + b + "::text" }

func (dialect) Lower(text string) string { return "pg_catalog.lower(" + text + `::text COLLATE "C")` }

func (dialect) Matches(text, pattern string) string {
	return text + `::text COLLATE "C" ~ ` + pg.Literal(pattern)
}

func (dialect) UpdateFrom(t, s string, columns []string, where string) string {
	return fmt.Sprintf("UPDATE %s t SET %s FROM %s s WHERE %s", t, list(sqlcopy.Each("%s = s.%[1]s", columns)), s, where)
}
