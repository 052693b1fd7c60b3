// Package iceberg implements the `iceberg` sink, which writes to an Apache Iceberg table through a REST catalog.
//
// A delivery is one snapshot. A stream is appended. A table is mirrored by rewriting the files that hold changed
// keys, since not every engine reads delete files. The sink compacts no appended files, and alters only the copies
// of a source of many tables.
package iceberg

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/catalog"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/connectors/internal/s3conf"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

// What the sink does with its rows. The last two are the values of the option `mode`.
const (
	appendMode  = "append"
	mirrorMode  = "mirror"
	changesMode = "changes"
)

// condition is that of the guarantee.
const condition = "if the catalog commits atomically"

// fromCatalog is the value of `credentials` for vended keys.
const fromCatalog = "catalog"

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "iceberg",
	Summary: "Appends a stream to an Apache Iceberg table, or mirrors a table in one, exactly once.",
	Doc:     sinkDoc,
	Fields: slices.Concat([]spec.Field{
		catalog.Field,
		{Name: "table", Type: spec.String, Example: "web.clicks", Doc: "the namespace and the table, with dots between all levels"},
		{Name: "create", Type: spec.Boolean, Default: "false", Doc: "creates the table and its namespace if they do not exist; a table is never altered"},
		{Name: "location", Type: spec.String, Example: "s3://lake/web",
			Doc: "where a new table gets its folder; by default the catalog chooses, or else the namespace's location applies"},
		{Name: "partition_by", Type: spec.Names, Example: "[day(at), country]",
			Doc: "how `create` partitions the table: by columns, or by `hour`, `day`, `month` or `year` of one, in UTC"},
		{Name: "mode", Type: spec.Enum, Values: []string{mirrorMode, changesMode}, Default: mirrorMode,
			Doc: "for a table: `mirror` keeps one row for each key, and `changes` appends every change"},
		{Name: "zone", Type: spec.Zone, Doc: "the time zone of timestamps in columns of dates, or of times without a zone; the pipeline's if omitted"},
		lake.RollField("when the rows that wait are committed, as one snapshot"),
		connectors.MaxBacklogField,
	}, copysink.Fields(), storeFields()),
	Tables:  true,
	Example: `minutes: {from: per_minute, iceberg: {catalog: "${CATALOG_URL:http://127.0.0.1:8181}", table: ads.minutes, create: true}}`,
	Plan:    plan,
}

func storeFields() []spec.Field {
	fields := slices.Clone(s3conf.SinkFields)
	f := &fields[slices.IndexFunc(fields, func(f spec.Field) bool { return f.Name == "credentials" })]
	f.Values, f.Doc = append(slices.Clip(f.Values), fromCatalog), f.Doc+"; `catalog` takes the keys that the catalog vends, and renews them"
	return fields
}

// target is a sink's table, and what is written to it. It does not change once it is planned.
type target struct {
	catalog catalog.Config
	store   s3conf.Config
	vended  bool
	name    catalog.Name
	create  bool
	mode    string
	zone    *time.Location

	columns *columnar.Schema // those of the rows, and then any that the mode adds
	key     []int            // among them

	// Of a table that the sink creates:
	location string
	schema   table.Schema
	spec     table.Spec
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
	outbox := planOutbox(in.Config)
	outbox.Extendable = t.mode == mirrorMode
	outbox.Layout = fmt.Sprint(t.mode, t.key)
	outbox.Verify = t.verify
	outbox.EarlierResults = t.earlierResults
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) { return &sink{target: t, env: env}, nil }
	if t.key != nil {
		outbox.Keys = t.listKeys
	}
	p := &connectors.SinkPlan{Guarantee: connectors.ExactlyOnce, Condition: condition, Target: t.name.String(), Outbox: outbox, Check: t.check}
	if t.mode == changesMode { // so that an edit of the mode writes the whole table
		p.Target += " (changes)"
	}
	return p, nil
}

