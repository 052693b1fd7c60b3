package dataflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// Builder turns the fragments of a plan into chains and tasks, and holds what they share. A fragment is the part of the graph
// from a source or a keyed operator to the next exchanges and sinks. Close releases all that the Builder has built.
type Builder struct {
	began int64 // when the execution began, in microseconds; no reader was opened earlier

	calls     context.Context // for operators that call a service; see connect
	env       Env
	ctx       context.Context // the execution's
	stages    map[*dsl.Node]*stage
	inboxes   *exchange.Budget // the memory budget that all inboxes share
	pause     *pause           // held while no split may read; see source_pause.go
	throttle  *pause           // see Execution.Throttle
	spilled   atomic.Bool      // some task's state has outgrown memory; see eventtime.Memory
	time      *sharedTime
	arrival   *arrivalClock
	link      *Link // nil unless the pipeline is distributed
	closers   []func() error
	readers   findingReaders
	empty     *emptyRows
	input     *epochInput // of the open epoch
	pace      pace
	inquiries inquiries
	code      map[*stopwatch.Account]*dsl.Node // see codeAccounts

	hasOutput, hasCorrections outputFlag
	stirred                   outputFlag // see Execution.Stirred

	combiners   map[plan.Hop]*exchange.Combiners
	sideChains  []*SideChain
	errorChains map[*dsl.Node]*chain // see Reject

	watermarks   map[*dsl.Node][]*monitor.Gauge // by node, the watermarks of the chains that run it
	sinks        map[*dsl.Node][]*sinkInput     // by sink, its input in each chain that feeds it
	pollers      map[*dsl.Node]*upstreamPoller  // by source
	disorders    map[*dsl.Node]*disorder        // by the head of a fragment
	writerBounds map[*dsl.Node]*atomic.Bool     // by source; see chainBound
	idleLateness idleLateness
}

// NewBuilder returns a builder whose chains live until ctx ends.
func NewBuilder(ctx context.Context, env Env) *Builder {
	return &Builder{
		env: env, ctx: ctx, pause: &pause{wakeup: env.Wakeup}, throttle: &pause{}, stages: map[*dsl.Node]*stage{},
		combiners: map[plan.Hop]*exchange.Combiners{}, errorChains: map[*dsl.Node]*chain{}, watermarks: map[*dsl.Node][]*monitor.Gauge{},
		empty:     &emptyRows{plan: cmp.Or(env.Plan.Pipeline, env.Plan), progress: env.Progress},
		hasOutput: outputFlag{wakeup: env.Wakeup}, hasCorrections: outputFlag{wakeup: env.Wakeup}, stirred: outputFlag{wakeup: env.Wakeup},
		sinks: map[*dsl.Node][]*sinkInput{}, pollers: map[*dsl.Node]*upstreamPoller{},
		disorders: map[*dsl.Node]*disorder{}, writerBounds: map[*dsl.Node]*atomic.Bool{}, code: codeAccounts(env),
	}
}

