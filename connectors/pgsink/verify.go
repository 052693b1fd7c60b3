package pgsink

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const (
	// relationsSQL selects whether the server is a standby, and two tables as their regclass prints.
	relationsSQL = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.to_regclass($1), pg_catalog.to_regclass($2)`
	// nearestMarkerSQL selects a writer's marker, or else one that stands for rows that the table must have.
	nearestMarkerSQL = `SELECT outbox = $1 AND writer = $2, delivered, rejected::json->>'nonce', ` + markedRelationSQL + ` FROM %s m
WHERE outbox = $1 OR $3 AND pipeline = $4 AND target = $5 ORDER BY 1 DESC, outbox DESC LIMIT 1`
)

// verify implements connectors.OutboxPlan.Verify.
func (t *target) verify(ctx context.Context, env connectors.Env, d connectors.Delivered) (connectors.Finding, error) {
	attempt, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	found, err := t.compare(attempt, env, d)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		err = t.silence()
	}
	return found, err
}

func (t *target) compare(ctx context.Context, env connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	conn, err := t.Connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return f, err
	}
	defer conn.Close()
	has, err := conn.Row(ctx, relationsSQL, t.Table.SQL(), t.markers().SQL())
	if err != nil {
		return f, err
	}
	if has[0] == "t" { // it may only lag
		return f, connectors.Transient(errors.New("the server is a standby"))
	}
	var nearest [][]string
	if has[2] != "" {
		nearest, err = conn.Query(ctx, fmt.Sprintf(nearestMarkerSQL, t.markers().SQL()),
			d.UID.String(), fmt.Sprint(d.Partition), fmt.Sprint(d.Inherits), env.Pipeline, t.Table.String())
	}
	if err == nil && len(nearest) > 0 && has[1] == "" { // another writer may have created it just now
		has, err = conn.Row(ctx, relationsSQL, t.Table.SQL(), t.markers().SQL())
	}
	if err != nil {
		return f, err
	}
	m, marked, own := marker{delivered: d.Start}, len(nearest) > 0, false
	if marked {
		if own, m.relation = nearest[0][0] == "t", nearest[0][3]; own {
			m.delivered, m.Nonce = pg.Int(nearest[0][1]), nearest[0][2]
		}
	}
	switch {
	case marked && has[1] == "":
		// Without the table's identity, a new one would pass for it.
		f.Verdict = connectors.Verdict{Reason: fmt.Sprintf("%s was dropped or renamed", t.Table), Broken: true, Reversible: m.relation != ""}
	case m.relation != "" && m.relation != has[1]:
		f.Verdict = t.replaced()
	case !d.Resent && (m.delivered > d.Open || m.delivered > d.To && d.Nonce != "" && m.Nonce != d.Nonce):
		f.Verdict = t.ahead()
	case m.delivered < d.Held, d.Inherits && (!marked || !own && d.To > d.Start):
		f.Verdict = t.lostRows()
	default:
		f.Behind = m.delivered < d.To
	}
	return f, nil
}

func (t *target) replaced() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf("%s is not the table that the sink has written to: that one was dropped or renamed", t.Table)}
}

func (t *target) ahead() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reason: fmt.Sprintf("%s is ahead of the log, which was restored from a backup", t.Table)}
}

func (t *target) lostRows() connectors.Verdict {
	return connectors.Verdict{Broken: true, Reversible: true, Reason: fmt.Sprintf("%s lacks rows that were delivered and are no longer in the outbox: "+
		"the database was restored, the url names another, or rows of %s were deleted", t.Table, t.markers())}
}
