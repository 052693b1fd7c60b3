package mysql

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// database is the copysource.Server of a source of many tables.
//
// The catalog is always the present one, while the stream can be days behind it. These rules join the two:
//
//  1. The definitions account for every statement in known. Catalog scans the binlog for them; see history.
//  2. The stream ends before any other statement that concerns a table, and Catalog is called again.
//  3. No snapshot is later than such a statement on its table; see session.beginDefinedSnapshot.
//
// Only Catalog modifies the fields, and no reader is open then.
type database struct {
	source    // without a table
	selection *copysource.Selection

	server    *binlog.Server
	account   string
	catalog   *catalog
	sums      checksums
	histories map[mysqlconn.Name]*history // by folded name
	created   map[mysqlconn.Name]bool     // in the last scan, under that very name
	position  position                    // the shared one
	known     binlog.Set
	migrated  bool // the definitions are ahead of the position

	zeroDates, zeroDatesLogged int64 // these belong to the caller of Read
}

func newDatabase(c *config, selection *copysource.Selection, env connectors.Env) *database {
	d := &database{selection: selection}
	d.source = source{config: c, env: env, database: d}
	return d
}

// Check implements copysource.Server.
func (d *database) Check(ctx context.Context) (string, error) {
	conn, err := d.connect(ctx)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	server, err := binlog.Inspect(ctx, conn)
	if err != nil {
		return "", err
	}
	identity, err := conn.Row(ctx, dbcopy.MySQLIdentity)
	if err != nil {
		return "", err
	}
	sums, err := d.list(ctx, conn)
	if err != nil {
		return "", err
	}
	oneOfEach := slices.CompactFunc(sums.names(), func(a, b mysqlconn.Name) bool { return a.Database == b.Database })
	return identity[0], errors.Join(slices.Concat(server.Faults, checkRights(ctx, d.env, conn, server, oneOfEach))...)
}

// Verify implements copysource.Server.
func (d *database) Verify(ctx context.Context, shared []byte) (connectors.Verdict, error) {
	return d.verify(ctx, d.env, shared)
}

// Catalog implements copysource.Server.
func (d *database) Catalog(ctx context.Context, shared []byte, recorded []*copysource.Definition) (now []*copysource.Definition, err error) {
	err = d.visit(ctx, d.env, shared, func(m *member) error {
		if err := m.session.stopIfBroken(ctx); err != nil {
			return err
		}
		d.server, d.account = m.facts.server, m.facts.account
		d.position = m.pos
		now, err = d.define(ctx, m.session.conn, m.pos, recorded)
		return err
	})
	return now, err
}

// Faults implements copysource.Server.
func (d *database) Faults(m copysource.Member) error {
	s := d.tableSource(m)
	k := &checker{config: s.config, facts: d.catalog.facts(d.server, d.account, s.Table)}
	if k.table == nil {
		return &connectors.SetupError{Problem: "the user may not read it", Fix: "GRANT SELECT ON " + s.Table.SQL() + " TO " + d.account + ";"}
	}
	k.checkTable()
	for _, name := range s.ColumnNames() {
		if why := k.table.Column(name).Unreadable; why != "" {
			k.Add("change its type, or add it to exclude_columns", "the source cannot read the column %q, which %s", name, why)
		}
	}
	return errors.Join(k.Faults...)
}

// Renew implements copysource.Server. The server keeps nothing for a source.
func (d *database) Renew(context.Context) error { return nil }

// define reads the binlog and the catalog in turns, until no table has changed in between.
func (d *database) define(ctx context.Context, conn *mysqlconn.Conn, at position, recorded []*copysource.Definition) ([]*copysource.Definition, error) {
	histories, err := decodeHistories(recorded, at)
	if err != nil {
		return nil, err
	}
	d.created = map[mysqlconn.Name]bool{}
	first := d.catalog == nil
	if first || !at.started() {
		d.catalog = newCatalog(conn)
	}
	d.known, d.migrated = at.Known.Union(at.Read), false
	if !at.started() {
		d.known = d.server.Executed
	} else if first { // a start does not read its backlog twice, unless the catalog differs
		if now, err := d.describe(ctx, conn, histories); err != nil || sameDefinitions(recorded, now) {
			return now, err
		}
	}
	scan := scanner{connect: d.connect, passed: d.known.Clone()}
	defer scan.close()
	for now, described := []*copysource.Definition(nil), false; ; described = true {
		changed := false
		d.server, err = scan.toEnd(ctx, conn, func(e *binlog.Event) { changed = d.follow(histories, e) || changed })
		if errors.Is(err, binlog.ErrGap) {
			return nil, d.env.Broken(d.shared(capture.Broken("%v", err)))
		}
		d.known, d.migrated = scan.passed, d.migrated || changed
		if err != nil || described && !changed {
			return now, err
		}
		if now, err = d.describe(ctx, conn, histories); err != nil {
			return nil, err
		}
	}
}

// follow applies a statement to the histories, and reports whether it concerns the source.
func (d *database) follow(histories []*history, e *binlog.Event) bool {
	introduced, creates := e.Statement.Introduces()
	for _, name := range introduced {
		d.created[d.catalog.fold(name)] = creates
	}
	names := d.concerned(e.Statement)
	for _, h := range histories {
		if effect := e.Statement.Effect(h.name, d.catalog.foldsNames); migrates(effect) && !h.gone {
			names = append(names, h.name)
			h.apply(effect, e.GTID)
		}
	}
	for _, name := range names {
		d.catalog.forget(name)
	}
	return len(names) > 0
}

// concerned returns the tables of the source that a statement creates, alters or removes.
func (d *database) concerned(s binlog.Statement) (names []mysqlconn.Name) {
	introduced, _ := s.Introduces()
	for _, name := range introduced {
		folded := d.catalog.fold(name)
		if e, sought := d.catalog.entries[folded]; e.table == nil && (sought || d.matches(name) || d.matches(folded)) {
			names = append(names, name)
		}
	}
	for name := range d.catalog.entries {
		if migrates(s.Effect(name, d.catalog.foldsNames)) {
			names = append(names, name)
		}
	}
	return names
}

func migrates(e binlog.Effect) bool {
	return e.Kind == binlog.Alters || e.Kind == binlog.Swaps || e.Kind == binlog.Replaces
}

// poll fails if the catalog is no longer what Catalog has found.
func (d *database) poll(ctx context.Context, conn *mysqlconn.Conn) error {
	sums, err := d.list(ctx, conn)
	if err == nil && !maps.Equal(sums, d.sums) {
		return copysource.ErrCatalogChanged
	}
	return err
}

// list returns the tables that the patterns match.
func (d *database) list(ctx context.Context, conn *mysqlconn.Conn) (checksums, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	rows, err := conn.Query(ctx, namesQuery)
	if err != nil {
		return nil, err
	}
	sums := checksums{}
	for _, row := range rows {
		if name := (mysqlconn.Name{Database: row[0], Table: row[1]}); d.matches(name) {
			sums[name] = 0
		}
	}
	read, err := readChecksums(ctx, conn, sums.names())
	for name := range sums {
		sums[name] = read[name]
	}
	return sums, err
}

func (d *database) matches(n mysqlconn.Name) bool { return d.selection.Matches(n.Database, n.Table) }
