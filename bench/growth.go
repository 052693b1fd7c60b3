package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/events"
)

// This scenario looks for cost cliffs. It runs every stateful verb over inputs that differ tenfold
// in one respect. A row should cost at most twice as much in the larger one.

// shape describes an input.
type shape struct {
	events.Readings
	// tenths is the number of rows, in tenths of the largest input's.
	tenths int
}

func shapeOf(tenths, keys, perSecond int) shape {
	return shape{events.Readings{Keys: keys, PerSecond: perSecond}, tenths}
}

// dimensions are the ways in which an input grows.
var dimensions = [...]struct {
	name         string
	small, large shape
}{
	{"rows", shapeOf(1, 10, 1000), shapeOf(10, 10, 1000)},
	{"keys", shapeOf(1, 10_000, 2000), shapeOf(10, 100_000, 20_000)},
	{"rows per key", shapeOf(1, 2, 1000), shapeOf(10, 2, 10_000)},
	{"time between rows", shapeOf(1, 1000, 10), shapeOf(1, 1000, 1)},
}

const growthYAML = `
pipeline: %[1]s
options: {state_memory: 4GiB}
sources:
  in: {topic: %[2]s, ` + readingsYAML + `}
SOURCES
operators:
OPERATORS
sinks:
  out: {from: o, topic: %[3]s, format: json}
`

const readingsYAML = `format: json, schema: {id: int64, key: string, value: int64, at: timestamp(us)},
    event_time: {field: at, out_of_order: 0s, idle: never, max_ahead: unlimited}`

// growingVerb is a pipeline of a source, in, and operators that end in o. If it joins a source
// named again, that reads the same events with the given settings.
type growingVerb struct{ name, operators, again string }

func verbOf(name, verb string) growingVerb {
	return growingVerb{name: name, operators: "  o: {from: in, " + verb + "}"}
}

func aggregateOf(name, settings, compute string) growingVerb {
	return verbOf(name, "aggregate: {by: [key], "+settings+"compute: {x: '"+compute+"'}}")
}

const (
	tumbling = "window: {tumbling: 10s, lateness: 0s}, "
	hopping  = "window: {hopping: {size: 10s, slide: 2s}, lateness: 0s}, "
	session  = "window: {session: 2s, lateness: 0s}, "
	trailing = "window: {last: 10s, lateness: 0s}, "
	byID     = "  rows: {from: in, table: {key: id}}\n"
)

var growingVerbs = []growingVerb{
	aggregateOf("tumbling, sum", tumbling, "sum(value)"),
	aggregateOf("tumbling, count_distinct", tumbling, "count_distinct(value)"),
	aggregateOf("tumbling, p95", tumbling, "p95(value)"),
	aggregateOf("tumbling, collect", tumbling, "collect(value)"),
	aggregateOf("tumbling, on_change", tumbling+"emit: on_change, ", "sum(value)"),
	aggregateOf("hopping, sum", hopping, "sum(value)"),
	aggregateOf("hopping, count_distinct", hopping, "count_distinct(value)"),
	aggregateOf("session, sum", session, "sum(value)"),
	aggregateOf("session, count_distinct", session, "count_distinct(value)"),
	aggregateOf("trailing, sum", trailing, "sum(value)"),
	aggregateOf("trailing, count_distinct", trailing, "count_distinct(value)"),
	aggregateOf("trailing, approx_count_distinct", trailing, "approx_count_distinct(value)"),
	aggregateOf("trailing, p95", trailing, "p95(value)"),
	aggregateOf("last_rows, max", "window: {last_rows: 100, lateness: 0s}, ", "max(value)"),
	aggregateOf("no window, count_distinct", "", "count_distinct(value)"),
	{name: "of a table, max", operators: byID + "  o: {from: rows, aggregate: {by: [key], compute: {x: max(value)}}}"},
	verbOf("dedup", "dedup: {by: [key], within: 10s, lateness: 0s}"),
	verbOf("dedup, on_arrival", "dedup: {by: [value], within: 10s, emit: on_arrival}"),
	verbOf("top 3", "top: {rows: 3, by: [key], "+tumbling+"order: value desc}"),
	verbOf("top 3000, latest", "top: {rows: 3000, by: [key], "+tumbling+"order: id desc}"),
	verbOf("top 10, no window", "top: {rows: 10, by: [key], order: value desc}"),
	{name: "top 10 of a table", operators: byID + "  o: {from: rows, top: {rows: 10, by: [key], order: value desc}}"},
	verbOf("table", "table: {key: key}"),
	{"join, interval", "  o: {from: {left: in, right: again}, join: {on: key, within: 20us, prefix: r_, lateness: 0s}}", " "},
	{"join, temporal", "  o: {from: {left: in, right: again}, join: {on: key, prefix: r_, lateness: 30s}}", ", table: {key: key, history: true}"},
	{"join, two tables", byID + "  o: {from: {left: rows, right: again}, join: {on: key, prefix: r_}}", ", table: {key: key}"},
}

