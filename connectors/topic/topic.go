package topic

import (
	"context"
	_ "embed"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	connectors.RegisterSource(naming.Builtin(SourceSpec))
	connectors.RegisterSink(naming.Builtin(SinkSpec))
}

// origin names a topic as the SourcePlan.Origin of a source.
type origin string

// Topic implements connector.LogOrigin.
func (o origin) Topic() string { return string(o) }

// Cluster returns the log that the pipeline runs on, or nil if env has none.
func Cluster(env connectors.Env) client.Cluster {
	c, _ := connectors.Service[client.Cluster](env)
	return c
}

// formats are accepted by name, for programs that extend or copy the specs. Others are accepted by kind.
var formats = []string{"json", "csv", "lines"}

// readFormats are those of the source.
var readFormats = append(slices.Clone(formats), "debezium")

//go:embed source.md
var sourceDoc string

// SourceSpec declares the source.
var SourceSpec = &connectors.SourceSpec{
	Name:    "topic",
	Summary: "Reads a topic of the log, or several.",
	Doc:     sourceDoc,
	Fields: []spec.Field{
		{Name: "name", Type: spec.String, Several: true, Primary: true, Required: true,
			Doc: "the topic, a pattern such as `usage-*`, or a [list of topics and patterns](../guide/routing.md#reading-many-topics)"},
		{Name: "start", Type: spec.String, Default: "earliest", Example: "2026-01-01T00:00:00Z",
			Doc: "where a new pipeline begins: `earliest`, `latest`, or a time (RFC 3339): the first record at or after it"},
		{Name: "end", Type: spec.Enum, Values: []string{"never", "latest"}, Default: "never", Example: "latest",
			Doc: "`latest` makes the source bounded: a run reads what was committed when it began"},
		{Name: "batch_rows", Type: spec.Int, Default: "4096", Min: "1", Max: "65536",
			Doc: "the maximum number of rows per batch: smaller batches cost more per row"},
		{Name: connector.ChangesOption, Type: spec.Boolean, Default: "false", Example: "true",
			Doc: "reads the topic of a table as a stream, in which every version of a row counts"},
		keyFormatField("for a `table`, the format of the records' keys, which then give its key columns"),
	},
	Formats:     readFormats,
	FormatKinds: codec.Messages,
	Default:     "json",
	Record:      recordParts,
	Example: `clicks:
  topic: ad-clicks
  format: json
  schema: {ad: string, user: string, at: timestamp(ms)}
  event_time: {field: at, out_of_order: 5s}`,
	Plan: planSource,
}

// The values of the sink option `timestamp`.
const (
	writtenTime = "written"
	eventTime   = "event_time"
)

//go:embed sink.md
var sinkDoc string

// SinkSpec declares the sink.
var SinkSpec = &connectors.SinkSpec{
	Name:    "topic",
	Summary: "Writes rows to a topic of the log, exactly once.",
	Doc:     sinkDoc,
	Fields: []spec.Field{
		{Name: "name", Type: spec.String, Primary: true, Required: true, Doc: "the topic"},
		{Name: "suffix", Type: spec.Expr, Example: "lower(kind)",
			Doc: "chooses each row's topic: `name` followed by this string, int64, date or bool"},
		{Name: "max_topics", Type: spec.Int, Default: "100", Min: "1", Max: "10000",
			Doc: "with `suffix`, the sink creates no topic once this many begin with `name`"},
		{Name: "timestamp", Type: spec.Enum, Values: []string{writtenTime, eventTime}, Default: writtenTime,
			Doc: "the records' timestamp. `event_time` suits consumers that rely on it, such as Kafka Streams; rows without one have the time of writing. The log deletes by it: a row that is older than the topic's `retention.ms` fails"},
		{Name: "headers", Type: spec.ExprMap, Example: "{trace: trace}",
			Doc: "the records' headers: name and expression. Text and dates are written without quotes, other values as JSON; a null leaves its header out. A row's `traceparent` and `tracestate` are added unless they are named here"},
		keyFormatField("the format of the records' keys, in place of text"),
		{Name: forwardOption, Type: spec.Boolean, Example: "true",
			Doc: "writes each row's record [as it was read](../guide/routing.md): key, value, headers and timestamp, and tombstones too. With a `format`, the row replaces the value"},
		{Name: partitionByOption, Type: spec.Enum, Values: []string{"input", "key"}, Example: "key",
			Doc: "with `forward`: `input`, the default, keeps a record's partition number, modulo the topic's count. `key` places records that have a key as Kafka's default partitioner does"},
	},
	Formats:     formats,
	FormatKinds: codec.Messages,
	Default:     "json",
	Example:     "minutes: {from: per_minute, topic: ad-minutes, key: ad, format: json}",
	Tables:      true,
	Plan:        planSink,
}

