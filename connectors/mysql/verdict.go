package mysql

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The server sends what it has, and seldom says that something is missing. So a member compares the server's history
// and catalog with its position. What only the binlog shows is in changes.go and statements.go.

// errOtherServer makes the next session find out what has happened.
var errOtherServer = connectors.Transient(errors.New("the server no longer has the transactions that it just had"))

var referencesChanged = capture.Doubtful("a cascading foreign key has changed; if it changed rows before that, the source may lack those changes")

// shared marks a verdict as one on all sources of the server.
func (c *config) shared(v connectors.Verdict) connectors.Verdict {
	v.Shared = fmt.Sprintf("binlog/%08x", crc32.ChecksumIEEE([]byte(c.Address()))) // the url is secret
	return v
}

// verdict compares a position with what the session has found when it connected.
func (m *member) verdict(ctx context.Context, p *position) (connectors.Verdict, error) {
	if !p.started() {
		return capture.Fine, nil
	}
	if v := m.judgeSettings(m.facts.server); v.Broken || len(m.facts.server.Faults) > 0 { // those stop the run, and may hide the history
		return v, nil
	}
	if v, err := m.judgeHistory(ctx, p); err != nil || v.Broken {
		return m.shared(v), err
	}
	v := m.judgeTable(m.facts, &p.Origin)
	if !v.Broken && !m.Follows() && m.hasNewOrder(p) {
		return capture.KeyChanged, nil
	}
	return v, nil
}

// hasNewOrder reports whether the key has changed while a position still relies on the order of its snapshot.
func (m *member) hasNewOrder(p *position) bool {
	return (len(p.Ranges) > 0 || p.Snapshot && p.Offset > 0) && p.Origin.Order != m.keyOrder(m.facts.table)
}

// judgeSettings finds those whose losses leave no trace once they are corrected.
func (m *member) judgeSettings(server *binlog.Server) connectors.Verdict {
	switch {
	case server.Off:
		return m.shared(capture.Broken("the server may have made changes that it cannot send (first correct that: %v)", server.Faults[0]))
	case !m.leads() && !server.Logs(m.Table.Database):
		return capture.Broken("the binlog has omitted the database of %v (first correct that: %s)", m.Table, filterFix)
	}
	return capture.Fine
}

// judgeHistory finds out whether the server's binlog continues a position. Another server's may, so its verdicts are reversible.
func (m *member) judgeHistory(ctx context.Context, p *position) (connectors.Verdict, error) {
	server, reach := m.facts.server, p.reach()
	switch has := server.Shared(reach); {
	case has.Covers(reach):
	case server.Replica:
		return capture.Fine, connectors.Transient(fmt.Errorf("the server is a replica that has not yet got all that the source has read: %.200s", reach.String()))
	case has.Union(server.Committing).Covers(reach):
		return capture.Fine, connectors.Transient(errors.New("the server is still committing a transaction that the source has read"))
	case has.IsZero(): // a position on MariaDB names only the latest
		return capture.Reversible("the server lacks the transactions %.200s, which the source has read: it is another server, has lost them in a failover, or its binlog was reset",
			reach.String()), nil
	default:
		return capture.Reversible("the source has read the transactions %.200s, but the server has only %.200s: it was restored, or has lost them in a failover",
			reach.String(), has.String()), nil
	}
	if !p.Read.Covers(server.Purged) {
		v := capture.Reversible("the server has purged binlog files that the source has not read (%s)", retentionFix(server.RDS))
		v.Undo = "set the url to a replica that has them"
		return v, nil
	}
	if restored, err := m.wasRestored(ctx, p); err != nil || !restored {
		return capture.Fine, err
	}
	return capture.Reversible("the server's binlog is not what the source has read: the server was restored from a backup or a disk snapshot, or its binlog was reset"), nil
}

// wasRestored reports whether the server has given a GTID of the position to another transaction, as it does after
// it was set back. That one is younger than all that the position knows.
func (m *member) wasRestored(ctx context.Context, p *position) (bool, error) {
	last, before, ok := m.facts.server.LastOwn(p.reach())
	if !ok {
		return false, nil
	}
	s := m.session
	if _, known := s.commitTimes[last]; !known {
		time, err := s.commitTime(ctx, last, before)
		if err != nil && !errors.Is(err, binlog.ErrGap) { // a purged transaction tells nothing
			return false, err
		}
		s.commitTimes[last] = time
	}
	return s.commitTimes[last] > p.Latest, nil
}