func (v growingVerb) yaml() string {
	sources := ""
	if v.again != "" {
		sources = "  again: {topic: again-%[2]s, " + readingsYAML + v.again + "}"
	}
	return strings.NewReplacer("SOURCES", sources, "OPERATORS", v.operators).Replace(growthYAML)
}

// growth is a line of the table: a verb's processor time per row, in the small and the large input
// of each dimension.
type growth struct {
	Verb string                      `json:"verb"`
	Ns   [len(dimensions)][2]float64 `json:"cpu_ns_per_row"`
}

// growthTable measures the verbs that -load selects.
func growthTable(ctx context.Context, b *fixture) error {
	for _, v := range growingVerbs {
		if !strings.HasPrefix(v.name, b.load) {
			continue
		}
		line, err := v.measure(ctx, b)
		if err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
		b.report.Growth = append(b.report.Growth, line)
	}
	return nil
}

func (v growingVerb) measure(ctx context.Context, b *fixture) (growth, error) {
	line := growth{Verb: v.name}
	// What it costs to start and stop would hide growth, so it is taken off. The least of several
	// counts: a disturbed one can exceed a whole run over the small input.
	fixed := time.Duration(math.MaxInt64)
	for range 3 {
		cpu, err := v.cost(ctx, b, dimensions[0].small, partitions)
		if err != nil {
			return line, err
		}
		fixed = min(fixed, cpu)
	}
	for d, dim := range dimensions {
		for i, s := range []shape{dim.small, dim.large} {
			n := min(b.rows, 1_000_000) / 10 * s.tenths
			cpu, err := v.cost(ctx, b, s, n)
			if err != nil {
				return line, fmt.Errorf("%d rows of %d keys at %d/s: %w", n, s.Keys, s.PerSecond, err)
			}
			line.Ns[d][i] = float64(max(cpu-fixed, 1)) / float64(n)
		}
	}
	return line, nil
}

// side writes n rows and returns the side that runs the verb over them.
func (v growingVerb) side(ctx context.Context, b *fixture, s shape, n int) (side, error) {
	name := fmt.Sprintf("readings-%d-%d", s.Keys, s.PerSecond)
	input, err := b.input(ctx, stream{name, s.Append}, n)
	if err != nil {
		return side{}, err
	}
	c := comparison{yaml: v.yaml()}
	if v.again != "" {
		c.moreRows = n
		if _, err := b.input(ctx, stream{"again-" + name, s.Append}, n); err != nil {
			return side{}, err
		}
	}
	run := b.writing(ctx, input, n, func(out string) error { return b.millrace(ctx, c, input, out, n, exactlyOnce) },
		func(out string) error { return b.client.DeleteTopics(ctx, out) })
	run.profile = true
	return run, nil
}

// cost returns the median processor time of the verb over n rows.
func (v growingVerb) cost(ctx context.Context, b *fixture, s shape, n int) (time.Duration, error) {
	run, err := v.side(ctx, b, s, n)
	if err != nil {
		return 0, err
	}
	defer func(name string) { b.scenario = name }(b.scenario)
	b.scenario = run.name // names the profiles
	var cpu []float64
	for try := range b.pairs {
		got, err := b.sample(run, try+1)
		if err != nil {
			return 0, err
		}
		cpu = append(cpu, float64(got.cpu))
	}
	return time.Duration(median(cpu)), nil
}

func printGrowth(w io.Writer, lines []growth) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%-32s", "cpu ns per row at 1 and 10 times")
	for _, d := range dimensions {
		fmt.Fprintf(w, " %20s ", d.name)
	}
	fmt.Fprintln(w)
	for _, l := range lines {
		fmt.Fprintf(w, "%-32s", l.Verb)
		for _, ns := range l.Ns {
			cliff := " "
			if ns[1] > 2*ns[0] {
				cliff = "!"
			}
			fmt.Fprintf(w, " %7.0f %6.0f x%4.1f%s", ns[0], ns[1], ns[1]/ns[0], cliff)
		}
		fmt.Fprintln(w)
	}
}
