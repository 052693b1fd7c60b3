package mysql

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// A source of many tables has a member for each of them, and a leader: a member without a table, which holds the
// position that they share and is judged for what concerns them all. The leaders are the last members of a session.

// openTables is a copysource.Open.
func openTables(ctx context.Context, ordinary []connectors.Member, tables []copysource.Member) (*capture.Reader, error) {
	sources, positions, err := decodeMembers(ordinary)
	if err != nil {
		return nil, err
	}
	var leaders []*source
	var shared []position
	for _, t := range tables {
		d := t.Server.(*database)
		if !slices.Contains(leaders, &d.source) {
			leaders, shared = append(leaders, &d.source), append(shared, d.start())
		}
		at, err := decodePosition(t.Own)
		switch {
		case t.New:
			at = position{}
		case err != nil:
			return nil, err
		case at.Read.IsZero() && !at.Snapshot:
			at.Version, at.Read = positionVersion, d.position.Read
		}
		sources, positions = append(sources, d.tableSource(t)), append(positions, at)
	}
	return startReader(ctx, append(sources, leaders...), append(positions, shared...), nil)
}

func (d *database) tableSource(m copysource.Member) *source {
	c := *d.config
	c.Table, c.Declaration = mysqlconn.Name{Database: m.Definition.Schema, Table: m.Definition.Name}, m.Declaration
	return &source{config: &c, env: m.Env, database: d, copied: &m}
}

// start returns the leader's position.
func (d *database) start() position {
	p := d.position
	if !p.started() {
		p = position{Version: positionVersion, Read: d.known}
	}
	if d.migrated {
		p.Ahead = p.Ahead.Union(d.known)
	}
	p.Known, p.Latest = d.known, max(p.Latest, d.server.Now)
	return p
}

// encodePosition returns only the partitions, or nil, for a table of a copy that is where its leader is.
func (m *member) encodePosition() []byte {
	p := &m.pos
	if m.copied != nil && !p.Snapshot && len(p.Ranges)+len(p.Begun) == 0 && m.leader.pos.Read.Covers(p.Read) {
		if p.Partitions == nil {
			return nil
		}
		p = &position{Version: positionVersion, Partitions: p.Partitions}
	}
	return p.encode()
}

// share gives the tables of a leader its position, which then reaches as far as any of theirs.
func (m *member) share() {
	for _, t := range m.tables {
		if reach := t.pos.reach(); !m.pos.Read.Covers(reach) {
			m.pos.Ahead = union(m.pos.Ahead, reach)
		}
		m.pos.Latest = max(m.pos.Latest, t.pos.Latest)
	}
	shared := m.pos.encode()
	for _, t := range m.tables {
		t.chunk().Shared, t.chunk().Stale = shared, t.stale
		t.stale = false
	}
}

// judgeCopied verifies a table of a copy. Catalog has judged its definition, and its leader is judged for the server.
func (m *member) judgeCopied() error {
	server, defined := m.facts.server, m.database.server
	switch {
	case !server.Logs(m.Table.Database), server.LogsCascades != defined.LogsCascades:
		return copysource.ErrCatalogChanged
	case m.hasNewOrder(&m.pos):
		return m.env.Broken(capture.KeyChanged)
	}
	return nil
}

// beginDefinedSnapshot is beginSnapshot, but fails if a table of a copy is no longer as defined by then.
func (s *session) beginDefinedSnapshot(ctx context.Context) error {
	tables := slices.DeleteFunc(slices.Clone(s.tables), func(m *member) bool { return m.copied == nil || !m.pos.Snapshot })
	s.ahead = scanner{connect: s.connect, passed: s.server.Load().Executed.Clone()}
	if len(tables) == 0 {
		return s.beginSnapshot(ctx)
	}
	for _, leader := range s.leaders {
		s.ahead.passed = s.ahead.passed.Intersect(union(leader.pos.Known, leader.pos.Read))
	}
	confirm := func() error {
		err := s.scanAhead(ctx, s.conn)
		if slices.ContainsFunc(tables, func(m *member) bool { return errors.Is(m.outdated, copysource.ErrCatalogChanged) }) {
			return copysource.ErrCatalogChanged
		}
		return err
	}
	if err := confirm(); err != nil { // so that the snapshot is not open during a long scan
		return err
	}
	err := s.beginSnapshot(ctx)
	return cmp.Or(confirm(), err) // a migration may be why it has failed
}

// stopAtMigration ends the stream before a statement that a copy's definitions do not account for.
func (s *stream) stopAtMigration(ctx context.Context, statement binlog.Statement) error {
	for _, leader := range s.leaders {
		switch {
		case leader.skips:
		case leader.pos.Known.Contains(s.current.gtid):
			s.current.renames = true
		case leader.database.concerned(statement) != nil:
			s.open = s.any(func(m *member) bool { return m.counted > 0 })
			if err := s.flush(ctx); err != nil {
				return err
			}
			return copysource.ErrCatalogChanged
		}
	}
	return nil
}

// loggedAs returns how the binlog has a table and some of its columns after a place.
func (s *source) loggedAs(at binlog.Set, table mysqlconn.Name, columns []mysqlconn.Column) logged {
	if d := s.database; d != nil {
		if h := d.histories[d.catalog.fold(table)]; h != nil {
			table, columns = h.logged(at, columns)
		}
	}
	return logged{loggedTable: table, loggedColumns: columns}
}

const otherColumns = "its changes have other columns than the catalog"

// fitCopy sets the values of the columns that are newer than a layout's rows. If those do not fit, the table is read again.
func (m *member) fitCopy(layout *binlog.Layout) error {
	unfit := m.env.Broken(capture.Broken(otherColumns))
	m.fills = m.fills[:0]
	for _, i := range layout.Missing {
		switch fill := m.copied.Definition.Named(m.columns[i].Name).Fill; {
		case fill == nil, m.loggedColumns[i].Name != "":
			return unfit
		case fill.Presence == capture.Null:
			m.fills = append(m.fills, nil)
		default:
			m.fills = append(m.fills, append([]byte{}, fill.Text...))
		}
	}
	if len(layout.Retyped) > 0 || layout.Widened {
		return unfit
	}
	return nil
}

// countZeroDate counts a date that is copied as null, and logs the count at each power of ten.
func (d *database) countZeroDate(table mysqlconn.Name, column string) {
	d.zeroDates++
	if d.zeroDates >= 10*d.zeroDatesLogged {
		d.zeroDatesLogged = d.zeroDates
		capture.Warn(d.env, "zero dates are copied as null: %d in this run, the latest in the column %q of %s", d.zeroDates, column, dbcopy.Display(table.Database, table.Table))
	}
}
