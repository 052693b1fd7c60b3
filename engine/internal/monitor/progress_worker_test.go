package monitor

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

func newWorker(g *dsl.Graph) *Progress { return NewProgress(g, slog.New(slog.DiscardHandler)) }

// runShard makes a shard look as if it had read some rows, kept a key for each, and reached that second.
func runShard(w *Progress, k int, rows int64) *Progress {
	p := w.Shard(k)
	p.Life.Attempt(StatusRunning)
	p.RowsIn.Add(rows)
	p.Watermark.Store(rows * 1e6)
	source := p.Node(p.graph.Nodes[0])
	source.In.Add(rows)
	source.StateKeys.Store(rows)
	p.Port(plan.Port{Node: p.graph.Nodes[0]}).Rows.Add(rows)
	return p
}

func wantSum(t *testing.T, s Stats, status Status, rows, keys, watermark int64) {
	t.Helper()
	got := []any{s.Status, s.RowsIn, s.Nodes[0].In, s.Nodes[0].Out, s.Edges[0].Rows, s.Nodes[0].StateKeys, max(0, s.Watermark.Unix())}
	if want := []any{status, rows, rows, rows, rows, keys, watermark}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestShardsOfAWorkerAddUp(t *testing.T) {
	w := newWorker(testedGraph(t))
	w.StandBy()
	runShard(w, 3, 30)
	wantSum(t, w.Snapshot(), StatusRunning, 30, 30, 30)
	runShard(w, 1, 10).Life.Set(StatusRestoring, "")
	wantSum(t, w.Shard(3).Snapshot(), StatusRestoring, 40, 40, 10)
	w.Retire(1)
	wantSum(t, w.Snapshot(), StatusRunning, 40, 30, 30)
	wantSum(t, w.Snapshots()[1], StatusStandby, 10, 0, 0)
	w.Retire(3)
	wantSum(t, w.Snapshot(), StatusStandby, 40, 0, 0)
	runShard(w, 1, 5)
	wantSum(t, w.Snapshot(), StatusRunning, 45, 5, 5)

	w.Shard(1).Returned(errors.New("hunter2"))
	w.Retire(0)
	if s := w.Snapshot(); w.Status() != StatusFailed || s.Status != StatusFailed || s.Cause != "${TOKEN}" {
		t.Errorf("after a failure: %s, %q", s.Status, s.Cause)
	}
}

func TestResultsAreCommittedByShard(t *testing.T) {
	g := testedGraph(t)
	w, sink := newWorker(g), g.Nodes[1]
	tap, _ := w.Monitor.Tap(sink.Inputs[0][0])
	defer tap.Close()
	var shards sync.WaitGroup
	for k, key := range []string{"open", "aborted", "committed"} {
		shards.Go(func() {
			schema := sink.Inputs[0][0].Schema()
			col := columnar.NewBuffer(schema.Columns[0].Type, 1)
			col.AppendString(key)
			b := &columnar.Batch{Schema: schema, Rows: 1}
			b.Cols = append(b.Cols, col.Array())
			w.Shard(k).Results(sink).Offer(b)
			w.Shard(k).Port(plan.PortOf(sink.Inputs[0][0])).Observe(b)
		})
	}
	shards.Wait()
	w.Retire(1)
	w.Shard(1).ShowResults()
	w.Shard(2).ShowResults()
	if s, _ := w.Monitor.Results(sink, 0); len(s.Rows) != 1 || string(s.Rows[0].Values) != `["committed"]` || s.Skipped != 0 {
		t.Errorf("results: %+v", s)
	}
	if rows := tap.Next().Rows; len(rows) != 3 {
		t.Errorf("the tap has %d rows of three shards", len(rows))
	}
}

// backlog is a source of which ten rows wait in each split.
type backlog struct{ connectors.Source }

func (backlog) Lag(context.Context, map[connectors.Split][]byte) (map[connectors.Split]int64, error) {
	return map[connectors.Split]int64{{ID: "a"}: 10, {ID: "b"}: 10, {ID: "c"}: 10}, nil
}

func TestLagCountsOwnSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testedGraph(t)
		w := newWorker(g)
		for k, split := range []string{"a", "b", "c"} {
			p := runShard(w, k, 1)
			p.AddSource(g.Nodes[0], backlog{})
			defer p.MeasureLag(t.Context())()
			p.Track(func(*dsl.Node) map[connectors.Split]lag.Progress {
				return map[connectors.Split]lag.Progress{{ID: split}: {}}
			})
		}
		synctest.Wait()
		for k, want := range []int64{30, 20, 10, 0} {
			if s := w.Snapshot(); s.Lag.Rows != want || s.Lag.Known != (want > 0) || s.Nodes[0].Lag != s.Lag {
				t.Errorf("after %d shards have left: %+v, %+v", k, s.Lag, s.Nodes[0].Lag)
			}
			w.Retire(k)
		}
	})
}

func TestReportsDoNotFallWhenAShardMoves(t *testing.T) {
	g := testedGraph(t)
	a, b, c := newWorker(g), newWorker(g), newWorker(g)
	b.StandBy()
	c.StandBy()
	var reports Reports
	sums := func(rows, keys, watermark int64, shards ...*Progress) {
		t.Helper()
		var encoded [][]byte
		for _, p := range shards {
			encoded = append(encoded, p.Report())
		}
		reports.Update(encoded)
		for _, own := range []*Progress{nil, a, b, c} {
			s, _ := reports.Sum(own)
			wantSum(t, s, StatusRunning, rows, keys, watermark)
		}
	}
	sums(30, 30, 10, runShard(a, 0, 10), runShard(b, 1, 20))
	b.Retire(1)
	sums(35, 15, 5, a, runShard(c, 1, 5))
	c.Retire(1)
	sums(42, 17, 7, a, runShard(b, 1, 7))
}

func TestReportHasEveryNumberAndNoText(t *testing.T) {
	var node NodeStats
	for _, count := range node.counts() {
		*count = 1
	}
	for _, v := range []any{node, node.Lag, node.Remote} {
		for field, value := range reflect.ValueOf(v).Fields() {
			if value.Kind() == reflect.Int64 && value.Int() != 1 {
				t.Errorf("a report lacks %s", field.Name)
			}
		}
	}
	g := testedGraph(t)
	w := runShard(newWorker(g), 0, 1)
	w.Node(g.Nodes[0]).SetLastError("private", "private")
	w.Node(g.Nodes[0]).StateStalled.Store(int64(time.Second))
	w.Health(g.Nodes[1]).Outage(errors.New("private"))
	var reports Reports
	parts := reports.Update([][]byte{w.Report(), nil, []byte("{"), []byte(`{"status":"running","rows_in":9,"nodes":[{"name":"other"}]}`)})
	s, _ := reports.Sum(nil)
	if strings.Contains(string(w.Report()), "private") || s.RowsIn != 1 || s.Nodes[0].StateStalled != time.Second || s.Nodes[1].Remote.Outage == "" || parts[2].Nodes != nil {
		t.Errorf("%s\n%+v", w.Report(), s)
	}
}
