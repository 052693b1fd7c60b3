package mysql

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// logged is how the stream has a table at present. In a copy, it can be behind a statement that renames.
type logged struct {
	loggedTable   mysqlconn.Name
	loggedColumns []mysqlconn.Column
	described     *binlog.Table
	layout        *binlog.Layout // of described
}

// changes is what a member knows of its table's events in the stream.
type changes struct {
	logged
	fills  [][]byte    // if it is copied or follows migrations, the values of layout.Missing
	ahead  rangesAhead // until the position has them
	warned string      // the last loss that it has reported

	// The last sections in which it had a change, and one that has been sent; see savepoints.
	changedIn, sentIn uint64

	// Of the chunk:
	unsure  []unsureRow
	lacking bool // a row can be completed from the table

	// Of the transaction:
	skips   bool        // the position has all of it
	known   int64       // the position has so many of its changes
	counted int64       // its changes so far, of all kinds, since the option changes can be edited
	lastKey capture.Key // see capture.Ranges.LastWithout
}

func (m *member) beginTransaction(t *transaction) {
	m.skips = m.pos.Read.Contains(t.gtid)
	m.known = m.pos.Begun[string(t.name)]
	m.counted = 0
	m.lastKey = m.pos.Ranges.LastWithout(func(at binlog.Set) bool { return at.Contains(t.gtid) })
}

// count counts a change, and reports whether it is new.
func (m *member) count() bool {
	m.counted++
	return m.counted > m.known
}

// takeRows adds an event's rows to a member's chunk. It reads a copy of rows, since sources can share a table.
func (s *stream) takeRows(ctx context.Context, m *member, rows binlog.Rows) error {
	if m.skips {
		return nil
	}
	if err := s.precedeCascades(ctx, m, &rows); err != nil {
		return err
	}
	wanted := m.Mode != capture.InsertsOnly || rows.Op == binlog.Insert
	m.changedIn = s.savepoints.section
	if m.counted < m.known {
		m.sentIn = m.changedIn
	}
	err := s.describe(ctx, m, rows.Table)
	for more := true; more && err == nil; {
		var before, after [][]byte
		if before, after, more, err = rows.Next(m.layout); !more || !m.count() || !wanted {
			continue
		}
		m.addChange(&s.current, before, after)
		s.pace.Grown(m.chunk())
		if m.chunk().Overfull() {
			err = s.flush(ctx)
		}
	}
	switch {
	case !errors.Is(err, binlog.ErrUnreadable):
		return err
	case wanted:
		return s.lose(m, capture.Broken("a change of %v cannot be read: %v", m.Table, err))
	}
	return nil
}

// describe sets the member's layout. The stream can be behind an ALTER TABLE, or ahead of the session's columns.
func (s *stream) describe(ctx context.Context, m *member, table *binlog.Table) error {
	if table == m.described {
		return nil
	}
	layout, err := table.Layout(m.loggedColumns)
	if err != nil {
		return err
	}
	if m.copied != nil {
		m.described, m.layout = table, layout
		return m.fitCopy(layout)
	}
	isRead := func(i int) bool { return m.columns[i].Name != "" }
	if slices.ContainsFunc(layout.Missing, isRead) || len(layout.Retyped) > 0 || layout.Widened { // a missing column that exists was added after these changes
		if err := s.aside(ctx, s.verify); err != nil {
			return err
		}
	}
	if m.Follows() {
		m.described, m.layout = table, layout
		return m.fitFollowing(layout)
	}
	if len(layout.Retyped) > 0 && s.cursor.Covers(m.pos.Accepted) {
		return m.env.Broken(capture.Retyped(m.columns[layout.Retyped[0]].Name))
	}
	m.described, m.layout = table, layout
	return nil
}

func (m *member) addChange(t *transaction, before, after [][]byte) {
	switch {
	case before == nil:
		m.addImage(t, capture.Insert, after)
	case after == nil:
		m.addImage(t, capture.Delete, before)
	case m.key == nil && m.isTable(), slices.ContainsFunc(m.key, func(i int) bool { return !sameText(before[i], after[i]) }):
		m.addImage(t, capture.Delete, before)
		m.addImage(t, capture.Insert, after)
	default:
		m.addImage(t, capture.Update, after)
	}
}

func (m *member) addImage(t *transaction, op capture.Op, texts [][]byte) {
	if m.lastKey != nil {
		m.unsure = append(m.unsure, unsureRow{len(m.chunk().Rows), m.lastKey})
	}
	for i, fill := range m.fills {
		texts[m.layout.Missing[i]] = fill
	}
	m.addRow(op, t.time, texts, t.name)
	for _, i := range m.layout.Missing[len(m.fills):] {
		m.chunk().Lack(i, capture.TooNew)
		m.lacking = m.Replayable()
	}
}