// makeStages creates the stages and their inboxes for the given splits.
func (b *Builder) makeStages(splits map[*dsl.Node][]Split) {
	b.pace = newPace(b.env)
	b.input = newEpochInput(b.env, b.pace.limit())
	feeding, shared := map[*dsl.Node]int{}, &exchange.Budget{Limit: b.env.ExchangeBytes}
	b.inboxes = shared
	if shared.Limit != exchange.Unbounded {
		// Queued rows will become state, but splits do not see them as state when they decide to read ahead. So inboxes get
		// at most an eighth of the buffer memory.
		shared.Limit = b.inboxLimit(min(shared.Limit, max(1, b.env.State.BufferMemory()/8)))
		shared.Idle = max(b.env.State.BufferMemory()/16/int64(max(len(b.env.Plan.Stages), 1)), 1<<20)
	}
	for _, f := range b.env.Plan.Sources {
		for _, k := range f.Keyed {
			feeding[k] += b.senders(b.tasksFor(f.Head, splits[f.Head]))
		}
	}
	for _, f := range b.env.Plan.Stages {
		_, tasks, _ := b.env.State.Of(f.Head)
		for _, k := range f.Keyed {
			feeding[k] += b.senders(len(tasks))
		}
	}
	for _, f := range b.env.Plan.Stages {
		n := f.Head
		name, tasks, owner := b.env.State.Of(n)
		rowByRow := &b.env.Isolation[n].rowByRow
		if b.link != nil {
			rowByRow = new(atomic.Bool) // a sender in another shard has committed its rows, and cannot send them again singly
		}
		st := &stage{exchange: exchange.New(n, feeding[n], owner, shared, b.env.Progress.Node(n), rowByRow)}
		st.exchange.OmitsKeys = b.link == nil && b.env.Plan.IgnoresKeys(n)
		tolerate := b.tolerating(n)
		for i, state := range tasks {
			st.tasks = append(st.tasks, &task{
				node: n, inbox: st.exchange.Inboxes[i], min: newMinWatermark(feeding[n]), view: state.View(name), state: state, backend: b.env.State, spilled: &b.spilled,
				stateMemory: b.env.Plan.Graph.Options.StateMemory,
				closed:      columnar.MinTime, newest: columnar.MinTime, limit: columnar.MaxTime, tablesLimit: columnar.MaxTime, isolation: b.env.Isolation[n], gate: &gate{ctx: b.ctx}, steps: newSteps(b.pause, b.throttle),
				oldRows: oldRows{until: columnar.MinTime}, highest: columnar.MinTime, feedsExpiry: b.env.Plan.FeedsExpiry(n), temporary: b.env.Plan.Temporary,
			})
			state.LimitEpoch(b.env.EpochFull)
			st.tasks[i].tolerate = tolerate
			st.tasks[i].hasOutput, st.tasks[i].hasResults = &b.hasOutput, &b.hasOutput
			if n.Op.Corrected != nil {
				st.tasks[i].hasResults = &b.hasCorrections
			}
			if n.Op.Changes != nil {
				st.tasks[i].tables, st.tasks[i].lateChanges = newMinWatermark(feeding[n]), b.lateChanges(n)
			}
		}
		b.prepareLoading(n, st)
		b.stages[n] = st
	}
}

// senders returns how many senders an operator's tasks have, if that many chains of a fragment feed them. In a distributed
// pipeline the Link is the only sender, and stands in for the chains of all shards.
func (b *Builder) senders(chains int) int {
	if b.link != nil {
		return 1
	}
	return chains
}

