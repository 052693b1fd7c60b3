package mysql

import (
	"cmp"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
)

// This file lets a declared table follow migrations; see capture.Following. The catalog shows some of them when a
// session begins, and the stream meets the statements of the others.

// followMigrations makes the position ask for the snapshot, if any, that the table needs since its origin.
func (m *member) followMigrations() {
	p := &m.pos
	if !m.Replayable() || !p.started() {
		return
	}
	if why := cmp.Or(m.migrated(), p.Due(&m.Declaration)); why != "" {
		p.ReadAgain(m.env, p.Offset, why)
		p.Snapshot, p.Ranges = true, nil
		return
	}
	for _, name := range m.Unused() {
		if judgeColumn(name, m.facts.table, &p.Origin).Broken {
			p.Skip(m.env, name)
		}
	}
}

// migrated returns why the rows of a following table may no longer be the server's, or "".
func (m *member) migrated() string {
	switch {
	case !m.Follows():
		return ""
	case m.hasNewOrder(&m.pos):
		return capture.KeyChanged.Reason
	}
	for _, name := range m.NeededNames() {
		if v := judgeColumn(name, m.facts.table, &m.pos.Origin); v.Broken {
			return v.Reason
		}
	}
	return ""
}

// canRead reports whether the snapshot and the stream have values for a declared column.
func (m *member) canRead(index int, name string) bool {
	c := m.facts.table.Column(name)
	return c != nil && c.Unreadable == "" && fits(*c, m.Schema.Columns[index].Type)
}

// report acts on what the stream has found of the member's table. A following one is read again by the next session.
func (m *member) report(v connectors.Verdict) error {
	switch {
	case m.Follows() && v.Shared == "":
		m.session.sent[m.index].Again = v.Reason
		return errAltered
	case v.Broken:
		return m.env.Broken(v)
	}
	m.env.Doubt(v.Reason)
	return nil
}

// reportColumn is report for the column with an index. An unused one is skipped instead.
func (m *member) reportColumn(index int, v connectors.Verdict) error {
	if name := m.ColumnNames(m.rowKey(m.facts.table)...)[index]; !m.Needs(name) {
		m.pos.Skip(m.env, name)
		return nil
	}
	return m.report(v)
}

// fitFollowing is fitCopy for a following table.
func (m *member) fitFollowing(layout *binlog.Layout) error {
	for _, unfit := range [][]int{layout.Missing, layout.Retyped} {
		for _, i := range unfit {
			if err := m.reportColumn(i, capture.Broken(otherColumns)); err != nil {
				return err
			}
		}
	}
	m.fills = make([][]byte, len(layout.Missing))
	return nil
}
