package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

func TestStats(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), watchedWindows+"  late: {from: sums.late, topic: late}\n")
	if s := w.Stats(); s.Status != StatusStarting || s.Lag.Known || !s.LastCommit.IsZero() {
		t.Errorf("before Run: %+v", s)
	}
	records := []string{inputRecord("a", 3, 1), inputRecord("a", 1, 2), inputRecord("a", 3, 20), inputRecord("b", 3, 21), inputRecord("a", 3, 3)}
	w.produce(records...)
	stop := startRun(t, w.Pipeline)
	if s := w.awaitRows(5); s.Nodes[0].Tasks != 1 || s.Nodes[2].Tasks != 2 {
		t.Errorf("want one task for the source and two for the aggregate: %+v", s.Nodes)
	}
	stop()

	s := w.Stats()
	var edges []string
	for _, e := range s.Edges {
		edges = append(edges, fmt.Sprintf("%s.%s %d %d", e.Edge.From.Name, e.Edge.Port, e.Rows, e.Bytes))
	}
	if want := []string{"in. 5 115", "some. 4 92", "sums. 1 25", "signed. 1 15", "sums.late 1 23"}; !slices.Equal(edges, want) {
		t.Errorf("edges are %q, want %q", edges, want)
	}
	if in, out := s.Nodes[0].BytesIn, s.Nodes[4].BytesOut; int(in) != len(strings.Join(records, "")) || int(out) != len(`{"sum":3,"token":"hunter2"}`) {
		t.Errorf("read %d bytes and wrote %d", in, out)
	}
	if n := s.Nodes[2]; n.BytesIn != 92 || n.BytesOut != 25 || n.Out != 1 || n.Late != 1 || n.StateKeys != 2 || n.StateBytes == 0 {
		t.Errorf("the aggregate: %+v", n)
	}
	for _, n := range s.Nodes {
		if n.Watermark.Unix() != 21 || n.Tasks != 0 {
			t.Errorf("%s has the watermark %v and %d tasks", n.Name, n.Watermark, n.Tasks)
		}
	}
	if s.Status != StatusStopped || s.LastCommit.IsZero() || int64(s.CommitDurations.Count) != s.Commits || s.EpochDurations.Sum < s.CommitDurations.Sum {
		t.Errorf("after Run: %+v", s)
	}
}

// stuckSink blocks in Write until its channel is closed.
type stuckSink struct {
	textSink
	free chan struct{}
}

func (s stuckSink) Write(*columnar.Batch, connectors.LogWriter, func(int32, error)) error {
	<-s.free
	return nil
}

func TestStatsOfAStuckPipeline(t *testing.T) {
	t.Parallel()
	w := openWatched(t, newCluster(t), "sinks: {out: {from: in, topic: out}}")
	sink := stuckSink{free: make(chan struct{})}
	free := sync.OnceFunc(func() { close(sink.free) })
	defer free()
	w.node("out").Sink.Log = func(connectors.Env) (connectors.LogSink, error) { return sink, nil }
	w.produce(inputRecord("a", 1, 1))
	startRun(t, w.Pipeline)
	awaitStats(t, w.Pipeline, func(s Stats) bool { return s.RowsOut == 1 && s.Lag.Rows == 1 })
	was := w.Stats()
	w.produce(inputRecord("a", 1, 2), inputRecord("a", 1, 3))
	now := awaitStats(t, w.Pipeline, func(s Stats) bool { return s.Lag.Rows == 3 && s.Lag.Time > was.Lag.Time })
	if a, b := was.Nodes[0], now.Nodes[0]; b.Backpressured <= a.Backpressured || b.Busy != a.Busy || b.Idle != a.Idle {
		t.Errorf("the source is not only backpressured: %+v, then %+v", a, b)
	}
	if a, b := was.Nodes[1], now.Nodes[1]; b.Busy <= a.Busy || b.Backpressured != a.Backpressured || b.Idle != a.Idle {
		t.Errorf("the sink is not only busy: %+v, then %+v", a, b)
	}
	free()
	awaitStats(t, w.Pipeline, func(s Stats) bool { return s.Lag == Lag{Known: true} })
}

func TestStatusWhileRetrying(t *testing.T) {
	t.Parallel()
	var mended atomic.Bool
	src := &memSource{splits: rowsFor(1, 1, 10), step: 10, open: true, gate: func(int, int) error {
		if mended.Load() {
			return nil
		}
		return fmt.Errorf("unplugged: %w", connectors.ErrTransient)
	}}
	p := openPipeline(t, newTestGraph("retrying", src), newCluster(t), t.TempDir())
	t.Cleanup(func() { noError(t, p.Close()) })
	startRun(t, p)
	awaitStats(t, p, func(s Stats) bool {
		return s.Status == StatusRetrying && strings.Contains(s.Cause, "unplugged")
	})
	mended.Store(true)
	if s := awaitStats(t, p, func(s Stats) bool { return s.Status == StatusRunning }); s.Cause != "" || s.Lag.Known {
		t.Errorf("cause %q, lag %+v", s.Cause, s.Lag)
	}
}

func TestStatusOfTwoWorkers(t *testing.T) {
	t.Parallel()
	broker := newBroker(t) // on a shared connection, one worker's join would block the other's
	a, b := openWatched(t, connect(t, broker), watchedWindows), openWatched(t, connect(t, broker), watchedWindows)
	b.shard.Worker = "1"
	startRun(t, a.Pipeline)
	startRun(t, b.Pipeline)
	awaitStats(t, a.Pipeline, func(active Stats) bool {
		standby := b.Stats()
		if active.Status == StatusStandby {
			active, standby = standby, active
		}
		return active.Status == StatusRunning && standby.Status == StatusStandby && !standby.Lag.Known
	})
}

func TestStatusDuringARebuild(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	w := openWatched(t, cluster, watchedWindows)
	w.produce(inputRecord("a", 3, 1), inputRecord("a", 3, 20))
	stop := startRun(t, w.Pipeline)
	w.awaitRows(2)
	stop()

	w = openWatched(t, cluster, strings.Replace(watchedWindows, "sum(value)", "count()", 1))
	w.options.State.Rebuild = []string{"sums"}
	var seen []Status // whenever the operator is created, once the take-over has planned the rebuild
	op := w.node("sums").Op
	create := op.New
	op.New = func() (operators.Operator, error) {
		if status := w.Stats().Status; status == StatusRebuilding || seen != nil {
			seen = append(seen, status)
		}
		return create()
	}
	stop = startRun(t, w.Pipeline)
	s := awaitStats(t, w.Pipeline, func(s Stats) bool { return s.Status == StatusRunning })
	stop()
	if seen = slices.Compact(seen); !slices.Equal(seen, []Status{StatusRebuilding, StatusRestoring}) || s.Nodes[2].StateKeys != 1 {
		t.Errorf("statuses %v, then %d keys", seen, s.Nodes[2].StateKeys)
	}
	results, _ := w.Monitor().Results(w.node("sums"), 0)
	wantSample(t, results) // the backfill's windows are not new results
}
