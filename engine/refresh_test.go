package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// refreshedRun runs versions of a pipeline that keeps 10 000 keys and writes some to topic out.
type refreshedRun struct {
	rebuiltRun
	src *memSource
}

const refreshedKeys = 10_000

func newRefreshedRun(t *testing.T, cluster client.Cluster) *refreshedRun {
	rows := make([]memRow, refreshedKeys)
	for i := range rows {
		rows[i] = memRow{fmt.Sprint("k", i), int64(i), int64(i)}
	}
	if err := client.New(cluster, client.Options{}).EnsureTopics(t.Context(), client.TopicSpec{Name: "out", Partitions: 1, Configs: noRetention}); err != nil {
		t.Fatal(err)
	}
	return &refreshedRun{rebuiltRun{t: t, rng: rand.New(rand.NewPCG(1, 0)), cluster: cluster, dir: t.TempDir()}, &memSource{step: 1000, splits: [][]memRow{rows}}}
}

func (r *refreshedRun) version(key, filter string) *dsl.Graph {
	g := parseOver(r.t, tableSource+strings.NewReplacer("KEY", key, "FILTER", filter).Replace(`
  by_key: {from: mem, table: {key: key}}
  by_value: {from: mem, table: {key: value}}
  some: {from: by_KEY, filter: FILTER}
sinks:
  out: {from: some, topic: out}
  keys: {from: by_key, topic: keys}
  values: {from: by_value, topic: values}
`), r.src)
	g.Options.UncommittedMaxBytes = 1 << 10 // each batch fills an epoch
	return g
}

func (r *refreshedRun) runToEnd(ctx context.Context, g *dsl.Graph, rebuild ...string) (Stats, error) {
	p, err := open(Options{Graph: g, Cluster: r.cluster, StateDir: r.dir, Parallelism: 2, State: &StatePolicy{Rebuild: rebuild}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		r.t.Fatal(err)
	}
	err = errors.Join(p.Run(ctx), p.Close())
	return p.Stats(), err
}

// wantEvery runs a version and checks that out holds every n-th key.
func (r *refreshedRun) wantEvery(n int, keyFormat string, g *dsl.Graph, rebuild ...string) Stats {
	r.t.Helper()
	stats, err := r.runToEnd(r.t.Context(), g, rebuild...)
	if err != nil {
		r.t.Fatal(err)
	}
	want := map[string]string{}
	for i := 0; i < refreshedKeys; i += n {
		want[fmt.Sprintf(keyFormat, i)] = ""
	}
	if got := r.table("out"); !maps.EqualFunc(got, want, func(string, string) bool { return true }) {
		r.t.Fatalf("the topic has %d keys, want %d or others", len(got), len(want))
	}
	return stats
}

// interceptedSink calls before ahead of each write, and fails with its error.
type interceptedSink struct {
	connectors.LogSink
	before func() error
}

func (s interceptedSink) Write(b *columnar.Batch, out connectors.LogWriter, rowError func(int32, error)) error {
	if err := s.before(); err != nil {
		return err
	}
	return s.LogSink.Write(b, out, rowError)
}

// atWrite makes sink out call do at its n-th write.
func atWrite(g *dsl.Graph, n int, do func() error) *dsl.Graph {
	for _, node := range g.Nodes {
		if open := node.Sink; node.Name == "out" {
			newSink := open.Log
			open.Log = func(env connectors.Env) (connectors.LogSink, error) {
				s, err := newSink(env)
				return interceptedSink{s, func() error {
					if n--; n != 0 {
						return nil
					}
					return do()
				}}, err
			}
		}
	}
	return g
}

// TestInterruptedRefresh: a refresh takes several epochs, and begins again after a failure, a stop,
// and a return to the version before it.
func TestInterruptedRefresh(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	r := newRefreshedRun(t, newCluster(t))
	r.wantEvery(2, "k%d", r.version("key", "value % 2 == 0"))
	stats := r.wantEvery(3, "k%d", atWrite(r.version("key", "value % 3 == 0"), 4, func() error { return connectors.ErrTransient }))
	if stats.Commits < 4 || stats.Aborts != 1 {
		t.Errorf("%d commits and %d aborts, want an epoch for each batch and one abort", stats.Commits, stats.Aborts)
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if _, err := r.runToEnd(ctx, atWrite(r.version("key", "value % 5 == 0"), 1, func() error { stop(); return nil })); err != nil {
		t.Fatal(err)
	}
	if n := len(r.table("out")); n <= refreshedKeys/5 || n > refreshedKeys/3 {
		t.Fatalf("the stopped refresh has left %d keys, want rows of both versions", n)
	}
	r.wantEvery(3, "k%d", r.version("key", "value % 3 == 0"))
	if stats := r.wantEvery(3, "k%d", r.version("key", "value % 3 == 0")); stats.RowsOut > 0 {
		t.Errorf("a run without an edit wrote %d rows", stats.RowsOut)
	}
}

// TestSinkOfAnotherTable: state cannot name the old keys, and sweeping a topic needs consent.
func TestSinkOfAnotherTable(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	r := newRefreshedRun(t, newCluster(t))
	r.wantEvery(2, "k%d", r.version("key", "value % 2 == 0"))
	_, err := r.runToEnd(t.Context(), r.version("value", "value % 2 == 0"))
	if loss, ok := errors.AsType[*StateLossError](err); !ok || !loss.Lost[0].Sink || !strings.Contains(loss.Lost[0].Remedy, "--rebuild-state out") {
		t.Fatalf("the run ended with %v, want a refusal for the sink", err)
	}
	r.wantEvery(2, "%d", r.version("value", "value % 2 == 0"), "out")
}

// TestDeletedTableTopic: its successor got only the keys that changed later.
func TestDeletedTableTopic(t *testing.T) {
	t.Parallel()
	broker := newBroker(t)
	r := newRefreshedRun(t, connect(t, broker))
	r.wantEvery(2, "k%d", r.version("key", "value % 2 == 0"))
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(broker.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.DeleteTopic(t.Context(), "out"); err != nil {
		t.Fatal(err)
	}
	r.cluster = connect(t, broker)
	if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "out"); err != nil {
		t.Fatal(err)
	}
	r.wantEvery(2, "k%d", r.version("key", "value % 2 == 0"))
}
