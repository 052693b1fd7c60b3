package sqlcopy

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// applyEvents reads the events for the second time, and writes their rows.
func (a *attempt) applyEvents(ctx context.Context) error {
	a.buffer.reset()
	err := a.events(ctx, a.summary.from, func(e dbcopy.Event) error {
		a.spellings.note(e)
		j := a.byID[e.Table.ID]
		return j.blame(a.apply(ctx, j, e))
	})
	if err != nil {
		return err
	}
	return a.flush(ctx)
}

func (a *attempt) apply(ctx context.Context, j *job, e dbcopy.Event) error {
	t := j.tableFor(e.Table)
	if e.Comparison != 0 {
		t = nil
		if j.Compared.takes(e.Table) {
			t = j.Compared
		}
	}
	switch {
	case e.Kind == dbcopy.Cascade:
		return a.cascade(ctx, e)
	case t == nil:
	case e.Kind == dbcopy.Change && e.Rows != nil:
		return a.collect(ctx, j.record, t, e)
	case e.Kind == dbcopy.Define && e.Rows != nil:
		return a.fill(ctx, t, e)
	case e.Kind == dbcopy.Truncate, e.Kind == dbcopy.Begin && t != j.Copy:
		return a.runAfterRows(ctx, "DELETE FROM "+t.Name.SQL(a.conn)) // TRUNCATE would empty it for older snapshots too
	case e.Kind == dbcopy.Remove:
		return a.remove(ctx, t, e)
	case e.Kind == dbcopy.End && e.Comparison != 0:
		return a.compare(ctx, j, e.Table)
	}
	return nil
}

// fill gives the rows so far their values in added columns. PostgreSQL has done so through a default, which
// rewrites no row.
func (a *attempt) fill(ctx context.Context, t *table, e dbcopy.Event) error {
	for i, source := range e.Table.Columns {
		c := t.column(source.ID)
		if c == nil || !c.Unfilled {
			continue
		}
		c.Unfilled = false
		value, err := bind(a.conn, e, i).literal(a.conn, 0)
		if err != nil {
			return err
		}
		sql := fmt.Sprintf("UPDATE %s SET %s = %s", t.Name.SQL(a.conn), a.conn.Ident(c.Name), value)
		if a.conn.TransactionalDDL() {
			sql = fmt.Sprintf("ALTER TABLE %s ALTER %s DROP DEFAULT", t.Name.SQL(a.conn), a.conn.Ident(c.Name))
		}
		if err := a.runAfterRows(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) runAfterRows(ctx context.Context, sql string) error {
	if err := a.flush(ctx); err != nil {
		return err
	}
	return a.conn.Run(ctx, sql)
}

// conclude brings a table to its state at the delivery's end.
func (a *attempt) conclude(ctx context.Context, j *job) error {
	if source := j.merged(); source != nil {
		if err := a.merge(ctx, j, source); err != nil {
			return err
		}
		j.Staged, j.Suspended = nil, nil
	}
	if j.suspended != nil {
		j.Suspended = j.suspended
		j.halt()
	} else if j.begun != nil && j.Suspended != nil && j.Suspended.BySource {
		j.Suspended = nil
	}
	return nil
}
