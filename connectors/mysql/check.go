package mysql

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// facts is what the server says of itself and of a source's table.
type facts struct {
	server  *binlog.Server
	table   *mysqlconn.Table // nil if there is none
	catalog *catalog         // has the tables whose changes can cascade to it
	account string
}

func (c *catalog) facts(server *binlog.Server, account string, table mysqlconn.Name) facts {
	return facts{server, c.get(table).table, c, account}
}

// check implements connectors.SourcePlan.Check.
func (c *config) check(ctx context.Context, env connectors.Env) error {
	return c.visit(ctx, env, nil, func(m *member) error {
		var snapshots []mysqlconn.Name
		if c.Snapshot {
			snapshots = append(snapshots, c.Table)
		}
		return errors.Join(append([]error{c.faults(m.facts)}, checkRights(ctx, env, m.session.conn, m.facts.server, snapshots)...)...)
	})
}

// checkRights uses up a connection. Rights can come through roles and patterns, so only attempts tell.
func checkRights(ctx context.Context, env connectors.Env, conn *mysqlconn.Conn, server *binlog.Server, snapshots []mysqlconn.Name) (found []error) {
	logRetention(ctx, env, conn, server)
	for _, table := range snapshots {
		found = append(found, binlog.CheckSnapshot(ctx, conn, table))
	}
	if _, err := binlog.Dump(ctx, conn, server.Executed); len(server.Faults) == 0 || slices.Contains(deniedCodes, mysqlconn.Code(err)) {
		found = append(found, err)
	}
	return found
}

// deniedCodes are the server's errors for a missing global right.
var deniedCodes = []int{1045, 1227}

// checker collects what does not suit a source.
type checker struct {
	*config
	facts
	capture.Faults
}

// faults returns a SetupError for each fault, joined.
func (c *config) faults(f facts) error {
	k := &checker{c, f, slices.Clone(f.server.Faults)}
	switch {
	case c.leads():
	case f.table == nil:
		k.Add("correct the option table, or run: GRANT SELECT ON "+c.Table.SQL()+" TO "+f.account+";", "the server has no table %v that the user may read", c.Table)
	case f.table.View:
		k.Add("read its underlying tables", "%v is not a table, so it has no changes", c.Table)
	default:
		k.checkTable()
		k.checkColumns()
		k.checkKey()
	}
	return errors.Join(k.Faults...)
}

const (
	cascadesFix = "remove CASCADE and SET NULL from the key, or set cascades: ignore to accept missing those changes"
	filterFix   = "change binlog_do_db or binlog_ignore_db in the server's configuration, and restart it"
)

func (k *checker) checkTable() {
	if !k.server.Logs(k.Table.Database) {
		k.Add(filterFix, "the binlog omits the database of %v", k.Table)
	}
	if k.table.Engine != "InnoDB" {
		k.Add("ALTER TABLE "+k.Table.SQL()+" ENGINE = InnoDB;", "%v has the engine %s, but the source needs InnoDB's transactions", k.Table, k.table.Engine)
	}
	if k.table.Versioned {
		k.Add("read a copy that has no SYSTEM VERSIONING", "%v is system-versioned, so the binlog mixes its rows with their history", k.Table)
	}
	for _, r := range k.references(k.facts) {
		if k.catalog.get(r.Parent).hidden {
			k.Add("GRANT SELECT ON "+r.Parent.SQL()+" TO "+k.account+";", "the user may not read %v, whose changes cascade to %v", r.Parent, k.Table)
		}
		if !k.server.Logs(r.Parent.Database) {
			k.Add(filterFix, "the binlog omits the database of %v, whose changes cascade to %v", r.Parent, k.Table)
		}
	}
	if k.refusesCascades(k.facts) {
		k.Add(cascadesFix, "the foreign key %s can change rows of %v, which this server does not log", k.table.Cascades[0], k.Table)
	}
}

func (c *config) needsCascades() bool { return c.Mode != capture.InsertsOnly && c.cascades != "ignore" }

func (c *config) missesCascades(s *binlog.Server) bool { return c.needsCascades() && !s.LogsCascades }

func (c *config) refusesCascades(f facts) bool {
	return c.cascades == "refuse" && c.references(f) != nil
}

// references returns the foreign keys that can change the table, unseen by the source.
func (c *config) references(f facts) []reference {
	if !c.missesCascades(f.server) {
		return nil
	}
	return f.catalog.references(c.Table)
}

func (k *checker) checkColumns() {
	for i, name := range k.ColumnNames(k.rowKey(k.table)...) {
		switch column := k.table.Column(name); {
		case !k.Needs(name):
		case column == nil:
			var names []string
			for _, c := range k.table.Columns {
				names = append(names, c.Name)
			}
			k.AddUnknownColumn(k.Table, name, names)
		case column.Unreadable != "":
			k.Add("change its type, or leave it out of the schema", "the source cannot read the column %s, which %s", name, column.Unreadable)
		case i < len(k.Schema.Columns) && !fits(*column, k.Schema.Columns[i].Type):
			k.Add("declare it "+naturalType(*column).String(), "the column %s is %s, which cannot be read as %s", name, column.TypeName, k.Schema.Columns[i].Type.Values())
		}
	}
}

func (k *checker) checkKey() {
	switch keys := keysOf(k.table); {
	case k.Mode != capture.AsTable, slices.ContainsFunc(keys, k.isKey), keys == nil && !k.Snapshot:
	case keys == nil:
		k.Add("set snapshot: false, or run: ALTER TABLE "+k.Table.SQL()+" ADD PRIMARY KEY ("+mysqlconn.Idents(k.Key)+");",
			"%v has no primary key, and no unique index with NOT NULL columns; the snapshot of a table needs one", k.Table)
	default:
		k.Add("set table: {key: ["+strings.Join(keys[0], ", ")+"]}", "the source's key is not the primary key of %v", k.Table)
	}
}

// keysOf returns the columns of the primary key, and of each index that could be it.
func keysOf(t *mysqlconn.Table) (keys [][]string) {
	if len(t.Key) > 0 {
		keys = append(keys, t.Key)
	}
	for _, index := range t.Unique {
		if !index.Partial && !slices.ContainsFunc(index.Columns, func(name string) bool { c := t.Column(name); return c == nil || !c.NotNull }) {
			keys = append(keys, index.Columns)
		}
	}
	return keys
}

// rowKey returns the columns that identify a row, if any.
func (c *config) rowKey(t *mysqlconn.Table) []string {
	for _, key := range keysOf(t) {
		if c.Mode != capture.AsTable || c.isKey(key) {
			return key
		}
	}
	return c.Key
}

// isKey reports whether columns are those of the table's declared key, in any order.
func (c *config) isKey(columns []string) bool {
	return len(columns) == len(c.Key) && !slices.ContainsFunc(columns, func(name string) bool { return !hasName(c.Key, name) })
}

// hasName compares the names of columns as the server does.
func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
}
