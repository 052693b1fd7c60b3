// Package pgcatalog gives a client of PostgreSQL the relations of pg_catalog and information_schema, and the functions
// that describe its session. A pipeline is a schema, and a topic sink is a table.
//
// It executes nothing. Parse replaces the functions in the syntax tree with ordinary expressions, and Open returns
// a relation as an ordinary bounded source.
//
// It describes schemas, tables, columns, types, roles and settings. One rule answers for all else: in a statement that reads
// only the catalog, what the catalog lacks is empty or null. So a column for which PostgreSQL always has a value must be listed.
package pgcatalog

import (
	"cmp"
	"hash/crc32"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// The schemas of the catalog itself.
const (
	systemSchema   = "pg_catalog"
	standardSchema = "information_schema"
)

const (
	systemSchemaOID = 11 // as in PostgreSQL
	ownerOID        = 10
	owner           = "millrace" // of everything
	// firstOID is PostgreSQL's first for the objects of users.
	firstOID = 16384
)

// Catalog is the catalog as one statement sees it.
type Catalog struct {
	User, Database string
	ProcessID      uint32 // as the session has announced it
	SearchPath     []string
	Settings       map[string]string // by their names in lower case
	// List returns the tables that the user can read. It is called at most once, and only if the statement needs them.
	List func() ([]Table, error)

	listed  bool
	schemas []object // those with tables
	tables  []object
}

// Table is a topic sink, or the topic of a copied table.
type Table struct {
	Schema, Name string
	Columns      func() *columnar.Schema
	Numerics     []string // the columns that are a numeric without a precision, whatever Columns says
}

// An object is what a row of a relation describes: a schema, a table, a column, a type, a role or a setting.
type object struct {
	Table
	schemaOID, tableOID int64

	database string
	role     role
	setting  setting

	column   string
	position int64 // from 1
	typ      dataType
}

type role struct {
	name string
	oid  int64
}

type setting struct{ name, value string }

// list sets schemas and tables.
func (c *Catalog) list() error {
	if c.listed {
		return nil
	}
	tables, err := c.List()
	if err != nil {
		return err
	}
	c.listed = true
	slices.SortFunc(tables, func(a, b Table) int { return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Name, b.Name)) })
	taken := oids{}
	var schema object
	for _, t := range tables {
		if t.Schema == systemSchema || t.Schema == standardSchema { // the catalog hides a pipeline of such a name
			continue
		}
		if t.Schema != schema.Schema {
			schema = object{Table: Table{Schema: t.Schema}, schemaOID: taken.take(t.Schema)}
			c.schemas = append(c.schemas, schema)
		}
		c.tables = append(c.tables, object{Table: t, schemaOID: schema.schemaOID, tableOID: taken.take(t.Schema + "." + t.Name)})
	}
	return nil
}

// visible returns the OIDs of the tables that need no schema before their names, by those names.
func (c *Catalog) visible() (map[string]int64, error) {
	err := c.list()
	found := map[string]int64{}
	for _, schema := range slices.Backward(c.SearchPath) {
		for _, t := range c.tables {
			if t.Schema == schema {
				found[t.Name] = t.tableOID
			}
		}
	}
	return found, err
}

// oidOf returns a hash of a name, so that all nodes and statements agree. It fits a signed integer of 32 bits.
func oidOf(name string) int64 {
	return firstOID + int64(crc32.ChecksumIEEE([]byte(name)))%(math.MaxInt32-firstOID)
}

// oids are those that are in use.
type oids map[int64]bool

// take returns an unused OID for a name. Among a few thousand tables, two hashes are now and then equal.
func (taken oids) take(name string) int64 {
	for taken[oidOf(name)] {
		name += "'"
	}
	taken[oidOf(name)] = true
	return oidOf(name)
}
