// Package sqlcopy writes the events of a source of many tables to an SQL database. The sinks `postgres` and `mysql`
// add their types and statements, as a Conn.
//
// A delivery changes all rows in one transaction, which also moves its marker in millrace_deliveries. MySQL commits
// at each DDL statement, so none can stand between the rows. A delivery therefore has four steps:
//
//  1. It reads its events once, for each table's last definition (summary.go).
//  2. It gives the tables those names and columns, and creates a staging table for each snapshot (migrate.go).
//  3. It writes the rows, whose columns it finds by ID (apply.go), and merges the finished snapshots (merge.go).
//  4. It names new tables, adds changed keys and drops staging tables.
//
// Steps 2 and 4 can be repeated. In PostgreSQL they are part of the transaction.
//
// No loss in the target or the log stops the sink. It asks for snapshots of the tables in doubt (audit.go).
package sqlcopy

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// Fields adds the options for many tables to those of a sink of one.
func Fields(single []spec.Field) (all []spec.Field) {
	for _, f := range single {
		all = append(all, f)
		if f.Name == "table" {
			all[len(all)-1].Required = false
			all = append(all, copysink.Fields()...)
		}
	}
	return all
}

// Connect opens a connection for the sink whose own tables are in the schema home.
type Connect func(ctx context.Context, env connectors.Env, home string) (Conn, error)

type config struct {
	copysink.Options
	connect Connect
	home    string
	timeout time.Duration
}

// Plan returns the sink, given the schema of a name without one.
func Plan(in connectors.SinkInput, options copysink.Options, defaultSchema string, connect Connect) (*connectors.SinkPlan, error) {
	get := in.Config.Get
	options.Schema = cmp.Or(options.Schema, defaultSchema)
	c := &config{Options: options, connect: connect, home: options.Schema, timeout: get("timeout").Duration}
	if strings.Contains(c.home, "{schema}") {
		c.home = defaultSchema
	}
	switch {
	case c.home == "":
		return nil, spec.Errorf(get("url").Pos, "bad-value", "the url names no database, which the sink needs for %s; end it with /database", RecordsTable)
	case strings.Contains(c.Schema, "."):
		return nil, spec.Errorf(get("tables").Pos, "bad-value", "tables can have only one dot, as in shop.{table}")
	case get("writers").Int > 1:
		return nil, spec.Errorf(get("writers").Pos, "bad-value", "a sink with tables has one writer, so that all tables change together; remove writers")
	case get("zone").Set:
		return nil, spec.Errorf(get("zone").Pos, "bad-value", "a sink with tables converts no times; remove zone")
	case get("create").Set && !get("create").Bool:
		return nil, spec.Errorf(get("create").Pos, "bad-value", "a sink with tables always creates them; remove create")
	}
	outbox := batching.Plan(in.Config)
	outbox.Atomic = true
	outbox.Layout = dbcopy.SQLLayout
	outbox.Verify = requestAudit
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) { return newSink(c, env), nil }
	return &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Target: c.Template.String(), Outbox: outbox, Check: c.check}, nil
}

// requestAudit gets an idle sink an empty delivery every minute, in which it looks for losses itself.
func requestAudit(_ context.Context, _ connectors.Env, d connectors.Delivered) (connectors.Finding, error) {
	return connectors.Finding{Behind: d.To > d.Start}, nil
}

func (c *config) check(ctx context.Context, env connectors.Env) error {
	conn, err := c.connect(ctx, env, c.home)
	if err != nil {
		return err
	}
	defer conn.Close()
	database, err := conn.Check(ctx)
	if err != nil {
		return err
	}
	return dbcopy.LinkOf(env).CheckTarget(ctx, database, c.Name)
}
