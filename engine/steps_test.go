package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// steppedSum is like windowSum, but keeps a table for each window and closes it in steps. It fails if
// a row is behind its watermark.
type steppedSum struct {
	column    int // of the value
	view      *statestore.View
	windows   *statestore.Tables
	watermark int64
}

func (s *steppedSum) Open(ctx *operators.Context) (err error) {
	s.view, s.watermark = ctx.State, columnar.MinTime
	s.windows, err = s.view.Paged(0, statestore.Layout{Words: 1})
	return err
}

func (s *steppedSum) Process(_ int, b *columnar.Batch, _ operators.Output) error {
	return everyRow(b, func(i int32) error {
		end := (b.EventTime[i]/window + 1) * window
		if end <= s.watermark {
			return fmt.Errorf("%w: a row for window %d is behind the watermark %d", statestore.ErrMemory, end, s.watermark) // ends the run
		}
		t, slot := s.windows.At(end), []statestore.Slot{0}
		if err := t.Upsert((*statestore.Keys)(b.Keys), []int32{i}, slot); err != nil {
			return err
		}
		t.Words()[slot[0]] += uint64(columnar.Int64s(b.Cols[s.column])[i])
		return nil
	})
}

func (s *steppedSum) Watermark(w int64, out operators.Output) error {
	s.watermark = w
	for _, end := range s.windows.Between(columnar.MinTime, w, nil) {
		t := s.windows.At(end)
		var c statestore.Cursor
		for c.Open(t, statestore.Span{Partition: statestore.AllPartitions}); c.Next(); {
			if err := s.emit(t, &c, end, out); err != nil {
				return err
			}
			if s.view.EpochFull() {
				return operators.ErrUnfinished
			}
		}
		if err := c.Err(); err != nil {
			return err
		}
		s.windows.Drop(end)
	}
	return nil
}

// emit emits a page and removes its keys.
func (s *steppedSum) emit(t *statestore.Table, c *statestore.Cursor, end int64, out operators.Output) error {
	slots := make([]statestore.Slot, len(c.Slots))
	if err := t.UpsertFrom(c.Page, c.Slots, slots); err != nil {
		return err
	}
	b := &columnar.Batch{Schema: sumSchema, Rows: len(slots), EventTime: slices.Repeat([]int64{end - 1}, len(slots))}
	var cols []*columnar.Buffer
	for _, column := range sumSchema.Columns {
		cols = append(cols, columnar.NewBuffer(column.Type, len(slots)))
	}
	for _, at := range slots {
		cols[1].AppendInt64(end)
		cols[2].AppendInt64(int64(t.Words()[at]))
		if err := errors.Join(columnar.DecodeKey(t.Key(nil, at), cols[:1]), t.Remove(at)); err != nil {
			return err
		}
	}
	for _, column := range cols {
		b.Cols = append(b.Cols, column.Array())
	}
	return out.Emit(b)
}

func (*steppedSum) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*steppedSum) Close() error                                       { return nil }

// fault is how an epoch that has results goes wrong.
type fault int

const (
	aborts fault = iota
	crashesBeforeCommit
	crashesAfterCommit
	faults
)

// faultySink strikes in one of the epochs in which it gets rows.
type faultySink struct {
	collector
	fault   fault
	epochs  int // until then; it never strikes if that is negative
	largest int // number of rows in an epoch
}

func (s *faultySink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	switch {
	case s.epochs != 0 || s.fault == crashesAfterCommit:
		return s.collector.Write(b, rowError)
	case s.fault == aborts:
		s.epochs--
		return connectors.ErrTransient
	}
	return errBrokenPipe
}

func (s *faultySink) Committed(ctx context.Context) error {
	if len(s.open) > 0 {
		s.largest = max(s.largest, len(s.open))
		if s.epochs--; s.epochs == -1 && s.fault == crashesAfterCommit {
			return errBrokenPipe
		}
	}
	return s.collector.Committed(ctx)
}

// keyedTextSink is like textSink for the topic "out" of a table. Each row is its own key, so none replaces another.
type keyedTextSink struct{ textSink }

