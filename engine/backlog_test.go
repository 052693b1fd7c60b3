package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// toRemote makes a sink deliver to r, through an outbox with these limits.
func toRemote(sink *dsl.Node, r *remote, limits connectors.OutboxPlan) {
	limits.New = r.newSink
	sink.Sink = &connectors.SinkPlan{Target: "t", Outbox: &limits}
}

// inOutage runs a graph whose remote is down, and calls paused after some attempts to deliver. Then
// the remote is back. The result is that of the run.
func inOutage(ctx context.Context, t *testing.T, o Options, r *remote, paused func(Stats)) (Stats, error) {
	t.Helper()
	o.Logger = slog.New(slog.DiscardHandler)
	p, err := open(o)
	noError(t, err)
	defer p.Close()
	var attempts atomic.Int32
	r.before.Store(new(func(context.Context, connectors.Delivery) error {
		if attempts.Add(1) == 5 {
			paused(p.Stats())
			r.before.Store(nil)
		}
		return errDown
	}))
	err = p.Run(ctx)
	if attempts.Load() < 5 {
		t.Errorf("the run has ended after %d attempts to deliver", attempts.Load())
	}
	return p.Stats(), err
}

// luckyRows returns rows with different keys, none of which the remote rejects.
func luckyRows(n int) (rows []memRow) {
	for k := 0; len(rows) < n; k++ {
		if key := fmt.Sprint("k", k); !strings.Contains(key, "13") {
			rows = append(rows, memRow{key, 1, 10_100})
		}
	}
	return rows
}

// Deliveries that wait for more rows, or for their age, must not wait for paused sources.
func TestBacklogPausesTheSources(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		src, r := &memSource{step: 10, splits: [][]memRow{luckyRows(5000)}}, newRemote(t)
		src.gate = func(int, int) error { time.Sleep(200 * time.Microsecond); return nil }
		g := parseOver(t, "pipeline: p\nsources: {mem: {mem: {}}}\nsinks: {o: {from: mem, topic: out}}", src)
		toRemote(g.Nodes[1], r, connectors.OutboxPlan{MaxBacklog: 10_000, MaxBytes: 1 << 20, Every: time.Hour})
		stats, err := inOutage(t.Context(), t, Options{Graph: g, Cluster: cluster, StateDir: t.TempDir()}, r, func(after Stats) {
			if read := nodeOf(after, "mem").In; read == 5000 || nodeOf(after, "o").Remote.BacklogBytes < 10_000 {
				t.Errorf("in the outage %d rows were read, and the sink shows %+v", read, nodeOf(after, "o").Remote)
			}
		})
		if err != nil || stats.Status != StatusEnded || len(r.got()) != 5000 {
			t.Errorf("the run is %s with %v, and has delivered %d rows", stats.Status, err, len(r.got()))
		}
	})
}

// Steps and end-of-input flushes need no input, so pausing the sources does not hold them.
func TestBacklogPausesSteps(t *testing.T) {
	t.Parallel()
	for _, closing := range []bool{false, true} {
		t.Run(fmt.Sprint("closing=", closing), func(t *testing.T) {
			t.Parallel()
			window, r := [][]memRow{luckyRows(60)}, newRemote(t)
			src := &memSource{step: 100, splits: window}
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			if !closing {
				src.open, src.splits = true, [][]memRow{append(slices.Clone(window[0]), memRow{"open", 1, 20_000})}
				r.after.Store(new(func() error {
					if len(r.got()) == 60 {
						stop()
					}
					return nil
				}))
			}
			g := steppedGraph(src, false, nil)
			toRemote(g.Nodes[4], r, connectors.OutboxPlan{MaxBacklog: 200})
			_, err := inOutage(ctx, t, Options{Graph: g, Cluster: newCluster(t), StateDir: t.TempDir(), Parallelism: 1}, r, func(after Stats) {
				if rows := nodeOf(after, "sums_out").In; rows > 20 {
					t.Errorf("%d rows were written in the outage", rows)
				}
			})
			if got := slices.Sorted(slices.Values(r.got())); err != nil || !slices.Equal(got, expected(window)) {
				t.Errorf("the run ends with %v, and has delivered %v", err, got)
			}
		})
	}
}

