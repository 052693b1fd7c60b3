package mysql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/operators/columnar"
)

// maxCascades bounds the events of a stretch, each of which describes all tables of its route.
const maxCascades = 64

// cascade collects changes of a parent for a dbcopy.Cascade.
//
// The binlog lacks what foreign keys change, but has the rows that cause it. A copy's sinks repeat the actions after
// all rows of a stretch, so the stretch ends before the next change of a table that a cascade reaches. Where they
// cannot, that table is read again; a single table becomes doubtful.
type cascade struct {
	route    *route
	hops     []int      // those to repeat
	rows     [][][]byte // the texts of route.columns; an update has two, and sinks apply those pairs in order
	sections []uint64   // by row; see savepoints
}

// precedeCascades sends the cascades that rows of a member must follow. Deletes from their parent can come in any order.
func (s *stream) precedeCascades(ctx context.Context, m *member, rows *binlog.Rows) error {
	for _, c := range s.cascades {
		r := c.route
		commutes := rows.Op == binlog.Delete && r.op == binlog.Delete && !rows.Unchecked && r.members[r.parent] == m
		if !commutes && slices.Contains(r.reached, m) {
			return s.flush(ctx)
		}
	}
	return nil
}

// takeParentRows handles the changes at the start of a route.
func (s *stream) takeParentRows(ctx context.Context, r *route, rows binlog.Rows) (err error) {
	if rows.Op != r.op || rows.Unchecked || r.skips() {
		return nil
	}
	if rows.Table != r.described {
		r.described = nil
		r.layout, err = rows.Table.Layout(r.loggedColumns)
		if err != nil || r.columns == nil || len(r.layout.Missing)+len(r.layout.Retyped) > 0 {
			return r.lose(anyHop)
		}
		r.described = rows.Table
	}
	var hops []int
	for chosen := false; ; {
		before, after, more, err := rows.Next(r.layout)
		switch {
		case err != nil:
			return r.lose(anyHop)
		case !more:
			return s.boundCascades(ctx)
		case !s.countCascade(r), slices.EqualFunc(before, after, sameText):
			continue
		case !chosen:
			if hops, err = r.choose(); err != nil {
				return err
			}
			chosen = true
		}
		if hops != nil {
			s.addCascade(r, hops, before, after)
		}
	}
}

