package pgcatalog

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/operators/columnar"
)

// PostgreSQL has these values.
const (
	utf8Encoding         = 6
	defaultTablespaceOID = 1663
	hiddenPassword       = "********"
)

// mixedCase has the settings that PostgreSQL does not spell in lower case.
var mixedCase = map[string]string{"timezone": "TimeZone", "datestyle": "DateStyle", "intervalstyle": "IntervalStyle"}

// A relation is a table of the catalog.
type relation struct {
	objects func(*Catalog) ([]object, error) // one for each row
	columns []column
}

// A column stands for one or more of a relation that have the same values.
type column struct {
	names string // with spaces between them
	typ   columnar.Type
	value func(*object) any // a string, an int64, a bool or nil
}

// relations has the relations with columns, by qualified names. A column that is always null is listed only for its type.
var relations = map[string]relation{
	"pg_catalog.pg_namespace": {(*Catalog).allSchemas, []column{
		integer("oid", schemaOID), text("nspname", schemaName), fixedInteger("nspowner", ownerOID), null("nspacl", textArrayType),
	}},
	"pg_catalog.pg_database": {(*Catalog).databases, []column{
		integer("oid", schemaOID), text("datname", schemaName), fixedInteger("datdba", ownerOID), fixedInteger("encoding", utf8Encoding),
		fixedText("datlocprovider", "c"), fixedBoolean("datistemplate", false), fixedBoolean("datallowconn", true),
		fixedText("datcollate datctype", "C"), null("daticulocale", textType), null("datacl", textArrayType),
		fixedInteger("datconnlimit", -1), fixedInteger("dattablespace", defaultTablespaceOID), fixedInteger("datfrozenxid datminmxid", 0),
	}},
	"pg_catalog.pg_class": {(*Catalog).allTables, []column{
		integer("oid", tableOID), text("relname", tableName), integer("relnamespace", schemaOID), fixedInteger("relowner", ownerOID),
		fixedText("relkind", "r"), fixedText("relpersistence", "p"), fixedText("relreplident", "d"),
		fixedInteger("reloftype relam reltablespace reltoastrelid relchecks", 0),
		fixedBoolean("relhasindex relhasrules relhastriggers relrowsecurity relforcerowsecurity relispartition relisshared relhassubclass", false),
		fixedBoolean("relispopulated", true), integer("relnatts", func(o *object) int64 { return int64(len(o.Columns().Entries())) }),
		fixedInteger("reltype relfilenode relpages relallvisible relrewrite relfrozenxid relminmxid", 0),
		fixedInteger("reltuples", -1), // PostgreSQL's number for a table that it has not counted
		null("relacl reloptions", textArrayType),
	}},
	"pg_catalog.pg_attribute": {(*Catalog).allColumns, []column{
		integer("attrelid", tableOID), text("attname", columnName), integer("atttypid", typeOID), integer("attlen", typeLength),
		integer("attnum", position), integer("atttypmod", func(o *object) int64 { return int64(o.typ.Modifier()) }),
		// Any column can be null, since a sink's older records may lack it.
		fixedBoolean("attnotnull atthasdef attisdropped", false), fixedText("attidentity attgenerated", ""), fixedInteger("attcollation", 0),
		integer("attndims", func(o *object) int64 { return either[int64](o.typ.Array, 1, 0) }),
		boolean("attbyval", typeByValue), text("attalign", typeAlignment), text("attstorage", typeStorage), fixedText("attcompression", ""),
		fixedBoolean("atthasmissing", false), fixedBoolean("attislocal", true),
		fixedInteger("attinhcount", 0), fixedInteger("attstattarget attcacheoff", -1), null("attacl attoptions attfdwoptions", textArrayType),
	}},
	"pg_catalog.pg_type": {(*Catalog).types, []column{
		integer("oid", typeOID), text("typname", typeName), fixedInteger("typnamespace", systemSchemaOID), integer("typlen", typeLength),
		fixedText("typtype", "b"), fixedText("typdelim", ","),
		integer("typelem", func(o *object) int64 { return int64(either(o.typ.Array, o.typ.OID, 0)) }),
		integer("typarray", func(o *object) int64 { return int64(either(o.typ.Array, 0, o.typ.ArrayOID)) }),
		text("typinput", typeFunction("in")),
		fixedBoolean("typnotnull", false), fixedInteger("typbasetype typcollation", 0), fixedInteger("typtypmod", -1),
		text("typoutput", typeFunction("out")), text("typreceive", typeFunction("recv")), text("typsend", typeFunction("send")),
		text("typcategory", typeCategory), boolean("typispreferred", typeIsPreferred),
		boolean("typbyval", typeByValue), text("typalign", typeAlignment), text("typstorage", typeStorage),
		fixedInteger("typowner", ownerOID), fixedInteger("typrelid typndims", 0), fixedBoolean("typisdefined", true),
		fixedText("typsubscript typmodin typmodout typanalyze", "-"), // the name of no function
	}},
	"pg_catalog.pg_tables": {(*Catalog).allTables, []column{
		text("schemaname", schemaName), text("tablename", tableName), fixedText("tableowner", owner),
		fixedBoolean("hasindexes hasrules hastriggers rowsecurity", false),
	}},
	"pg_catalog.pg_roles": {(*Catalog).roles, []column{
		integer("oid", roleOID), text("rolname", roleName), fixedBoolean("rolinherit rolcanlogin", true), fixedInteger("rolconnlimit", -1),
		fixedBoolean("rolsuper rolcreaterole rolcreatedb rolreplication rolbypassrls", false), fixedText("rolpassword", hiddenPassword),
	}},
	"pg_catalog.pg_user": {(*Catalog).roles, []column{
		text("usename", roleName), integer("usesysid", roleOID),
		fixedBoolean("usecreatedb usesuper userepl usebypassrls", false), fixedText("passwd", hiddenPassword),
	}},
	"pg_catalog.pg_settings": {(*Catalog).settings, []column{
		text("name", func(o *object) string { return o.setting.name }), text("setting", func(o *object) string { return o.setting.value }),
	}},

	"information_schema.schemata": {(*Catalog).allSchemas, []column{
		text("schema_name", schemaName), fixedText("schema_owner", owner), text("catalog_name", databaseName),
	}},
	"information_schema.tables": {(*Catalog).allTables, []column{
		text("table_schema", schemaName), text("table_name", tableName), fixedText("table_type", "BASE TABLE"),
		text("table_catalog", databaseName), fixedText("is_insertable_into is_typed", "NO"),
	}},
	"information_schema.columns": {(*Catalog).allColumns, []column{
		text("table_schema", schemaName), text("table_name", tableName), text("column_name", columnName),
		integer("ordinal_position", position), null("column_default", textType), fixedText("is_nullable", "YES"),
		text("data_type", func(o *object) string { return either(o.typ.Array, "ARRAY", o.typ.standard) }), text("udt_name", typeName),
		text("table_catalog udt_catalog", databaseName), fixedText("udt_schema", systemSchema),
		byType("numeric_precision", dataType.precision), byType("numeric_precision_radix", dataType.radix), byType("numeric_scale", dataType.scale),
		byType("datetime_precision", dataType.secondDigits), byType("character_octet_length", dataType.maxBytes), null("character_maximum_length", integerType),
		text("dtd_identifier", func(o *object) string { return strconv.FormatInt(o.position, 10) }),
		fixedText("is_self_referencing is_identity identity_cycle is_updatable", "NO"), fixedText("is_generated", "NEVER"),
	}},
}