// commitTime finds a transaction in the binlog after a place.
func (s *session) commitTime(ctx context.Context, g binlog.GTID, after binlog.Set) (int64, error) {
	conn, err := s.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	events, err := binlog.Dump(ctx, conn, after)
	for passed := after.Clone(); err == nil || events != nil && errors.Is(err, binlog.ErrUnreadable); {
		var e *binlog.Event
		if e, err = events.Next(time.Second); e == nil || e.Kind != binlog.Begin {
			continue
		}
		passed.Add(e.GTID)
		if passed.Contains(g) {
			return e.Time, nil
		}
	}
	return 0, err
}

// judgeTable compares the catalog with an origin.
func (m *member) judgeTable(f facts, o *origin) connectors.Verdict {
	switch {
	case m.leads():
		return capture.Fine
	case o.Table != m.Table.String():
		return capture.OtherTable
	case f.table == nil:
		v := capture.Reversible("the table %v was dropped or renamed, or the user has lost the right to read it", m.Table)
		v.Undo = "if it is the right, grant it again"
		return v
	}
	for _, name := range m.NeededNames() {
		if v := judgeColumn(name, f.table, o); v.Reversible || v.Broken && !m.Follows() {
			return v
		}
	}
	switch v := capture.JudgeZone(o.Zone, m.keyZone(f.table)); {
	case v.Broken:
		return v
	case o.NoCascades && m.refusesCascades(f):
		return capture.Broken("the foreign key %s may have changed rows, which this server does not log (first correct that: %s)", f.table.Cascades[0], cascadesFix)
	case o.References != "" && m.missesCascades(f.server) && o.References != m.watchedReferences(f):
		return referencesChanged
	case o.NoSnapshot && m.Snapshot:
		return capture.SnapshotTooLate
	}
	return capture.Fine
}

func judgeColumn(name string, t *mysqlconn.Table, o *origin) connectors.Verdict {
	was, read := o.Columns[name]
	switch now := t.Column(name); {
	case !read:
	case now == nil:
		v := capture.Dropped(name)
		v.Undo = "remove it from the schema" // renaming it back leaves the statements in the binlog
		return v
	case !was.Continues(now.Type):
		return capture.Retyped(name)
	}
	return capture.Fine
}

// originOf returns the origin of facts without faults. unread is set if the member has never read a snapshot.
func (m *member) originOf(f facts, unread bool) origin {
	if m.copied != nil {
		return origin{Order: m.keyOrder(f.table)}
	}
	o := origin{Table: m.Table.String(), Columns: map[string]mysqlconn.Type{}, Order: m.keyOrder(f.table), Zone: m.keyZone(f.table),
		References: m.watchedReferences(f), NoSnapshot: unread && !m.Snapshot}
	o.NoCascades = m.needsCascades() && o.References == ""
	for _, name := range m.ColumnNames() {
		if c := f.table.Column(name); c != nil { // or it is unused
			o.Columns[name] = c.Type
		}
	}
	return o
}

func (c *config) watchedReferences(f facts) string {
	var keys []string
	for _, r := range c.references(f) {
		keys = append(keys, fmt.Sprint(r.child, r.Columns, r.Parent, r.ParentColumns, r.OnDelete, "/", r.OnUpdate))
	}
	return digest(keys)
}

func (c *config) keyOrder(t *mysqlconn.Table) string {
	var order []string
	for _, name := range c.rowKey(t) {
		if column := t.Column(name); column != nil {
			order = append(append(order, column.Name, string(column.Kind), column.Collation), column.Labels...)
		}
	}
	return strings.Join(order, " ")
}

// keyZone returns the zone in which a table's key is read, or "" if it needs none.
func (c *config) keyZone(t *mysqlconn.Table) string {
	return c.KeyZone(func(name string) bool {
		column := t.Column(name)
		return column != nil && column.Kind != mysqlconn.Timestamp
	})
}
