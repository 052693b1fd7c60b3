package dataflow

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// trialPartitions is the number of partitions per source in a trial with a seed: three.
const trialPartitions = 3

// Script drives a trial, the test of a pipeline on supplied rows. It runs executions one epoch at a time, from the caller's
// goroutine. It uses the same chains, exchanges and tasks as a real run, and never waits.
type Script struct {
	// Graph is the pipeline's, with sources that read the supplied rows.
	Graph *dsl.Graph

	execution *Execution
	sources   map[string]*trialSource
	each      int        // rows per chunk; 0 means all
	rng       *rand.Rand // nil reads chunks in order
	chunks    int        // number supplied so far
	now       int64      // the latest time of any Advance
}

// NewScript returns a script for g, with the substitutes that sink creates for its sinks. A seed other
// than 0 spreads rows over partitions, and lets partitions and tasks take turns at random.
func NewScript(g *dsl.Graph, sink func(*dsl.Node) connectors.AfterCommitSink, rowByRow bool, seed uint64) *Script {
	t, partitions := &Script{sources: map[string]*trialSource{}}, 1
	if rowByRow {
		t.each = 1
	}
	if seed != 0 {
		t.rng, partitions = rand.New(rand.NewPCG(seed, 0)), trialPartitions
	}
	t.Graph = t.copyGraph(g, sink, partitions)
	return t
}

// copyGraph returns a copy of the graph with the trial's sources and sinks.
func (t *Script) copyGraph(of *dsl.Graph, sink func(*dsl.Node) connectors.AfterCommitSink, partitions int) *dsl.Graph {
	g := *of
	g.Options.Checkpoint, g.Options.MaxSkew = 0, 0
	g.Nodes = nil
	copies := map[*dsl.Node]*dsl.Node{nil: nil}
	rising := needRising(of)
	tables := plan.New(of).Tables
	for _, original := range of.Nodes {
		n := *original
		n.Inputs = make([][]dsl.Edge, len(original.Inputs))
		for i, edges := range original.Inputs {
			for _, e := range edges {
				n.Inputs[i] = append(n.Inputs[i], dsl.Edge{From: copies[e.From], Port: e.Port})
			}
		}
		switch n.Kind {
		case dsl.Source:
			n.Record = nil // supplied rows already have all columns
			if n.EventTime != nil {
				times := *n.EventTime
				times.Idle, times.MaxAhead = 0, 0
				times.DatedAhead = true // a test must not depend on the clock
				n.EventTime = &times
			}
			spread := partitions
			if tables[original] {
				spread = 1 // changes older than the watermark keep their order only within a partition
			}
			src := newTrialSource(&n, spread)
			src.rising, src.whole = rising[original], original.Source.Whole
			if t.rng != nil {
				src.start = t.rng.IntN(spread)
			}
			t.sources[n.Name] = src
			n.Source = &connectors.SourcePlan{Schema: n.Schema, New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}
		case dsl.Sink:
			n.Schema = n.ChangeSchema()
			n.MaxAge = 0 // a test must not depend on the clock
			n.Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return sink(original), nil }}
		}
		copies[original] = &n
		g.Nodes = append(g.Nodes, &n)
	}
	return &g
}

// needRising finds the sources whose rows reach an operator with RisingTimes.
func needRising(g *dsl.Graph) map[*dsl.Node]bool {
	readers := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Operator || !n.Op.RisingTimes })
	return plan.Feeding(g, readers...)
}

// AddRows gives a source a copy of rows for the next epoch.
func (t *Script) AddRows(source string, b *columnar.Batch) error {
	s := t.sources[source]
	if t.rng != nil {
		return s.spread(&t.chunks, b)
	}
	s.add(&t.chunks, b, t.each)
	return nil
}

// Advance advances a source's event time, as a row of that time in every partition would. It advances the clock too.
func (t *Script) Advance(source string, to int64) {
	t.now = max(t.now, to)
	if s := t.sources[source]; s.node.EventTime != nil {
		s.advance(&t.chunks, to)
	}
}

