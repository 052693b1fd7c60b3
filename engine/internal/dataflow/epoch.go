package dataflow

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// Epoch is one transaction's worth of work. Every participant waits on decided before it lets the
// next epoch touch state or the transaction.
type Epoch struct {
	Number  uint64
	decided chan struct{} // closed once the epoch has committed

	// EndFlush is set if the epoch closes windows that are open at the end of bounded input. Its changes of state do not reach
	// the changelog.
	EndFlush bool
	// Last is set, before Announce, if the epoch ends an end-of-input flush. Its changes of state are rolled back, unless the
	// state is temporary.
	Last bool
	Scan Scan

	heard exchange.Flags // the flags that any shard has sent in the epoch before; set before the tasks get the barrier

	// The epoch's processing time, and whether operators keep their last time instead; see taskClock.
	now         int64
	clockStands bool
	input       *inputTimes // nil: all input counts as read

	inquiry *epochInquiry // nil unless a lookup holds rows
}

// NewEpoch returns an open epoch.
func NewEpoch(number uint64) *Epoch {
	return &Epoch{Number: number, decided: make(chan struct{})}
}

// Announce tells the tasks that the epoch has committed.
func (e *Epoch) Announce() { close(e.decided) }

// wait blocks until the epoch commits; an abort cancels ctx instead. If both happened, the commit
// wins, or the next epoch's abort would roll back committed changes.
func (e *Epoch) wait(ctx context.Context) error {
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
func (e *Epoch) committed() bool { return wait.Ready(e.decided) }

// SplitReport is a split's answer to a barrier. The epoch includes all rows before Position.
type SplitReport struct {
	Node      *dsl.Node
	Split     connectors.Split
	Position  []byte // nil: nothing was read yet
	Watermark int64
	Rows      int64                  // rows read in this epoch
	ReadUpTo  time.Time              // see lag.Progress.Time
	Marks     map[string][]byte      // the marks that have changed in this epoch; a nil value is a delete
	Finished  uint64                 // the connector.LiveSource.Version at which it was read to its end, or 0
	Index     *eventtime.IndexUpdate // nil unless the split has an event-time index
	Arrivals  *arrivals.Span         // nil unless the split records its times of arrival

	Holds      bool // the split is a stream that holds windows open
	Loaded     bool // it has delivered all rows that it held when the execution began
	Ended      bool // the split was read to its end
	Released   bool // downstream tasks no longer wait for its watermark
	Superseded bool // a newer file has taken over from this file; see succession

	Writer string // the upstream pipeline that holds its watermark back, or ""
	Hold   sinkwatermark.Hold

	KeepsWatermark bool // see plan.Plan.KeepsOwnWatermarks
}

// taskReport is a keyed task's answer to a barrier.
type taskReport struct {
	node       *dsl.Node
	changed    bool  // it changed state
	closed     int64 // event time up to which MaxTime closed windows, or MinTime
	reached    Reached
	unfinished bool // it has steps left; see task_steps.go
	sweeping   bool // see Acks.Sweeping
	held       HeldRows
	scanned    ScanProgress // the task's progress, if it takes part in the epoch's Scan
}

// Acks collects the reports of one epoch's barrier.
type Acks struct {
	mu       sync.Mutex
	missing  int // the splits and tasks that have yet to report; guarded by mu
	Splits   []SplitReport
	Entered  []*redrive.Entry // the records of redriven dead letters
	Changed  bool             // a task has changed state, or a split of a sharedTask has changed
	Sweeping bool             // a task has tombstones, final windows or a migration left for later epochs
	HeldRows
	Closed     map[*dsl.Node]int64 // by operator, the event time up to which the end of input has closed windows
	Reached    map[*dsl.Node]Reached
	Unfinished map[*dsl.Node]bool // the operators that have steps left
	EndFlush   bool               // as in the Epoch
	Scanned    ScanProgress
	// Due holds the operators with a result that may wait for the watermark, each with the least watermark that such a result
	// needs.
	Due map[*dsl.Node]int64
	// SinkWatermarks holds the watermark to commit for each topic; it is nil unless tasks have run. ReleasesReaders is set if
	// a downstream pipeline may be waiting for that commit.
	SinkWatermarks  map[sinkwatermark.Target]int64
	ReleasesReaders bool
	// Clocks holds the silence clocks, as returned by eventtime.Sources.Clocks. It is nil unless tasks have run.
	Clocks   map[string]eventtime.Clock
	complete chan struct{} // closed once missing is 0

	splits         int               // how many tasks of splits have yet to report
	allSplits      map[*dsl.Node]int // by source, the index in Splits of plan.AllSplits
	splitsComplete chan struct{}     // closed once splits is 0

	// Elsewhere is Heard.Seen, or nil unless the pipeline is distributed.
	Elsewhere func(source *dsl.Node) int64

	WatermarkStatus monitor.WatermarkStatus // without its Needs, which Execution.WatermarkStatus adds

	unsettled atomic.Bool // see Execution.Settled

	input     *epochInput
	nextInput *epochInput // counts what a split reads after it has reported
}

func newAcks(parties int, nextInput *epochInput) *Acks {
	r := &Acks{nextInput: nextInput, missing: parties, Closed: map[*dsl.Node]int64{}, Reached: map[*dsl.Node]Reached{}, Unfinished: map[*dsl.Node]bool{}, complete: make(chan struct{})}
	r.splitsComplete, r.Scanned = make(chan struct{}), ScanProgress{}
	if parties == 0 {
		close(r.complete)
	}
	return r
}

func (r *Acks) split(s SplitReport, entered []*redrive.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Splits, r.Entered = append(r.Splits, s), append(r.Entered, entered...)
	r.splitArrived()
}

// shared records the answer of a sharedTask. The tasks of a source add up to one report, for the split plan.AllSplits.
func (r *Acks) shared(all SplitReport, changed []SplitReport, entered []*redrive.Entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i, ok := r.allSplits[all.Node]; ok {
		sum := &r.Splits[i]
		sum.Watermark = min(sum.Watermark, all.Watermark)
		sum.Holds = sum.Holds || all.Holds
		sum.Released = sum.Released && all.Released
		sum.Ended = sum.Ended && all.Ended
		sum.Loaded = sum.Loaded && all.Loaded
	} else {
		if r.allSplits == nil {
			r.allSplits = map[*dsl.Node]int{}
		}
		r.allSplits[all.Node] = len(r.Splits)
		r.Splits = append(r.Splits, all)
	}
	r.Splits, r.Entered = append(r.Splits, changed...), append(r.Entered, entered...)
	r.Changed = r.Changed || len(changed) > 0 // a changed split is reported only once, so this epoch must commit
	r.splitArrived()
}

func (r *Acks) splitArrived() {
	if r.splits--; r.splits == 0 {
		close(r.splitsComplete)
	}
	r.arrived()
}

func (r *Acks) task(t taskReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Changed, r.Sweeping = r.Changed || t.changed, r.Sweeping || t.sweeping
	r.HeldRows = r.or(t.held)
	// An operator's tasks differ only if some have stopped waiting for a table that has ended.
	if other, ok := r.Reached[t.node]; !ok || t.reached.Tables > other.Tables {
		r.Reached[t.node] = t.reached
	}
	maps.Copy(r.Scanned, t.scanned)
	if t.unfinished {
		r.Unfinished[t.node] = true
	}
	if other, ok := r.Closed[t.node]; t.closed > columnar.MinTime && (!ok || t.closed > other) {
		r.Closed[t.node] = t.closed
	}
	r.arrived()
}

func (r *Acks) arrived() {
	r.missing--
	if r.missing == 0 {
		close(r.complete)
	}
}
