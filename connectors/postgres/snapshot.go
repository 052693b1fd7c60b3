package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// beginSnapshot lets the session see the database as of the start of a new slot.
func (s *session) beginSnapshot(ctx context.Context, name string, at lsn) (err error) {
	if s.snapshot, err = s.connect(ctx, false); err != nil {
		return err
	}
	s.snapshotAt = at
	now, err := s.snapshot.Row(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SET TRANSACTION SNAPSHOT "+pg.Literal(name)+"; "+
		transactionSettings+"; "+shortLockTimeout+"; SAVEPOINT unlocked; SELECT (extract(epoch FROM now()) * 1000000)::bigint, pg_backend_pid()")
	if err != nil {
		return err
	}
	s.snapshotTime = pg.Int(now[0])
	s.guardSnapshot(ctx, now[1])
	return nil
}

// snapshotDue returns how far the stream must be before the member's snapshot is read, or maxLSN if none is left.
// A stream's rows are joined once, so they must not get ahead of the tables.
func (m *member) snapshotDue() lsn {
	switch {
	case !m.pos.awaitsSnapshot():
		return maxLSN
	case !m.pos.Snapshot:
		return m.session.snapshotAt
	case m.Mode == capture.AsTable || !slices.ContainsFunc(m.session.members, func(m *member) bool { return m.Mode == capture.AsTable }):
		return 0
	case m.pos.Unkeyed != nil:
		return m.start
	}
	return m.session.snapshotAt
}

// readSnapshots reads those that are due at an LSN, tables first.
func (s *session) readSnapshots(ctx context.Context, at lsn) error {
	for _, tables := range []bool{true, false} {
		for _, m := range s.members {
			if m.snapshotDue() > at || (m.Mode == capture.AsTable) != tables {
				continue
			}
			if err := m.lockTable(ctx); err != nil {
				return err
			}
			if err := m.readSnapshot(ctx); err != nil {
				return m.blame(err)
			}
		}
	}
	if !s.needsSnapshot() {
		s.endSnapshot()
	}
	return nil
}

func (s *session) needsSnapshot() bool {
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.pos.awaitsSnapshot() })
}

// readSnapshot sends the rows after the position's last key.
func (m *member) readSnapshot(ctx context.Context) (err error) {
	s := m.session
	if s.floor < s.snapshotAt && s.clock > 0 && m.Mode == capture.AsTable {
		s.tick(0) // the earlier transactions that follow keep their times
	} else {
		s.tick(s.snapshotTime)
	}
	resumable := false
	switch {
	case !m.pos.Snapshot:
		err = m.copyStale(ctx)
	case m.key == nil || m.pos.Unkeyed != nil:
		err = m.copyUnkeyed(ctx, s.snapshotTime)
	default:
		resumable, err = true, m.copyByKey(ctx, s.snapshotAt, s.snapshotTime)
	}
	if err != nil {
		return err
	}
	if err := s.snapshot.Run(ctx, unlockTable); err != nil {
		return err
	}
	// First, since a session that resumes after the last chunk has no snapshot whose end it could report.
	m.env.Health().Snapshot(m.pos.Offset, 0)
	return s.send(ctx, capture.Progress{Resumable: resumable})
}

func (m *member) copyByKey(ctx context.Context, at lsn, time int64) error {
	s, step := m.session, m.pos.Step()
	if len(m.pos.Ranges) == 0 {
		m.chunk.BeginReread(step, s.clock)
	}
	advance := func() { m.pos.extend(at, m.chunk.Texts(len(m.chunk.Rows)-1, m.key)) }
	err := m.copyRows(ctx, m.snapshotQuery(), at, time, advance)
	if err == nil && step != nil && len(m.chunk.Rows) > 0 {
		advance()
		err = s.send(ctx, capture.Progress{Resumable: true})
	}
	m.chunk.EndReread(step, s.clock)
	m.pos.Replaces = 0
	m.pos.extend(at, nil)
	return err
}

