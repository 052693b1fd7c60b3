package dataflow

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// chain is an operator chain, run by one goroutine: everything from a split or a keyed operator
// to the next exchanges and sinks. Batches pass through it by direct calls and are never
// retained, so buffers can be reused. A stateless node with merged inputs (`from: [a, b]`) has
// one instance in each chain that feeds it.
type chain struct {
	head           *dsl.Node // the source or keyed operator at which the chain begins
	ports          map[plan.Port]*port
	nodes          []*opNode // stateless operators in topological order
	exchanges      []*exchange.Sender
	derived        []*derivedChanges
	commits        *commitClock // nil unless it feeds a join by commit
	loaded         bool         // its barriers report that it is loaded; see task_lookup_loading.go
	fails          *failureSink // where row errors go
	late           lateRows
	bound          chainBound
	reportLoss     func(monitor.Lost) // adds dropped or late rows to the open epoch's report
	tally          monitor.Tally
	reportTally    func(*monitor.Tally)
	spans          *spans.Task
	stopwatch      *stopwatch.Task // measures whether the goroutine is busy, idle or blocked
	watermarkGauge *monitor.Gauge  // the last watermark that has passed through the chain
	hasCode        bool            // one of its nodes runs Go code of the user's program

	versions    operator.VersionEmitter // the head's operator, if it emits only the last of several versions of a key
	forwarding  forwarding
	disorder    *disorder
	shuffled    bool         // its split has had rows whose times must not move a reader's watermark; see watermark_disorder.go
	lastBarrier atomic.Int64 // the chain's watermark at its last barrier without owesRows
	owesRows    bool         // at this barrier, the head's table has changes left for later epochs
}

// consumer receives the batches of one port. It must not retain them.
type consumer interface {
	Push(b *columnar.Batch) error
}

// port counts a node's rows and fans them out to its consumers.
type port struct {
	outs    []consumer
	readers []*dsl.Node // the node of each consumer in outs
	stats   *monitor.Port
	tally   *monitor.Tally   // its chain's
	results *monitor.Sampler // samples the rows of a keyed operator's main port; otherwise nil
	late    *lateRows        // set if the port belongs to the chain's head; otherwise nil
}

func (p *port) Push(b *columnar.Batch) error {
	if b.Len() == 0 {
		return nil
	}
	p.tally.Sent(p.stats, p.stats.Observe(b))
	if p.results != nil {
		p.results.Offer(b)
	}
	for _, c := range p.outs {
		if err := c.Push(b); err != nil {
			return err
		}
	}
	if p.late != nil {
		p.late.endBatch(b)
	}
	return nil
}

// opNode runs a stateless operator inside a chain.
type opNode struct {
	node  *dsl.Node
	op    operators.Operator
	out   *nodeOutput
	stats *monitor.Node
	timer *stopwatch.Timer
	// isolation feeds rows singly after a failure; the failing one goes to the error port.
	isolation *isolation
}

func (n *opNode) input(i int) consumer { return opInput{n, i} }

func (n *opNode) watermark(t int64) error {
	defer n.timer.Enter().Resume()
	return guard(n.node, func() error { return n.op.Watermark(t, n.out) })
}

// opInput is one input of a stateless operator as a consumer.
type opInput struct {
	n     *opNode
	input int
}

func (in opInput) Push(b *columnar.Batch) error {
	n := in.n
	defer n.timer.Enter().Resume()
	n.stats.In.Add(int64(b.Len()))
	if !n.isolation.rowByRow.Load() {
		return guard(n.node, func() error { return n.op.Process(in.input, b, n.out) })
	}
	return eachRow(b, func(one *columnar.Batch, row int32) error {
		err := guard(n.node, func() error { return n.op.Process(in.input, one, n.out) })
		if own, ok := asNodeFailure(err, n.node); ok {
			n.out.RowError(b, row, own)
			return nil
		}
		return err
	})
}

// eachRow calls do with batches of one row each.
func eachRow(b *columnar.Batch, do func(one *columnar.Batch, row int32) error) error {
	for i := range b.Selected() {
		if err := do(b.Select([]int32{i}), i); err != nil {
			return err
		}
	}
	return nil
}

// nodeOutput is the operators.Output of one node in one chain.
type nodeOutput struct {
	node  *dsl.Node
	main  *port
	ports map[string]*port
	fails *failureSink

	latest  *int64   // if not nil, tracks the highest emitted event time plus one
	sparing *sparing // nil unless the node has windows that it must not emit
}

// Emit implements operators.Output.
func (o *nodeOutput) Emit(b *columnar.Batch) error {
	if o.latest != nil && b.EventTime != nil {
		for i := range b.Selected() {
			*o.latest = max(*o.latest, eventtime.Add(b.EventTime[i], 1))
		}
	}
	if o.sparing != nil {
		return downstream(o.sparing.pass(o.conform(b, o.node.Schema), o.main.Push))
	}
	return downstream(o.main.Push(o.conform(b, o.node.Schema)))
}

