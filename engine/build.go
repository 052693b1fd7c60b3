package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// builder instantiates the plan for one generation.
type builder struct {
	p         *Pipeline
	ctx       context.Context // the generation's
	out       *epochWriter
	stages    map[*dsl.Node]*stage
	isolation map[*dsl.Node]*isolation
	inboxes   *exchange.Budget
	closers   []func() error
	readers   findingReaders

	sideChains []*sideChain

	watermarks map[*dsl.Node][]*monitor.Gauge // of the chains that run each node
}

// makeStages creates the stages and their inboxes for the given splits.
func (b *builder) makeStages(splits map[*dsl.Node][]connectors.Split) {
	feeding, shared := map[*dsl.Node]int{}, &exchange.Budget{Limit: b.p.exchangeBytes}
	if b.inboxes = shared; shared.Limit != exchange.Unbounded {
		// Queued rows are state to be, which splits do not see when they decide to read ahead.
		shared.Limit = min(shared.Limit, max(1, b.p.settings.StateMemory/8))
	}
	for _, f := range b.p.plan.Sources {
		for _, k := range f.Keyed {
			feeding[k] += len(splits[f.Head])
		}
	}
	for _, f := range b.p.plan.Stages {
		for _, k := range f.Keyed {
			feeding[k] += len(b.p.backend.states[f.Head].tasks)
		}
	}
	for _, f := range b.p.plan.Stages {
		n, state := f.Head, b.p.backend.states[f.Head]
		st := &stage{exchange: exchange.New(n, feeding[n], state.owner, shared, b.p.Node(n), &b.isolation[n].rowByRow)}
		for i := range state.tasks {
			st.tasks = append(st.tasks, &task{
				node: n, index: i, inbox: st.exchange.Inboxes[i], min: newMinWatermark(feeding[n]),
				view: state.tasks[i].View(b.p.last.stableName(n)), state: state.tasks[i],
				closed: columnar.MinTime, limit: columnar.MaxTime, memory: b.p.backend.memory, isolation: b.isolation[n], gate: &gate{ctx: b.ctx}, checkpointing: state.tasks[i].Checkpointing(),
			})
			if n.Op.Changes != nil {
				st.tasks[i].tables, st.tasks[i].lateChanges = newMinWatermark(feeding[n]), b.lateChanges(n)
			}
		}
		b.prepareLoading(n, st)
		b.stages[n] = st
	}
}

// exchangeBytes is the memory budget of all inboxes of a pipeline.
const exchangeBytes = 32 << 20

// chain instantiates a fragment.
func (b *builder) chain(f *plan.Fragment, g *gate) (*chain, error) {
	c := &chain{ports: map[plan.Port]*port{}, clock: &stopwatch.Task{}, reached: monitor.NewGauge(), fails: &failureSink{
		routes: map[*dsl.Node]*port{}, stats: b.p.Node, rows: map[*dsl.Node]*errorRows{}, hide: b.p.plan.Graph.Hide,
		recent: b.p.Rejections(),
	}}
	c.spans = b.p.spans.NewTask()
	c.fails.spans, c.fails.originals = c.spans, newOriginals(b.ctx, &b.readers)
	b.closers = append(b.closers, c.fails.originals.close)
	b.measure(c, f.Head)
	g.clock = c.clock
	inputs := map[plan.Input]consumer{}
	members := append([]*dsl.Node{f.Head}, f.Nodes...)
	for _, n := range f.Keyed {
		s := b.sender(c, n)
		b.stages[n].registerSender(n, s.Index, f)
		if n.Op.RisingTimes {
			s.OutOfOrder = b.p.plan.OutOfOrder(f.Head)
		}
		for i := range n.Inputs {
			var in consumer = s.Input(i)
			if n.ChangeSource(i) == f.Head && n.Inputs[i][0].From != f.Head {
				d := newDerivedChanges(n, i, in)
				in, c.derived = d, append(c.derived, d)
			}
			inputs[plan.Input{Node: n, Index: i}] = in
		}
	}
	for _, n := range f.Sinks {
		s, err := b.sink(c, n, g)
		if err != nil {
			return nil, err
		}
		inputs[plan.Input{Node: n, Index: 0}] = s
		members = append(members, n)
	}
	for _, n := range f.Nodes {
		node, err := b.node(c, n)
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, node)
		for i := range n.Inputs {
			inputs[plan.Input{Node: n, Index: i}] = newChangeVerb(node, f.Head, node.input(i))
		}
	}
	for _, n := range members {
		for _, e := range plan.Outputs(n) {
			b.port(c, plan.PortOf(e))
		}
		if route, read := b.p.plan.ErrorRoute(n); read {
			c.fails.routes[n] = b.port(c, route)
		}
	}
	for key, p := range c.ports {
		for _, in := range b.p.plan.Consumers[key] {
			out, ok := inputs[in]
			if !ok {
				continue // another fragment feeds it
			}
			p.outs = append(p.outs, out)
		}
	}
	return c, nil
}