func (m *member) copyUnkeyed(ctx context.Context, time int64) error {
	query, first, err := m.unkeyedQuery(ctx)
	if err == nil {
		err = m.copyRows(ctx, query, m.pos.LSN, time, func() { m.pos.Unkeyed = first })
	}
	m.pos.Snapshot, m.pos.Unkeyed = false, nil
	return err
}

// copyRows sends all but the last chunk. Before each, advance records in the position how to resume after it.
func (m *member) copyRows(ctx context.Context, query string, at lsn, time int64, advance func()) error {
	report := func() {
		read := m.pos.Offset - m.pos.Replaces
		m.env.Health().Snapshot(read, max(m.facts.Rows, read+1))
	}
	report()
	rows := m.session.snapshot.ExecParams(ctx, query, nil, nil, nil, nil)
	for rows.NextRow() {
		m.beginRow(capture.Snapshot, time, at)
		m.chunk.AddTexts(rows.Values())
		if !m.chunk.Overfull() {
			continue
		}
		advance()
		if err := m.session.send(ctx, capture.Progress{Resumable: m.pos.Snapshot && m.pos.Unkeyed == nil}); err != nil {
			m.session.fail(err) // which also ends the query
			break
		}
		report()
	}
	_, err := rows.Close()
	return errors.Join(ctx.Err(), pg.Classify(err))
}

// selectRows returns a query for the fields of all rows.
func (m *member) selectRows() string {
	var columns []string
	for _, f := range m.fields {
		if f.skipped {
			columns = append(columns, "NULL")
		} else {
			columns = append(columns, pg.Ident(f.Name))
		}
	}
	return "SELECT " + strings.Join(columns, ", ") + " FROM " + m.from()
}

func (m *member) from() string {
	if m.facts.table.Kind == 'r' {
		return "ONLY " + m.Table.SQL() // like the publication, without tables that inherit from it
	}
	return m.Table.SQL()
}

func (m *member) snapshotQuery() string {
	key, where := pg.Idents(m.facts.table.Key), "true"
	if last := m.pos.Ranges.Last(); last != nil {
		where = "(" + key + ") > (" + m.typedKey(literals(last)) + ")"
	}
	return m.selectRows() + " WHERE " + where + " ORDER BY " + key
}

// typedKey gives expressions of text the types and collations of the key's columns.
func (m *member) typedKey(expressions []string) string {
	typed := make([]string, len(m.key))
	for i, index := range m.key {
		f := m.fields[index]
		typed[i] = expressions[i] + "::" + f.TypeName
		if collation := m.facts.Collations[f.Name]; collation != "" {
			typed[i] += " COLLATE " + collation
		}
	}
	return strings.Join(typed, ", ")
}

func literals(texts []string) []string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = pg.Literal(text)
	}
	return quoted
}

// dropKnownChanges removes the chunk's changes that a later range of the snapshot includes.
func (m *member) dropKnownChanges(ctx context.Context) error {
	query := m.knownChangesQuery()
	if query == "" {
		return nil
	}
	conn, err := m.session.worker(ctx)
	if err != nil {
		return err
	}
	known, err := conn.Query(ctx, query)
	offsets := make([]int64, len(known))
	for i, row := range known {
		offsets[i] = pg.Int(row[0])
	}
	m.chunk.Drop(offsets)
	return err
}

// knownChangesQuery returns a query for the offsets of those changes, or "" if there can be none.
func (m *member) knownChangesQuery() string {
	var values []string
	for i, r := range m.chunk.Rows {
		if last := m.pos.Ranges.LastWithout(func(at lsn) bool { return at > lsn(r.Commit) }); last != nil && r.Op != capture.Truncate {
			values = append(values, fmt.Sprintf("(%d, %s)", r.Offset, strings.Join(literals(append(m.chunk.Texts(i, m.key), last...)), ", ")))
		}
	}
	if values == nil {
		return ""
	}
	columns := make([]string, 2*len(m.key)) // the row's key, then its limit
	for i := range columns {
		columns[i] = fmt.Sprint("column", i+2)
	}
	return fmt.Sprintf("SELECT column1 FROM (VALUES %s) v WHERE (%s) > (%s) ORDER BY 1",
		strings.Join(values, ", "), m.typedKey(columns), m.typedKey(columns[len(m.key):]))
}
