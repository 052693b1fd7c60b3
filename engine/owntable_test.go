package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A running pipeline joined events with each user's first day. The rows of a new user met the table of the
// epoch before, matched nothing and vanished. Tests of one step missed it, since rows wait for the first load.

// TestRowFindsItselfInItsTable also covers a table whose join takes steps, and a lookup that takes them.
func TestRowFindsItselfInItsTable(t *testing.T) {
	t.Parallel()
	const file = `pipeline: p
sources:
  s: {topic: in, schema: {key: string, value: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  latest: {from: s, table: value}
  pairs: {from: {left: latest, right: latest}, join: {on: key, prefix: other_}}
  counts: {from: %s, aggregate: {by: [key, value], compute: {n: count()}}}
  joined: {from: {left: s, right: counts}, join: {lookup: true, %s}}
  windows: {from: joined, aggregate: {window: {tumbling: 20s}, compute: {rows: count(), total: sum(value)}}}
  short: {from: windows, map: {rows: rows, total: total}}
sinks:
  out: {from: short, topic: out}
`
	for name, c := range map[string]struct {
		table, join string
		steps       bool
	}{
		"one aggregate":       {"s", "on: [key, value]", false},
		"steps in the table":  {"pairs", "on: [key, value]", true},
		"steps in the lookup": {"s", "on: key, prefix: own_, where: value == own_value", true},
	} {
		for run := range 6 {
			g, err := dsl.Parse("p.yaml", fmt.Appendf(nil, file, c.table, c.join), dsl.Catalog{})
			noError(t, err)
			if c.steps {
				g.Options.StateMemory, g.Options.StatePartitions = 0, 3
			}
			out, crash := &collector{}, Crash(run%4)
			trial, err := OpenTrial(t.Context(), TrialOptions{Graph: g, Seed: uint64(run), Sink: func(*dsl.Node) connectors.AfterCommitSink { return out }})
			noError(t, err)
			for from := 0; from < 60; from += 20 {
				noError(t, trial.Rows("s", memBatch(memRows(from, from+20)...)))
				trial.Advance("s", int64(from+20)*1_000_000)
				noError(t, trial.Epoch(t.Context(), crash))
			}
			noError(t, trial.Close())
			if got, want := out.sorted(), []string{"20 190", "20 590", "20 990"}; !slices.Equal(got, want) {
				t.Errorf("%s, seed %d, crash %d: got %q, want %q", name, run, crash, got, want)
			}
		}
	}
}

// nestedLookups finds each row in a table three shuffles away, and then in a table of those results.
const nestedLookups = `pipeline: p
options: {workers: 3, state_partitions: 6, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s}}}
operators:
  a: {from: s, aggregate: {by: {k1: k + 1}, compute: {n: count()}}}
  b: {from: a, aggregate: {by: {k2: k1 + 1}, compute: {n: sum(n)}}}
  c: {from: b, aggregate: {by: {k: k2 - 2}, compute: {n: sum(n)}}}
  first: {from: {left: s, right: c}, join: {on: k, lookup: true}}
  passed: {from: first, filter: n > 0}
  found: {from: passed, aggregate: {by: {next: k + 1}, compute: {m: count()}}}
  moved: {from: s, set: {next: k + 1}}
  second: {from: {left: moved, right: found}, join: {on: next, lookup: true}}
  windows: {from: second, aggregate: {window: {tumbling: 10s}, compute: {keys: count_distinct(k), rows: count()}}}
  short: {from: windows, map: {keys: keys, rows: rows}}
sinks:
  o: {from: short, topic: out}
`

// nestedLookupRows is nestedLookups without the window.
var nestedLookupRows = strings.Replace(nestedLookups, "from: windows, map: {keys: keys, rows: rows}", "from: second, map: {k: k, m: m}", 1)

func TestRowFindsItselfAmongShards(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.spread(nestedLookups, 0)
		const keys = 12
		var want []string
		for window := range 4 {
			for k := range keys {
				s.event(window*keys+k, 10*window, int32(k%eventPartitions))
			}
			testwait.Until(t, "the last window", func() bool { return len(s.results()) >= window })
			s.expectNow(want...)
			want = append(want, fmt.Sprintf(`{"keys":%d,"rows":%d}`, keys, keys))
		}
	})
}

// aborting fails as often as left says.
type aborting struct {
	operators.Operator
	left *atomic.Int32
}

func (a aborting) Process(input int, b *columnar.Batch, out operators.Output) error {
	if a.left.Add(-1) >= 0 {
		return errors.New("not yet")
	}
	return a.Operator.Process(input, b, out)
}

// After each abort the row waits anew in the first lookup, and so must its copy in the second, in whichever shard.
func TestLookupsCountAgainAfterARestart(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		var aborts atomic.Int32
		s.tune = func(o *Options) {
			passed := o.Graph.Nodes[slices.IndexFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return n.Name == "passed" })]
			healthy := passed.Op.New
			passed.Op.New = func() (operators.Operator, error) {
				op, err := healthy()
				return aborting{op, &aborts}, err
			}
		}
		s.spread(strings.Replace(nestedLookupRows, "on: next", "on: next, keep: left", 1), 0)
		var want []string
		for k := range 4 {
			aborts.Store(2)
			s.event(k, 0, 1)
			testwait.Until(t, "the row", func() bool { return len(s.results()) > k })
			want = append(want, fmt.Sprintf(`{"k":%d,"m":1}`, k))
			s.expectNow(want...)
		}
	})
}

func TestACutWaitsForTheRowsOfALookup(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(nestedLookupRows, 0)
		s.event(1, 0, 1)
		testwait.Until(t, "the first row", func() bool { return len(s.results()) > 0 })
		s.stopAfterRead(workers, func() { s.event(2, 0, 1) })
		s.expectNow(`{"k":1,"m":1}`, `{"k":2,"m":1}`)
	})
}

func TestRowsWaitForTheStepsOfOtherShards(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.tune = func(o *Options) { o.Graph.Options.StateMemory = 0 }
		s.spread(`pipeline: p
options: {workers: 3, state_partitions: 3, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64}}}
operators:
  latest: {from: s, table: k}
  pairs: {from: {left: latest, right: latest}, join: {on: [], prefix: other_}}
  counts: {from: pairs, aggregate: {by: [k], compute: {n: count()}}}
  joined: {from: {left: s, right: counts}, join: {on: k, lookup: true, keep: left}}
  found: {from: joined, map: {found: '(n ?? 0) > 0'}}
sinks: {o: {from: found, topic: out}}
`, 0)
		const keys = 8
		for round := 1; round <= 2; round++ {
			for k := range keys {
				s.event(round*keys+k, 0, int32(k%eventPartitions))
			}
			testwait.Until(t, "the rows", func() bool { return len(s.results()) >= round*keys })
			s.expectNow(slices.Repeat([]string{`{"found":true}`}, round*keys)...)
		}
	})
}
