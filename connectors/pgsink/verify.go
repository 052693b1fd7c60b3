package pgsink

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

const (
	// relationsSQL selects whether the server is a standby, and two tables as their regclass prints.
	relationsSQL = `SELECT pg_catalog.pg_is_in_recovery(), pg_catalog.to_regclass($1), pg_catalog.to_regclass($2)`
	// nearestMarkerSQL selects a writer's marker, or else one that stands for rows that the table must have.
	nearestMarkerSQL = `SELECT outbox = $1 AND writer = $2, delivered, rejected::json->>'nonce', ` + markedRelationSQL + ` FROM %s m
WHERE outbox = $1 OR $3 AND pipeline = $4 AND target = $5 ORDER BY 1 DESC, outbox DESC LIMIT 1`
)

// Survey implements sqlsink.Database.
func (t *target) Survey(ctx context.Context, env connectors.Env, shared sqlsink.Conn, d connectors.Delivered) (f sqlsink.Survey, _ error) {
	conn := shared.(*pg.Conn)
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
	if len(nearest) == 0 {
		return sqlsink.Survey{Absent: has[1] == ""}, nil
	}
	m, relation := nearest[0], nearest[0][3]
	f = sqlsink.Survey{Marked: true, Own: m[0] == "t", Identified: relation != "", Absent: has[1] == ""}
	f.Delivered = pg.Int(m[1])
	f.Nonce = m[2]
	f.Replaced = f.Identified && relation != has[1]
	return f, nil
}

// Pipelines implements sqlsink.Database.
func (t *target) Pipelines(ctx context.Context, _ connectors.Env, shared sqlsink.Conn) ([]string, error) {
	conn := shared.(*pg.Conn)
	has, err := conn.Row(ctx, relationsSQL, t.Table.SQL(), t.markers().SQL())
	if err != nil || has[2] == "" {
		return nil, err
	}
	rows, err := conn.Query(ctx, "SELECT DISTINCT pipeline FROM "+t.markers().SQL()+" WHERE target = $1", t.Table.String())
	return slices.Concat(rows...), err
}

// HasRows implements sqlsink.Database.
func (t *target) HasRows(ctx context.Context, _ connectors.Env, conn sqlsink.Conn) (bool, error) {
	rows, err := conn.(*pg.Conn).Query(ctx, "SELECT 1 FROM "+t.Table.SQL()+" LIMIT 1")
	return len(rows) > 0, err
}
