package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/engine"
)

var scenarios = slices.Concat(tidyScenarios, workScenarios(), formatScenarios, workerScenarios, chainScenarios, otherScenarios)

var tidyScenarios = []scenario{
	{"filter_map", comparison{yaml: filterMapYAML, naive: naiveFilterMap}.run},
	{"window_100", windows("category", 10, 1).run},
	{"window_10k", windows("auction", 10, 1).run},
	// A window of 100 s has a million events and 630 000 keys; the naive program
	// needs as many events to close one.
	{"window_1m", windows("bidder", 100, 5).run},
	// Few keys, so that the extra results of hopping windows do not dominate.
	{"hopping", kinds{"category", [][2]string{
		{"5 panes", "hopping: {size: 10s, slide: 2s}"},
		{"50 panes", "hopping: {size: 100s, slide: 2s}"},
		{"tumbling", "tumbling: 10s"},
	}}.run},
	{"hopping_10k", kinds{"auction", [][2]string{{"5 panes", "hopping: {size: 10s, slide: 2s}"}, {"tumbling", "tumbling: 10s"}}}.run},
	// Sessions have about as many results as the tumbling windows.
	{"sessions", kinds{"auction", [][2]string{{"sessions", "session: 2s"}, {"tumbling", "tumbling: 10s"}}}.run},
	{"dedup", ordered{"dedup", dedupOperators}.run},
	{"top", ordered{"top", topOperators}.run},
	{"join", ordered{"join", joinOperators}.run},
	{"join_table", lookup},
}

var otherScenarios = []scenario{
	{"growth", growthTable},
	{"state_level", stateLevels},
	// The cheapest pipelines, in which watching has its largest share.
	{"watch_filter", watching{comparison{yaml: filterMapYAML}, "bids~dear"}.run},
	{"watch_window", watching{windows("category", 1, 1), "bids~totals"}.run},
	{"produce", produce},
	{"fetch", fetch},
	{"latency", latencies},
	{"due", dueResults},
	{"due_chain", chainDue},
	{"trickle", trickles},
	{"sync", syncRounds},
	{"idle", idle},
	{"folder_idle", idleFolder},
	{"discovery", discovery},
	{"lint_folder", lintFolder},
	{"pattern", patternCost},
	{"many_files", manyFiles},
	{"restart", restarts},
	{"partitions", manyPartitions},
	{"rewind", rewindPartitions},
	{"node", nodeLoads},
	{"peer_log", peerLog},
	{"peer_latency", peerLatency},
	{"cluster_log", clusterLog},
	{"cluster_failover", clusterFailOver},
}

const source = `
sources:
  bids:
    topic: %s
    format: json
    schema:
      category: int64
      auction: int64
      bidder: int64
      price: int64
      channel: string
      url: string
      dateTime: timestamp(ms)
      extra: string
      hot: bool
    event_time: {field: dateTime, out_of_order: 1s, idle: never}
`

const filterMapYAML = `
pipeline: %s` + source + `
operators:
  dear:
    from: bids
    filter: price * 0.908 > 10000 and channel == "apple"
  eur:
    from: dear
    map: {auction: auction, channel: channel, euro: price * 0.908}
sinks:
  out: {from: eur, topic: %s, format: json}
`

const windowYAML = `
pipeline: %%s` + "%s" + `
operators:
  totals:
    from: bids
    aggregate:
      by: [%s]
      window: {%s, lateness: 0s}
      compute: {bids: count(), total: sum(price)}
      emit: on_close
sinks:
  out: {from: totals, topic: %%s, format: json}
`

