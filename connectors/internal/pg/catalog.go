package pg

import (
	"context"
	"encoding/json"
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
	BaseName  string // of Type with Modifier, as in SQL
	Array     bool
	NotNull   bool     // it takes no new null
	NoNulls   bool     // and has no old one
	Default   bool     // it has a default, or is an identity column
	Generated bool     // GENERATED ALWAYS AS (expression)
	Toastable bool     // its storage is not PLAIN
	Labels    []string // of an enum, in the order of their creation
	// LabelVersions has the xmin of each label's row in the catalog. Renaming a label changes its xmin.
	LabelVersions []string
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

// NoNulls is a condition on the row a of pg_attribute. From PostgreSQL 18 on, attnotnull alone also holds for NOT NULL … NOT VALID,
// which leaves the old nulls in place.
const NoNulls = `a.attnotnull AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint
	WHERE conrelid = a.attrelid AND contype = 'n' AND NOT convalidated AND conkey[1] = a.attnum)`

// TableJSON is an expression for the Table of the row t of pg_class. It follows each column's type through domains and one array.
const TableJSON = `pg_catalog.json_build_object('oid', t.oid::bigint, 'kind', pg_catalog.ascii(t.relkind::text),
'key', (SELECT pg_catalog.json_agg(a.attname ORDER BY k.place) FROM pg_catalog.pg_constraint c, unnest(c.conkey) WITH ORDINALITY k(attnum, place), pg_catalog.pg_attribute a
	WHERE c.conrelid = t.oid AND c.contype = 'p' AND a.attrelid = c.conrelid AND a.attnum = k.attnum),
'columns', (SELECT pg_catalog.json_agg(c ORDER BY number) FROM (SELECT a.attname AS name, a.attnum AS number, pg_catalog.format_type(a.atttypid, a.atttypmod) AS typeName,
		a.atttypid::bigint AS declared, a.atttypmod AS declaredModifier, s.type::bigint, s.modifier, s.list AS array, a.attnotnull AS notNull,
		` + NoNulls + ` AS noNulls,
		pg_catalog.format_type(s.type, s.modifier) AS baseName,
		a.atthasdef OR a.attidentity <> '' AS default, a.attgenerated <> '' AS generated, a.attstorage <> 'p' AS toastable,
		1234567::pg_catalog.money AS money, (SELECT pg_catalog.json_agg(enumlabel ORDER BY oid) FROM pg_catalog.pg_enum WHERE enumtypid = s.type) AS labels,
		(SELECT pg_catalog.json_agg(xmin::text ORDER BY oid) FROM pg_catalog.pg_enum WHERE enumtypid = s.type) AS labelVersions
	FROM pg_catalog.pg_attribute a, LATERAL (WITH RECURSIVE step(type, modifier, list, depth) AS (SELECT a.atttypid, a.atttypmod, false, 0 UNION ALL
			SELECT CASE y.typtype WHEN 'd' THEN y.typbasetype ELSE y.typelem END,
				CASE s.modifier WHEN -1 THEN y.typtypmod ELSE s.modifier END, s.list OR y.typtype <> 'd', s.depth + 1
			FROM step s, LATERAL (SELECT * FROM pg_catalog.pg_type WHERE oid = s.type LIMIT 1) y
			WHERE y.typtype = 'd' OR NOT s.list AND y.typoutput = 'pg_catalog.array_out'::regproc)
		SELECT * FROM step ORDER BY depth DESC LIMIT 1) s
	WHERE a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped) c))`

const tableQuery = `SELECT ` + TableJSON + ` FROM pg_catalog.pg_class t JOIN pg_catalog.pg_namespace n ON n.oid = t.relnamespace
WHERE n.nspname = $1 AND t.relname = $2`

// Table describes a relation, or returns nil if there is none of that name.
func (c *Conn) Table(ctx context.Context, name Name) (*Table, error) {
	found, err := c.Query(ctx, tableQuery, name.Schema, name.Table)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	t := &Table{}
	return t, json.Unmarshal([]byte(found[0][0]), t)
}

// Int returns the value of an integer that a query has selected, or 0 for null.
func Int(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