// EmitTo implements operators.Output.
func (o *nodeOutput) EmitTo(name string, b *columnar.Batch) error {
	p, ok := o.ports[name]
	if !ok {
		return fmt.Errorf("operator %s emits to side output %q, which its plan does not declare", o.node.Name, name)
	}
	return downstream(p.Push(o.conform(b, o.node.Op.Ports[name])))
}

// conform repairs a batch from an operator of a Go program. Such an operator may have copied the batch
// and moved its rows, but not the metadata that it does not know. It may also have left its input's schema in place.
func (o *nodeOutput) conform(b *columnar.Batch, declared *columnar.Schema) *columnar.Batch {
	traces := !o.node.Op.KeepsTraces && (b.Traces != nil || b.Schema != declared)
	origins := b.Pos != nil && b.Pos.From != nil && (len(b.Pos.From) != b.Rows || len(b.Pos.Offset) != b.Rows)
	before := b.Before != nil && len(b.Before) < b.Rows
	if !traces && !origins && !before {
		return b
	}
	c := *b
	if traces {
		c.Traces, c.Schema = nil, declared
	}
	if origins {
		c.Pos = nil
	}
	if before {
		c.Before = nil
	}
	return &c
}

// RowError implements operators.Output. It skips a retraction, whose insert has failed already, and the row for an empty table
// (see emptyRows).
func (o *nodeOutput) RowError(b *columnar.Batch, row int32, cause error) {
	if b.Back != nil && b.Back[row] {
		return
	}
	cause = o.node.RewordCause(cause)
	if !o.fails.empty.isEmptyTableRow(o.node, o.fails.withoutUnread(o.node, b, row), row, cause) {
		o.fails.row(o.node, b, row, cause)
	}
}

// push sends a batch through the chain, starting at a port of its head.
func (c *chain) push(node *dsl.Node, name string, b *columnar.Batch) error {
	return c.ports[plan.Port{Node: node, Name: name}].Push(b)
}

// setTableTime sets the watermark and snapshot flag for the table changes that follow.
func (c *chain) setTableTime(tableWatermark int64, snapshot bool) {
	for _, s := range c.exchanges {
		s.TableWatermark, s.Snapshot = tableWatermark, snapshot
	}
}

// watermark delivers t to the stateless operators, then sends it downstream.
func (c *chain) watermark(t int64) error {
	c.watermarkGauge.Set(t)
	for _, n := range c.nodes {
		if err := n.watermark(t); err != nil {
			return err
		}
	}
	if err := c.fails.flush(); err != nil {
		return err
	}
	for _, s := range c.exchanges {
		if s.Stamps != nil {
			continue
		}
		if err := s.Watermark(t); err != nil {
			return err
		}
	}
	return c.commits.setWatermark(t)
}

// complete tells the operators that store a source's table that one full reading of the table has ended.
func (c *chain) complete(source *dsl.Node, reading int64, keepsMissing bool) error {
	for _, s := range c.exchanges {
		if storesTable(s.Node, source) {
			if err := s.Broadcast(exchange.Message{Kind: exchange.CompleteKind, Reading: reading, KeepsMissing: keepsMissing}); err != nil {
				return err
			}
		}
	}
	return nil
}

// truncate asks the operators that read a source's rows or changes to empty their table.
func (c *chain) truncate(source *dsl.Node, t *exchange.Truncation) error {
	defer t.Finish()
	for _, s := range c.exchanges {
		if storesTable(s.Node, source) {
			if err := s.Truncate(t); err != nil {
				return err
			}
		}
	}
	return nil
}

func storesTable(n, source *dsl.Node) bool {
	return n.ReadsChanges(source) || slices.Contains(slices.Concat(n.Inputs...), dsl.Edge{From: source})
}

// reportLosses adds the chain's tally, and the rows that it has dropped, to the open epoch. A split reads ahead while the last
// epoch commits, so rows that were reported immediately could count for the wrong epoch.
func (c *chain) reportLosses() {
	c.reportTally(&c.tally)
	c.late.report(c.reportLoss)
	for _, l := range c.fails.dropped {
		c.reportLoss(*l)
	}
	clear(c.fails.dropped)
}

// barrier flushes error rows and sends the epoch barrier downstream.
func (c *chain) barrier() error {
	if err := c.fails.flush(); err != nil {
		return err
	}
	c.reportLosses()
	c.spans.Barrier()
	if !c.owesRows {
		c.lastBarrier.Store(c.currentWatermark())
	}
	for _, s := range c.exchanges {
		if err := s.Barrier(c.loaded); err != nil {
			return err
		}
	}
	return nil
}
