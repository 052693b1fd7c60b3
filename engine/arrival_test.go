package engine

import (
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/log/client"
)

// stampingRun runs pipelines on the topic "in", whose rows get a column for their time of arrival.
type stampingRun struct{ rebuiltRun }

func newStampingRun(t *testing.T) *stampingRun {
	r := &stampingRun{rebuiltRun{t: t, rng: rand.New(rand.NewPCG(1, 0)), cluster: newCluster(t), dir: t.TempDir()}}
	topics := []client.TopicSpec{{Name: "in", Partitions: 3}, {Name: "p_out", Partitions: 1}}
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
sources: {rows: {topic: {name: p_out, end: latest}, schema: {seen: timestamp}, event_time: seen}}
operators: {counted: {from: rows, aggregate: {window: {tumbling: 1us}, compute: {n: count()}}}}
sinks: {out: {from: counted, topic: counted}}`)
	stats := r.startUntil(t.Context(), reader, nil, func() bool { return false })
	if stats.Nodes[0].In != r.written || stats.Late > 0 {
		t.Errorf("the reader got %d of %d rows, and %d are late", stats.Nodes[0].In, r.written, stats.Late)
	}
}

// A replay would give the column other values, so it must not happen unnoticed.
func TestArrivalColumnRefusesReplays(t *testing.T) {
	t.Parallel()
	const (
		cause  = "nothing records when the rows of source rows arrived"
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
