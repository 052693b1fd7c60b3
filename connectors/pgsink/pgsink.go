// Package pgsink implements the `postgres` sink, which appends, upserts and deletes rows exactly once.
//
// A delivery is one transaction. It locks its row in the table millrace_deliveries, which holds the offset
// up to which the database has the outbox's rows, copies the rows from there on, and moves the offset. So a
// repeat, whether by a retry, a successor or a replaced worker, finds nothing left to do. Only if rejected rows have
// stopped the run, it tries those again.
package pgsink

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/batching"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(sinkSpec) }

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "postgres",
	Summary: "Appends, upserts and deletes rows in a PostgreSQL table, exactly once.",
	Doc:     sinkDoc,
	Fields: slices.Concat(pg.Fields(
		spec.Field{Name: "create", Type: spec.Boolean, Default: "false", Doc: "creates the table if it does not exist; a table is never altered"},
		spec.Field{Name: "replica", Type: spec.Boolean, Default: "false", Doc: "writes as a replica, for which the server skips foreign keys and ordinary triggers"},
		spec.Field{Name: "zone", Type: spec.Zone, Doc: "the time zone of columns of type `timestamp` and `date`; the pipeline's if omitted"},
		spec.Field{Name: "timeout", Type: spec.Duration, Default: "1m", Min: "100ms", Max: "1h", Doc: "how long the server may take for up to 4 MiB of rows, or for a commit, before the batch is repeated"},
	), batching.Fields("a transaction", "100000", "32MiB", "500ms")),
	Tables:   true,
	Fallback: true,
	Example:  `minutes: {from: per_minute, postgres: {url: "${PG_URL:postgres://localhost/ads}", table: minutes, create: true}}`,
	Plan:     plan,
}

// target is a sink's table, and what is written to it.
type target struct {
	pg.Target
	rows    *flat.Table
	create  bool
	replica bool
	zone    *time.Location
	timeout time.Duration

	warnedOfMarkers sync.Once
}

func plan(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	t, err := planTarget(in)
	if err != nil {
		return nil, err
	}
	outbox := batching.Plan(in.Config)
	outbox.Atomic = true
	outbox.Layout = "key (" + pg.Idents(t.rows.Key) + ")"
	if key := t.rows.KeySchema(in); key != nil {
		outbox.Keys = keyLister{t, key}.list
	}
	outbox.Verify = t.verify
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) { return &sink{target: t, env: env}, nil }
	return &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Target: t.Table.String(), Outbox: outbox, Check: t.check}, nil
}

func planTarget(in connectors.SinkInput) (t *target, err error) {
	t = &target{create: in.Config.Get("create").Bool, replica: in.Config.Get("replica").Bool, zone: in.Config.Get("zone").Zone, timeout: in.Config.Get("timeout").Duration}
	if t.Target, err = pg.Plan(in.Config); err != nil {
		return nil, err
	}
	if t.Table == t.markers() {
		return nil, spec.Errorf(in.Config.Get("table").Pos, "bad-value", "the sink records its progress in %s", t.Table)
	}
	if t.rows, err = flat.Plan(in); err != nil {
		return nil, err
	}
	for _, name := range t.rows.Names() {
		if name == "" || len(name) > pg.MaxName || strings.Contains(name, "\x00") {
			e := spec.Errorf(in.Config.Pos, "name", "%q cannot be a column in PostgreSQL, whose names have 1 to %d bytes and no NUL", name, pg.MaxName)
			e.Hint = "rename it first"
			return nil, e
		}
	}
	return t, nil
}

// upserts reports whether a row replaces the one with its key.
func (t *target) upserts() bool { return t.rows.Key != nil }
