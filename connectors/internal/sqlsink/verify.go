package sqlsink

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
)

// verify implements connectors.OutboxPlan.Verify.
func (t target) verify(ctx context.Context, env connectors.Env, d connectors.Delivered) (connectors.Finding, error) {
	attempt, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	found, err := t.compare(attempt, env, d)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		err = t.silence()
	}
	return found, err
}

func (t target) compare(ctx context.Context, env connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	m, err := t.db.Survey(ctx, env, d)
	if err != nil {
		return f, err
	}
	if !m.Own {
		m.Delivered, m.Nonce = d.Start, ""
	}
	switch {
	case m.Dropped:
		// Without the table's identity, a new one would pass for it.
		f.Verdict = connectors.Verdict{Reason: fmt.Sprintf("%s was dropped or renamed", t.table), Broken: true, Reversible: m.Identified}
	case m.Replaced:
		f.Verdict = t.replaced()
	case !d.Resent && (m.Delivered > d.Open || m.Delivered > d.To && d.Nonce != "" && m.Nonce != d.Nonce):
		f.Verdict = t.ahead()
	case m.Delivered < d.Held, d.Inherits && (!m.Marked || !m.Own && d.To > d.Start):
		f.Verdict = t.lostRows()
	default:
		f.Behind = m.Delivered < d.To
	}
	return f, nil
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