func planSource(in connectors.SourceInput) (*connectors.SourcePlan, error) {
	start, fault := parseStart(in.Config.Get("start"))
	if fault != nil {
		return nil, fault
	}
	topics, fault := planSelection(in)
	if fault != nil {
		return nil, fault
	}
	if changes := in.Config.Values[connector.ChangesOption]; changes.Bool && in.Table {
		e := spec.Errorf(changes.Pos, "conflict", "changes reads the topic as a stream, but the source is a table")
		e.Hint = "remove changes or table"
		return nil, e
	}
	d, err := planDecoding(in)
	if err != nil {
		return nil, err
	}
	bounded := in.Config.Values["end"].Text == "latest"
	plan := &connectors.SourcePlan{
		Schema: d.row, Bounded: bounded, Origin: origin(topics), RowOptions: []string{keyFormatOption},
		Changes: d.changes || d.keys != nil || d.newTombstoneKeys != nil,
		New: func(env connectors.Env, want []string) (connectors.Source, error) {
			open := func(ctx context.Context, topic string) (codec.Decoder, *keyColumns, error) {
				return d.prepared(ctx, env.Codec(topic), want, codec.Open)
			}
			s := newSource(env, in.Name, topics, start, int(in.Config.Get("batch_rows").Int), open)
			s.table = in.Table
			s.undeletable, s.newTombstoneKeys = d.undeletable, d.newTombstoneKeys
			s.bounded = bounded
			if s.within, _ = connectors.Service[Range](env); bounded && s.within.Until != nil {
				s.ends.Store(&s.within.Until)
			}
			if in.Table && d.undeletable == nil {
				return &tableSource{source: s, key: in.Key, config: &topicConfig{client: s.client}}, nil
			}
			return s, nil
		},
	}
	if topics.HasPatterns() {
		plan.SplitsEvery = topicsEvery
	}
	if d.opens {
		plan.Check = func(ctx context.Context, env connectors.Env) (err error) {
			names := topics.Names()
			if topics.HasPatterns() {
				names = append(names, "") // checks what needs no topic
			}
			for _, name := range names {
				_, _, fault := d.prepared(ctx, env.Codec(name), nil, codec.Check)
				err = errors.Join(err, fault)
			}
			return err
		}
	}
	return plan, nil
}

func planSink(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	if in.Schema == dbcopy.Schema {
		return planCopies(in)
	}
	name, fault := topicName(in.Config.Get("name"))
	if fault != nil {
		return nil, fault
	}
	create, err := planRecords(in)
	if err != nil {
		return nil, err
	}
	if in.Config.Values["suffix"].Set {
		if _, err := create(connectors.Env{}, name); err != nil {
			return nil, err
		}
		return planRouter(in, name, create)
	}
	if limit := in.Config.Values["max_topics"]; limit.Set {
		return nil, spec.Errorf(limit.Pos, "missing-key", "max_topics is set, but without suffix the sink writes one topic")
	}
	var config *topicConfig
	var once sync.Once
	plan := &connectors.SinkPlan{
		Guarantee: connectors.ExactlyOnce, Topic: name,
		Log: func(env connectors.Env) (connectors.LogSink, error) {
			if cluster := Cluster(env); cluster != nil {
				once.Do(func() { config = &topicConfig{client: client.New(cluster, client.Options{Logger: env.Logger})} })
			}
			s, err := create(env, name)
			if err != nil {
				return nil, err
			}
			s.config, s.writesOldTimes = config, writesOldTimes(in.Config)
			return s, nil
		},
	}
	s, err := create(connectors.Env{}, name)
	if err == nil && s.opens() {
		plan.Check = func(ctx context.Context, env connectors.Env) error {
			s, err := create(env, name)
			if err != nil {
				return err
			}
			return s.prepare(ctx, codec.Check)
		}
	}
	return plan, err
}

