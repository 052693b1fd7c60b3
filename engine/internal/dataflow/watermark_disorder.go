package dataflow

import (
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// A split's watermark usually trails its newest row by the source's out_of_order. The distance differs if the split follows an
// upstream pipeline, and after a row from a producer with a fast clock. This file passes the real distance, the disorder, to
// the parts that rely on it: tables, which date a row by the rows before it, and sinks, which write it into watermark headers.

// disorder is how far a chain's watermark trails the event time that its input has reached, in microseconds.
type disorder struct {
	setting int64           // the configured distance; see plan.Plan.OutOfOrder
	decided bool            // an operator has already set late rows aside; see plan.Plan.UndecidedSources
	splits  []*atomic.Int64 // the disorder of each split that feeds the chain; MaxTime before its first row
}

// known returns the least disorder of the splits that have had rows, or MaxTime. It returns 0 behind an operator that has set
// late rows aside.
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

// load returns the known disorder, or the configured distance if no split has had rows.
func (d *disorder) load() int64 {
	if least := d.known(); least != columnar.MaxTime {
		return least
	}
	return d.setting
}

// disorderOf returns the disorder of a new chain. The chains of a keyed operator share one disorder.
func (b *Builder) disorderOf(head *dsl.Node) *disorder {
	d := b.disorders[head]
	if d == nil || head.Kind == dsl.Source {
		d = &disorder{setting: b.env.Plan.OutOfOrder(head), decided: len(b.env.Plan.UndecidedSources(head)) == 0}
		b.disorders[head] = d
	}
	return d
}

// shareOrder shows a split's disorder to every chain that gets the split's rows with their original event times.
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

// publishDisorder publishes the split's disorder, and marks its chain as shuffled if the rows' times no longer imply the
// watermark. It runs after event times were assigned to a read, and before its rows are pushed. newestFast is the highest event
// time from a fast clock before that read.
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
