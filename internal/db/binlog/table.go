package binlog

import (
	"bytes"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	maxColumns = 4096 // the servers' limit

	// The cache of table maps is emptied between statements beyond keptMaps bytes. No statement may take it beyond maxMaps.
	keptMaps    = 8 << 20
	maxMaps     = 64 << 20
	mapOverhead = 256
)

// The optional fields of a table map. A list of collations either has one for each column, or a default and exceptions.
const (
	signsField             = 1
	defaultCollationField  = 2
	namesField             = 4
	setLabelsField         = 5
	enumLabelsField        = 6
	labelsCollationField   = 10
	lastKnownOptionalField = 11
)

const errTableMap = unreadableError("a malformed description of the table")

// Table is a table as it was when rows were logged. Its address changes whenever its description does, and seldom otherwise.
type Table struct {
	Name mysqlconn.Name

	dialect     *Dialect
	raw         []byte // the table map after its ID and flags
	description []byte // the part of raw after the name
}

type tableCache struct {
	byID map[uint64]*Table
	size int
}

func (tc *tableCache) define(c *cursor, dialect *Dialect) error {
	id, _ := c.uint(6), c.take(2)
	if known := tc.byID[id]; known != nil && bytes.Equal(known.raw, c.rest) {
		return nil
	}
	delete(tc.byID, id)
	if tc.byID == nil {
		tc.byID = map[uint64]*Table{}
	}
	if tc.size += len(c.rest) + mapOverhead; tc.size > maxMaps {
		return unreadable("a statement whose tables take more than %d MiB to describe", maxMaps>>20)
	}
	t := &Table{dialect: dialect, raw: bytes.Clone(c.rest)}
	t.Name = mysqlconn.Name{Database: c.name(), Table: c.name()}
	t.description, tc.byID[id] = t.raw[len(t.raw)-len(c.rest):], t
	return nil
}

// release may forget the tables. Each statement describes its own again.
func (tc *tableCache) release() {
	if tc.size > keptMaps {
		*tc = tableCache{}
	}
}

// columns decodes the description: the columns' types, their parameters, which may be null, and optional fields.
func (t *Table) columns() ([]column, error) {
	c := &cursor{rest: t.description}
	types, parameters := c.field(), &cursor{rest: c.field()}
	c.bitmap(len(types))
	var fields optionalFields
	for c.more() {
		if number, value := c.int(1), c.field(); number < len(fields) {
			fields[number].rest = value
		}
	}
	switch {
	case c.bad || len(types) > maxColumns:
		return nil, errTableMap
	case !fields[namesField].more():
		return nil, unreadableError("rows without the names of their columns, because binlog_row_metadata was not FULL")
	}
	columns := make([]column, len(types))
	for i, typ := range types {
		name := string(fields[namesField].field())
		if columns[i] = newColumn(typ, parameters); columns[i].Kind == "" {
			return nil, unreadable("the column %s with the unknown type %d", name, typ)
		}
		columns[i].name, columns[i].typ = name, typ
	}
	if parameters.bad || parameters.more() || !fields.apply(columns, t.dialect) {
		return nil, errTableMap
	}
	return columns, nil
}

// optionalFields holds a table map's fields by number. Each lists only the columns that it concerns.
type optionalFields [lastKnownOptionalField + 1]cursor

func (f *optionalFields) apply(columns []column, dialect *Dialect) (ok bool) {
	var numbers, strings, labelled []*column
	for i := range columns {
		switch c := &columns[i]; c.Kind {
		case mysqlconn.Int, mysqlconn.Decimal, mysqlconn.Float, mysqlconn.Double, mysqlconn.Year:
			numbers = append(numbers, c)
		case mysqlconn.Binary, mysqlconn.Blob:
			if c.typ != typeGeometry || dialect.MariaDB {
				strings = append(strings, c)
			}
		case mysqlconn.Enum:
			labelled, c.labels = append(labelled, c), readLabels(&f[enumLabelsField])
		case mysqlconn.Set:
			labelled, c.labels = append(labelled, c), readLabels(&f[setLabelsField])
		}
	}
	if signs := f[signsField].bitmap(len(numbers)); signs != nil {
		for i, c := range numbers {
			c.Unsigned = signs.has(i^7) && c.Kind != mysqlconn.Year // its first bit is the highest
		}
	}
	f.applyCollations(defaultCollationField, strings, dialect)
	f.applyCollations(labelsCollationField, labelled, dialect)
	for _, field := range f {
		if field.bad {
			return false
		}
	}
	return true
}

func readLabels(c *cursor) (labels [][]byte) {
	for n := c.packed(); n > 0 && !c.bad; n-- {
		labels = append(labels, c.field())
	}
	return labels
}

func (f *optionalFields) applyCollations(field int, columns []*column, dialect *Dialect) {
	usual := 0
	exceptions := map[int]int{}
	each := &f[field+1]
	if c := &f[field]; c.more() {
		for usual = c.packed(); c.more(); {
			i := c.packed()
			exceptions[i] = c.packed()
		}
	}
	for i, c := range columns {
		id, excepted := exceptions[i]
		if usual == 0 {
			id = each.packed()
		} else if !excepted {
			id = usual
		}
		if id != binaryCollation {
			c.setCharset(dialect.Charsets[id])
		}
	}
	if each.more() {
		each.fail()
	}
}