func TestBacklogPausesARefresh(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	src, r := &memSource{step: 1000, splits: [][]memRow{luckyRows(20_000)}}, newRemote(t)
	version := func() *dsl.Graph {
		return parseOver(t, tableSource+"\n  t: {from: mem, table: {key: key}}\nsinks:\n  o: {from: t, topic: out}\n", src)
	}
	o := Options{Graph: version(), Cluster: newCluster(t), StateDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	p, err := open(o)
	noError(t, err)
	noError(t, errors.Join(p.Run(t.Context()), p.Close()))

	o.Graph = version()
	o.Graph.Options.UncommittedMaxBytes = 1 << 10 // each batch fills an epoch
	toRemote(o.Graph.Nodes[len(o.Graph.Nodes)-1], r, connectors.OutboxPlan{MaxBacklog: 1})
	_, err = inOutage(t.Context(), t, o, r, func(after Stats) {
		if rows := nodeOf(after, "o").In; rows > 10_000 {
			t.Errorf("%d rows were written in the outage", rows)
		}
	})
	if rows := len(r.latest()); err != nil || rows != 20_000 {
		t.Errorf("the run ends with %v, and the target has %d rows", err, rows)
	}
}

// Open windows stay out of the outbox, and the error rows of deliveries are never provisional.
func TestBoundedRunsThroughAnOutbox(t *testing.T) {
	t.Parallel()
	cluster, dir, r := newCluster(t), t.TempDir(), newRemote(t)
	rows := []memRow{{"a", 1, 100}, {"b", 13, 200}, {"a", 2, 5100}, {"a", 4, 9100}, {"end", 0, 20_000}}
	for _, run := range []struct {
		input      int
		want       []string
		errorRows  int
		deliveries int
	}{
		{2, nil, 0, 0},
		{3, []string{"a 1000 1"}, 1, 1},
		{3, []string{"a 1000 1"}, 0, 1},
		{5, []string{"a 1000 1", "a 6000 2", "a 10000 4"}, 0, 2},
	} {
		g := newTestGraph("bounded", &memSource{step: 1, splits: [][]memRow{rows[:run.input]}})
		g.graph.Nodes[3].OnError.Action = dsl.Route
		toRemote(g.graph.Nodes[3], r, connectors.OutboxPlan{Every: time.Hour})
		p := openPipeline(t, g, cluster, dir)
		noError(t, errors.Join(p.Run(t.Context()), p.Close()))
		if got := r.got(); !slices.Equal(got, run.want) || len(r.sizes()) != run.deliveries || p.Status() != StatusEnded {
			t.Errorf("after a run that is %s the target has %v from %d deliveries", p.Status(), got, len(r.sizes()))
		}
		if got := g.fails.sorted(); len(got) != run.errorRows || nodeOf(p.Stats(), "errors_out").HeldBack > 0 {
			t.Errorf("the error rows are %v, and %d are held back", got, nodeOf(p.Stats(), "errors_out").HeldBack)
		}
	}
}

func TestRightsOfAnOutbox(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	r := newRemote(t)
	const create = "millrace acl create --allow User:anna --operation "
	for _, want := range []string{create + "create,delete,read,write --topic p.outbox.o", ""} {
		g := parseOver(t, "pipeline: p\nsources: {mem: {mem: {}}}\nsinks: {o: {from: mem, topic: out}}", &memSource{step: 10, splits: [][]memRow{luckyRows(5)}})
		toRemote(g.Nodes[1], r, connectors.OutboxPlan{})
		p, err := open(Options{Graph: g, Cluster: anna, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)})
		noError(t, err)
		err = errors.Join(p.Run(t.Context()), p.Close())
		if missing, ok := errors.AsType[*access.RightsMissing](err); ok && slices.Contains(missing.Commands(), want) {
			grant(t, admin, missing.Commands())
		} else if err != nil || want != "" {
			t.Fatalf("the run ends with %v, want %q", err, want)
		}
	}
	if len(r.got()) != 5 {
		t.Errorf("the target has %v", r.got())
	}
	noError(t, client.New(anna, client.Options{}).DeleteRecords(t.Context(), outboxPartition, 1))
}
