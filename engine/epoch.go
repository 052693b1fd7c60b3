package engine

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// epoch is one transaction's worth of work. Every participant waits on decided before it lets the
// next epoch touch state or the transaction.
type epoch struct {
	number  uint64
	decided chan struct{} // closed once the epoch has committed

	closing bool // it closes the windows that are open at the end of bounded input, and keeps no state
}

// newEpoch returns an open epoch.
func newEpoch(number uint64) *epoch {
	return &epoch{number: number, decided: make(chan struct{})}
}

// announce tells the tasks that the epoch has committed.
func (e *epoch) announce() { close(e.decided) }

// wait blocks until the epoch commits; an abort cancels ctx instead. If both happened, the commit
// wins, or the next epoch's abort would roll back committed changes.
func (e *epoch) wait(ctx context.Context) error {
	select {
	case <-e.decided:
		return nil
	case <-ctx.Done():
	}
	if e.committed() {
		return nil
	}
	return context.Cause(ctx)
}

// committed reports whether the epoch has committed.
func (e *epoch) committed() bool {
	select {
	case <-e.decided:
		return true
	default:
		return false
	}
}

// splitReport is a split's answer to a barrier. The epoch includes all rows before position.
type splitReport struct {
	node      *dsl.Node
	split     connectors.Split
	position  []byte // nil: nothing was read yet
	watermark int64
	rows      int64     // rows read in this epoch
	readUpTo  time.Time // see lag.Progress.Time

	holds    bool // it is a stream that holds windows open
	ended    bool // the split was read to its end
	released bool // downstream tasks no longer wait for its watermark
}

// taskReport is a keyed task's answer to a barrier.
type taskReport struct {
	node    *dsl.Node
	changed bool  // it changed state
	closed  int64 // event time up to which MaxTime closed windows, or MinTime
	// watermark is the same for all tasks of an operator.
	watermark int64
}

// barrierAcks collects the reports of one epoch's barrier.
type barrierAcks struct {
	mu         sync.Mutex
	missing    int // guarded by mu
	splits     []splitReport
	changed    bool                // a task changed state
	closed     map[*dsl.Node]int64 // by operator
	watermarks map[*dsl.Node]int64 // by operator
	complete   chan struct{}
}

func newBarrierAcks(parties int) *barrierAcks {
	r := &barrierAcks{missing: parties, closed: map[*dsl.Node]int64{}, watermarks: map[*dsl.Node]int64{}, complete: make(chan struct{})}
	if parties == 0 {
		close(r.complete)
	}
	return r
}

func (r *barrierAcks) split(s splitReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.splits = append(r.splits, s)
	r.arrived()
}

func (r *barrierAcks) task(t taskReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed = r.changed || t.changed
	r.watermarks[t.node] = t.watermark
	if t.closed > columnar.MinTime {
		r.closed[t.node] = max(r.closed[t.node], t.closed)
	}
	r.arrived()
}

func (r *barrierAcks) arrived() {
	r.missing--
	if r.missing == 0 {
		close(r.complete)
	}
}