func sameText(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// countCascade counts a change for the tables of a copy that a route reaches, and reports whether it is new.
func (s *stream) countCascade(r *route) (isNew bool) {
	for _, m := range r.reached {
		switch {
		case m.skips:
		case m.copied == nil:
			isNew = true
		case m.count():
			m.changedIn, isNew = s.savepoints.section, true
		default:
			m.changedIn, m.sentIn = s.savepoints.section, s.savepoints.section
		}
	}
	return isNew
}

// choose returns the hops that the sinks are to repeat in this transaction, and reports the tables that miss theirs.
func (r *route) choose() (hops []int, err error) {
	needed := func(h hop) bool { return r.members[h.child] != nil && !r.members[h.child].skips }
	for i, h := range r.hops {
		switch {
		case !needed(h):
		case r.inexact[h.child]:
			r.members[h.child].miss(r)
		default:
			hops = append(hops, i)
		}
	}
	// Rows from a later snapshot no longer show where the cascade went.
	return hops, r.lose(func(h hop) bool {
		return needed(h) && !r.inexact[h.child] && (r.members[h.child].lastKey != nil || h.deep && r.members[h.Parent].skips)
	})
}

// lose gives up on the tables below some hops. Those of a copy are read again at once, from one snapshot.
func (r *route) lose(is func(hop) bool) error {
	if !slices.ContainsFunc(r.hops, is) {
		return nil
	}
	var broken []error
	needed := false
	for table := range r.below(is) {
		switch m := r.members[table]; {
		case m == nil:
		case r.inexact[table]:
			m.miss(r)
		default:
			needed = needed || !m.skips
			broken = append(broken, m.env.Broken(capture.Broken("a cascade from %v cannot be repeated", r.parent)))
		}
	}
	if !needed {
		return nil
	}
	return errors.Join(broken...)
}

// miss reports that the member's rows may lack a cascade.
func (m *member) miss(r *route) {
	switch {
	case m.skips:
	case m.copied != nil:
		m.stale = true
	default:
		m.env.Doubt(fmt.Sprintf("a row of %v was deleted or got another key; if a foreign key has cascaded that to %v, "+
			"the source lacks those changes, because this server does not log them", r.parent, m.Table))
	}
}

func (s *stream) addCascade(r *route, hops []int, before, after [][]byte) {
	var c *cascade
	if n := len(s.cascades); n > 0 {
		c = s.cascades[n-1]
	}
	if c == nil || c.route != r || !slices.Equal(c.hops, hops) {
		c = &cascade{route: r, hops: hops}
		s.cascades = append(s.cascades, c)
	}
	c.add(before, s.savepoints.section)
	if after != nil {
		c.add(after, s.savepoints.section)
	}
}

func (c *cascade) add(texts [][]byte, section uint64) {
	row := make([][]byte, len(texts))
	for i, text := range texts {
		row[i] = bytes.Clone(text)
	}
	c.rows, c.sections = append(c.rows, row), append(c.sections, section)
}

func (s *stream) boundCascades(ctx context.Context) error {
	if n := len(s.cascades); n >= maxCascades || n > 0 && len(s.cascades[n-1].rows) >= 2*capture.ChunkRows {
		return s.flush(ctx)
	}
	return nil
}

// undoCascades drops those from a section on.
func (s *stream) undoCascades(from uint64) {
	s.cascades = slices.DeleteFunc(s.cascades, func(c *cascade) bool {
		kept, _ := slices.BinarySearch(c.sections, from)
		c.rows, c.sections = c.rows[:kept], c.sections[:kept]
		return kept == 0
	})
}

// sendCascades adds the events to the stretch. Those of a source go into one chunk, which keeps their order.
func (s *stream) sendCascades() error {
	for _, c := range s.cascades {
		r := c.route
		parent := r.members[r.parent]
		rows, err := c.batch(parent)
		if err != nil {
			return r.lose(anyHop)
		}
		chunk := parent.leader.tables[0].chunk()
		chunk.Events = append(chunk.Events, dbcopy.Event{Kind: dbcopy.Cascade, Table: parent.copied.Table, Rows: rows, ForeignKeys: r.foreignKeys(c.hops)})
		for _, m := range r.reached {
			m.sentIn = max(m.sentIn, c.sections[len(c.sections)-1])
		}
	}
	s.cascades = nil
	return nil
}

func (c *cascade) batch(parent *member) (*columnar.Batch, error) {
	b, parser := &columnar.Batch{Schema: parent.Schema, Rows: len(c.rows)}, capture.NewParser(parent.Zone)
	for i := range c.rows {
		b.Back = append(b.Back, c.route.op == binlog.Delete || i%2 == 0)
	}
	for i, declared := range parent.Schema.Columns {
		column := columnParser{column: parent.columns[i], nullZeroDates: true}
		at, buffer := indexOf(c.route.columns, column.String()), columnar.NewBuffer(declared.Type, len(c.rows))
		for _, row := range c.rows {
			if at < 0 || row[at] == nil {
				buffer.AppendNull()
			} else if err := column.Append(parser, buffer, row[at]); err != nil {
				return nil, err
			}
		}
		b.Cols = append(b.Cols, buffer.Array())
	}
	return b, nil
}

// takeParentStatement handles what a statement does to the table at the start of a route.
func (s *stream) takeParentStatement(ctx context.Context, r *route, e binlog.Effect) error {
	switch {
	case r.skips():
	case e.Kind == binlog.Writes:
		return r.lose(anyHop)
	case migrates(e) && r.source.database == nil:
		return s.aside(ctx, s.verify)
	}
	return nil
}
