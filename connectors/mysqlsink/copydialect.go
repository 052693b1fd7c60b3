package mysqlsink

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

// This file implements sqlcopy.Dialect. Its cells are literals.

const (
	// The limits of DECIMAL, and the bytes that the widest takes in a key.
	maxDigits    = 65
	maxScale     = 30
	decimalBytes = 32

	longText = "longtext CHARACTER SET utf8mb4"
)

var copyTypes = [...]struct {
	kind mysqlconn.Kind
	name string
}{
	columnar.Bool: {mysqlconn.Int, "tinyint(1)"}, columnar.Int64: {mysqlconn.Int, "bigint"}, columnar.Float64: {mysqlconn.Double, "double"},
	columnar.String: {mysqlconn.Text, longText}, columnar.Bytes: {mysqlconn.Blob, "longblob"}, columnar.Date: {mysqlconn.Date, "date"},
	columnar.Timestamp: {mysqlconn.DateTime, "datetime(6)"}, columnar.JSON: {mysqlconn.JSON, "json"}, columnar.List: {mysqlconn.JSON, "json"},
}

func (*copyConn) TransactionalDDL() bool     { return false }
func (*copyConn) Ident(name string) string   { return mysqlconn.Ident(name) }
func (*copyConn) Text(text string) string    { return mysqlconn.Literal(text) }
func (*copyConn) Literal(cell []byte) string { return string(cell) }

func (c *copyConn) Fold(name string) string {
	if c.FoldsNames {
		return strings.ToLower(name)
	}
	return name
}

func (*copyConn) CheckName(name string) error {
	if !validName(name) {
		return fmt.Errorf("MySQL allows %d characters up to U+FFFF, and no space at the end", mysqlconn.MaxName)
	}
	return nil
}

func (c *copyConn) Type(t *dbcopy.Table, column int) string { return c.copyOf(t, column).TypeName }

// copyOf returns the column that holds one of the source.
func (c *copyConn) copyOf(t *dbcopy.Table, column int) (to mysqlconn.Column) {
	source := t.Columns[column]
	kind := source.Type.Kind
	to.Kind, to.TypeName = copyTypes[kind].kind, copyTypes[kind].name
	digits, scale := decimalOf(source)
	switch {
	case digits > 0:
		to.Kind, to.Scale = mysqlconn.Decimal, scale
		to.TypeName = fmt.Sprintf("decimal(%d,%d)", digits, scale)
	case kind == columnar.Timestamp:
		to.Scale = 6
	case !varies(source.Type) || !slices.Contains(t.Key, column):
	case kind == columnar.Bytes:
		to.TypeName = fmt.Sprintf("varbinary(%d)", shareOfKey(t))
	default:
		to.Kind, to.Size = mysqlconn.Text, shareOfKey(t)/utf8.UTFMax
		to.TypeName = fmt.Sprintf("varchar(%d) COLLATE %s", to.Size, keyCollation(c.MariaDB))
	}
	return to
}

// decimalOf returns zeros for a column that is no DECIMAL.
func decimalOf(c dbcopy.Column) (digits, scale int) {
	switch {
	case c.Numeric && !c.Type.Nested() && 0 < c.Digits && c.Digits <= maxDigits && 0 <= c.Scale && c.Scale <= min(c.Digits, maxScale):
		return c.Digits, c.Scale
	case c.Type.Kind == columnar.Decimal:
		return columnar.DecimalDigits, int(c.Type.Scale)
	}
	return 0, 0
}

// shareOfKey returns the bytes for each column of the key whose length varies.
func shareOfKey(t *dbcopy.Table) int {
	room, sharing := maxKeyBytes, 0
	for _, i := range t.Key {
		if digits, _ := decimalOf(t.Columns[i]); digits > 0 {
			room -= decimalBytes
		} else if varies(t.Columns[i].Type) {
			sharing++
		} else {
			room -= fixedKeyBytes
		}
	}
	return room / sharing
}

// spell returns a type of the catalog as copyOf would.
func (c *copyConn) spell(typeName, collation string) string {
	switch {
	case typeName == "bigint(20)":
		return "bigint"
	case typeName == "longtext" && collation == "utf8mb4_bin" && c.MariaDB:
		return "json"
	case typeName == "longtext" && strings.HasPrefix(collation, "utf8mb4_"):
		return longText
	case collation != "":
		return typeName + " COLLATE " + collation
	}
	return typeName
}

func (c *copyConn) Renderer(t *dbcopy.Table, column int, v *flat.Values) sqlsink.Renderer {
	to := c.copyOf(t, column)
	if to.Kind == mysqlconn.JSON && c.MariaDB { // which keeps the text
		to.Kind = mysqlconn.Text
	}
	render := rendererOf(v, to, false, time.UTC)
	return func(dst []byte, row int) ([]byte, error) {
		if v.Null(row) {
			return append(dst, null...), nil
		}
		return render(dst, row)
	}
}

func (*copyConn) LiteralOf(c sqlcopy.Column) string {
	form := "CAST(%s AS CHAR)"
	switch {
	case strings.Contains(c.Type, "utf8mb4"), c.Type == "json":
		form = "CONCAT('_utf8mb4 X''', HEX(%s), '''')"
	case c.Type == "longblob", strings.HasPrefix(c.Type, "varbinary"):
		form = "CONCAT('X''', HEX(%s), '''')"
	case strings.HasPrefix(c.Type, "date"):
		form = "QUOTE(%s)"
	}
	return "COALESCE(" + fmt.Sprintf(form, mysqlconn.Ident(c.Name)) + ", 'NULL')"
}

func (*copyConn) Differs(a, b string) string {
	return fmt.Sprintf("NOT (CAST(%s AS BINARY) <=> CAST(%s AS BINARY))", a, b)
}

func (*copyConn) Lower(text string) string { return "LOWER(" + uncollated(text) + ")" }

func (*copyConn) Matches(text, pattern string) string {
	return uncollated(text) + " REGEXP " + mysqlconn.Literal(pattern)
}

func uncollated(text string) string { return "CONVERT(" + text + " USING utf8mb4) COLLATE utf8mb4_bin" }

func (*copyConn) UpdateFrom(t, s string, columns []string, where string) string {
	return fmt.Sprintf("UPDATE %s t, %s s SET %s WHERE %s", t, s, list(sqlcopy.Each("t.%s = s.%[1]s", columns)), where)
}
