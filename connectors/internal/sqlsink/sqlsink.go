// Package sqlsink appends, upserts and deletes rows exactly once in a database with transactions. The sinks
// `postgres` and `mysql` add their types and statements, as a Database.
//
// A delivery is one transaction. It locks its row in the table millrace_deliveries, which holds the offset
// up to which the database has the outbox's rows, writes the rows from there on, and moves the offset. So a
// repeat, whether by a retry, a successor or a replaced worker, finds nothing left to do. If a rejected row is to
// stop the run, the transaction is rolled back, and the repeat tries all rows again.
package sqlsink

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// MarkersTable has a Marker for each partition of each outbox. It lies beside the target, so that they are backed up together.
const MarkersTable = "millrace_deliveries"

// Fields declares the options, given what the server skips for a replica and the types that have no zone.
func Fields(skipped, zoneless string) []spec.Field {
	return []spec.Field{
		{Name: "create", Type: spec.Boolean, Default: "false", Doc: "creates the table if it does not exist; a table is never altered"},
		{Name: "replica", Type: spec.Boolean, Default: "false", Doc: "writes as a replica, for which the server skips " + skipped},
		{Name: "zone", Type: spec.Zone, Doc: "the time zone of columns of type " + zoneless + "; the pipeline's if omitted"},
		{Name: "timeout", Type: spec.Duration, Default: "1m", Min: "100ms", Max: "1h", Doc: "how long the server may take for up to 4 MiB of rows, or for a commit, before the batch is repeated"},
	}
}

// BatchFields declares the options that follow those of the connection.
func BatchFields() []spec.Field { return batching.Fields("a transaction", "100000", "32MiB", "500ms") }

// Config is what a sink writes, and how.
type Config struct {
	Rows            *flat.Table
	Create, Replica bool
	Zone            *time.Location
	Writers         int

	timeout        time.Duration
	table, markers string // as in messages
}

// Configure reads the options of a sink, given the names of its table and of its MarkersTable.
func Configure(in connectors.SinkInput, table, markers string) (c Config, err error) {
	get := in.Config.Get
	if table == markers {
		return c, spec.Errorf(get("table").Pos, "bad-value", "the sink records its progress in %s", table)
	}
	c = Config{Create: get("create").Bool, Replica: get("replica").Bool, Zone: get("zone").Zone, timeout: get("timeout").Duration, table: table, markers: markers}
	c.Writers = int(get(batching.Writers.Name).Int)
	c.Rows, err = flat.Plan(in)
	return c, err
}

// Plan returns the sink. key lists the key's columns as the database quotes them.
func (c *Config) Plan(in connectors.SinkInput, db Database, key string) *connectors.SinkPlan {
	t, outbox := target{c, db}, batching.Plan(in.Config)
	outbox.Atomic = true
	outbox.Extendable = c.Rows.ComparableKey() != nil
	outbox.Layout = "key (" + key + ")"
	outbox.Verify = t.verify
	if c.Rows.Changes || !c.Upserts() { // a stream with a key replaces its own rows, and deletes none
		outbox.EarlierResults = t.earlierResults
	}
	if schema := c.Rows.KeySchema(in); schema != nil {
		outbox.Keys = func(ctx context.Context, env connectors.Env, emit func(*columnar.Batch) error) error {
			return db.ListKeys(ctx, env, schema, emit)
		}
	}
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) {
		return &sink{target: t, env: env, pool: t.joinPool(env)}, nil
	}
	return &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Target: c.table, Outbox: outbox, Check: t.check}
}

// Upserts reports whether a row replaces the one with its key.
func (c *Config) Upserts() bool { return c.Rows.Key != nil }

// NullableKey returns the columns of the key that can be null in the rows.
func (c *Config) NullableKey() (names []string) {
	for _, column := range c.Rows.Columns {
		if column.Key && column.Type.Nullable {
			names = append(names, column.Name)
		}
	}
	return names
}

// NullKeyWarning returns the warning for a table that does not take the nulls of NullableKey.
func (c *Config) NullKeyWarning() string {
	return fmt.Sprintf("the key (%s) can be null, and such a row fails in %s; replace the null with ??", strings.Join(c.NullableKey(), ", "), c.table)
}

// WarnOfForeignKey warns of a key between the table and that of another sink. No order of the two satisfies it:
// inserts need the parent first, and deletes the child.
func (c *Config) WarnOfForeignKey(env connectors.Env, key, other string) {
	Warn(env, "the foreign key %s links %s with %s, which another sink writes in transactions of its own, "+
		"so the server can reject rows; set replica: true, or drop the key", key, c.table, other)
}

// Warn logs a warning that names the sink.
func Warn(env connectors.Env, format string, args ...any) {
	if logger := env.Logger; logger != nil {
		logger.Warn("sink " + env.Node + ": " + fmt.Sprintf(format, args...))
	}
}

// Fault returns a SetupError.
func Fault(fix, format string, args ...any) error {
	return &connectors.SetupError{Problem: fmt.Sprintf(format, args...), Fix: fix}
}
