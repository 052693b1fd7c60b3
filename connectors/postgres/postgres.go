// Package postgres is the source postgres: it reads a table's rows, and then its changes through logical
// replication. Package pgsink has the sink of the same name.
//
// The sources of one database are the members of a changefeed. Its reader runs one session at a time, which fills a
// chunk for each member with rows as text: first from a snapshot, then from the stream of one replication slot.
// Read decodes the chunks into columns. See position for how a session resumes, and verdict.go for when it must not.
package postgres

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSource(sourceSpec) }

//go:embed source.md
var sourceDoc string

var sourceSpec = &connectors.SourceSpec{
	Name:    "postgres",
	Summary: "The rows of a PostgreSQL table, and then its changes.",
	Doc:     sourceDoc,
	Fields: pg.Fields(
		spec.Field{Name: "snapshot", Type: spec.Boolean, Default: "true", Doc: "whether the rows that the table has at the first start are read too"},
		spec.Field{Name: "changes", Type: spec.Enum, Values: []string{"inserts", "all"}, Default: "inserts",
			Doc: "what a source without the key `table` beside `postgres` emits: only new rows, or also a row for each update and delete"},
		spec.Field{Name: "toast", Type: spec.Enum, Values: []string{"full", "error"}, Default: "full",
			Doc: "`full` requires `REPLICA IDENTITY FULL` if a column can hold large values; with `error`, an update whose large value is unknown is an error row"},
		spec.Field{Name: "only", Type: spec.Boolean, Default: "false", Doc: "accepts a table from which others inherit; their rows are not read"},
		spec.Field{Name: "slot", Type: spec.String, Doc: "the replication slot, which is created if it is missing; defaults to `millrace_PIPELINE_` and a checksum of the database and the user"},
		spec.Field{Name: "publication", Type: spec.String, Doc: "an existing publication to use; by default the source creates one whose name begins with the slot's"},
		spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin", Doc: "the time zone of `timestamp` and `date` columns; defaults to the pipeline's"},
	),
	Record: recordParts,
	Example: `orders:
  postgres: {url: "${PG_URL:postgres://localhost/shop}", table: public.orders}
  schema: {id: int64, status: string, total: decimal(2)}
  table: {key: id}`,
	Plan:      planSource,
	Describer: &connectors.Describer{Schemes: []string{"postgres", "postgresql"}, Describe: describe},
	Fallback:  true,
}

// mode is what a source makes of the changes.
type mode uint8

const (
	insertsOnly mode = iota // a stream of new rows
	allChanges              // a stream with a row for each change
	asTable
)

// config is a validated source.
type config struct {
	pg.Target
	schema *columnar.Schema
	key    []string // of a table, as the database names its columns
	mode   mode
	zone   spec.Value

	separate      bool // see separateVersion
	statesChanges bool // the option changes is set
	snapshot      bool
	only          bool // the user accepts that inheriting tables are not read
	waiveToast    bool
	slot          string // "" for the default
	publication   string // "" for one of our own
}

func planSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	c, err := newConfig(in)
	if err != nil {
		return nil, err
	}
	plan := &connectors.SourcePlan{
		Schema: in.Schema, Changes: in.Table, ReplaysAhead: c.replayable(), Check: c.check, Cleanup: c.cleanup, Leftovers: c.leftovers,
		Guarantee: connectors.ExactlyOnce, Condition: "while the server keeps the replication slot",
		RowOptions: []string{"changes", "toast", "zone"}, Outdated: c.outdated,
		Continuity: &connectors.Continuity{Verify: c.verify, Renew: c.renew, Replayed: replayed},
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			s := c.newSource(env, want)
			if c.replayable() {
				return tableSource{s}, nil
			}
			return s, nil
		},
	}
	if !c.separate {
		plan.Changefeed = &connectors.ChangefeedPlan{Key: fmt.Sprintf("%q %s", addressOf(c.Target), c.slot), Open: openChangefeed, Claim: c.claim, Separate: isSeparate}
	}
	return plan, nil
}

func newConfig(in connectors.SourceInput) (*config, error) {
	target, err := pg.Plan(in.Config)
	if err != nil {
		return nil, err
	}
	if in.Schema == nil || len(in.Schema.Columns) == 0 {
		e := spec.Errorf(in.Config.Pos, "schema-missing", "the source postgres needs a schema")
		e.Hint = "add schema: {column: type, …}, or let `millrace create` write it from the table"
		return nil, e
	}
	get := in.Config.Get
	c := &config{Target: target, schema: in.Schema, separate: in.Separate, zone: get("zone"), snapshot: get("snapshot").Bool, only: get("only").Bool,
		statesChanges: get("changes").Set, waiveToast: get("toast").Text == "error", slot: get("slot").Text, publication: get("publication").Text}
	switch changes := get("changes"); {
	case c.slot != "" && !slotPattern.MatchString(c.slot):
		return nil, spec.Errorf(get("slot").Pos, "bad-value", "a slot's name has up to %d lower-case letters, digits and underscores", pg.MaxName)
	case len(c.publication) > pg.MaxName || strings.ContainsRune(c.publication, 0):
		return nil, spec.Errorf(get("publication").Pos, "bad-value", "a publication's name has up to %d bytes", pg.MaxName)
	case in.Table && changes.Set:
		e := spec.Errorf(changes.Pos, "conflict", "changes applies to a stream, but the source is a table, which follows every change")
		e.Hint = "remove changes, or the key table beside postgres"
		return nil, e
	case in.Table:
		c.mode = asTable
	case changes.Text == "all":
		c.mode = allChanges
	}
	for _, name := range in.Key {
		i := in.Schema.Index(name)
		if i < 0 {
			return nil, spec.Errorf(in.Config.Pos, "unknown-column", "the schema lacks the table's key column %q", name)
		}
		c.key = append(c.key, columnName(in.Schema.Columns[i]))
	}
	return c, nil
}

// replayable reports whether the source's rows are all of the table's, so that a snapshot can replace them.
func (c *config) replayable() bool { return c.mode == asTable && c.snapshot }

// columnName returns the database's name of a column: a_b for the member b of the object a.
func columnName(c columnar.Column) string { return cmp.Or(strings.Join(c.Path(), "_"), c.Name) }

// columns returns the database's names of the schema's columns, followed by those of more that it lacks.
func (c *config) columns(more ...string) (names []string) {
	for _, column := range c.schema.Columns {
		names = append(names, columnName(column))
	}
	for _, name := range more {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func warn(env connectors.Env, format string, args ...any) {
	if logger := env.Logger; logger != nil {
		logger.Warn("source " + env.Node + ": " + fmt.Sprintf(format, args...))
	}
}