// sender connects a chain with a keyed operator. Late rows stay in the chain, on the operator's late ports.
func (b *builder) sender(c *chain, n *dsl.Node) *exchange.Sender {
	late, rejections := make([][]*port, len(n.Inputs)), b.p.Rejections()
	for i := range late {
		for _, name := range n.LatePorts[i] {
			late[i] = append(late[i], b.port(c, plan.Port{Node: n, Name: name}))
		}
	}
	s := b.stages[n].exchange.NewSender(c.clock, func(input int, batch *columnar.Batch, rows []int32) error {
		rejections.Late(n, batch, rows, &c.fails.read)
		for _, p := range late[input] {
			if err := p.Push(batch.Select(rows)); err != nil {
				return err
			}
		}
		return nil
	})
	c.exchanges = append(c.exchanges, s)
	return s
}

// measure includes a node's instance in a chain in the node's statistics.
func (b *builder) measure(c *chain, n *dsl.Node) *stopwatch.Timer {
	b.watermarks[n] = append(b.watermarks[n], c.reached)
	return c.clock.Timer(&b.p.Node(n).Time)
}

// port returns a port of the chain, creating it on first use.
func (b *builder) port(c *chain, key plan.Port) *port {
	p := c.ports[key]
	if p == nil {
		p = &port{stats: b.p.Port(key)}
		if key.Name == plan.MainPort {
			p.results = b.p.Results(key.Node)
		}
		c.ports[key] = p
	}
	return p
}

func (b *builder) node(c *chain, n *dsl.Node) (*opNode, error) {
	op, err := newChained(n)
	if err != nil {
		return nil, fmt.Errorf("create operator %s: %w", n.Name, err)
	}
	if err := guard(n, func() error { return op.Open(&operators.Context{Name: n.Name}) }); err != nil {
		return nil, err
	}
	b.closers = append(b.closers, op.Close)
	return &opNode{node: n, op: op, out: b.output(c, n), stats: b.p.Node(n), timer: b.measure(c, n), isolation: b.isolation[n]}, nil
}

func (b *builder) output(c *chain, n *dsl.Node) *nodeOutput {
	o := &nodeOutput{node: n, main: b.port(c, plan.Port{Node: n, Name: plan.MainPort}), ports: map[string]*port{}, fails: c.fails}
	for name := range n.Op.Ports {
		o.ports[name] = b.port(c, plan.Port{Node: n, Name: name})
	}
	return o
}

func (b *builder) sink(c *chain, n *dsl.Node, g *gate) (consumer, error) {
	s := &sinkInput{node: n, stats: b.p.Node(n), gate: g, fails: c.fails, spans: c.spans, table: newTableRows(n)}
	s.timer, s.results = b.measure(c, n), b.p.Results(n)
	s.streamLedger, s.tableLedger = b.p.ledgers.of(n)
	if n.Sink.Log == nil {
		s.write = b.p.sinks[n].write
		if concurrent, ok := b.p.sinks[n].staged.(connectors.ConcurrentSink); ok {
			w, err := concurrent.NewWriter()
			if err != nil {
				return nil, fmt.Errorf("open a writer of sink %s: %w", n.Name, err)
			}
			s.write = w.Write
			b.closers = append(b.closers, w.Close)
		}
		return s, nil
	}
	log, err := n.Sink.Log(b.p.env(n))
	if err != nil {
		return nil, fmt.Errorf("open sink %s: %w", n.Name, err)
	}
	s.log, s.out = log, b.out.fork()
	b.closers = append(b.closers, log.Close)
	return s, nil
}

