package dataflow

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// Urgency is what waits for the end of the open epoch. The coordinator uses it to decide how soon to commit.
type Urgency uint8

const (
	// NobodyWaits means that the epoch has only moved positions, and state that no result shows yet.
	NobodyWaits Urgency = iota
	// CorrectionsWait means that its only results are those of corrected windows, which the next rows will change again.
	CorrectionsWait
	// OutputWaits means that the epoch has results, or that its barrier may bring some.
	OutputWaits
	// InputWaits means that there are further rows, which may need the commit to get in.
	InputWaits
)

// Urgency returns the urgency of the open epoch. The coordinator is woken when it rises.
func (ex *Execution) Urgency() Urgency {
	switch {
	case ex.Link.overdue() || slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return !s.caughtUp.Load() }):
		return InputWaits
	case ex.Link != nil: // only the shard that gets a row knows whether it has a result
		return OutputWaits
	case ex.build.hasOutput.on.Load() || slices.ContainsFunc(ex.splits, (*splitTask).needsBarrier):
		return OutputWaits
	case ex.build.hasCorrections.on.Load():
		return CorrectionsWait
	}
	return NobodyWaits
}

// outputFlag is raised by a sink or a task when the open epoch has, or may have, output. Sinks and tasks first wait for the
// previous epoch's commit, so the coordinator can lower the flag at a barrier without a race.
type outputFlag struct {
	on     atomic.Bool
	wakeup wait.Signal
}

func (f *outputFlag) raise() {
	if !f.on.Load() {
		f.on.Store(true)
		f.wakeup.Notify()
	}
}

// holdsOutput reports whether a message that the task has handled may have results at the barrier.
func (t *task) holdsOutput(m exchange.Message) bool {
	if t.holdsDueRows() || t.awaitsFlush(t.steps.watermark) {
		return true
	}
	if _, flushes := t.op.(operators.EpochFlusher); !flushes {
		return false
	}
	if e, tells := t.op.(operator.BarrierEmitter); tells && !e.EmitsAtBarrier() {
		return false
	}
	return m.Kind != exchange.WatermarkKind || t.node.Op.Expires || t.state.Changed()
}

// requestBarrier makes the open epoch end as if the split had read a row with a result.
func (s *splitTask) requestBarrier() {
	s.requested.Store(true)
	s.dirty.Store(true)
}

// needsBarrier reports whether the split has asked for a barrier, or has ended and can stop holding windows open only at a
// barrier.
func (s *splitTask) needsBarrier() bool {
	return s.requested.Load() || s.ended.Load() && !s.releasable.Load()
}

// intakeRowBytes is more than an intake usually stores with a row besides its value: 1 KiB.
const intakeRowBytes = 1 << 10

// fillsIntake reports whether the epoch may have read a quarter of the split's max_backlog, which only a commit frees.
func (s *splitTask) fillsIntake() bool {
	intake := s.node.Source.Intake
	return intake != nil && intake.MaxBacklog > 0 && s.input.read.Load()+s.rows*intakeRowBytes >= intake.MaxBacklog/4
}

// AdvanceTables makes quiet tables follow their streams, as at a barrier, in an epoch that stays open.
func (ex *Execution) AdvanceTables() {
	for _, s := range ex.splits {
		if s.time.streams == nil {
			continue
		}
		if least := s.time.streams.watermark(); least != columnar.MinTime && least != s.time.streamsAt {
			s.time.streamsAt = least
			s.loop.interruptRead()
		}
	}
}

// UntilArrivalStep returns the time until a barrier would next advance a split by the time of arrival.
func (ex *Execution) UntilArrivalStep() time.Duration {
	if !slices.ContainsFunc(ex.splits, func(s *splitTask) bool { return byArrival(s.node) }) {
		return math.MaxInt64
	}
	return wait.ToTick(eventtime.IdleStep)
}