func (keyedTextSink) Write(b *columnar.Batch, out connectors.LogWriter, _ func(int32, error)) error {
	return everyRow(b, func(i int32) error { return out.Append("out", 0, 1, []byte(rowText(b, i)), []byte(rowText(b, i))) })
}

// steppedGraph is mem -> sums -> again -> topic "out" and sink, under a budget of 0. sums works by timers
// or by tables. again passes its results on as a table, and checks the watermarks between them.
func steppedGraph(src *memSource, timers bool, sink connectors.AfterCommitSink) *dsl.Graph {
	g := newTestGraph("stepped", src).graph
	mem, sums, out, collect := g.Nodes[0], g.Nodes[1], g.Nodes[2], g.Nodes[3]
	again, plan := *sums, *sums.Op
	again.Name, again.Op, again.DecidesLate, again.Inputs, again.LatePorts = "again", &plan, false, [][]dsl.Edge{{{From: sums}}}, [][]string{nil}
	plan.New = func() (operators.Operator, error) { return &steppedSum{column: 2}, nil }
	if !timers {
		sums.Op.New = func() (operators.Operator, error) { return &steppedSum{column: 1}, nil }
	}
	table := &operators.Table{Key: []string{"key", "end"}} // since a stream's sink gets nothing from an end-of-input flush
	again.Table, plan.Table, out.Table, collect.Table = table, table, table, table
	out.Sink.Log = func(connectors.Env) (connectors.LogSink, error) { return keyedTextSink{}, nil }
	out.Inputs[0][0].From, collect.Inputs[0][0].From = &again, &again
	collect.Sink.AfterCommit = func(connectors.Env) (connectors.AfterCommitSink, error) { return sink, nil }
	g.Nodes, g.Options.StateMemory, g.Options.StatePartitions = []*dsl.Node{mem, sums, &again, out, collect}, 0, 3
	return g
}

// steppedRuns runs steppedGraph again and again over one log.
type steppedRuns struct {
	t       *testing.T
	cluster client.Cluster
	dir     string
	timers  bool
	runs    int
}

// run reports whether the run has ended without a crash. One of unbounded input ends once the topic has
// that many rows. The tasks change from run to run.
func (r *steppedRuns) run(src *memSource, sink *faultySink, rows int) (Stats, bool) {
	r.t.Helper()
	ctx, stop := context.WithCancel(testwait.Context(r.t))
	defer stop()
	if src.open {
		rows -= len(readTopic(r.t, r.cluster, "out"))
		sink.onCommit = func(n int) {
			if n >= rows {
				stop()
			}
		}
	}
	r.runs++
	p, err := open(Options{Graph: steppedGraph(src, r.timers, sink), Cluster: r.cluster, StateDir: r.dir, Parallelism: 1 + r.runs%2, Logger: slog.New(slog.DiscardHandler)})
	noError(r.t, err)
	defer p.Close()
	if err = p.Run(ctx); !errors.Is(err, errBrokenPipe) {
		noError(r.t, err)
	}
	if sink.largest > 8 {
		r.t.Errorf("an epoch had %d rows, more than the pages of two tasks", sink.largest)
	}
	return p.Stats(), err == nil
}

func (r *steppedRuns) want(want []string) {
	r.t.Helper()
	if got := readTopic(r.t, r.cluster, "out"); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		r.t.Errorf("after %d runs the topic has\n%v, not\n%v", r.runs, got, want)
	}
}

func newSteppedRuns(t *testing.T, timers bool) *steppedRuns {
	r := &steppedRuns{t: t, cluster: newCluster(t), dir: t.TempDir(), timers: timers}
	r.run(&memSource{splits: [][]memRow{nil}}, &faultySink{epochs: -1}, 0) // creates the topics
	return r
}

// windowOfKeys returns one row for each of that many keys, all at the same time.
func windowOfKeys(keys int, value, at int64) (rows []memRow) {
	for k := range keys {
		rows = append(rows, memRow{fmt.Sprint("k", k), value, at})
	}
	return rows
}

