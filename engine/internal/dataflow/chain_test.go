package dataflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// relay is a stateless operator that passes rows on and panics at a negative event time.
type relay struct {
	operators.Operator
	atWatermark *columnar.Batch // emitted by Watermark, if not nil
}

func (*relay) Process(_ int, b *columnar.Batch, out operators.Output) error {
	for i := range b.Selected() {
		if b.EventTime[i] < 0 {
			panic("negative time")
		}
	}
	return out.Emit(b)
}

func (f *relay) Watermark(_ int64, out operators.Output) error {
	if f.atWatermark == nil {
		return nil
	}
	return out.Emit(f.atWatermark)
}

var timesSchema, _ = columnar.NewSchema(columnar.Column{Name: "at", Type: columnar.Type{Kind: columnar.Timestamp}})

// batchAt returns rows as a source emits them, at these event times and at the offsets from 0.
func batchAt(times ...int64) *columnar.Batch {
	b := &columnar.Batch{Schema: timesSchema, Rows: len(times), EventTime: times, Pos: &columnar.Positions{}}
	col := columnar.NewBuffer(timesSchema.Columns[0].Type, len(times))
	for i, at := range times {
		col.AppendInt64(at)
		b.Pos.Offset = append(b.Pos.Offset, int64(i))
	}
	b.Cols = append(b.Cols, col.Array())
	return b
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testClock returns the clock of a chain that has only its head.
func testClock() *stopwatch.Task {
	clock := &stopwatch.Task{}
	clock.Timer(&stopwatch.Account{})
	return clock
}

// wantInbox drains an inbox. Rows are shown by their event times.
func wantInbox(t *testing.T, in *exchange.Inbox, want ...string) {
	t.Helper()
	var got []string
	for _, m, _, ok := in.Poll(0); ok; _, m, _, ok = in.Poll(0) {
		switch m.Kind {
		case exchange.RowsKind:
			got = append(got, fmt.Sprint(m.Rows.Batch.EventTime))
		case exchange.WatermarkKind:
			got = append(got, fmt.Sprint("watermark ", m.Watermark))
		case exchange.BarrierKind:
			got = append(got, "barrier")
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the task received %q, want %q", got, want)
	}
}

// testChain is a relay operator that feeds two exchanges.
type testChain struct {
	*chain
	inboxes []*exchange.Inbox // of the two operators
	op      *opNode
	failed  []string // offsets of the rows that reached the error port
}

func newTestChain(op *relay) *testChain {
	c := &testChain{chain: &chain{stopwatch: testClock(), watermarkGauge: monitor.NewGauge(), reportTally: func(*monitor.Tally) {}}}
	for range 2 {
		n := &dsl.Node{Inputs: [][]dsl.Edge{{{From: &dsl.Node{Schema: timesSchema}}}}, Op: &operators.Plan{Key: [][]string{{"at"}}}}
		x := exchange.New(n, 1, []int32{0}, &exchange.Budget{Limit: exchange.Unbounded}, &monitor.Node{}, &atomic.Bool{})
		c.exchanges, c.inboxes = append(c.exchanges, x.NewSender(c.stopwatch, nil)), append(c.inboxes, x.Inboxes[0])
	}
	n, stats := &dsl.Node{Name: "relay", Op: &operators.Plan{KeepsTraces: true}, OnError: dsl.Policy{Action: dsl.Route}}, &monitor.Node{}
	errorPort := &port{stats: &monitor.Port{}, tally: &c.tally, outs: []consumer{consumerFunc(func(b *columnar.Batch) error {
		for i := range b.Rows {
			c.failed = append(c.failed, b.Cols[b.Schema.Index("offset")].ValueStr(i))
		}
		return nil
	})}}
	c.fails = &failureSink{
		empty: &emptyRows{plan: &plan.Plan{}},
		tally: &c.tally, routes: map[*dsl.Node]*port{n: errorPort}, stats: func(*dsl.Node) *monitor.Node { return stats },
		rows: map[*dsl.Node]*errorRows{}, hide: strings.Clone, recent: monitor.NewProgress(&dsl.Graph{}, nil).Rejections(),
		originals: newOriginals(context.Background(), &findingReaders{}),
	}
	main := &port{stats: &monitor.Port{}, tally: &c.tally, outs: []consumer{c.exchanges[0].Input(0), c.exchanges[1].Input(0)}}
	c.op = &opNode{node: n, op: op, stats: stats, timer: c.stopwatch.Timer(&stats.Time), isolation: &isolation{}, out: &nodeOutput{node: n, main: main, fails: c.fails}}
	c.nodes = []*opNode{c.op}
	return c
}

func TestChainEmitsRowsBeforeTheirWatermark(t *testing.T) {
	c := newTestChain(&relay{atWatermark: batchAt(3)})
	succeed(t, errors.Join(c.op.input(0).Push(batchAt(1, 2)), c.watermark(5), c.barrier()))
	for _, in := range c.inboxes {
		wantInbox(t, in, "[1 2]", "[3]", "watermark 5", "barrier")
	}
	if in, out := c.op.stats.In.Load(), c.op.out.main.stats.Rows.Load(); in != 2 || out != 3 {
		t.Errorf("counted %d rows in, %d out; want 2, 3", in, out)
	}
}

func TestChainIsolatesAFailingRow(t *testing.T) {
	c := newTestChain(&relay{})
	b := batchAt(1, -1, 3)
	if _, own := asNodeFailure(c.op.input(0).Push(b), c.op.node); !own {
		t.Fatal("the panic was not reported as the operator's failure")
	}
	c.op.isolation.rowByRow.Store(true)
	succeed(t, errors.Join(c.op.input(0).Push(b), c.barrier()))
	wantInbox(t, c.inboxes[0], "[1]", "[3]", "barrier")
	if !slices.Equal(c.failed, []string{"1"}) {
		t.Errorf("error rows at offsets %v, want [1]", c.failed)
	}
}

func TestChainDoesNotBlameAnOperatorForDownstreamErrors(t *testing.T) {
	for _, rowByRow := range []bool{false, true} {
		c := newTestChain(&relay{})
		c.op.isolation.rowByRow.Store(rowByRow)
		c.inboxes[1].Close(errAborted)
		if err := c.op.input(0).Push(batchAt(0)); err != errAborted {
			t.Errorf("row by row %t: got %v, want errAborted unwrapped", rowByRow, err)
		}
	}
}

func TestChainIgnoresErrorsOfRetractions(t *testing.T) {
	c := newTestChain(&relay{})
	b := batchAt(0, 0)
	b.Back = []bool{true, false}
	for row := range b.Selected() {
		c.op.out.RowError(b, row, errors.New("bad row"))
	}
	succeed(t, c.watermark(0))
	if !slices.Equal(c.failed, []string{"1"}) {
		t.Errorf("error rows at offsets %v, want [1]", c.failed)
	}
}

func TestChainRejectsAnUndeclaredPort(t *testing.T) {
	c := newTestChain(&relay{})
	c.op.out.ports = map[string]*port{"declared": c.op.out.main}
	succeed(t, c.op.out.EmitTo("declared", batchAt(1)))
	const want = `operator relay emits to side output "side", which its plan does not declare`
	if err := c.op.out.EmitTo("side", batchAt(2)); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	wantInbox(t, c.inboxes[0], "[1]")
}