// Begin takes the place of Execution.Run: it prepares a new execution, and starts no goroutine. loaded is set once an epoch has
// committed, since the first epoch loads the tables.
func (t *Script) Begin(ex *Execution, loaded bool) error {
	t.execution = ex
	for _, task := range ex.tasks {
		task.clock.arrival = func() int64 { return t.now }
		task.load.ready = loaded && task.load.awaiting
		if err := task.catchUp(); err != nil {
			return err
		}
	}
	for _, s := range ex.splits {
		// In a trial no split waits, and an epoch reads all supplied rows.
		s.time.Untrack()
		s.awaits = nil
		s.pause = &pause{}
		s.chain.loaded = true
		if s.assigner != nil {
			s.assigner.arrival = nil
		}
		if err := s.sendWatermark(); err != nil {
			return err
		}
	}
	return nil
}

// Play processes all supplied rows, and then the barrier of e.
func (t *Script) Play(ctx context.Context, e *Epoch) (*Acks, error) {
	for _, s := range t.execution.splits {
		if k := s.chain.commits; k != nil { // the rows of an epoch are one transaction
			k.fixed, k.stamps.All = true, int64(t.chunks)
		}
	}
	if err := t.readWholeTables(ctx); err != nil {
		return nil, err
	}
	for s := nextSplit(t.execution.splits, t.rng); s != nil; s = nextSplit(t.execution.splits, t.rng) {
		if at := s.reader.(*trialReader).next().reached; at != columnar.MinTime {
			s.time.Observe(eventtime.Rows{EventTime: []int64{at}, Reached: []int64{at}, Before: []int64{0}})
		}
		if err := s.step(ctx, ctx); err != nil {
			return nil, err
		}
		if err := t.work(t.turns()); err != nil {
			return nil, err
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	for _, s := range t.execution.splits {
		if s.time.IsTable() { // it has been read to its end, and time does not pass
			s.time.SkipTableWait()
		}
		if err := s.chain.commits.advance(int64(t.chunks)+1, false); err != nil {
			return nil, err
		}
	}
	e.now = t.now
	acks := newAcks(t.execution.parties, t.execution.build.input)
	t.execution.open.Store(&barrierRequest{e, acks})
	for _, s := range t.execution.splits {
		if err := s.endEpoch(t.execution.open.Load()); err != nil {
			return nil, err
		}
	}
	return acks, t.work(everything)
}

// Resume lets the tasks continue after e was announced.
func (t *Script) Resume(e *Epoch) error {
	for _, task := range t.execution.tasks {
		if err := task.startEpoch(e); err != nil {
			return err
		}
	}
	return nil
}

// readWholeTables reads an epoch's reference files before its other input, as a run does.
func (t *Script) readWholeTables(ctx context.Context) error {
	for _, s := range t.execution.splits {
		for r := s.reader.(*trialReader); r.source.whole && r.next() != nil; {
			if err := s.step(ctx, ctx); err != nil {
				return err
			}
		}
	}
	return t.work(everything)
}

// everything is an unlimited number of messages.
const everything = 1 << 62

// turns returns how many messages the tasks process before the next read.
func (t *Script) turns() int {
	if t.rng == nil {
		return everything
	}
	return t.rng.IntN(4)
}

// work lets the tasks process up to the given number of messages.
func (t *Script) work(messages int) error {
	for ; messages > 0; messages-- {
		worked, err := t.processOneMessage()
		if !worked || err != nil {
			return err
		}
	}
	return nil
}

// processOneMessage lets one task process one message. It returns false if no task has a message.
func (t *Script) processOneMessage() (bool, error) {
	first, sender := 0, 0
	if t.rng != nil && len(t.execution.tasks) > 0 {
		first, sender = t.rng.IntN(len(t.execution.tasks)), t.rng.IntN(1<<16)
	}
	for i := range t.execution.tasks {
		task := t.execution.tasks[(first+i)%len(t.execution.tasks)]
		from, m, aligned, ok := task.inbox.Poll(sender)
		if !ok {
			continue
		}
		err := task.handle(from, m)
		if err == nil && aligned {
			err = task.report(t.execution.open.Load())
		}
		return true, err
	}
	return false, nil
}
