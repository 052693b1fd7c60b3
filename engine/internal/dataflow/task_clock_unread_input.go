package dataflow

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// now() must not overtake unread input, or a device whose heartbeat waits in a backlog would count as silent. So each epoch
// computes an as-of time for each keyed operator: the time on the machine's clock up to which its input is complete.
//
//  1. A split is complete as of its last read that reached the end, or as of the time that its reader reports (Read.AsOf).
//  2. A task passes on the least time of its senders with its barrier, unless it has rows left to emit.
//  3. Among several shards the time travels in the barriers, so it takes as many epochs as the rows.
//  4. A source whose readers report no time holds now() back for at most one minute without progress (maxUndatedWait): it may
//     never reach its end. For other sources there is no limit.
//  5. A filter on now() also waits for the input that its rows meet downstream; see plan.Plan.HopsMeetingClockFilter.

const (
	maxUndatedWait = time.Minute
	// shortBreak is the longest time between two executions that does not count as a stop of the pipeline: ten seconds.
	shortBreak = 10 * time.Second
)

// splitAsOf is the time as of which a split has delivered all its rows.
type splitAsOf struct {
	at    atomic.Int64 // 0 while it is unknown
	dated atomic.Bool  // its reader sets Read.AsOf

	began    int64 // no reader was opened earlier
	readAt   int64 // when the pending read returned
	findsEnd bool  // some read has reached the end of the split
}

// delivered advances the time after a read's rows have passed the chain.
func (a *splitAsOf) delivered(rd *connectors.Read) {
	dated := rd.AsOf != 0
	a.dated.Store(dated)
	a.findsEnd = a.findsEnd || rd.AtEnd
	at := rd.AsOf
	switch {
	case rd.AtEnd, rd.Loaded && !dated && !a.findsEnd: // a generator has no backlog
		at = a.readAt
	case !rd.Loaded:
		// Only record timestamps show how far a reader has come in the rows that were written while the pipeline was stopped.
		// Timestamps cannot end the wait for those rows, since the producer's clock may be ahead.
		if n := len(rd.Timestamps); n > 0 && rd.Timestamps[n-1] < a.began {
			at = max(at, rd.Timestamps[n-1])
		}
		at = min(at, a.began-1)
	}
	a.at.Store(min(max(at, a.at.Load()), a.readAt))
}

// Unread carries the wait of now() for a shard's unread input from one execution to the next, since every new file begins an
// execution. The zero value describes a shard that has been stopped.
type Unread struct {
	resumed int64 // when the last stop or pause ended
	paused  bool
	looked  time.Time // when the last barrier measured the input
	sources map[*dsl.Node]sourceWait
}

// sourceWait is how long a source has been read without its as-of time rising.
type sourceWait struct {
	asOf   int64
	waited time.Duration
}

// begin records the start of an execution, which ends a stop if the last barrier was more than shortBreak ago. u can be nil.
func (u *Unread) begin() {
	if u != nil && time.Since(u.looked) > shortBreak {
		u.resume(time.Now())
	}
}

func (u *Unread) resume(now time.Time) {
	*u = Unread{resumed: now.UnixMicro(), looked: now, sources: map[*dsl.Node]sourceWait{}}
}

// inputTimes holds, for one epoch, the time as of which each keyed operator's input is complete.
type inputTimes struct {
	present, resumed int64 // when the barrier began, and when the last stop or pause ended

	sources map[*dsl.Node]int64 // the time of each source's splits in this shard

	heard   map[*dsl.Node]int64 // by operator, the least time that any shard sent in the epoch before; nil in a single shard
	heardAt map[plan.Hop]int64  // the same times by hop
	mu      sync.Mutex
	sent    map[plan.Hop]int64 // the least time that this shard's chains have sent on each hop; guarded by mu
}

// measureInput returns the times of an epoch whose barrier begins. It returns nil in a backfill, which must end with
// the table of the present.
func (ex *Execution) measureInput() *inputTimes {
	u, now := ex.build.env.Unread, time.Now()
	if u == nil {
		return nil
	}
	switch {
	case ex.build.pause.suspended.Load():
		u.paused = true
	case u.paused:
		u.resume(now)
	}
	u.resumed = min(u.resumed, now.UnixMicro()) // the clock can be set back
	in := &inputTimes{present: now.UnixMicro(), resumed: u.resumed, sources: map[*dsl.Node]int64{}, sent: map[plan.Hop]int64{}}
	for _, f := range ex.build.env.Plan.Sources {
		asOf, dated := ex.sourceAsOf(f.Head, in.present)
		w := u.sources[f.Head]
		if asOf > w.asOf {
			w = sourceWait{asOf: asOf}
		} else if !ex.readingHalted() {
			w.waited += now.Sub(u.looked)
		}
		u.sources[f.Head] = w
		if !dated && w.waited >= maxUndatedWait {
			asOf = in.present
		}
		in.sources[f.Head] = asOf
		in.send(f, asOf)
	}
	u.looked = now
	return in
}