func planOutbox(cfg spec.Config) *connectors.OutboxPlan {
	roll := cfg.Get("roll").Sub
	return &connectors.OutboxPlan{MaxBytes: roll.Get("size").Int, Every: roll.Get("every").Duration, MaxBacklog: cfg.Get(connectors.MaxBacklogField.Name).Int, Atomic: true}
}

func planTarget(in connectors.SinkInput) (t *target, err error) {
	cfg := in.Config
	if t, err = planAccess(cfg); err != nil {
		return nil, err
	}
	name := cfg.Get("table")
	levels := strings.Split(name.Text, ".")
	if len(levels) < 2 || slices.Contains(levels, "") || strings.ContainsFunc(name.Text, unicode.IsControl) {
		return nil, spec.Errorf(name.Pos, "bad-value", "table %q: want a namespace and a table, as in web.clicks", name.Show())
	}
	t.name = catalog.Name{Namespace: levels[:len(levels)-1], Table: levels[len(levels)-1]}
	if err := t.planRows(in); err != nil {
		return nil, err
	}
	return t, t.planTable(cfg.Get("partition_by").Names)
}

// planAccess returns a target without its table.
func planAccess(cfg spec.Config) (t *target, err error) {
	t = &target{create: cfg.Get("create").Bool, zone: cfg.Get("zone").Zone, vended: cfg.Get("credentials").Text == fromCatalog}
	if t.catalog, err = catalog.Plan(cfg); err != nil {
		return nil, err
	}
	location := cfg.Get("location")
	if t.location = location.Text; t.location != "" && !validLocation.MatchString(t.location) {
		return nil, spec.Errorf(location.Pos, "bad-value", "location %q: want s3://BUCKET/FOLDER, without quotes or spaces", location.Show())
	}
	if t.store, err = s3conf.PlanSink(cfg); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *target) planRows(in connectors.SinkInput) (err error) {
	mode, partitions := in.Config.Get("mode"), in.Config.Get("partition_by")
	t.mode, t.columns = mode.Text, in.Schema
	for _, name := range in.Key {
		if i := in.Schema.Index(name.Text); !slices.Contains(t.key, i) {
			t.key = append(t.key, i)
		}
	}
	const makeTable = "remove it, or send the rows through the table operator"
	switch {
	case len(in.Schema.Columns) == 0:
		return spec.Errorf(in.Config.Pos, "schema-missing", "an Iceberg table needs a column")
	case !in.Table && mode.Set:
		return &spec.Error{Pos: mode.Pos, Rule: "range", Msg: "mode applies to a table, but these rows are a stream, which is appended", Hint: makeTable}
	case !in.Table && t.key != nil:
		return &spec.Error{Pos: in.Key[0].Pos, Rule: "table-key", Msg: "iceberg appends a stream, so key would not replace rows", Hint: makeTable}
	case !in.Table:
		t.mode = appendMode
	case t.mode == changesMode:
		t.columns, err = changeColumns(in.Schema, t.key, mode.Pos)
	case t.key == nil:
		return &spec.Error{Pos: in.Config.Pos, Rule: "table-key", Hint: `group by a constant column, such as set: {scope: '"all"'}`,
			Msg: "the table has no key, so the sink cannot tell its single row from others in the target"}
	case len(partitions.Names) > 0:
		return &spec.Error{Pos: partitions.Pos, Rule: "range", Msg: "the mirror of a table cannot be partitioned", Hint: "remove partition_by, or set mode: changes"}
	}
	return err
}

// fault returns a SetupError.
func fault(fix, format string, args ...any) error {
	return &connectors.SetupError{Problem: fmt.Sprintf(format, args...), Fix: fix}
}

func warn(env connectors.Env, format string, args ...any) {
	if env.Logger != nil {
		env.Logger.Warn("sink " + env.Node + ": " + fmt.Sprintf(format, args...))
	}
}
