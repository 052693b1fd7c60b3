package engine

import (
	"encoding/json"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
)

// stampingRun runs pipelines on the topic "in", whose rows get a column for their time of arrival.
type stampingRun struct{ rebuiltRun }

func newStampingRun(t *testing.T) *stampingRun {
	r := &stampingRun{rebuiltRun{t: t, rng: rand.New(rand.NewPCG(1, 0)), cluster: newCluster(t), dir: t.TempDir()}}
	topics := []client.TopicSpec{{Name: "in", Partitions: 3}, {Name: "p_out", Partitions: 1}, {Name: "counts", Partitions: 1}}
	noError(t, client.New(r.cluster, client.Options{}).EnsureTopics(t.Context(), topics...))
	return r
}

func (r *stampingRun) parse(text string) *dsl.Graph {
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{})
	noError(r.t, err)
	return g
}

// stamping returns pipeline p. source has further keys of its source, and rest its operators and sinks.
func (r *stampingRun) stamping(source, rest string) *dsl.Graph {
	return r.parse(`
pipeline: p
options: {epoch_max: 20ms, state_partitions: 2}
sources: {rows: {topic: {name: in, batch_rows: 7}, schema: {key: string}, event_time: {arrival: true, field: seen}, ` + source + `}}
` + rest)
}

// feed writes more rows, and runs g until it has committed them.
func (r *stampingRun) feed(g *dsl.Graph) {
	r.write(3)
	r.startUntil(r.t.Context(), g, nil, func() bool { return r.committed("p") >= r.written })
}

func (r *stampingRun) options(g *dsl.Graph, policy StatePolicy) Options {
	return Options{Graph: g, Cluster: r.cluster, StateDir: r.dir + "/p", State: &policy, Logger: slog.New(slog.DiscardHandler)}
}

// No column held the time of arrival. The writer's partitions mix in the topic, so its times are not in order there.
func TestArrivalColumnInAChain(t *testing.T) {
	t.Parallel()
	r := newStampingRun(t)
	writer := r.stamping("", "sinks: {out: {from: rows, topic: p_out}}")
	r.feed(writer)
	r.feed(writer)
	var stamps []time.Time
	eachRecord(t, r.cluster, "p_out", true, func(_, value string, _ bool) {
		var row struct{ Seen time.Time }
		noError(t, json.Unmarshal([]byte(value), &row))
		stamps = append(stamps, row.Seen)
	})
	if int64(len(stamps)) != r.written || slices.ContainsFunc(stamps, time.Time.IsZero) {
		t.Fatalf("%d of %d rows are written, or some lack their time", len(stamps), r.written)
	}
	reader := r.parse(`
pipeline: reader
sources: {rows: {topic: {name: p_out, end: latest}, schema: {seen: timestamp}, event_time: {field: seen, out_of_order: 0s}}}
operators: {counted: {from: rows, aggregate: {window: {tumbling: 1us}, compute: {n: count()}}}}
sinks: {out: {from: counted, topic: counted}}`)
	stats := r.startUntil(t.Context(), reader, nil, func() bool { return false })
	if stats.Nodes[0].In != r.written || stats.Late > 0 {
		t.Errorf("the reader got %d of %d rows, and %d are late", stats.Nodes[0].In, r.written, stats.Late)
	}
}

// values returns the values in a topic, from a record on, in sorted order.
func (r *stampingRun) values(topic string, from int) (all []string) {
	eachRecord(r.t, r.cluster, topic, true, func(_, value string, _ bool) { all = append(all, value) })
	return slices.Sorted(slices.Values(all[from:]))
}

// counted runs g until the windows in the topic "counts", from a record on, have counted all rows.
func (r *stampingRun) counted(g *dsl.Graph, from int) {
	r.startUntil(r.t.Context(), g, nil, func() bool {
		var sum int64
		for _, value := range r.values("counts", from) {
			var window struct{ N int64 }
			noError(r.t, json.Unmarshal([]byte(value), &window))
			sum += window.N
		}
		return sum >= r.written
	})
}

const stampsAndWindows = `
operators: {windows: {from: rows, aggregate: {by: key, window: {tumbling: 2ms}, compute: {n: count(), first: min(seen)}}}}
sinks: {out: {from: rows, topic: p_out}, counts: {from: windows, topic: counts}}`

// A rewind was refused, or gave each row the time at which it was read again.
func TestARewindRepeatsTheTimeOfArrival(t *testing.T) {
	t.Parallel()
	r := newStampingRun(t)
	g := r.stamping("", stampsAndWindows)
	r.feed(g)
	r.feed(g)
	r.counted(g, 0)
	rows, windows := r.values("p_out", 0), r.values("counts", 0)

	for range 2 {
		rowsBefore, windowsBefore := len(r.values("p_out", 0)), len(r.values("counts", 0))
		noError(t, Rewind(t.Context(), r.options(g, StatePolicy{}), time.Time{}, PauseInfo{}))
		r.startUntil(t.Context(), g, nil, func() bool { return r.committed("p") > 0 }) // the next run continues where this one stops
		r.counted(g, windowsBefore)
		if again := r.values("p_out", rowsBefore); !slices.Equal(again, rows) {
			t.Fatalf("after the rewind there are %d rows for %d, or their times differ", len(again), len(rows))
		}
		if again := r.values("counts", windowsBefore); !slices.Equal(again, windows) {
			t.Fatalf("after the rewind there are %d windows for %d, or they differ", len(again), len(windows))
		}
	}

	began, before := time.Now(), len(r.values("p_out", 0))
	r.feed(g)
	for _, value := range r.values("p_out", before) {
		var row struct{ Seen time.Time }
		noError(t, json.Unmarshal([]byte(value), &row))
		if row.Seen.Before(began.Truncate(time.Microsecond)) {
			t.Fatalf("a new row has a time from before it was written: %s", value)
		}
	}
}

