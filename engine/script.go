package engine

import (
	"context"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// trialPartitions is the number of partitions per source in a seeded trial.
const trialPartitions = 3

// graph returns a copy of the graph with the trial's sources and sinks.
func (t *Trial) graph(o *TrialOptions, partitions int) (*dsl.Graph, error) {
	g := *o.Graph
	g.Options.Checkpoint, g.Options.MaxSkew = 0, 0
	g.Nodes = nil
	copies, rising, tables := map[*dsl.Node]*dsl.Node{nil: nil}, needRising(o.Graph), plan.New(o.Graph).Tables
	for _, original := range o.Graph.Nodes {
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
			n.Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return o.Sink(original), nil }}
		}
		copies[original] = &n
		g.Nodes = append(g.Nodes, &n)
	}
	return &g, nil
}

// needRising finds the sources whose rows reach an operator with RisingTimes.
func needRising(g *dsl.Graph) map[*dsl.Node]bool {
	rising := map[*dsl.Node]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if n.Kind != dsl.Operator || !n.Op.RisingTimes && !rising[n] {
			continue
		}
		for _, e := range slices.Concat(n.Inputs...) {
			rising[e.From] = true
		}
	}
	return rising
}

// readWholeTables reads an epoch's reference files before its other input, as a run does.
func (t *Trial) readWholeTables(ctx context.Context) error {
	for _, s := range t.g.splits {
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
func (t *Trial) turns() int {
	if t.rng == nil {
		return everything
	}
	return t.rng.IntN(4)
}

// work lets the tasks process up to the given number of messages.
func (t *Trial) work(messages int) error {
	for ; messages > 0; messages-- {
		worked, err := t.takeTurn()
		if !worked || err != nil {
			return err
		}
	}
	return nil
}

// takeTurn lets one task process one message. It returns false if there is none.
func (t *Trial) takeTurn() (bool, error) {
	first, sender := 0, 0
	if t.rng != nil && len(t.g.tasks) > 0 {
		first, sender = t.rng.IntN(len(t.g.tasks)), t.rng.IntN(1<<16)
	}
	for i := range t.g.tasks {
		task := t.g.tasks[(first+i)%len(t.g.tasks)]
		from, m, aligned, ok := task.inbox.Poll(sender)
		if !ok {
			continue
		}
		err := task.handle(from, m)
		if err == nil && aligned {
			err = task.report(t.g.open.Load())
		}
		return true, err
	}
	return false, nil
}