// sourceAsOf returns the least as-of time of a source's splits, and whether any of their readers reports such times.
func (ex *Execution) sourceAsOf(source *dsl.Node, present int64) (asOf int64, dated bool) {
	asOf = present
	for _, s := range ex.splits {
		if s.node == source && !s.ended.Load() {
			asOf = min(asOf, s.asOf.at.Load())
			dated = dated || s.asOf.dated.Load()
		}
	}
	return asOf, dated
}

// send records the as-of time of a fragment's chain, before that chain passes its barrier on.
func (in *inputTimes) send(from *plan.Fragment, asOf int64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, n := range from.Keyed {
		lower(in.sent, plan.Hop{From: from, To: n}, asOf)
	}
}

func lower[K comparable](times map[K]int64, key K, to int64) {
	if was, known := times[key]; !known || to < was {
		times[key] = to
	}
}

// of returns the as-of time of an operator's input, once the operator has the barriers of all its senders. in can be nil.
func (in *inputTimes) of(n *dsl.Node) int64 {
	switch {
	case in == nil:
		return columnar.MaxTime
	case in.heard != nil:
		return min(in.heard[n], in.present)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	asOf := in.present
	for hop, sent := range in.sent {
		if hop.To == n {
			asOf = min(asOf, sent)
		}
	}
	return asOf
}

// ofOthers returns the as-of time of the input that a task's rows meet downstream. In a single shard it uses the sources'
// times: that input's rows arrive in the epoch in which they are read, and their senders may not have reported yet.
func (in *inputTimes) ofOthers(c *taskClock) int64 {
	asOf := in.present
	if in.heard == nil {
		for _, source := range c.metSources {
			asOf = min(asOf, in.sources[source])
		}
		return asOf
	}
	for _, hop := range c.met {
		asOf = min(asOf, in.heardAt[hop])
	}
	return asOf
}

// passAsOf tells the operators downstream as of when the task's output is complete.
func (t *task) passAsOf(in *inputTimes) {
	if in == nil {
		return
	}
	asOf := in.of(t.node)
	switch {
	case t.steps.unfinished || t.clock.holds:
		asOf = 0
	case t.clock.bounded: // a lookup may wait for the end-of-input flush, in which the clock stands
	case t.load.awaiting:
		asOf = 0
	case t.held != nil:
		asOf = min(asOf, t.held.due.asOf)
	}
	in.send(t.clock.fragment, asOf)
}

// A barrier between shards carries the as-of time of hop i in the tally whose Node is -1-i.

// tallies returns the as-of times that the shard has sent, once all tasks have reported. in can be nil.
func (in *inputTimes) tallies(hops []plan.Hop) (all []exchange.Tally) {
	for i := 0; in != nil && i < len(hops); i++ {
		if asOf, sent := in.sent[hops[i]]; sent {
			all = append(all, exchange.Tally{Node: int64(-1 - i), Rows: asOf})
		}
	}
	return all
}

// hear reads the as-of times from the tallies of all shards. in can be nil.
func (in *inputTimes) hear(hops []plan.Hop, tallies []exchange.Tally) {
	if in == nil {
		return
	}
	in.heard, in.heardAt = map[*dsl.Node]int64{}, map[plan.Hop]int64{}
	for _, t := range tallies {
		if i := -1 - t.Node; i >= 0 && i < int64(len(hops)) {
			lower(in.heard, hops[i].To, t.Rows)
			lower(in.heardAt, hops[i], t.Rows)
		}
	}
}

// clockWaits returns, by source, a filter on now() that waits for the source's unread input at the open barrier.
func (ex *Execution) clockWaits() (waits map[string]monitor.ClockWait) {
	req := ex.open.Load()
	if req == nil || req.epoch.input == nil || ex.readingHalted() {
		return nil
	}
	in := req.epoch.input
	for _, f := range ex.build.env.Plan.Stages {
		if !plan.FiltersByClock(f.Head) {
			continue
		}
		for _, source := range slices.Concat(plan.SourcesOf(f.Head), ex.build.stages[f.Head].tasks[0].clock.metSources) {
			since := time.UnixMicro(max(in.sources[source], in.resumed))
			if time.Since(since) < behindAfter {
				continue
			}
			if waits == nil {
				waits = map[string]monitor.ClockWait{}
			}
			waits[source.Name] = monitor.ClockWait{Operator: f.Head.Name, Since: since}
		}
	}
	return waits
}

// clockIsBehind reports whether any of the given operators still waits for input from before the pipeline resumed. Tasks must
// be paused.
func (ex *Execution) clockIsBehind(among []*dsl.Node) bool {
	return slices.ContainsFunc(ex.tasks, func(t *task) bool { return t.clock.behind && slices.Contains(among, t.node) })
}
