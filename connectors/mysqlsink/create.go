package mysqlsink

import (
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// InnoDB's longest key, and the most that a column of a fixed length takes of it.
	maxKeyBytes   = 3072
	fixedKeyBytes = 16
)

var typeNames = [...]string{columnar.Bool: "BOOLEAN", columnar.Int64: "BIGINT", columnar.Float64: "DOUBLE", columnar.String: "LONGTEXT CHARACTER SET utf8mb4",
	columnar.Bytes: "LONGBLOB", columnar.Timestamp: "DATETIME(6)", columnar.Date: "DATE", columnar.JSON: "JSON", columnar.List: "JSON"}

// keyCollation returns the one to which only equal texts are equal. Even utf8mb4_bin ignores spaces at the end.
func keyCollation(mariaDB bool) string {
	if mariaDB {
		return "utf8mb4_nopad_bin"
	}
	return "utf8mb4_0900_bin"
}

// createSQL takes the definitions of further columns.
func (t *target) createSQL(mariaDB bool, more ...string) string {
	var parts []string
	for _, c := range t.Rows.Columns {
		parts = append(parts, t.definition(c, mariaDB))
	}
	if t.NullableKey() != nil {
		parts = append(parts, t.uniqueKeySQL())
	} else if t.Upserts() {
		parts = append(parts, "PRIMARY KEY ("+mysqlconn.Idents(t.Rows.Key)+")")
	}
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;", t.Table.SQL(), list(append(parts, more...)))
}

func (t *target) uniqueKeySQL() string { return "UNIQUE (" + mysqlconn.Idents(t.Rows.Key) + ")" }

// definition declares at most the key NOT NULL, so that an edit can remove a column or make it nullable.
func (t *target) definition(c flat.Column, mariaDB bool) string {
	var typ string
	switch kind := c.Type.Kind; {
	case kind == columnar.Decimal:
		typ = fmt.Sprintf("DECIMAL(%d,%d)", columnar.DecimalDigits, c.Type.Scale)
	case c.Key && kind == columnar.Bytes:
		typ = fmt.Sprintf("VARBINARY(%d)", t.keyShare())
	case c.Key && varies(c.Type):
		typ = fmt.Sprintf("VARCHAR(%d) COLLATE %s", t.keyShare()/utf8.UTFMax, keyCollation(mariaDB))
	case c.Key && kind == columnar.Timestamp && t.Zone.String() != "UTC": // its clocks may show an hour twice
		typ = "TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6)" // without a default, older servers add ON UPDATE
	default:
		typ = typeNames[kind]
	}
	if c.Key && !c.Type.Nullable {
		typ += " NOT NULL"
	} else if c.Key {
		typ += " NULL"
	}
	return mysqlconn.Ident(c.Name) + " " + typ
}

func varies(t columnar.Type) bool {
	return t.Nested() || t.Kind == columnar.String || t.Kind == columnar.Bytes
}

// keyShare returns the bytes for each column of the key whose length varies.
func (t *target) keyShare() int {
	room, sharing := maxKeyBytes, 0
	for _, c := range t.Rows.Columns {
		if c.Key && varies(c.Type) {
			sharing++
		} else if c.Key {
			room -= fixedKeyBytes
		}
	}
	return room / sharing
}

func (t *target) alterSQL(steps ...string) string {
	return "ALTER TABLE " + t.Table.SQL() + " " + list(steps) + ";"
}

// modifySQL returns the step that declares a column anew.
func modifySQL(c mysqlconn.Column) string {
	step := "MODIFY " + mysqlconn.Ident(c.Name) + " " + c.TypeName
	if c.Collation != "" {
		step += " COLLATE " + c.Collation
	}
	if c.NotNull {
		return step + " NOT NULL"
	}
	return step + " NULL"
}
