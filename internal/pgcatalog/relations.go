package pgcatalog

import (
	"slices"

	"github.com/millrace/millrace/internal/pgtypes"
	"github.com/millrace/millrace/operators/columnar"
)

// utf8Encoding is PostgreSQL's number for UTF-8.
const utf8Encoding = 6

// A relation is a table of the catalog.
type relation struct {
	objects func(*Catalog) ([]object, error) // one for each row; nil if it never has any
	columns []column
}

// A column stands for one or more of a relation that have the same values.
type column struct {
	names string // with spaces between them
	typ   columnar.Type
	value func(*object) any // a string, an int64, a bool or nil
}

// relations has the catalog, by qualified names.
var relations = map[string]relation{
	"pg_catalog.pg_namespace": {(*Catalog).allSchemas, []column{
		integer("oid", schemaOID), text("nspname", schemaName), fixedInteger("nspowner", ownerOID),
	}},
	"pg_catalog.pg_database": {(*Catalog).databases, []column{
		integer("oid", schemaOID), text("datname", schemaName), fixedInteger("datdba", ownerOID), fixedInteger("encoding", utf8Encoding),
		fixedText("datlocprovider", "c"), fixedBoolean("datistemplate", false), fixedBoolean("datallowconn", true),
		fixedText("datcollate datctype", "C"), null("daticulocale", textType), null("datacl", textArrayType),
	}},
	"pg_catalog.pg_class": {(*Catalog).allTables, []column{
		integer("oid", tableOID), text("relname", tableName), integer("relnamespace", schemaOID), fixedInteger("relowner", ownerOID),
		fixedText("relkind", "r"), fixedText("relpersistence", "p"), fixedText("relreplident", "d"),
		fixedInteger("reloftype relam reltablespace reltoastrelid relchecks", 0),
		fixedBoolean("relhasindex relhasrules relhastriggers relrowsecurity relforcerowsecurity relispartition", false),
	}},
	"pg_catalog.pg_attribute": {(*Catalog).allColumns, []column{
		integer("attrelid", tableOID), text("attname", columnName), integer("atttypid", typeOID), integer("attlen", typeLength),
		integer("attnum", position), integer("atttypmod", func(o *object) int64 { return int64(o.typ.Modifier()) }),
		// Any column can be null, since a sink's older records may lack it.
		fixedBoolean("attnotnull atthasdef attisdropped", false), fixedText("attidentity attgenerated", ""), fixedInteger("attcollation", 0),
	}},
	"pg_catalog.pg_type": {(*Catalog).types, []column{
		integer("oid", typeOID), text("typname", typeName), fixedInteger("typnamespace", systemSchemaOID), integer("typlen", typeLength),
		fixedText("typtype", "b"), fixedText("typdelim", ","),
		integer("typelem", func(o *object) int64 { return int64(either(o.typ.Array, o.typ.OID, 0)) }),
		integer("typarray", func(o *object) int64 { return int64(either(o.typ.Array, 0, o.typ.ArrayOID)) }),
		text("typinput", func(o *object) string { return either(o.typ.Array, "array", o.typ.short) + "_in" }),
		fixedBoolean("typnotnull", false), fixedInteger("typbasetype typcollation", 0), fixedInteger("typtypmod", -1),
	}},
	"pg_catalog.pg_tables": {(*Catalog).allTables, []column{
		text("schemaname", schemaName), text("tablename", tableName), fixedText("tableowner", owner),
	}},

	"information_schema.schemata": {(*Catalog).allSchemas, []column{text("schema_name", schemaName), fixedText("schema_owner", owner)}},
	"information_schema.tables": {(*Catalog).allTables, []column{
		text("table_schema", schemaName), text("table_name", tableName), fixedText("table_type", "BASE TABLE"),
	}},
	"information_schema.columns": {(*Catalog).allColumns, []column{
		text("table_schema", schemaName), text("table_name", tableName), text("column_name", columnName),
		integer("ordinal_position", position), null("column_default", textType), fixedText("is_nullable", "YES"),
		text("data_type", func(o *object) string { return either(o.typ.Array, "ARRAY", o.typ.standard) }), text("udt_name", typeName),
	}},

	// Outer joins read these, so they need all the columns that clients name.
	"pg_catalog.pg_am":          empty("oid", "amname"),
	"pg_catalog.pg_attrdef":     empty("oid adrelid adnum", "adbin"),
	"pg_catalog.pg_description": empty("objoid classoid objsubid", "description"),

	// Clients read these only in selects that are not lowered; see isEmpty.
	"pg_catalog.pg_collation":             empty("oid", "collname"),
	"pg_catalog.pg_constraint":            empty("oid conrelid", "conname contype"),
	"pg_catalog.pg_extension":             empty("oid", "extname extversion"),
	"pg_catalog.pg_index":                 empty("indexrelid indrelid", ""),
	"pg_catalog.pg_inherits":              empty("inhrelid inhparent", ""),
	"pg_catalog.pg_policy":                empty("oid polrelid", "polname"),
	"pg_catalog.pg_publication":           empty("oid", "pubname"),
	"pg_catalog.pg_publication_namespace": empty("oid pnpubid pnnspid", ""),
	"pg_catalog.pg_publication_rel":       empty("oid prpubid prrelid", ""),
	"pg_catalog.pg_statistic_ext":         empty("oid stxrelid", "stxname"),
}

func empty(integers, texts string) relation {
	return relation{columns: []column{null(integers, integerType), null(texts, textType)}}
}

func schemaOID(o *object) int64   { return o.schemaOID }
func schemaName(o *object) string { return o.Schema }
func tableOID(o *object) int64    { return o.tableOID }
func tableName(o *object) string  { return o.Name }
func columnName(o *object) string { return o.column }
func position(o *object) int64    { return o.position }
func typeOID(o *object) int64     { return int64(o.typ.ID()) }
func typeName(o *object) string   { return o.typ.typname() }
func typeLength(o *object) int64  { return int64(o.typ.Length()) }

func (c *Catalog) allSchemas() ([]object, error) {
	err := c.list()
	return append([]object{
		{Table: Table{Schema: systemSchema}, schemaOID: systemSchemaOID},
		{Table: Table{Schema: standardSchema}, schemaOID: firstOID - 1},
	}, c.schemas...), err
}

// databases returns the session's, and one for each pipeline, since connecting to that sets the search path.
func (c *Catalog) databases() ([]object, error) {
	err := c.list()
	if slices.ContainsFunc(c.schemas, func(o object) bool { return o.Schema == c.Database }) {
		return c.schemas, err
	}
	return append([]object{{Table: Table{Schema: c.Database}, schemaOID: oidOf(c.Database)}}, c.schemas...), err
}

func (c *Catalog) allTables() ([]object, error) {
	err := c.list()
	return c.tables, err
}

// allColumns returns those of SELECT *, in which an object is one column.
func (c *Catalog) allColumns() (all []object, err error) {
	err = c.list()
	for _, o := range c.tables {
		schema := o.Columns()
		for _, entry := range schema.Entries() {
			t := pgtypes.Type{Base: pgtypes.JSONB}
			if slices.Contains(o.Numerics, entry.Name) {
				t.Base = pgtypes.Numeric
			} else if entry.Column >= 0 {
				t = pgtypes.Of(schema.Columns[entry.Column].Type)
			}
			o.column, o.typ = entry.Name, named(t)
			o.position++
			all = append(all, o)
		}
	}
	return all, err
}

func (*Catalog) types() (all []object, _ error) {
	for _, t := range allTypes() {
		all = append(all, object{typ: t})
	}
	return all, nil
}