func TestARebuildRepeatsTheTimeOfArrival(t *testing.T) {
	t.Parallel()
	const totals = `
operators: {it: {from: rows, aggregate: {by: BY, compute: {n: count()}}}}
sinks: {out: {from: rows, topic: p_out}, totals: {from: it, topic: totals}}`
	r := newStampingRun(t)
	r.feed(r.stamping("", strings.Replace(totals, "BY", "key", 1)))
	edited := r.stamping("", strings.Replace(totals, "BY", "seen", 1))
	r.write(3)
	r.startUntil(t.Context(), edited, []string{"it"}, func() bool { return r.committed("p") >= r.written })

	type row struct {
		Seen string
		N    int
	}
	want, got := map[string]int{}, map[string]int{}
	for _, value := range r.values("p_out", 0) {
		var stamped row
		noError(t, json.Unmarshal([]byte(value), &stamped))
		want[stamped.Seen]++
	}
	eachRecord(t, r.cluster, "totals", true, func(_, value string, _ bool) {
		var total row
		if json.Unmarshal([]byte(value), &total) == nil && total.Seen != "" {
			got[total.Seen] = total.N
		}
	})
	if !maps.Equal(got, want) {
		t.Errorf("the rebuilt totals have %d times, and the stamped rows %d, or their counts differ", len(got), len(want))
	}
}

// Without the recorded times a replay would give the column other values, so it must not happen unnoticed.
func TestArrivalColumnRefusesReplays(t *testing.T) {
	t.Parallel()
	const (
		cause  = "topic p.pipeline-arrivals does not record when some rows of source rows arrived"
		copied = "sinks: {out: {from: rows, topic: p_out}}"
		totals = "operators: {it: {from: rows, aggregate: {by: key, compute: {n: 'CALL'}}}}\nsinks: {out: {from: it, topic: totals}}"
	)
	for name, test := range map[string]struct {
		source, rest string
		refused      bool
		consentHelps bool
	}{
		"stamped rows":              {rest: copied, refused: true, consentHelps: true},
		"a stamped table":           {source: "table: key", rest: "sinks: {out: {from: rows, topic: table}}", refused: true, consentHelps: true},
		"totals of the column":      {rest: strings.Replace(totals, "CALL", "max(seen)", 1), refused: true},
		"totals without the column": {rest: strings.Replace(totals, "CALL", "count()", 1)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newStampingRun(t)
			g := r.stamping(test.source, test.rest)
			r.feed(g)
			arrivals := client.TopicPartition{Topic: "p.pipeline-arrivals"}
			noError(t, client.New(r.cluster, client.Options{}).DeleteRecords(t.Context(), arrivals, 1))
			if edited := strings.Replace(test.rest, "by: key", "by: {key: upper(key)}", 1); edited != test.rest {
				states, err := PlanState(t.Context(), r.options(r.stamping("", edited), StatePolicy{Rebuild: []string{"all"}}))
				noError(t, err)
				text, err := json.Marshal(states)
				noError(t, err)
				if strings.Contains(string(text), cause) != test.refused {
					t.Errorf("the plan of a rebuild is %s", text)
				}
			}
			err := Rewind(t.Context(), r.options(g, StatePolicy{}), time.Time{}, PauseInfo{})
			if (err != nil) != test.refused || err != nil && !strings.Contains(err.Error(), cause) {
				t.Fatalf("a rewind gives %v", err)
			}
			if !test.refused {
				return
			}
			err = Rewind(t.Context(), r.options(g, StatePolicy{AcceptGap: true}), time.Time{}, PauseInfo{})
			if (err == nil) != test.consentHelps {
				t.Errorf("a rewind with consent gives %v", err)
			}
		})
	}
}

// The records that a writer repeats are new to its reader, whose rows silently got other times.
func TestAChainRewindNeedsConsentToStampAgain(t *testing.T) {
	reader := chainedFile("stamp", "priced: {topic: ~-priced, schema: {id: int64}, event_time: {arrival: true, field: seen}}",
		"out: {from: priced, filter: id > 0}", "out: {from: out, topic: ~-passed}")
	inChain(t, 1, []string{statelessPrice, reader}, func(c *chainSite) {
		c.sell(2)
		_ = c.refusal(time.Time{}, "the rows of source priced are written again as new records", "--accept-gap")
		c.rewindWithGap(time.Time{})
	})
}
