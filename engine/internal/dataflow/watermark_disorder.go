package dataflow

import (
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// A split's watermark usually trails its newest row by the source's out_of_order. Behind another pipeline
// and after a row from a fast clock, it does not. This file tells the parts that rely on that distance:
// tables, which date a row by the rows before it, and sinks, which pass the watermark on.

// disorder is how far a chain's watermark trails the event time that its input has reached, in microseconds.
type disorder struct {
	setting int64           // see plan.Plan.OutOfOrder
	decided bool            // the chain has no plan.Plan.UndecidedSources
	splits  []*atomic.Int64 // the disorder of each split that feeds the chain; MaxTime before its first row
}

// known returns the least disorder of the splits that have had rows, or MaxTime. Behind an operator that has set
// late rows aside there is none.
func (d *disorder) known() int64 {
	if d.decided {
		return 0
	}
	least := columnar.MaxTime
	for _, s := range d.splits {
		least = min(least, s.Load())
	}
	return least
}

// load is known, with the setting in place of MaxTime.
func (d *disorder) load() int64 {
	if least := d.known(); least != columnar.MaxTime {
		return least
	}
	return d.setting
}

// disorderOf returns the disorder of a new chain. The chains of an operator share theirs.
func (b *Builder) disorderOf(head *dsl.Node) *disorder {
	d := b.disorders[head]
	if d == nil || head.Kind == dsl.Source {
		d = &disorder{setting: b.env.Plan.OutOfOrder(head), decided: len(b.env.Plan.UndecidedSources(head)) == 0}
		b.disorders[head] = d
	}
	return d
}

// shareOrder lets the chains that get a split's rows with their own times see its disorder.
func (b *Builder) shareOrder(t *splitTask) {
	t.time.disorder.Store(columnar.MaxTime)
	t.chain.disorder.splits = []*atomic.Int64{&t.time.disorder}
	for n := range b.stages {
		if n.Op.PassesTimes() && b.env.Plan.UndecidedSources(n)[t.node] {
			d := b.disorderOf(n)
			d.splits = append(d.splits, &t.time.disorder)
		}
	}
}

// publishDisorder follows the clock's look at a read, and precedes the push of its rows. newestFast is the newest row of a fast clock before that read.
func (s *splitTask) publishDisorder(newestFast int64) {
	s.time.disorder.Store(s.time.Disorder())
	follows := s.time.IsShuffled()
	if !follows && !s.time.HasFastRows() {
		return
	}
	s.chain.shuffled = true
	if follows {
		return
	}
	for _, sender := range s.chain.exchanges {
		sender.KeepRising(newestFast)
	}
}
