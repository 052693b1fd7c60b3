package mysql

import (
	_ "embed"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSource(naming.Builtin(sourceSpec)) }

// asNull is a value of the option zero_dates.
const asNull = "as_null"

const condition = "while the server keeps its binlog"

//go:embed source.md
var sourceDoc string

var sourceSpec = &connectors.SourceSpec{
	Name:    "mysql",
	Summary: "The rows of a MySQL or MariaDB table, and then its changes.",
	Doc:     sourceDoc,
	Fields: copysource.Fields(mysqlconn.Fields(capture.Fields("mysql",
		spec.Field{Name: "cascades", Type: spec.Enum, Values: []string{"watch", "refuse", "ignore"}, Default: "watch",
			Doc: "for a table with a cascading foreign key, on a server that does not log what that changes: `watch` its parents' changes, `refuse` it, or `ignore` the key"},
		spec.Field{Name: "swaps", Type: spec.Enum, Values: []string{"stop", "follow"}, Default: "stop",
			Doc: "`follow` continues when `RENAME TABLE` puts a copy in the table's place, as tools for online schema changes do"},
		spec.Field{Name: "zero_dates", Type: spec.Enum, Values: []string{"error", asNull}, Default: "error",
			Doc: "`as_null` reads a date or time whose month or day is zero, such as `0000-00-00`, as null, except in a table's key"},
		spec.Field{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin", Doc: "the time zone of `DATETIME` and `DATE` columns; defaults to the pipeline's"},
	)...)),
	Record: dialect.Parts(),
	Example: `orders:
  mysql: {url: "${MYSQL_URL:mysql://root@localhost/shop}", table: orders}
  schema: {id: int64, status: string, total: decimal(2)}
  table: {key: id}`,
	Plan:      planSource,
	Describer: &connectors.Describer{Schemes: []string{"mysql", "mariadb"}, Describe: describe},
}

// config is a validated source.
type config struct {
	mysqlconn.Target
	capture.Declaration
	cascades                   string
	followSwaps, nullZeroDates bool
}

func planSource(in connectors.SourceInput) (_ *connectors.SourcePlan, err error) {
	c := &config{cascades: in.Config.Get("cascades").Text, followSwaps: in.Config.Get("swaps").Text == "follow"}
	if c.Target, err = mysqlconn.Plan(in.Config); err != nil {
		return nil, err
	}
	selection, err := copysource.Select(in, c.Table.Database)
	if err != nil {
		return nil, err
	}
	changefeed := &connectors.ChangefeedPlan{Key: c.Address(), Open: openChangefeed}
	if selection != nil {
		c.Mode, c.nullZeroDates = capture.AsTable, true
		plan := copysource.Plan(selection, func(env connectors.Env) copysource.Server { return newDatabase(c, selection, env) })
		plan.Condition, plan.Changefeed = condition, changefeed
		return plan, nil
	}
	if c.Declaration, err = capture.Declare("mysql", in); err != nil {
		return nil, err
	}
	rowOptions := c.RowOptions()
	if c.nullZeroDates = in.Config.Get("zero_dates").Text == asNull; c.nullZeroDates { // other files keep their fingerprints
		rowOptions = append(rowOptions, "zero_dates")
	}
	return &connectors.SourcePlan{
		Schema: in.Schema, Changes: in.Table, ReplaysAhead: c.Replayable(), Check: c.check,
		Guarantee: connectors.ExactlyOnce, Condition: condition,
		RowOptions: rowOptions, Origin: c.Follower(),
		Continuity: &connectors.Continuity{Verify: c.verify, Renew: c.renew, Replayed: replayed},
		Changefeed: changefeed,
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			s := &source{config: c, env: env, want: want}
			if c.Replayable() {
				return tableSource{s}, nil
			}
			return s, nil
		},
	}, nil
}
