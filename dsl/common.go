package dsl

import (
	"slices"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// This file declares the keys that belong to no verb. Parsing, the docs and the JSON Schema
// all derive from these declarations.

// topFields are the top-level keys.
var topFields = []spec.Field{
	{Name: "pipeline", Type: spec.String, Required: true, Example: "ad_metrics",
		Doc: "The pipeline's name: lower-case letters, digits, `-` and `_`. A renamed pipeline starts from scratch, because its state is kept under the name."},
	{Name: "description", Type: spec.String, Doc: "What the pipeline is for."},
	{Name: "sources", Type: spec.Any, Required: true, Doc: "The sources, by name."},
	{Name: "operators", Type: spec.Any, Doc: "The operators, by name. Sources and operators share one namespace."},
	{Name: "sinks", Type: spec.Any, Required: true, Doc: "The sinks, by name. Sinks have their own namespace."},
	{Name: "zone", Type: spec.Zone, Example: "Europe/Berlin",
		Doc: "The default time zone for calendar windows (days, weeks, months, years), time functions and times in text. UTC if omitted."},
	{Name: "on_error", Type: spec.Mapping, Scalar: "action", Fields: policyFields,
		Doc: "The error policy of all components. By default, a failed row stops the pipeline unless a sink reads its error output."},
	{Name: "options", Type: spec.Mapping, Fields: optionFields, Doc: "Runtime settings."},
	{Name: "charts", Type: spec.Mappings, Fields: chartFields,
		Doc: "Up to twelve charts by name, for the pipeline's dashboard in the console. Each is a saved query of a topic sink, and cannot use environment variables. An edit touches no state, and shows once the pipeline restarts."},
	{Name: "tests", Type: spec.Any, Doc: "Examples of input and expected output, which `millrace test` runs: see [tests](../guide/testing.md)."},
}

// commonField is a key shared by all nodes of the given kinds.
type commonField struct {
	spec.Field
	kinds [3]bool // by Kind
}

var (
	everywhere  = [3]bool{Source: true, Operator: true, Sink: true}
	onSources   = [3]bool{Source: true}
	onSinks     = [3]bool{Sink: true}
	endsOfGraph = [3]bool{Source: true, Sink: true}
	downstream  = [3]bool{Operator: true, Sink: true}
)

var commonFields = []commonField{
	{spec.Field{Name: "from", Type: spec.Any, Required: true, Example: "clicks",
		Doc: "The input: a name, a side output such as `<name>.late`, a list to [merge](#merging-inputs), or `{left: a, right: b}` for a join. `sql` has none."}, downstream},
	{spec.Field{Name: "from", Type: spec.String, Example: "shop.orders",
		Doc: "Reads one table of a source with `tables`, through its connection: `<source>.<table>` or `<source>.<schema>.<table>`. Declare a `schema`, and any options as in `postgres: {toast: error}`."}, onSources},
	{spec.Field{Name: "format", Type: spec.Any, Example: "json",
		Doc: "The serialization format: a name, or a mapping from the name to its options."}, endsOfGraph},
	{spec.Field{Name: "schema", Type: spec.Schema, Example: "{ad: string, price: int64|null, at: timestamp(ms)}",
		Doc: "The columns and their [types](#types). `|null` makes a column nullable."}, onSources},
	{spec.Field{Name: "record", Type: spec.ExprMap, Example: `{shop: key, id: int(key), trace: headers.trace}`,
		Doc: "Extra columns computed from record metadata, as column name and expression. Each source lists the metadata it offers."}, onSources},
	{spec.Field{Name: "table", Type: spec.Mapping, Scalar: "key", Fields: tableFields, Example: "{key: id}",
		Doc: "Reads the source as a table: a row replaces its key's previous row, and a [tombstone](sources.md#topic) deletes it. A [file](#file) holds the whole table or, with `history`, its changes."}, onSources},
	{spec.Field{Name: "event_time", Type: spec.Mapping, Scalar: "field", Fields: eventTimeFields,
		Doc: "How rows get their event time and how the watermark advances."}, onSources},
	{spec.Field{Name: "key", Type: spec.Names, Example: "ad",
		Doc: "The columns that form the record key. Rows with the same key stay in order. `[]` states that the records have none."}, onSinks},
	{spec.Field{Name: "max_age", Type: spec.Duration, Min: "1ms", Example: "10m",
		Doc: "[Skips and counts](../guide/http.md#skip-old-alerts) the rows of a stream whose event time is older than this when they reach the sink, so that a replay alerts nobody."}, onSinks},
	{spec.Field{Name: "on_error", Type: spec.Mapping, Scalar: "action", Fields: policyFields,
		Doc: "What happens to a row that fails here."}, everywhere},
	{spec.Field{Name: "parallelism", Type: spec.Int, Min: "1", Max: "1024",
		Doc: "The number of tasks; one per core if omitted."}, [3]bool{Operator: true}},
	{spec.Field{Name: "was", Type: spec.String,
		Doc: "The component's previous name. The component takes over the state or positions stored under it."}, everywhere},
	{spec.Field{Name: "description", Type: spec.String, Doc: "What the component is for."}, everywhere},
}

// commonFor lists the common keys of a kind of node.
func commonFor(k Kind) []spec.Field {
	var fields []spec.Field
	for _, c := range commonFields {
		if c.kinds[k] {
			fields = append(fields, c.Field)
		}
	}
	return fields
}

// HasKey reports whether every node of this kind can have a key of that name, which a verb therefore cannot have.
func (k Kind) HasKey(name string) bool {
	return slices.ContainsFunc(commonFor(k), func(f spec.Field) bool { return f.Name == name })
}

var tableFields = []spec.Field{
	{Name: "key", Type: spec.Names, Required: true, Example: "id", Doc: "The primary key columns."},
	{Name: "history", Type: spec.Boolean, Example: "true",
		Doc: "For a [`join`](operators.md#join) with a stream: what the source holds at the pipeline's first start. `true`: the full history, so each change applies from its own time. `false`: a snapshot, which applies to all earlier times. By default, rows with an `event_time` are versions, and a key's first also applies to earlier times; other rows, and a database's, are a snapshot."},
	{Name: "expire", Type: spec.Duration, Default: never, Values: []string{never}, Min: "1ms", Example: "30d",
		Doc: "[Deletes a key](../guide/state.md#expiry) that has had no row for this long, in event time."},
}

// Keywords accepted in place of a duration.
const (
	never     = "never"
	unlimited = "unlimited"
	everyone  = "all"
)

var eventTimeFields = []spec.Field{
	{Name: "field", Type: spec.String, Example: "at", Doc: "The timestamp column that holds the event time. Beside `expr` or `arrival`, it names a new column, which the source adds."},
	{Name: "expr", Type: spec.Expr, Example: "at", Doc: "An expression over the source's columns whose value is a timestamp."},
	{Name: "arrival", Type: spec.Boolean, Default: "false",
		Doc: "Takes the time at which the pipeline reads a row: [processing time](../guide/pipelines.md#time-of-arrival). No row is late, so the settings below do not apply."},
	{Name: "out_of_order", Type: spec.Duration, Example: "5s",
		Doc: "How far a row can lag behind the newest row of the source. It makes results [final](../guide/pipelines.md#final-results), and a row that lags further may be late. " +
			"Without it, windows [correct themselves](../guide/pipelines.md#corrected-results)."},
	{Name: "idle", Type: spec.Duration, Default: "30s", Min: "1s", Values: []string{never},
		Doc: "How long a fully read partition must be silent before it stops holding windows open. For a [joined table](event-time.md#joined-tables) it has no default."},
	{Name: "on_silence", Type: spec.Enum, Values: []string{"advance", "wait"}, Default: "wait",
		Doc: "What happens while all partitions are [idle](event-time.md#idle-partitions). `wait` keeps results open. `advance` lets other sources or the clock close them, so delayed rows can be late."},
	{Name: "max_ahead", Type: spec.Duration, Example: "1h", Values: []string{unlimited},
		Doc: "Fails a row that is further [in the future](event-time.md#rows-from-the-future) than this. By default such a row counts, but closes no result. With `unlimited` it closes results too."},
}

var policyFields = []spec.Field{
	{Name: "action", Type: spec.Enum, Values: []string{"route", "drop", "fail"}, Required: true,
		Doc: "`route` sends the row to the component's error output, `drop` counts and discards it, as well as [late rows](event-time.md#late-rows), and `fail` stops the pipeline."},
	{Name: "max_rate", Type: spec.Float, Min: "0", Max: "1", Example: "0.01",
		Doc: "The fraction of a component's rows that may fail before the pipeline stops anyway. Applies once the component has seen 1000 rows. 0 means no limit."},
}

// These apply unless a file sets epoch_min or epoch_max. The first is that of Kafka Streams with exactly-once.
const (
	defaultCommitInterval     = 100 * time.Millisecond
	defaultEpochWithoutOutput = time.Second
)

// defaultCheckpointStateBytes applies unless a file sets checkpoint. State of 240 MiB then waits ten minutes.
const defaultCheckpointStateBytes = 4 << 20

var optionFields = []spec.Field{
	{Name: "workers", Type: spec.Int, Default: "1", Min: "1", Max: "1024", Values: []string{everyone},
		Doc: "How many processes share the work, at most one per state partition. Further processes stand by. You can change it at any time."},
	{Name: "state_partitions", Type: spec.Int, Default: "16", Min: "1", Max: "1024",
		Doc: "The number of partitions that keyed state is hashed into. It limits `workers`, and cannot change while the pipeline has state."},
	{Name: "epoch_min", Type: spec.Duration, Default: "1ms", Min: "1ms", Max: "1m",
		Doc: "The shortest time between [commits](commits.md). Unless you set it, steady commits are limited to ten a second, so state `1ms` for the lowest latency."},
	{Name: "epoch_max", Type: spec.Duration, Default: "200ms", Min: "5ms", Max: "1m",
		Doc: "The longest time between [commits](commits.md). Unless you set it, a pipeline without results or with a backlog can take longer."},
	{Name: "uncommitted_max_bytes", Type: spec.Size, Default: "64MiB", Min: "64KiB", Max: "4GiB",
		Doc: "The amount of uncommitted output that triggers a commit."},
	{Name: "checkpoint", Type: spec.Duration, Default: "10s", Min: "100ms", Max: "10m",
		Doc: "How often changed state is written to disk. Unless you set it, state of more than 4 MiB waits up to 10m."},
	{Name: "state_memory", Type: spec.Size, Min: "1MiB",
		Doc: "State beyond this size spills to disk. The default is a third of the machine's or container's memory, or 256MiB in an embedded pipeline."},
	{Name: "max_skew", Type: spec.Duration, Default: unlimited, Min: "1s", Values: []string{unlimited},
		Doc: "How far a source partition may run ahead of the slowest one in event time before it is paused. Without a limit, it is paused only when state grows."},
}
