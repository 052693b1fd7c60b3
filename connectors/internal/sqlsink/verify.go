package sqlsink

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
)

// check implements connectors.SinkPlan.Check.
func (t target) check(ctx context.Context, env connectors.Env) error {
	return t.borrow(ctx, env, func(conn Conn) error { return t.db.Check(ctx, env, conn) })
}

// verify implements connectors.OutboxPlan.Verify.
func (t target) verify(ctx context.Context, env connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	err := t.borrow(ctx, env, func(conn Conn) error {
		return t.inTime(ctx, func(ctx context.Context) error {
			m, err := t.db.Survey(ctx, env, conn, d)
			if err == nil {
				f = t.compare(m, d)
			}
			return err
		})
	})
	return f, err
}

// earlierResults implements connectors.OutboxPlan.EarlierResults. The copy of a table must have no other rows, so any
// row counts. A stream can share its target, so rows count only if a marker shows that a pipeline has written there.
func (t target) earlierResults(ctx context.Context, env connectors.Env) (found *connectors.EarlierResults, _ error) {
	err := t.borrow(ctx, env, func(conn Conn) error {
		m, err := t.db.Survey(ctx, env, conn, connectors.Delivered{})
		if err != nil || m.Absent {
			return err
		}
		var writers []string
		if !t.Rows.Changes {
			if writers, err = t.presentWriters(ctx, env, conn); err != nil || len(writers) == 0 {
				return err
			}
		}
		hasRows, err := t.db.HasRows(ctx, env, conn)
		if hasRows {
			found = &connectors.EarlierResults{Target: "table " + t.table, Remedy: "delete its rows", Writers: writers}
		}
		return err
	})
	return found, err
}

// presentWriters returns the pipelines that have written to this table, and not to a former one of the same name.
func (t target) presentWriters(ctx context.Context, env connectors.Env, conn Conn) (writers []string, _ error) {
	marked, err := t.db.Pipelines(ctx, env, conn)
	if err != nil {
		return nil, err
	}
	for _, env.Pipeline = range marked {
		m, err := t.db.Survey(ctx, env, conn, connectors.Delivered{Inherits: true})
		if err != nil {
			return nil, err
		}
		if m.Marked && !m.Replaced {
			writers = append(writers, env.Pipeline)
		}
	}
	return writers, nil
}

// inTime applies the option timeout to a call.
func (t target) inTime(ctx context.Context, call func(context.Context) error) error {
	attempt, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	err := call(attempt)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		return t.silence()
	}
	return err
}

func (t target) compare(m Survey, d connectors.Delivered) (f connectors.Finding) {
	if !m.Own {
		m.Delivered, m.Nonce = d.Start, ""
	}
	switch {
	case m.Absent && m.Marked:
		// Without the table's identity, a new one would pass for it.
		f.Verdict = connectors.Verdict{Reason: fmt.Sprintf("%s was dropped or renamed", t.table), Broken: true, Reversible: m.Identified}
	case m.Replaced:
		f.Verdict = t.replaced()
	case !d.Resent && (m.Delivered > d.Open || m.Delivered > d.To && d.Nonce != "" && m.Nonce != d.Nonce):
		f.Verdict = t.ahead()
	case m.Delivered < d.Held, d.Inherits && (!m.Marked || !m.Own && d.To > d.Start):
		f.Verdict = t.lostRows()
	default:
		f.Behind = m.Delivered < d.To || m.Absent && t.Create // an empty delivery creates the table
	}
	return f
}

func (t target) replaced() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf("%s is not the table that the sink has written to: that one was dropped or renamed", t.table)}
}

func (t target) ahead() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reason: fmt.Sprintf("%s is ahead of the log, which was restored from a backup", t.table)}
}

func (t target) lostRows() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf("%s lacks rows that were delivered and are no longer in the outbox: "+
		"the database was restored, the url names another, or rows of %s were deleted", t.table, t.markers)}
}