// comparison is a pipeline and a naive program that do the same.
type comparison struct {
	yaml  string // format string with arguments pipeline, input, output
	naive naiveProgram
	// scale multiplies the naive program's events.
	scale int
	// drain is how long the pipeline keeps running after the last event, to flush buffered rows.
	drain time.Duration
	// pending, if not nil, is polled during the run, which continues while it returns true.
	pending func(engine.Stats) bool
	// ended, if not nil, gets the statistics after the run.
	ended func(engine.Stats)
	// moreRows is how many rows the pipeline reads besides the events.
	moreRows int
	// allowsLate accepts a run with late rows.
	allowsLate bool
	// table says that the output is a table, of which only the last row of each key is determined.
	table bool
	// watch, if not "", is the query of a console event stream that is read during the run.
	watch string
}

// windows counts and sums per key in tumbling windows.
func windows(key string, seconds, scale int) comparison {
	return comparison{
		yaml:  fmt.Sprintf(windowYAML, source, key, fmt.Sprintf("tumbling: %ds", seconds)),
		naive: naiveWindows(key, int64(seconds)*1000),
		scale: scale,
	}
}

// kinds compares window kinds over the same rows and keys. Each entry is a name and a `window`
// setting; the last is the baseline.
type kinds struct {
	key     string
	windows [][2]string
}

func (k kinds) run(ctx context.Context, b *fixture) error {
	var all []contender
	for _, w := range k.windows {
		all = append(all, contender{w[0], comparison{yaml: fmt.Sprintf(windowYAML, source, k.key, w[1])}, &outputChecker{b: b}})
	}
	return b.compareOnBids(ctx, all...)
}

// contender is a named pipeline. Those that share a checker must write the same rows.
type contender struct {
	name string
	comparison
	same *outputChecker
}

// compareOnBids runs pipelines over the bids, exactly once. The first is the subject, and the last the baseline.
func (b *fixture) compareOnBids(ctx context.Context, all ...contender) error {
	input, err := b.input(ctx, bids, b.rows)
	if err != nil {
		return err
	}
	var sides []side
	for i, c := range all {
		sides = append(sides, c.millrace(ctx, b, c.name, input, b.rows, exactlyOnce, c.same))
		sides[i].profile = i == 0 // only one side can be profiled
	}
	return b.compare(sides...)
}

// run compares exactly-once, at-least-once and the naive program.
func (c comparison) run(ctx context.Context, b *fixture) error {
	n := b.naiveRows * max(c.scale, 1)
	rows := max(b.rows, n)
	large, err := b.input(ctx, bids, rows)
	if err != nil {
		return err
	}
	same := &outputChecker{b: b}
	subject := c.millrace(ctx, b, "millrace", large, rows, exactlyOnce, same)
	if b.twin != nil {
		return b.compare(subject)
	}
	small, err := b.input(ctx, bids, n)
	if err != nil {
		return err
	}
	if err := c.sameOutput(ctx, b, small, n); err != nil {
		return err
	}
	return b.compare(
		subject,
		c.millrace(ctx, b, "millrace, at least once", large, rows, atLeastOnce, same),
		c.plain(ctx, b, small, n),
	)
}

// millrace returns a side that runs the pipeline from input to a new topic.
func (c comparison) millrace(ctx context.Context, b *fixture, name, input string, n int, g guarantee, same *outputChecker) side {
	s := b.writing(ctx, name, n, func(out string) error { return b.millrace(ctx, c, input, out, n, g) },
		func(out string) error { return same.check(ctx, out) })
	s.profile = g == exactlyOnce
	return s
}

// plain returns the side that runs the naive program from input to a new topic.
func (c comparison) plain(ctx context.Context, b *fixture, input string, n int) side {
	return b.writing(ctx, "naive", n, func(out string) error { return runNaive(ctx, b, input, out, n, c.naive) },
		func(out string) error { return b.client.DeleteTopics(ctx, out) })
}

// writing returns a side that creates a topic and writes to it. check gets the topic afterwards.
func (b *fixture) writing(ctx context.Context, name string, events int, write, check func(topic string) error) side {
	var out string
	return side{
		name: name, events: events,
		run: func() (err error) {
			if out, err = b.output(ctx); err != nil {
				return err
			}
			return write(out)
		},
		check: func() error { return check(out) },
	}
}