func databaseName(o *object) string { return o.database }
func roleOID(o *object) int64       { return o.role.oid }
func roleName(o *object) string     { return o.role.name }
func schemaOID(o *object) int64     { return o.schemaOID }
func schemaName(o *object) string   { return o.Schema }
func tableOID(o *object) int64      { return o.tableOID }
func tableName(o *object) string    { return o.Name }
func columnName(o *object) string   { return o.column }
func position(o *object) int64      { return o.position }
func typeOID(o *object) int64       { return int64(o.typ.ID()) }
func typeName(o *object) string     { return o.typ.typname() }
func typeLength(o *object) int64    { return int64(o.typ.Length()) }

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

// roles returns the owner and the session's user. Other users stay hidden.
func (c *Catalog) roles() ([]object, error) {
	all := []object{{role: role{owner, ownerOID}}}
	if c.User != owner {
		all = append(all, object{role: role{c.User, c.userOID()}})
	}
	return all, nil
}

func (c *Catalog) userOID() int64 { return either(c.User == owner, ownerOID, oidOf(c.User)) }

func (c *Catalog) settings() (all []object, _ error) {
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		all = append(all, object{setting: setting{cmp.Or(mixedCase[name], name), c.Settings[name]}})
	}
	return all, nil
}

func (*Catalog) types() (all []object, _ error) {
	for _, t := range allTypes() {
		all = append(all, object{typ: t})
	}
	return all, nil
}