// TestEveryStepFails: the input has no new rows, so the steps must resume by themselves.
func TestEveryStepFails(t *testing.T) {
	t.Parallel()
	onSeeds(t, 1, 6, func(t *testing.T, rng *rand.Rand) {
		r := newSteppedRuns(t, rng.IntN(2) == 0)
		closed := [][]memRow{slices.Concat(windowOfKeys(testseed.Size(18, 50), 1, 10_100), windowOfKeys(3, 2, 11_100))}
		src := &memSource{open: true, step: 1 + rng.IntN(30), splits: [][]memRow{append(slices.Clone(closed[0]), memRow{"open", 1, 20_000})}}
		for done := false; !done; {
			sink := &faultySink{fault: fault(rng.IntN(int(faults)))}
			if sink.fault != crashesAfterCommit {
				sink.epochs = 1
			}
			_, done = r.run(src, sink, len(closed[0]))
		}
		r.want(expected(closed))
	})
}

// TestEndFlushInSteps: each attempt fails one step later, and the input then grows.
func TestEndFlushInSteps(t *testing.T) {
	t.Parallel()
	onSeeds(t, 1, 6, func(t *testing.T, rng *rand.Rand) {
		r, keys := newSteppedRuns(t, rng.IntN(2) == 0), testseed.Size(10, 40)
		src := &memSource{step: 1 + rng.IntN(30), splits: [][]memRow{windowOfKeys(keys, 1, 10_100)}}
		finish := func() (stats Stats) {
			for done := false; !done; {
				stats, done = r.run(src, &faultySink{fault: fault(rng.IntN(int(faults))), epochs: 1}, 0)
			}
			return stats
		}
		finish()
		want := expected(src.splits)
		r.want(want)

		// The window is still open. Only the results that have changed are new.
		src.splits[0] = slices.Concat(src.splits[0], windowOfKeys(3, 2, 10_200), windowOfKeys(5, 4, 11_100))
		finish()
		want = slices.Concat(want, expected(src.splits))
		slices.Sort(want)
		r.want(slices.Compact(want))
	})
}

// TestStepsComeBeforeNewInput: rows that a restart finds must not enter a window that is half emitted.
func TestStepsComeBeforeNewInput(t *testing.T) {
	t.Parallel()
	first, later := windowOfKeys(9, 1, 10_100), windowOfKeys(9, 2, 10_200)
	for name, test := range map[string]struct{ before, after, then [][]memRow }{
		"a file of earlier times": {[][]memRow{append(slices.Clone(first), memRow{"k0", 0, 20_000})}, [][]memRow{later}, [][]memRow{{{"k0", 0, 20_000}}}}, // they are late
		"a flush":                 {[][]memRow{first}, [][]memRow{later}, [][]memRow{first, later}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newSteppedRuns(t, false)
			if _, done := r.run(&memSource{step: 100, splits: test.before}, &faultySink{fault: crashesAfterCommit}, 0); done {
				t.Fatal("the run did not crash")
			}
			r.run(&memSource{step: 100, splits: slices.Concat(test.before, test.after)}, &faultySink{epochs: -1}, 0)
			r.want(slices.Concat(expected([][]memRow{first}), expected(test.then)))
		})
	}
}

// TestTimersFireInSteps: no table of the operator is large, but its results are more than a transaction may hold.
func TestTimersFireInSteps(t *testing.T) {
	t.Parallel()
	src := &memSource{step: 1000, splits: closedAt(30_000, slices.Concat(windowOfKeys(300, 1, 10_100), windowOfKeys(300, 1, 20_100)))}
	g, largest, before := newTestGraph("timers", src), 0, 0
	g.graph.Options.UncommittedMaxBytes = 1000
	g.sums.onCommit = func(rows int) { largest, before = max(largest, rows-before), rows }
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	defer p.Close()
	noError(t, p.Run(t.Context()))
	if got := g.sums.sorted(); !slices.Equal(got, closedSums(src.splits)) || largest > 100 {
		t.Errorf("%d sums, up to %d in an epoch", len(got), largest)
	}
}

