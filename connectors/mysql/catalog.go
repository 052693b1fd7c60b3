package mysql

import (
	"cmp"
	"context"
	"hash/crc64"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	namesQuery = `SELECT table_schema, table_name FROM information_schema.tables WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')
AND table_schema NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema')`
	columnsQuery = `SELECT table_schema, table_name, CONCAT_WS(' ', column_name, column_type, collation_name, is_nullable, column_key, privileges)
FROM information_schema.columns WHERE table_schema IN `
)

// The server's errors for a table that the user may not read, whether it exists or not.
var hiddenCodes = []int{1044, 1142, 1143}

// catalog holds descriptions of tables, each of which takes several queries.
type catalog struct {
	nameRules
	entries map[mysqlconn.Name]entry // by folded name
}

type entry struct {
	table  *mysqlconn.Table // nil if there is none, or it is hidden
	hidden bool
}

func newCatalog(conn *mysqlconn.Conn) *catalog {
	return &catalog{nameRules{conn.FoldsNames}, map[mysqlconn.Name]entry{}}
}

// nameRules is how a server compares the names of tables.
type nameRules struct{ foldsNames bool }

func (c nameRules) fold(n mysqlconn.Name) mysqlconn.Name {
	if c.foldsNames {
		return mysqlconn.Name{Database: strings.ToLower(n.Database), Table: strings.ToLower(n.Table)}
	}
	return n
}

func (c *catalog) get(name mysqlconn.Name) entry { return c.entries[c.fold(name)] }

// load describes a table and those whose changes can cascade to it, unless it has already.
func (c *catalog) load(ctx context.Context, conn *mysqlconn.Conn, name mysqlconn.Name) error {
	if _, ok := c.entries[c.fold(name)]; !ok {
		e, err := readEntry(ctx, conn, name)
		if err != nil {
			return err
		}
		c.entries[c.fold(name)] = e
	}
	for _, r := range c.references(name) {
		if _, ok := c.entries[r.Parent]; !ok {
			if err := c.load(ctx, conn, r.Parent); err != nil {
				return err
			}
		}
	}
	return nil
}

func readEntry(ctx context.Context, conn *mysqlconn.Conn, name mysqlconn.Name) (e entry, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if _, err := conn.Query(ctx, "SELECT 1 FROM "+name.SQL()+" LIMIT 0"); slices.Contains(hiddenCodes, mysqlconn.Code(err)) {
		return entry{hidden: true}, nil
	}
	e.table, err = conn.Table(ctx, name)
	return e, err
}

// forget removes a table, and those whose foreign keys name it.
func (c *catalog) forget(name mysqlconn.Name) {
	name = c.fold(name)
	refers := func(k mysqlconn.ForeignKey) bool { return c.fold(k.Parent) == name }
	maps.DeleteFunc(c.entries, func(n mysqlconn.Name, e entry) bool {
		return n == name || e.table != nil && slices.ContainsFunc(e.table.Cascades, refers)
	})
}

// reference is a foreign key with an action. The names of its tables are folded.
type reference struct {
	mysqlconn.ForeignKey
	child mysqlconn.Name
}

// references returns the foreign keys through which a change can reach some tables, at any depth.
func (c *catalog) references(tables ...mysqlconn.Name) (all []reference) {
	seen := map[mysqlconn.Name]bool{}
	for queue := slices.Clone(tables); len(queue) > 0; queue = queue[1:] {
		name := c.fold(queue[0])
		if t := c.entries[name].table; t != nil && !seen[name] {
			seen[name] = true
			for _, k := range t.Cascades {
				k.Parent = c.fold(k.Parent)
				all, queue = append(all, reference{k, name}), append(queue, k.Parent)
			}
		}
	}
	return all
}

// checksums has a number for each table that changes with its columns, and with the user's rights on them. It shows
// what happens without a statement in the binlog, or while the stream is far behind.
type checksums map[mysqlconn.Name]uint64

// readChecksums takes one query for any number of tables.
func readChecksums(ctx context.Context, conn *mysqlconn.Conn, names []mysqlconn.Name) (checksums, error) {
	sums, crc := checksums{}, crc64.MakeTable(crc64.ECMA)
	if len(names) == 0 {
		return sums, nil
	}
	var databases, tables []string
	for _, n := range names {
		databases, tables = append(databases, mysqlconn.Literal(n.Database)), append(tables, mysqlconn.Literal(n.Table))
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return sums, conn.Scan(ctx, columnsQuery+tuple(slices.Compact(databases))+" AND table_name IN "+tuple(tables), func(row [][]byte) error {
		sums[mysqlconn.Name{Database: string(row[0]), Table: string(row[1])}] += crc64.Checksum(row[2], crc)
		return nil
	})
}

func (c checksums) names() []mysqlconn.Name {
	return slices.SortedFunc(maps.Keys(c), func(a, b mysqlconn.Name) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.Table, b.Table))
	})
}