// chain instantiates a fragment.
func (b *Builder) chain(f *plan.Fragment, g *gate) (*chain, error) {
	c := &chain{head: f.Head, ports: map[plan.Port]*port{}, stopwatch: &stopwatch.Task{}, watermarkGauge: monitor.NewGauge(), fails: &failureSink{
		routes: map[*dsl.Node]*port{}, stats: b.env.Progress.Node, rows: map[*dsl.Node]*errorRows{}, hide: b.env.Plan.Graph.Hide,
		recent: b.env.Progress.Rejections(), link: b.link, rebuild: b.env.Failures, empty: b.empty, causes: b.env.Progress.Causes,
	}}
	c.lastBarrier.Store(columnar.MinTime)
	c.late, c.reportLoss = lateRows{head: f.Head, idleLateness: &b.idleLateness, total: &b.env.Progress.LateRows, tally: &c.tally, plan: b.env.Plan}, b.env.Progress.LoseInEpoch
	c.fails.tally, c.reportTally = &c.tally, b.env.Progress.CountInEpoch
	if f.Head.Kind != dsl.Source {
		c.fails.entered = b.env.Redrives
	}
	c.disorder, c.bound = b.disorderOf(f.Head), b.boundOf(f.Head)
	c.spans = b.env.Spans.NewTask()
	c.fails.spans, c.fails.originals = c.spans, newOriginals(b.ctx, &b.readers)
	b.closers = append(b.closers, c.fails.originals.close)
	b.measure(c, f.Head)
	g.stopwatch = c.stopwatch
	inputs := map[plan.Input]consumer{}
	members := append([]*dsl.Node{f.Head}, f.Nodes...)
	for _, n := range f.Keyed {
		s := b.sender(c, plan.Hop{From: f, To: n}, g)
		if n.Op.ByCommit {
			c.addCommitJoin(f.Head, s)
		}
		if n.Op.RisingTimes {
			s.Disorder = c.disorder.load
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
		if b.link != nil && b.link.Shard != 0 && plan.InShardZero(n) {
			inputs[plan.Input{Node: n}] = b.link.newOutlet(plan.Hop{From: f, To: n}, g)
			continue
		}
		s, err := b.sink(c, n, g)
		if err != nil {
			return nil, err
		}
		if f.Head.Kind != dsl.Sink { // a chain that begins at a sink carries the rows that its target has rejected, which are never provisional
			s.streamLedger, s.tableLedger = b.env.Ledger(n)
			s.provisional, s.holdsTable = b.env.Provisional, b.env.Plan.HoldsTable(n)
		}
		s.chain, b.sinks[n] = c, append(b.sinks[n], s)
		inputs[plan.Input{Node: n, Index: 0}] = c.forwarding.input(s)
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
		if route, read := b.env.Plan.ErrorRoute(n); read {
			c.fails.routes[n] = b.port(c, route)
		}
	}
	for key, p := range c.ports {
		if key.Node == f.Head && key.Name != plan.ErrorsPort {
			p.late = &c.late
		}
		for _, in := range b.env.Plan.Consumers[key] {
			out, ok := inputs[in]
			if !ok {
				continue // another fragment feeds it
			}
			p.outs, p.readers = append(p.outs, out), append(p.readers, in.Node)
		}
	}
	return c, nil
}

// sender connects a chain with a keyed operator. Late rows stay in the chain; see lateRouter.
func (b *Builder) sender(c *chain, hop plan.Hop, g *gate) (s *exchange.Sender) {
	n, divert := hop.To, b.newLateRouter(c, hop.To, g).divert
	st := b.stages[n]
	if b.link != nil {
		s = st.exchange.NewRemoteSender(b.link.newOutlet(hop, g), b.link.Placement, c.stopwatch, divert)
	} else {
		s = st.exchange.NewSender(c.stopwatch, divert)
		st.registerSender(n, s.Index, hop.From)
	}
	b.combine(s, hop, g)
	c.exchanges = append(c.exchanges, s)
	return s
}

// measure includes a node's instance in a chain in the node's statistics, and returns the timer for its work.
func (b *Builder) measure(c *chain, n *dsl.Node) *stopwatch.Timer {
	b.watermarks[n] = append(b.watermarks[n], c.watermarkGauge)
	account := &b.env.Progress.Node(n).Time
	c.hasCode = c.hasCode || b.code[account] != nil
	return c.stopwatch.Timer(account)
}

// port returns a port of the chain, creating it on first use.
func (b *Builder) port(c *chain, key plan.Port) *port {
	p := c.ports[key]
	if p == nil {
		p = &port{stats: b.env.Progress.Port(key), tally: &c.tally}
		if key.Name == plan.MainPort {
			p.results = b.env.Progress.Results(key.Node)
		}
		c.ports[key] = p
	}
	return p
}

func (b *Builder) node(c *chain, n *dsl.Node) (*opNode, error) {
	op, err := newChained(n)
	if err != nil {
		return nil, fmt.Errorf("create operator %s: %w", n.Name, err)
	}
	b.connect(n, op)
	if r, ok := op.(operator.Repeater); ok && n.Want != nil {
		r.RepeatOnly(n.Want)
	}
	if err := guard(n, func() error { return op.Open(b.env.Progress.Context(n)) }); err != nil {
		return nil, err
	}
	b.closers = append(b.closers, op.Close)
	return &opNode{node: n, op: op, out: b.output(c, n), stats: b.env.Progress.Node(n), timer: b.measure(c, n), isolation: b.env.Isolation[n]}, nil
}

func (b *Builder) output(c *chain, n *dsl.Node) *nodeOutput {
	o := &nodeOutput{node: n, main: b.port(c, plan.Port{Node: n, Name: plan.MainPort}), ports: map[string]*port{}, fails: c.fails}
	for name := range n.Op.Ports {
		o.ports[name] = b.port(c, plan.Port{Node: n, Name: name})
	}
	return o
}

func (b *Builder) sink(c *chain, n *dsl.Node, g *gate) (*sinkInput, error) {
	s := &sinkInput{node: n, stats: b.env.Progress.Node(n), gate: g, fails: c.fails, spans: c.spans, table: newTableRows(b.env.Plan, n), hasOutput: &b.hasOutput}
	s.timer, s.results = b.measure(c, n), b.env.Progress.Results(n)
	if n.Sink.Log == nil && n.Sink.Outbox == nil {
		s.write = b.env.Sinks[n].write
		if concurrent, ok := b.env.Sinks[n].staged.(connector.ConcurrentSink); ok {
			w, err := concurrent.NewWriter()
			if err != nil {
				return nil, fmt.Errorf("open a writer of sink %s: %w", n.Name, err)
			}
			s.write = w.Write
			b.closers = append(b.closers, w.Close)
		}
		return s, nil
	}
	log, err := b.logSink(n)
	if err != nil {
		return nil, fmt.Errorf("open sink %s: %w", n.Name, err)
	}
	s.log, s.out = log, b.env.NewSinkWriter(b.ctx, n)
	b.closers = append(b.closers, log.Close)
	if o, ok := log.(connector.LogOpener); ok {
		if err := o.Open(b.ctx); err != nil {
			return nil, fmt.Errorf("open sink %s: %w", n.Name, err)
		}
	}
	return s, nil
}

func (b *Builder) logSink(n *dsl.Node) (connectors.LogSink, error) {
	if n.Sink.Outbox != nil {
		return b.env.Outbox(n)
	}
	return n.Sink.Log(b.env.Connector(n))
}

// keyedTask opens a task's operator and builds its downstream chain.
func (b *Builder) keyedTask(t *task, f *plan.Fragment) error {
	var err error
	if t.chain, err = b.chain(f, t.gate); err != nil {
		return err
	}
	t.out = b.output(t.chain, t.node)
	t.out.sparing = b.sparingOf(t.node)
	t.byWindow = b.newByWindow(t.node)
	if t.op, err = t.node.Op.New(); err != nil {
		return fmt.Errorf("create operator %s: %w", t.node.Name, err)
	}
	if t.load.loader, _ = t.op.(operator.TableLoader); t.node.Op.Lookup && t.load.loader == nil {
		return fmt.Errorf("operator %s: its plan sets Lookup, but the operator type %s does not implement operator.TableLoader", t.node.Name, t.node.Verb)
	}
	if err := checkLayout(t.node, t.view); err != nil {
		return err
	}
	if s, ok := t.op.(operator.Silencer); ok && slices.Contains(b.env.Plan.Silent, t.node) {
		s.Silence()
	}
	if v, ok := t.op.(operator.VersionEmitter); ok && b.env.Plan.EmitsVersions(f) {
		v.EmitVersions(t.out)
	} else if ok {
		t.chain.versions = v
	}
	t.held = b.newHeldRows(t, f)
	t.chain.fails.waited = newWaitedRows(b.env.Plan, t)
	t.clock.fragment, t.clock.bounded = f, b.env.Plan.Graph.Bounded()
	b.closers = append(b.closers, t.op.Close)
	if err := openKeyed(t.node, t.op, b.env.Progress.Context(t.node), t.view); err != nil {
		return err
	}
	if t.tables != nil && !slices.ContainsFunc(t.tables.each, func(w int64) bool { return w != columnar.MaxTime }) {
		t.tables.raise(columnar.MaxTime) // a table without splits is complete
	}
	return b.openClock(t)
}

// checkLayout fails if a keyed operator cannot read its state.
func checkLayout(n *dsl.Node, view *statestore.View) error {
	err := operator.CheckLayout(n.Op, view)
	if changed, ok := errors.AsType[*statestore.LayoutError](err); ok {
		changed.Operator = n.Name // the user knows this name, not the stable name of the state
		return changed
	}
	if err != nil {
		return fmt.Errorf("operator %s: %w", n.Name, err)
	}
	return nil
}

func openKeyed(n *dsl.Node, op operators.Operator, ctx *operators.Context, view *statestore.View) error {
	ctx.State, ctx.Wanted = view, &n.Needs
	return guard(n, func() error { return op.Open(ctx) })
}

// openSplit returns a split's reader. It returns nil for a member of a changefeed, whose feedTask reads for it.
func (b *Builder) openSplit(n *dsl.Node, at Split) (connectors.Reader, error) {
	if n.Source.Changefeed != nil && b.env.Changefeeds != nil {
		return nil, nil
	}
	reader, err := at.open(b.ctx)
	if err != nil {
		return nil, fmt.Errorf("source %s, split %s: open: %w", n.Name, at.ID, connector.SourceError{Source: n.Name, Err: err})
	}
	b.closers = append(b.closers, reader.Close)
	b.readers.add(n.Name, at.Split, reader)
	return reader, nil
}

// split creates a split's task.
func (b *Builder) split(f *plan.Fragment, at Split, streams *joinedStreams) (*splitTask, error) {
	reader, err := b.openSplit(f.Head, at)
	if err != nil {
		return nil, err
	}
	return b.newSplitTask(f, at, reader, streams)
}

func (b *Builder) newSplitTask(f *plan.Fragment, at Split, reader connectors.Reader, streams *joinedStreams) (*splitTask, error) {
	n := f.Head
	g := &gate{ctx: b.ctx}
	c, err := b.chain(f, g)
	if err != nil {
		return nil, err
	}
	t := &splitTask{
		node: n, siblings: 1, arrival: b.arrival, chain: c, gate: g, stats: b.env.Progress.Node(n),
		wakeup: b.env.Wakeup, pause: b.pause, throttle: b.throttle, input: b.input, bounded: b.env.Plan.Graph.Bounded(), position: append([]byte(nil), at.Position...),
		warn: b.env.Progress.WarnOnce, record: newRecordColumns(n), epochFull: b.env.EpochFull, stirred: &b.stirred,
	}
	t.setReader(b.ctx, at.Source, at.Split, reader)
	t.acknowledges = b.env.Plan.SourceTopics(n) == "" && !n.Source.Rereads
	t.asOf.began = b.began
	t.distributed = b.link != nil
	t.detachedFromSource = b.link.hasReleased(f)
	t.reading = b.link.newReading(n)
	t.redriveQueue = redriveQueue{source: at.Source, table: b.env.Plan.TableKey(n) != nil, stages: b.stages, waiting: at.Entries}
	b.startTime(t, at, streams)
	b.watchWriterBound(t, at)
	t.checks = newUpstreamChecks(&b.env, t)
	b.shareOrder(t)
	b.idleLateness.watch(t)
	if b.env.Plan.Indexed(n) {
		t.timeIndex = newTimeIndexBuilder()
	}
	if at.Arrivals != nil || b.env.Plan.RecordsArrivals(n) {
		t.assigner.stamper = arrivals.NewStamper(at.Arrivals)
	}
	t.keepsWatermark = b.env.Plan.KeepsOwnWatermarks(n)
	t.releasable.Store(b.env.Plan.ReleasesAtEnd(n))
	return t, nil
}

// Close releases what was built, in reverse order.
func (b *Builder) Close() error {
	for n := range b.watermarks {
		b.env.Progress.Node(n).Time.Stop()
	}
	var first error
	for _, closer := range slices.Backward(b.closers) {
		first = cmp.Or(first, closer())
	}
	b.closers = nil
	return first
}