func TestTrialTakesAllSteps(t *testing.T) {
	t.Parallel()
	rows := windowOfKeys(20, 1, 10_100)
	for crash := NoCrash; crash <= AfterCommit; crash++ {
		sinks := map[string]*collector{}
		trial, err := OpenTrial(t.Context(), TrialOptions{
			Graph: steppedGraph(&memSource{}, crash%2 == 0, nil), Seed: uint64(crash),
			Sink: func(n *dsl.Node) connectors.AfterCommitSink {
				sinks[n.Name] = &collector{}
				return sinks[n.Name]
			},
		})
		noError(t, err)
		noError(t, trial.Rows("mem", memBatch(rows...)))
		trial.Advance("mem", 20_000)
		noError(t, errors.Join(trial.Epoch(t.Context(), crash), trial.Close()))
		if got := sinks["out"].sorted(); strings.Join(got, ",") != "set "+strings.Join(expected([][]memRow{rows}), ",set ") {
			t.Errorf("crash %d: %v", crash, got)
		}
	}
}

// TestFailedReadIsNoRowError: an operator's error makes the engine look for a row to blame.
func TestFailedReadIsNoRowError(t *testing.T) {
	t.Parallel()
	g := newTestGraph("unreadable", &memSource{step: 10, splits: rowsFor(1, 1, 20)})
	g.op.fail = func(string, int64) error { return fmt.Errorf("read: %w", statestore.ErrDisk) }
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); !errors.Is(err, statestore.ErrDisk) || strings.Contains(err.Error(), "row") || len(g.fails.rows) > 0 {
		t.Errorf("the run ends with %v, and %d rows have failed", err, len(g.fails.rows))
	}
}

// wideWindowFile counts each value of topic in in windows of six hours. Values are also the rows' times, in seconds.
const wideWindowFile = `pipeline: p
options: {state_partitions: 2, epoch_max: 10ms, uncommitted_max_bytes: 64KiB}
sources: {s: {topic: in, schema: {v: timestamp(s)}, event_time: {field: v, out_of_order: 0s}}}
operators: {t: {from: s, aggregate: {by: [v], window: {tumbling: 6h}, compute: {n: count()}}}}
sinks: {o: {from: t, topic: out}}
`

// TestFrozenBetweenSteps: a successor emits the rest of a window, and no edit comes between.
func TestFrozenBetweenSteps(t *testing.T) {
	testseed.Long(t)
	const keys = 10_000
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(wideWindowFile, Options{Worker: "a", Parallelism: 1})
		var values []int
		for v := range keys {
			values = append(values, v)
		}
		frozen := make(chan struct{})
		freeze, thaw := sync.OnceFunc(func() { a.paused.Lock(); close(frozen) }), sync.OnceFunc(a.paused.Unlock)
		a.asked.Store(new(func(req kmsg.Request) {
			if req.Key() == kmsg.EndTxn.Int16() && a.shard.Unfinished() { // on the coordinator's goroutine
				freeze()
			}
		}))
		s.add(append(values, 86_400)...)
		testwait.Receive(t, "the freeze", frozen)
		defer thaw()
		s.expel("a")
		if n := len(s.results()); n == 0 || n >= keys {
			t.Fatalf("%d results after the first step", n)
		}

		const why = "only a part of the results"
		s.refused(strings.Replace(wideWindowFile, "6h", "6h, lateness: 1h", 1), Options{Worker: "b"}, why)
		s.refused(strings.Replace(wideWindowFile, "6h", "3h", 1), Options{Worker: "b", State: &StatePolicy{Rebuild: []string{"t"}}}, why)

		b := s.start(wideWindowFile, Options{Worker: "b", Parallelism: 2})
		testwait.Until(t, "the whole window", func() bool { return len(s.results()) >= keys })
		thaw()
		s.await(a, StatusStandby)
		s.must(errors.Join(a.stop(), b.stop()))
		got := s.results()
		if slices.Sort(got); len(got) != keys || len(slices.Compact(got)) != keys {
			t.Errorf("%d results, want each of %d once", len(s.results()), keys)
		}
	})
}
