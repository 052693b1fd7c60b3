package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// forward is a stateless operator that passes rows on and panics at a negative event time.
type forward struct {
	operators.Operator
	atWatermark *columnar.Batch // emitted by Watermark, if not nil
}

func (*forward) Process(_ int, b *columnar.Batch, out operators.Output) error {
	for i := range b.Selected() {
		if b.EventTime[i] < 0 {
			panic("negative time")
		}
	}
	return out.Emit(b)
}

func (f *forward) Watermark(_ int64, out operators.Output) error {
	if f.atWatermark == nil {
		return nil
	}
	return out.Emit(f.atWatermark)
}

// testChain is a forward operator that feeds two exchanges.
type testChain struct {
	*chain
	op     *opNode
	failed []string // offsets of the rows that reached the error port
}

func newTestChain(op *forward) *testChain {
	c := &testChain{chain: &chain{clock: testClock(), reached: monitor.NewGauge(), exchanges: []*exchange{testExchange(1, nil), testExchange(1, nil)}}}
	n, stats := &dsl.Node{Name: "forward", Op: &operators.Plan{KeepsTraces: true}, OnError: dsl.Policy{Action: dsl.Route}}, &monitor.Node{}
	errorPort := &port{stats: &monitor.Port{}, outs: []consumer{consumerFunc(func(b *columnar.Batch) error {
		for i := range b.Rows {
			c.failed = append(c.failed, b.Cols[b.Schema.Index("offset")].ValueStr(i))
		}
		return nil
	})}}
	c.fails = &failureSink{
		routes: map[*dsl.Node]*port{n: errorPort}, stats: func(*dsl.Node) *monitor.Node { return stats },
		rows: map[*dsl.Node]*errorRows{}, hide: strings.Clone, recent: monitor.NewRejectedRows(&dsl.Graph{}, nil),
		originals: newOriginals(context.Background(), &findingReaders{}),
	}
	main := &port{stats: &monitor.Port{}, outs: []consumer{&c.exchanges[0].inputs[0], &c.exchanges[1].inputs[0]}}
	c.op = &opNode{node: n, op: op, stats: stats, timer: c.clock.Timer(&stats.Time), isolation: &isolation{}, out: &nodeOutput{node: n, main: main, fails: c.fails}}
	c.nodes = []*opNode{c.op}
	return c
}

func TestChainEmitsRowsBeforeTheirWatermark(t *testing.T) {
	c := newTestChain(&forward{atWatermark: testBatch(t, memRow{at: 3})})
	noError(t, errors.Join(c.op.input(0).push(testBatch(t, memRow{at: 1}, memRow{at: 2})), c.watermark(5), c.barrier()))
	for _, s := range c.exchanges {
		wantMessages(t, s, 0, "[1 2]", "[3]", "watermark 5", "barrier")
	}
	if in, out := c.op.stats.In.Load(), c.op.out.main.stats.Rows.Load(); in != 2 || out != 3 {
		t.Errorf("counted %d rows in, %d out; want 2, 3", in, out)
	}
}

func TestChainIsolatesAFailingRow(t *testing.T) {
	c := newTestChain(&forward{})
	b := testBatch(t, memRow{at: 1}, memRow{at: -1}, memRow{at: 3})
	if _, own := asNodeFailure(c.op.input(0).push(b), c.op.node); !own {
		t.Fatal("the panic was not reported as the operator's failure")
	}
	c.op.isolation.rowByRow.Store(true)
	noError(t, errors.Join(c.op.input(0).push(b), c.barrier()))
	wantMessages(t, c.exchanges[0], 0, "[1]", "[3]", "barrier")
	if !slices.Equal(c.failed, []string{"1"}) {
		t.Errorf("error rows at offsets %v, want [1]", c.failed)
	}
}

func TestChainDoesNotBlameAnOperatorForDownstreamErrors(t *testing.T) {
	for _, rowByRow := range []bool{false, true} {
		c := newTestChain(&forward{})
		c.op.isolation.rowByRow.Store(rowByRow)
		c.exchanges[1].stage.tasks[0].inbox.close(errAborted)
		if err := c.op.input(0).push(testBatch(t, memRow{})); err != errAborted {
			t.Errorf("row by row %t: got %v, want errAborted unwrapped", rowByRow, err)
		}
	}
}

func TestChainIgnoresErrorsOfRetractions(t *testing.T) {
	c := newTestChain(&forward{})
	b := testBatch(t, memRow{}, memRow{})
	b.Back = []bool{true, false}
	for row := range b.Selected() {
		c.op.out.RowError(b, row, errors.New("bad row"))
	}
	noError(t, c.watermark(0))
	if !slices.Equal(c.failed, []string{"1"}) {
		t.Errorf("error rows at offsets %v, want [1]", c.failed)
	}
}

func TestChainRejectsAnUndeclaredPort(t *testing.T) {
	if err := newTestChain(&forward{}).op.out.EmitTo("side", testBatch(t, memRow{})); err == nil {
		t.Error("EmitTo succeeded")
	}
}