// writesOldTimes reports whether a sink's records can be older than their topic's retention.
func writesOldTimes(cfg spec.Config) bool {
	return cfg.Values["timestamp"].Text == eventTime || cfg.Values[forwardOption].Bool
}

// planRecords checks the options that decide what a sink's records hold.
func planRecords(in connectors.SinkInput) (newTopicSink, error) {
	if in.Config.Values[forwardOption].Bool {
		return planForwarding(in)
	}
	if v := in.Config.Values[partitionByOption]; v.Set {
		return nil, spec.Errorf(v.Pos, "missing-key", "partition_by is set, but without forward the sink's key chooses the partition")
	}
	return planEncoding(in)
}

// planEncoding returns the constructor of a sink that encodes rows.
func planEncoding(in connectors.SinkInput) (newTopicSink, error) {
	f, fault := lookup(in.Format, in.Config)
	if fault != nil {
		return nil, fault
	}
	keys := make([]string, len(in.Key))
	for i, k := range in.Key {
		keys[i] = k.Text
	}
	headers, err := planHeaders(in.Config.Values["headers"].Map, in.Schema)
	if err != nil {
		return nil, err
	}
	newEncoder, err := f.RecordEncoders(in.Schema, besideValue(keys, headers), in.Format.Config)
	if err != nil {
		return nil, err
	}
	newKeys, err := planKeys(in, keys)
	if err != nil {
		return nil, err
	}
	contents := planContents(in, keys)
	return func(env connectors.Env, name string) (*sink, error) {
		e, err := newEncoder(env.Logger)
		if err != nil {
			return nil, err
		}
		s := newSink(name, e, headers)
		s.env, s.contents = env.Codec(name), contents
		s.key, err = newKeys()
		return s, err
	}, nil
}

// planKeys returns the constructor of a sink's key encoders, which are nil if records have no key.
func planKeys(in connectors.SinkInput, names []string) (func() (recordKeys, error), error) {
	format, err := planKeyFormat(in.Config, in.Schema, names)
	keyed := in.Table || len(names) > 0
	if format != nil && !keyed {
		e := spec.Errorf(format.config.Pos, "missing-key", "key_format is set, but the records have no key")
		e.Hint = "add key: with the key's columns"
		return nil, e
	}
	return func() (recordKeys, error) {
		switch {
		case format != nil:
			return format.newEncoder(in.Table)
		case keyed:
			return newKeyEncoder(in.Schema, names, in.Table), nil
		}
		return nil, nil
	}, err
}

// besideValue lists the columns that a record holds in its key or headers.
func besideValue(keys []string, headers []headerProgram) []string {
	columns := slices.Clone(keys)
	for _, h := range headers {
		columns = append(columns, h.program.Columns()...)
	}
	return columns
}

func lookup(f connectors.Format, cfg spec.Config) (*codec.Format, *spec.Error) {
	found, ok := codec.Lookup(f.Name)
	if !ok {
		return nil, spec.Errorf(cfg.Pos, "unknown-format", "unknown format %q", f.Name)
	}
	return found, nil
}

// topicName checks a name by Kafka's rules.
func topicName(v spec.Value) (string, *spec.Error) {
	name := v.Text
	switch i := topicname.IndexIllegal(name); {
	case i >= 0:
		return "", spec.Errorf(v.At(len([]rune(name[:i]))), "topic-name", "a topic's name has letters, digits, and . _ - only, but %q has %q", name, []rune(name[i:])[0])
	case !topicname.Valid(name):
		return "", spec.Errorf(v.Pos, "topic-name", "%q cannot be the name of a topic: 1 to %d characters, not . or ..", name, topicname.MaxLength)
	}
	return name, nil
}

// start is where a partition without a position is read from.
type start struct {
	latest bool
	at     time.Time // zero: earliest, unless latest
}

func parseStart(v spec.Value) (start, *spec.Error) {
	switch v.Text {
	case "earliest":
		return start{}, nil
	case "latest":
		return start{latest: true}, nil
	}
	at, err := time.Parse(time.RFC3339Nano, v.Text)
	if err != nil {
		e := spec.Errorf(v.Pos, "type-mismatch", "start is %q", v.Text)
		e.Hint = "write earliest, latest, or a time such as 2026-01-31T00:00:00Z"
		return start{}, e
	}
	return start{at: at}, nil
}
