// Package pertable copies a source of many tables to a target whose tables commit one by one: Iceberg, ClickHouse or
// topics.
//
// It divides a delivery by table, and reduces each table's events to one Step: a new definition, and rows as a sink
// of a single table gets them. It decides on names, snapshots and suspensions. A Target only carries out the steps.
package pertable

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// What a Target can find when it is about to change a copy.
var (
	// ErrChanged says that the copy is gone, or has another State. The sink lists the copies again.
	ErrChanged = connectors.Transient(errors.New("another writer keeps changing the copies"))
	// ErrStale says that the copy has lost rows or columns, or cannot be altered. The sink asks for a snapshot.
	ErrStale = errors.New("the copy needs a snapshot")
)

// Target is a connection to where the copies are. A connectors.SetupError from a method for one copy suspends its table.
type Target interface {
	// List returns all tables of a schema, which need not exist.
	List(ctx context.Context, schema string) ([]Copy, error)
	// Create creates an empty copy with its State, and if need be its schema.
	Create(ctx context.Context, c Copy) error
	// Write carries out a step and records its new State. If that is not atomic, a repeat must complete it.
	Write(ctx context.Context, step *Step) error
	// Save replaces a copy's State.
	Save(ctx context.Context, c Copy, next State) error
	Close()
}

// Renamer is a Target that can rename and drop tables and columns. Any other keeps no dropped column, and gets a renamed
// table as a new one.
type Renamer interface {
	Rename(ctx context.Context, c Copy, to Name) error
	Drop(ctx context.Context, c Copy) error
}

// Name is that of a table in the target.
type Name struct{ Schema, Table string }

func (n Name) String() string {
	if n.Schema == "" {
		return dbcopy.Display(n.Table)
	}
	return dbcopy.Display(n.Schema, n.Table)
}

// Copy is a table in the target.
type Copy struct {
	Name  Name
	State State // zero if it has none
	// List sets the rest.
	Empty bool
	Lost  bool  // it may lack rows that its State counts
	Err   error // why the State cannot be read
}

// Config describes a sink and its kind of Target.
type Config struct {
	copysink.Options
	Open func(context.Context, connectors.Env) (Target, error)
	// CheckName, if set, returns the fault of a name that no copy can have. That takes no snapshot to find.
	CheckName func(Name) error
	// Idempotent is set if repeated rows do no harm, so that rows alone need not change the State.
	Idempotent bool
}

// Plan completes an outbox that has its limits, and returns the sink's plan.
func (c Config) Plan(outbox *connectors.OutboxPlan, condition string) *connectors.SinkPlan {
	outbox.Atomic = true // so that a delivery mostly has all of a snapshot, and both halves of a swap
	outbox.Layout = "tables"
	p := &progress{}
	outbox.Verify = p.verify
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) { return newSink(c, env, p), nil }
	return &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Condition: condition, Target: c.Template.String(), Outbox: outbox, Check: c.check}
}

func (c Config) check(ctx context.Context, env connectors.Env) error {
	target, err := c.Open(ctx, env)
	if err == nil {
		target.Close()
	}
	return err
}

func (c Config) nameOf(t *dbcopy.Table) Name {
	schema, table := c.Template.Name(t)
	return Name{schema, table}
}

// Refuse returns an error if one of the options for a single table is set.
func Refuse(cfg spec.Config, options ...string) error {
	for _, name := range options {
		if v := cfg.Values[name]; v.Set {
			return spec.Errorf(v.Pos, "bad-value", "%s does not apply to the copies of many tables; remove it", name)
		}
	}
	return nil
}

// Foreign returns the fault of a table whose copy would replace rows that the sink has not written.
func Foreign(env connectors.Env, name Name) error {
	return &connectors.SetupError{Problem: fmt.Sprintf("%s exists, and this sink has not written it", name),
		Fix: fmt.Sprintf("remove it, or run with --rebuild-state %s to replace its rows", env.Node)}
}