// keyedTask opens a task's operator and builds its downstream chain.
func (b *builder) keyedTask(t *task, f *plan.Fragment) error {
	var err error
	if t.chain, err = b.chain(f, t.gate); err != nil {
		return err
	}
	t.out = b.output(t.chain, t.node)
	if t.op, err = t.node.Op.New(); err != nil {
		return fmt.Errorf("create operator %s: %w", t.node.Name, err)
	}
	if err := checkLayout(t.node, t.view); err != nil {
		return err
	}
	b.closers = append(b.closers, t.op.Close)
	if err := openKeyed(t.node, t.op, t.view); err != nil {
		return err
	}
	if t.tables != nil && !slices.ContainsFunc(t.tables.each, func(w int64) bool { return w != columnar.MaxTime }) {
		return t.advanceTables(columnar.MaxTime) // a table without splits is complete
	}
	return nil
}

// checkLayout fails if a keyed operator cannot read its state.
func checkLayout(n *dsl.Node, view *statestore.View) error {
	err := view.CheckLayoutSince(cmp.Or(n.Op.OldestState, n.Op.StateVersion), n.Op.StateVersion, n.Op.StateLayout)
	if changed, ok := errors.AsType[*statestore.LayoutError](err); ok {
		changed.Operator = n.Name // rather than its stable name
		return changed
	}
	if err != nil {
		return fmt.Errorf("operator %s: %w", n.Name, err)
	}
	return nil
}

func openKeyed(n *dsl.Node, op operators.Operator, view *statestore.View) error {
	return guard(n, func() error { return op.Open(&operators.Context{Name: n.Name, State: view, Wanted: &n.Needs}) })
}

// split creates a split's task at its committed position. arrival is a new split's watermark.
func (b *builder) split(f *plan.Fragment, src connectors.Source, s connectors.Split, peers *splitPeers, arrival int64) (*splitTask, error) {
	n := f.Head
	key := splitKey{n.Name, s.ID}
	at := b.p.last.positions[key]
	from, err := b.p.startOf(b.ctx, n, key)
	if err != nil {
		return nil, fmt.Errorf("source %s, split %s: find its start: %w", n.Name, s.ID, err)
	}
	reader, err := src.Open(b.ctx, s, from)
	if err != nil {
		return nil, fmt.Errorf("source %s, split %s: open: %w", n.Name, s.ID, err)
	}
	b.closers = append(b.closers, reader.Close)
	b.readers.add(n.Name, s, reader)
	g := &gate{ctx: b.ctx}
	c, err := b.chain(f, g)
	if err != nil {
		return nil, err
	}
	t := &splitTask{
		node: n, split: s, key: key, reader: reader, chain: c, gate: g, stats: b.p.Node(n),
		wakeup: b.p.wakeup, bounded: b.p.plan.Graph.Bounded(), position: append([]byte(nil), at.position...),
		warn: b.p.WarnOnce, record: newRecordColumns(n), finalWatermark: columnar.MinTime,
	}
	watermark := arrival
	if at.known {
		watermark = at.watermark
	} else if b.p.plan.Tables[n] && b.p.last.isUnread(n) {
		watermark = columnar.MinTime
	}
	t.table = newTableSplit(b.p.plan, n, peers, watermark)
	watermark = fromCommitted(watermark)
	t.clock = newSplitClock(0, 0, watermark)
	if n.EventTime != nil {
		if t.table == nil {
			t.clock = newSplitClock(n.EventTime.OutOfOrder, n.EventTime.Idle, watermark)
		}
		t.event = newEventTime(n)
		if n.Source.Rereads {
			t.event.open = func(pos []byte) (connectors.Reader, error) { return src.Open(b.ctx, s, pos) }
		}
	}
	if n.RecordTimes {
		t.event = &eventTime{node: n}
	}
	t.seen.Store(watermark)
	t.releasable.Store(b.p.plan.ReleasesAtEnd(n))
	return t, nil
}

// close releases what was built, in reverse order.
func (b *builder) close() error {
	for n := range b.watermarks {
		b.p.Node(n).Time.Stop()
	}
	var first error
	for i := len(b.closers) - 1; i >= 0; i-- {
		if err := b.closers[i](); err != nil && first == nil {
			first = err
		}
	}
	b.closers = nil
	return first
}
