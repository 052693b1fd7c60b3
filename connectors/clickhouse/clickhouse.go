// Package clickhouse implements the `clickhouse` sink, over the server's HTTP interface.
//
// A delivery is one INSERT of one block in the Native format. Its ID is the insert's deduplication token,
// so the server drops a repeat for as long as it remembers the token. The changes of a table carry a
// version instead, by which a ReplacingMergeTree drops a repeat at any time.
package clickhouse

import (
	_ "embed"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

// The values of the option guarantee.
const (
	exactlyOnce = "exactly_once"
	atLeastOnce = "at_least_once"
)

// The columns that the sink adds to the changes of a table.
const (
	versionColumn = "_version"
	deletedColumn = "_deleted"
)

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "clickhouse",
	Summary: "Inserts rows into a ClickHouse table, exactly once within its deduplication window.",
	Doc:     sinkDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Required: true, Secret: true,
			Doc: "the HTTP interface, as `https://user:password@host:8443`; parameters such as `?database=ads` are passed on"},
		{Name: "table", Type: spec.String, Doc: "the table, as `clicks` or `ads.clicks`, with backquotes around a name that has special characters"},
		{Name: "create", Type: spec.Boolean, Default: "false", Doc: "creates the table if it does not exist; a table is never altered"},
		{Name: "guarantee", Type: spec.Enum, Values: []string{exactlyOnce, atLeastOnce}, Default: exactlyOnce,
			Doc: "`at_least_once` accepts tables and materialized views that do not drop repeated inserts, and prefers a doubled batch to a lost one"},
		{Name: "zone", Type: spec.Zone, Doc: "the time zone of timestamps in columns of dates, and of dates in columns of times; the pipeline's if omitted"},
		{Name: "timeout", Type: spec.Duration, Default: "2m", Min: "100ms", Max: "1h", Doc: "how long a request may take before it is repeated"},
		netconf.TLSField,
	}, copysink.Fields(), batching.Fields("an insert", "100000", "32MiB", "1s")),
	Tables:  true,
	Example: `minutes: {from: per_minute, clickhouse: {url: "${CH_URL:http://127.0.0.1:8123}", table: minutes, create: true}}`,
	Plan:    plan,
}

// target is a sink's table, and what is written to it.
type target struct {
	server
	table       name
	rows        *flat.Table
	create      bool
	exactlyOnce bool
	zone        *time.Location
	inserts     atomic.Int64 // by all writers
}

func plan(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	if o, err := copysink.Configure(in); err != nil {
		return nil, err
	} else if o != nil {
		return planCopies(in.Config, o)
	}
	t, err := planTarget(in)
	if err != nil {
		return nil, err
	}
	p := &connectors.SinkPlan{Target: t.table.String(), Outbox: batching.Plan(in.Config), Check: t.check}
	if t.rows.Changes {
		p.Outbox.Layout = "versions of (" + idents(t.rows.Key) + ")"
	}
	if key := t.rows.KeySchema(in); key != nil {
		p.Outbox.Keys = keyLister{t, key}.list
	}
	p.Outbox.Verify = t.verify
	p.Outbox.EarlierResults = t.earlierResults
	p.Outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) { return &sink{target: t, env: env}, nil }
	switch {
	case !t.exactlyOnce:
		p.Guarantee = connectors.AtLeastOnce
	case t.rows.Changes:
		p.Condition = "for queries with FINAL"
	default:
		p.Condition = "within the deduplication window, unless an unreplicated server crashes as it commits an insert"
	}
	return p, nil
}

func planTarget(in connectors.SinkInput) (t *target, err error) {
	cfg := in.Config
	t = &target{create: cfg.Get("create").Bool, exactlyOnce: cfg.Get("guarantee").Text == exactlyOnce, zone: cfg.Get("zone").Zone}
	if t.server, err = planServer(cfg); err != nil {
		return nil, err
	}
	var ok bool
	if t.table, ok = parseName(cfg.Get("table").Text); !ok {
		return nil, spec.Errorf(cfg.Get("table").Pos, "bad-value", "table %s: want table or database.table, with backquotes around a name that has special characters", cfg.Get("table").Show())
	}
	if t.rows, err = flat.Plan(in); err != nil {
		return nil, err
	}
	for _, c := range t.rows.Names() {
		if c == "" || strings.Contains(c, "\x00") || t.rows.Changes && (c == versionColumn || c == deletedColumn) {
			return nil, &spec.Error{Pos: cfg.Pos, Rule: "name", Msg: "the rows cannot have a column " + ident(c), Hint: "rename it first"}
		}
	}
	return t, nil
}
