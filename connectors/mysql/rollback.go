package mysql

import (
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
)

// savepoints divides the stream into numbered sections, at each transaction and savepoint. A row has its section in
// capture.Row.Commit, by which a rollback finds it.
//
// The binlog has rows that were rolled back if their transaction also did something that cannot be undone, such as
// creating a temporary table or writing to MyISAM.
type savepoints struct {
	section uint64            // the current one
	first   uint64            // of the transaction
	named   map[string]uint64 // the first that a rollback to each savepoint undoes
}

func (p *savepoints) begin() {
	p.section++
	p.first, p.named = p.section, nil
}

func (p *savepoints) set(name string) {
	if p.named == nil {
		p.named = map[string]uint64{}
	}
	p.section++
	p.named[name] = p.section
}

// takeRollback handles the events that decide which of a transaction's rows take effect.
func (s *stream) takeRollback(e *binlog.Event) error {
	switch e.Kind {
	case binlog.Savepoint:
		s.savepoints.set(e.Name)
		return nil
	case binlog.Prepare:
		return s.loseTransaction("an XA transaction has changed %v, and the binlog has its rows whether it commits or not")
	case binlog.Rollback:
		return s.undo(s.savepoints.first)
	}
	from, known := s.savepoints.named[e.Name]
	s.savepoints.set(e.Name)
	if !known {
		return s.loseTransaction("changes of %v were rolled back to a savepoint that the binlog lacks")
	}
	return s.undo(from)
}

// loseTransaction stops the members that the transaction has changed. The format takes the table.
func (s *stream) loseTransaction(format string) error {
	return s.each(func(m *member) error {
		if m.counted == 0 {
			return nil
		}
		return s.lose(m, capture.Broken(format, m.Table))
	})
}

// undo drops the rows from a section on. That counts as a change, so a session that resumes after it skips it.
func (s *stream) undo(from uint64) error {
	s.undoCascades(from)
	return s.each(func(m *member) error {
		if m.changedIn < from || !m.count() {
			return nil
		}
		c := m.chunk()
		c.Rows = slices.DeleteFunc(c.Rows, func(r capture.Row) bool { return r.Commit >= from })
		m.unsure = slices.DeleteFunc(m.unsure, func(u unsureRow) bool { return u.row >= len(c.Rows) })
		if m.sentIn < from {
			return nil
		}
		return s.lose(m, capture.Broken("changes of %v were rolled back after the source had sent them, "+
			"as happens if a large transaction also creates a temporary table or writes one that is not InnoDB", m.Table))
	})
}
