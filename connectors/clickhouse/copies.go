package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/pertable"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// copies is the pertable.Target of a sink with `tables`. A copy's state is its comment.
type copies struct {
	client      *client
	env         connectors.Env
	exactlyOnce bool
	blockBytes  int
}

// listed is a row of system.tables.
type listed struct {
	Name, UUID, Comment string
	Empty               int
}

func planCopies(cfg spec.Config, o *copysink.Options) (*connectors.SinkPlan, error) {
	if err := pertable.Refuse(cfg, "zone", "writers"); err != nil {
		return nil, err
	}
	s, err := planServer(cfg)
	if err != nil {
		return nil, err
	}
	outbox := batching.Plan(cfg)
	open := func(ctx context.Context, env connectors.Env) (pertable.Target, error) {
		c, err := s.connect(env)
		if err != nil {
			return nil, err
		}
		cs := &copies{c, env, cfg.Get("guarantee").Text == exactlyOnce, int(outbox.MaxBytes)}
		if err := cs.run(ctx, "SELECT 1"); err != nil {
			cs.Close()
			return nil, err
		}
		return cs, nil
	}
	return pertable.Config{Options: *o, Open: open, Idempotent: true}.Plan(outbox, "for queries with FINAL"), nil
}

// List implements pertable.Target. It drops the staging tables that a crash has left.
func (cs *copies) List(ctx context.Context, database string) (found []pertable.Copy, _ error) {
	tables, err := query[listed](ctx, cs.client, "SELECT name, uuid, ifNull(total_rows = 0, 0) AS empty, comment FROM system.tables WHERE database = "+databaseSQL(database))
	if err != nil {
		return nil, err
	}
	needed := map[string]bool{}
	for _, t := range tables {
		c := pertable.Copy{Name: pertable.Name{Schema: database, Table: t.Name}, Empty: t.Empty != 0}
		c.State, c.Err = pertable.ParseState(t.Comment)
		own := pertable.Own[copyState](c.State)
		c.Lost = own.UUID != t.UUID
		if !strings.HasPrefix(t.Name, cs.stagingPrefix()) && !c.State.Stale {
			needed[own.Staging] = true
		}
		found = append(found, c)
	}
	for _, t := range tables {
		if err == nil && strings.HasPrefix(t.Name, cs.stagingPrefix()) && !needed[t.Name] {
			if err = pertable.Confirm(ctx, cs.env); err == nil {
				err = cs.drop(ctx, name{database, t.Name})
			}
		}
	}
	return found, err
}

// Create implements pertable.Target.
func (cs *copies) Create(ctx context.Context, c pertable.Copy) error {
	if err := cs.createDatabase(ctx, c.Name.Schema); err != nil {
		return err
	}
	return cs.create(ctx, nameOf(c.Name), c.State.Shape, c.State.String())
}

// Save implements pertable.Target.
func (cs *copies) Save(ctx context.Context, c pertable.Copy, next pertable.State) error {
	return cs.change(ctx, c, commentSQL(nameOf(c.Name), next))
}

// Rename implements pertable.Renamer.
func (cs *copies) Rename(ctx context.Context, c pertable.Copy, to pertable.Name) error {
	if err := cs.createDatabase(ctx, to.Schema); err != nil {
		return err
	}
	return cs.change(ctx, c, "RENAME TABLE "+nameOf(c.Name).SQL()+" TO "+nameOf(to).SQL())
}

// Drop implements pertable.Renamer.
func (cs *copies) Drop(ctx context.Context, c pertable.Copy) error {
	if _, err := cs.find(ctx, c); err != nil {
		return err
	}
	return cs.runDrop(ctx, "DROP TABLE "+nameOf(c.Name).SQL())
}

// Close implements pertable.Target.
func (cs *copies) Close() { cs.client.close() }

// change runs a statement unless the copy has changed. The server has no conditional DDL, so a worker that freezes
// between the two can still run one statement late.
func (cs *copies) change(ctx context.Context, c pertable.Copy, statement string) error {
	if _, err := cs.find(ctx, c); err != nil {
		return err
	}
	return cs.run(ctx, statement)
}

// find returns the table of a copy that has not changed, without its columns.
func (cs *copies) find(ctx context.Context, c pertable.Copy) (*table, error) {
	t, err := findTable(ctx, cs.client, nameOf(c.Name))
	if err == nil && (t == nil || !c.State.Matches(t.Comment)) {
		err = pertable.ErrChanged
	}
	return t, err
}

// createDatabase looks first, since even IF NOT EXISTS takes the right to create.
func (cs *copies) createDatabase(ctx context.Context, database string) error {
	found, err := query[struct{}](ctx, cs.client, "SELECT name FROM system.databases WHERE name = "+databaseSQL(database))
	if err != nil || found != nil {
		return err
	}
	return cs.run(ctx, "CREATE DATABASE IF NOT EXISTS "+ident(database))
}

func (cs *copies) create(ctx context.Context, n name, shape pertable.Shape, comment string) error {
	if err := checkNames(shape); err != nil {
		return err
	}
	var columns []string
	for _, c := range shape.Columns {
		columns = append(columns, columnSQL(c))
	}
	return cs.run(ctx, cs.target(n, shape).createWith(columns)+" COMMENT "+literal(comment))
}

func (cs *copies) drop(ctx context.Context, staging name) error {
	return cs.runDrop(ctx, "DROP TABLE IF EXISTS "+staging.SQL()+" SYNC")
}

// runDrop lifts the server's limit on the size of a dropped table only if need be, since versions before 23.12 lack
// that setting, and a profile can forbid it.
func (cs *copies) runDrop(ctx context.Context, statement string) error {
	err := cs.run(ctx, statement)
	if exceptionOf(err, codeTooLargeToDrop) == nil {
		return err
	}
	err = cs.run(ctx, statement+" SETTINGS max_table_size_to_drop = 0")
	if refused, ok := errors.AsType[*exception](err); ok {
		return fault("let the user set max_table_size_to_drop, or raise the server's and run: "+statement,
			"the table is too large to drop, and the sink cannot lift that limit: %s", refused.Problem)
	}
	return err
}

func (cs *copies) run(ctx context.Context, statement string) error {
	_, err := query[struct{}](ctx, cs.client, statement)
	return err
}

// target returns what a sink of that one table would have.
func (cs *copies) target(n name, shape pertable.Shape) *target {
	return &target{server: cs.client.server, table: n, rows: flatRows(shape), exactlyOnce: cs.exactlyOnce, zone: time.UTC}
}

func (cs *copies) stagingPrefix() string {
	return "millrace_staging_" + pertable.Hash(cs.env.Pipeline, dbcopy.Owner(cs.env))
}

func nameOf(n pertable.Name) name { return name{n.Schema, n.Table} }

func commentSQL(n name, s pertable.State) string {
	return fmt.Sprintf("ALTER TABLE %s MODIFY COMMENT %s", n.SQL(), literal(s.String()))
}
