package pg

import (
	"context"
	"strconv"
)

// The OIDs of built-in types.
const (
	Bool        = 16
	Bytea       = 17
	Int8        = 20
	Int2        = 21
	Int4        = 23
	Text        = 25
	OID         = 26
	JSON        = 114
	Float4      = 700
	Float8      = 701
	Money       = 790
	Char        = 1042
	Varchar     = 1043
	Date        = 1082
	Timestamp   = 1114
	Timestamptz = 1184
	Numeric     = 1700
	UUID        = 2950
	JSONB       = 3802
)

// Table is the catalog's description of a relation.
type Table struct {
	OID     uint32
	Kind    byte // pg_class.relkind: 'r' is a table, 'p' a partitioned one
	Columns []Column
	Key     []string // the primary key's columns, in its order
}

// Column is a column of a Table.
type Column struct {
	Name     string
	Number   int    // pg_attribute.attnum
	TypeName string // as in SQL: numeric(8,2)[]
	// Declared is the type's OID, and DeclaredModifier its typmod.
	Declared         uint32
	DeclaredModifier int32
	// Type is the OID of the values, or with Array of the elements, after resolving domains. Modifier is its
	// typmod, or -1.
	Type      uint32
	Modifier  int32
	Array     bool
	NotNull   bool
	Default   bool // it has a default, or is an identity column
	Generated bool // GENERATED ALWAYS AS (expression)
	Identity  bool // GENERATED ALWAYS AS IDENTITY
	Toastable bool // its storage is not PLAIN
	// Money is how the session prints 1234567 in that type, which depends on its locale.
	Money string
}

// Numeric returns the precision and scale of a numeric column, if it declares them.
func (c Column) Numeric() (precision, scale int, ok bool) {
	m := int(c.Modifier) - 4
	return m >> 16, (m&0x7ff ^ 1024) - 1024, c.Type == Numeric && m >= 0 // the scale has 11 bits and a sign
}

// Column returns the column of a name, or nil.
func (t *Table) Column(name string) *Column {
	for i := range t.Columns {
		if t.Columns[i].Name == name {
			return &t.Columns[i]
		}
	}
	return nil
}

const tableQuery = `SELECT c.oid, c.relkind, 1234567::pg_catalog.money FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = $1 AND c.relname = $2`

// columnsQuery follows each column's type through domains and one array.
const columnsQuery = `WITH RECURSIVE step(attnum, type, modifier, list, depth) AS (
	SELECT attnum, atttypid, atttypmod, false, 0 FROM pg_catalog.pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT s.attnum, CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END,
		CASE s.modifier WHEN -1 THEN t.typtypmod ELSE s.modifier END, s.list OR t.typtype <> 'd', s.depth + 1
	FROM step s JOIN pg_catalog.pg_type t ON t.oid = s.type
	WHERE t.typtype = 'd' OR NOT s.list AND t.typoutput = 'pg_catalog.array_out'::regproc)
SELECT DISTINCT ON (a.attnum) a.attname, a.attnum, pg_catalog.format_type(a.atttypid, a.atttypmod), a.atttypid, s.type, s.modifier, s.list,
	a.attnotnull, a.atthasdef OR a.attidentity <> '', a.attgenerated <> '', a.attidentity = 'a', a.attstorage <> 'p', a.atttypmod
FROM step s JOIN pg_catalog.pg_attribute a ON a.attrelid = $1 AND a.attnum = s.attnum ORDER BY a.attnum, s.depth DESC`

const keyQuery = `SELECT a.attname FROM pg_catalog.pg_constraint c, unnest(c.conkey) WITH ORDINALITY k(attnum, place), pg_catalog.pg_attribute a
WHERE c.conrelid = $1 AND c.contype = 'p' AND a.attrelid = c.conrelid AND a.attnum = k.attnum ORDER BY k.place`

// Table describes a relation, or returns nil if there is none of that name.
func (c *Conn) Table(ctx context.Context, name Name) (*Table, error) {
	found, err := c.Query(ctx, tableQuery, name.Schema, name.Table)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	oid := found[0][0]
	t := &Table{OID: uint32(Int(oid)), Kind: found[0][1][0]}
	columns, err := c.Query(ctx, columnsQuery, oid)
	if err != nil {
		return nil, err
	}
	for _, r := range columns {
		t.Columns = append(t.Columns, Column{
			Name: r[0], Number: int(Int(r[1])), TypeName: r[2], Declared: uint32(Int(r[3])), Type: uint32(Int(r[4])), Modifier: int32(Int(r[5])),
			Array: r[6] == "t", NotNull: r[7] == "t", Default: r[8] == "t", Generated: r[9] == "t", Identity: r[10] == "t", Toastable: r[11] == "t",
			DeclaredModifier: int32(Int(r[12])), Money: found[0][2],
		})
	}
	key, err := c.Query(ctx, keyQuery, oid)
	for _, r := range key {
		t.Key = append(t.Key, r[0])
	}
	return t, err
}

// Int returns the value of an integer that a query has selected, or 0 for null.
func Int(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
