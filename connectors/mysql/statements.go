package mysql

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// takeQuery handles what the binlog has as SQL, and so without rows.
func (s *stream) takeQuery(ctx context.Context, statement binlog.Statement) error {
	if err := s.stopAtMigration(ctx, statement); err != nil {
		return err
	}
	for _, r := range s.routes {
		if err := s.takeParentStatement(ctx, r, statement.Effect(r.loggedTable, s.foldsNames)); err != nil {
			return err
		}
	}
	return s.each(func(m *member) error {
		if m.leads() {
			return nil
		}
		return s.takeStatement(ctx, m, statement.Effect(m.loggedTable, s.foldsNames))
	})
}

func (s *stream) takeStatement(ctx context.Context, m *member, e binlog.Effect) error {
	if m.Mode == capture.InsertsOnly && (e.AddsNothing || e.Kind == binlog.Truncates) {
		return nil
	}
	if migrates(e) && m.followsPartitions() {
		if done, err := s.takePartitions(ctx, m, e); done || err != nil {
			return err
		}
	}
	if m.copied != nil && e.Partitions != nil {
		return m.env.Broken(capture.Broken("its partitions have changed, and their bounds do not tell which rows they had"))
	}
	if m.copied != nil && migrates(e) { // its definition accounts for that
		return nil
	}
	switch e.Kind {
	case binlog.Truncates:
		return s.truncate(ctx, m)
	case binlog.Alters:
		return s.alter(ctx, m, e)
	case binlog.Swaps:
		return s.swap(ctx, m)
	case binlog.Replaces:
		return s.lose(m, capture.Broken("%s has changed %v, and the server sends no rows for that", e.Verb, m.Table))
	case binlog.Writes:
		return s.lose(m, capture.Broken("the binlog has %s on %v as a statement without rows, because its client's binlog_format was not ROW", e.Verb, m.Table))
	case binlog.WritesElsewhere:
		table := m.Table.String()
		if m.copied != nil {
			m, table = m.leader, "a copied table"
		}
		m.env.Doubt("the binlog has a write as a statement without rows, because its client's binlog_format was not ROW; " +
			"if it changed " + table + " through a trigger, view or function, the source lacks those changes")
	}
	return nil
}

// flushBeforeTruncation makes sure that one precedes all rows of its stretch.
func (s *stream) flushBeforeTruncation(ctx context.Context) error {
	if s.pace.HasRows() || len(s.cascades) > 0 {
		return s.flush(ctx)
	}
	return nil
}

func (s *stream) truncate(ctx context.Context, m *member) error {
	if err := s.flushBeforeTruncation(ctx); err != nil {
		return err
	}
	c := m.chunk()
	switch {
	case !m.count():
	case m.isTable():
		c.Truncated, c.TruncatedAt = true, s.clock
		m.pos.Ranges = nil // the table loses the later ranges too, so it needs every change from here on
	default:
		m.addRow(capture.Truncate, s.current.time, make([][]byte, len(m.columns)), s.current.name)
		for i := range m.columns {
			c.Lack(i, capture.Unsent)
		}
	}
	s.pace.Grown(m.chunk())
	return nil
}

// alter finds what the catalog does not show, because a later statement can undo it: a column that was dropped, narrowed
// or given another type, and a key that was not unique for a while.
func (s *stream) alter(ctx context.Context, m *member, e binlog.Effect) error {
	if err := s.aside(ctx, s.verify); err != nil || !s.cursor.Covers(m.pos.Accepted) {
		return err
	}
	if e.Rewrites && m.Follows() {
		return m.report(capture.Broken("%s may have changed its rows", e.Verb))
	}
	for at, c := range m.columns[:len(m.Schema.Columns)] {
		var err error
		i := slices.IndexFunc(e.Modified, func(r binlog.Definition) bool { return strings.EqualFold(r.Column, c.Name) })
		switch {
		case hasName(e.Dropped, c.Name), i >= 0 && c.Generated:
			err = m.reportColumn(at, capture.Retyped(c.Name))
		case i >= 0 && !(e.Strict && keepsValues(e.Modified[i].As, c.Kind)), e.Recodes && c.Collation != "":
			err = m.reportColumn(at, capture.Doubtful("the column %s was altered; if that changed values, the server has sent no rows for it", c.Name))
		}
		if err != nil {
			return err
		}
	}
	if e.Cascades && m.missesCascades(m.facts.server) && m.origin.References == "" {
		m.env.Doubt(referencesChanged.Reason)
	}
	if m.isTable() && slices.ContainsFunc(e.Keys, m.isKey) {
		return m.report(capture.KeyReplaced)
	}
	return nil
}

// keepsValues reports whether a strict server would rather fail than change a value, when it redefines a column as
// one kind that now has another. It rounds numbers in any mode, reads text from bytes in another character set, and
// matches text with labels by their collation.
func keepsValues(as, now mysqlconn.Kind) bool {
	return (now == mysqlconn.Text || now == mysqlconn.Enum || now == mysqlconn.Set) && (as == now || as == mysqlconn.Text)
}

// swap is a gap, unless the user has said that such copies have the same rows.
func (s *stream) swap(ctx context.Context, m *member) error {
	if err := s.aside(ctx, s.verify); err != nil || m.followSwaps || !s.cursor.Covers(m.pos.Accepted) {
		return err
	}
	return m.report(capture.Broken("RENAME TABLE has put another table in the place of %v (if such copies always have the same rows, set swaps: follow for the next)", m.Table))
}
