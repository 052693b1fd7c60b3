package postgres

import (
	_ "embed"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSource(naming.Builtin(sourceSpec)) }

//go:embed source.md
var sourceDoc string

var sourceSpec = &connectors.SourceSpec{
	Name:    "postgres",
	Summary: "The rows of PostgreSQL tables, and then their changes.",
	Doc:     sourceDoc,
	Fields: copysource.Fields(pg.Fields(capture.Fields("postgres",
		spec.Field{Name: "toast", Type: spec.Enum, Values: []string{"full", "error"}, Default: "full",
			Doc: "`full` requires `REPLICA IDENTITY FULL` if a column can hold large values; with `error`, an update whose large value is unknown is an error row"},
		spec.Field{Name: "only", Type: spec.Boolean, Default: "false", Doc: "accepts a table from which others inherit; their rows are not read"},
		spec.Field{Name: "slot", Type: spec.String, Doc: "the replication slot, which is created if it is missing; defaults to `millrace_PIPELINE_` and a checksum of the database and the user"},
		spec.Field{Name: "publication", Type: spec.String, Doc: "an existing publication to use; by default the source creates one whose name begins with the slot's"},
		spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin", Doc: "the time zone of `timestamp` and `date` columns; defaults to the pipeline's"},
	)...)),
	Record: dialect.Parts(),
	Example: `orders:
  postgres: {url: "${PG_URL:postgres://localhost/shop}", table: public.orders}
  schema: {id: int64, status: string, total: decimal(2)}
  table: {key: id}`,
	Plan:      planSource,
	Describer: &connectors.Describer{Schemes: []string{"postgres", "postgresql"}, Describe: describe},
}

// config is a validated source.
type config struct {
	pg.Target
	capture.Declaration
	selection *copysource.Selection // in place of that and Table, for a source of many tables

	only        bool // the user accepts that inheriting tables are not read
	waiveToast  bool
	slot        string // "" for the default
	publication string // "" for one of our own

	warnedOfStandby *atomic.Bool // by the check or a session
}

func planSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	c, err := newConfig(in)
	if err != nil {
		return nil, err
	}
	plan := c.plan()
	plan.Cleanup, plan.Leftovers = c.cleanup, c.leftovers
	plan.Guarantee, plan.Condition = connectors.ExactlyOnce, "while the server keeps the replication slot"
	plan.Changefeed = &connectors.ChangefeedPlan{Key: fmt.Sprintf("%q %s", addressOf(c.Target), c.slot), Open: openChangefeed, Claim: c.claim}
	return plan, nil
}

func (c *config) plan() *connectors.SourcePlan {
	if c.selection != nil {
		return copysource.Plan(c.selection, func(env connectors.Env) copysource.Server { return &database{source: c.newSource(env, nil)} })
	}
	return &connectors.SourcePlan{
		Schema: c.Schema, Changes: c.Mode == capture.AsTable, ReplaysAhead: c.Replayable(), Check: c.check,
		RowOptions: c.RowOptions("toast"), Origin: c.Follower(),
		Continuity: &connectors.Continuity{Verify: c.verify, Renew: c.renew, Replayed: replayed},
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			s := c.newSource(env, want)
			if c.Replayable() {
				return tableSource{s}, nil
			}
			return s, nil
		},
	}
}

func newConfig(in connectors.SourceInput) (*config, error) {
	selection, err := copysource.Select(in, "public")
	if err != nil {
		return nil, err
	}
	target, err := pg.Plan(in.Config)
	if err != nil {
		return nil, err
	}
	var declared capture.Declaration
	if selection == nil {
		if declared, err = capture.Declare("postgres", in); err != nil {
			return nil, err
		}
	}
	get := in.Config.Get
	c := &config{Target: target, Declaration: declared, selection: selection, only: get("only").Bool,
		waiveToast: get("toast").Text == "error", slot: get("slot").Text, publication: get("publication").Text,
		warnedOfStandby: new(atomic.Bool)}
	switch {
	case c.slot != "" && !slotPattern.MatchString(c.slot):
		return nil, spec.Errorf(get("slot").Pos, "bad-value", "a slot's name has up to %d lower-case letters, digits and underscores", pg.MaxName)
	case len(c.publication) > pg.MaxName || strings.ContainsRune(c.publication, 0):
		return nil, spec.Errorf(get("publication").Pos, "bad-value", "a publication's name has up to %d bytes", pg.MaxName)
	}
	return c, nil
}
