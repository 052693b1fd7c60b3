package engine

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
)

// TestLocalHoursTakeOver: earlier releases ran a window that names a zone on UTC's grid, with the state
// of one that names none. Its open windows must finish there, also after further restarts.
func TestLocalHoursTakeOver(t *testing.T) {
	t.Parallel()
	const hour, newYear = 3_600_000, 1_767_225_600_000
	for zone, ends := range map[string][]float64{"Asia/Kolkata": {6, 14, 16.5, 24.5, 32.5}, "America/New_York": {6, 14, 19, 27, 35}} {
		r := rebuiltRun{t: t, rng: rand.New(rand.NewPCG(1, 0)), cluster: newCluster(t), dir: t.TempDir()}
		c := client.New(r.cluster, client.Options{})
		noError(t, c.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "p_out", Partitions: 1, Configs: noRetention}))
		window := "  last: {from: some, aggregate: {window: {tumbling: 8h, offset: 6h%s}, compute: {n: count()}}}"
		for run, until := range []int64{18, 22, 31, 74} { // a row in the middle of every half hour
			p := c.NewProducer(client.ProducerOptions{})
			for ; r.written < until; r.written++ {
				noError(t, p.Append("in", 0, 0, nil, fmt.Appendf(nil, `{"key":"a","value":1,"at":%d}`, newYear+r.written*hour/2+hour/4)))
			}
			noError(t, p.Flush(t.Context()))
			noError(t, p.Close())
			r.run("p", fmt.Sprintf(window, map[bool]string{true: ", zone: " + zone}[run > 0]), nil, r.written)
		}
		var want []string
		at := func(hours float64) string {
			return time.UnixMilli(newYear + int64(hours*hour)).UTC().Format(time.RFC3339)
		}
		start := -2.0
		for _, end := range ends {
			want, start = append(want, fmt.Sprint(at(start), " ", at(end), " ", 2*(end-max(start, 0)))), end
		}
		var got []string
		for _, w := range readCounts(t, r.cluster) {
			got = append(got, fmt.Sprint(w.Start.Format(time.RFC3339), " ", w.End.Format(time.RFC3339), " ", w.N))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s: windows\n%s\nwant\n%s", zone, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

type countedWindow struct {
	Start time.Time `json:"window_start"`
	End   time.Time `json:"window_end"`
	N     int64
}

func readCounts(t *testing.T, cluster client.Cluster) (all []countedWindow) {
	eachRecord(t, cluster, "p_out", true, func(_, value string, _ bool) {
		all = append(all, countedWindow{})
		noError(t, json.Unmarshal([]byte(value), &all[len(all)-1]))
	})
	return all
}

// TestArrivalTime: windows close on a quiet topic and count each row once, and cannot be rebuilt.
func TestArrivalTime(t *testing.T) {
	t.Parallel()
	r := rebuiltRun{t: t, rng: rand.New(rand.NewPCG(1, 0)), cluster: newCluster(t), dir: t.TempDir()}
	noError(t, client.New(r.cluster, client.Options{}).EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 3}, client.TopicSpec{Name: "p_out", Partitions: 1, Configs: noRetention}))
	graph := func(window string) *dsl.Graph {
		g, err := dsl.Parse("test.yaml", fmt.Appendf(nil, `
pipeline: p
options: {epoch_max: 20ms, state_partitions: 2}
sources: {rows: {topic: in, schema: {key: string}, event_time: {arrival: true}}}
operators:
  counted: {from: rows, aggregate: {by: [key], window: {tumbling: 100ms}, compute: {n: count()}}}
  open: {from: rows, aggregate: {window: {session: %s}, compute: {n: count()}}}
sinks: {out: {from: counted, topic: p_out}}`, window), dsl.Catalog{})
		noError(t, err)
		return g
	}
	total := func() (n int64) {
		for _, w := range readCounts(t, r.cluster) {
			n += w.N
		}
		return n
	}
	ctx := t.Context()
	r.write(2)
	r.startUntil(ctx, graph("1h"), nil, func() bool { return r.committed("p") >= r.written })
	r.write(2)
	if stats := r.startUntil(ctx, graph("1h"), nil, func() bool { return total() >= r.written }); total() != r.written || stats.Late > 0 {
		t.Errorf("%d of %d rows are counted, and %d are late", total(), r.written, stats.Late)
	}
	states, err := PlanState(ctx, Options{Graph: graph("2h"), Cluster: r.cluster, State: &StatePolicy{Rebuild: []string{"open"}}, Logger: slog.New(slog.DiscardHandler)})
	noError(t, err)
	if !slices.ContainsFunc(states, func(s OperatorState) bool {
		return s.Refused && strings.Contains(s.Reason, "when the rows of source rows arrived")
	}) {
		t.Errorf("a rebuild is not refused: %+v", states)
	}
}
