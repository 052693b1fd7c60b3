package dataflow

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// A shard of a distributed pipeline commits no epoch if it would only repeat its last barrier. Watermarks that move without
// rows, as by the time of arrival, make that hard: only a commit takes them to the tasks. So the sending and the receiving
// shard divide the work:
//
//  1. A shard whose watermarks have just moved sets the flag exchange.Ticking. From then on it does not commit for an advance
//     that is no faster than the clock.
//  2. A shard that receives Ticking commits before the clock can have made one of its results due; see UntilResultDue. All other shards
//     then commit too, with their present watermarks.
//
// No message wakes the other shards. They watch the log, and end their open epoch as soon as any shard has committed that
// epoch; see package lockstep.

// tickLag bounds how far a watermark that follows the clock trails the clock: two seconds. Such a watermark moves in steps, and
// a step late.
const tickLag = 2 * time.Second

// lastBarrier is the barrier that this shard has last sent to the other shards.
type lastBarrier struct {
	exchange.Barrier
	at, moved time.Time // when it was sent, and when a watermark had last moved
}

// AwaitSplits waits until all splits have answered BeginBarrier, and returns their reports. The caller then calls EndBarrier.
// If the splits report nothing new, the caller may instead call Epoch.Announce, which lets the splits continue to read. The epoch
// then stays open for the tasks.
func (ex *Execution) AwaitSplits() (*Acks, error) {
	acks := ex.open.Load().acks
	if err := ex.await(acks.splitsComplete, nil); err != nil {
		return nil, err
	}
	ex.reportSinkWatermarks(acks)
	return acks, nil
}

// HasNews reports, after AwaitSplits, whether the open epoch has had input, or the other shards need its barrier.
func (l *Link) HasNews() bool {
	truncates := slices.ContainsFunc(slices.Concat(l.outlets...), func(o *exchange.Outlet) bool { return o.Truncation != nil })
	if l.due() || truncates || len(l.truncations) > 0 {
		return true
	}
	var pace time.Duration
	if l.lastSent.Flags&exchange.Ticking != 0 && len(l.sinks) == 0 { // another pipeline may wait for any advance
		pace = time.Since(l.lastSent.at) + tickLag
	}
	return l.lastSent.differs(l.currentBarrier(), pace, l.build.env.Plan.Graph.Options.MaxSkew > 0)
}

// differs reports whether the barrier `now` differs from b by more than watermarks that have risen by up to pace. splitsWait is
// set if max_skew makes splits wait for each other; then every advance of the watermarks that they compare counts.
func (b *lastBarrier) differs(now exchange.Barrier, pace time.Duration, splitsWait bool) bool {
	near := func(was, is int64) bool { return was <= is && is <= eventtime.Add(was, pace.Microseconds()) }
	return !maps.Equal(b.SinkWatermarks, now.SinkWatermarks) || !slices.EqualFunc(b.Fronts, now.Fronts, func(was, is exchange.Front) bool {
		return was.Loaded == is.Loaded && near(was.Watermark, is.Watermark)
	}) || !slices.EqualFunc(b.Times, now.Times, func(was, is eventtime.Summary) bool {
		return near(was.Active, is.Active) && near(was.Highest, is.Highest) && near(was.Seen, is.Seen) &&
			(was.Skew == is.Skew || !splitsWait && near(was.Skew, is.Skew))
	})
}

// recordBarrier stores b as the last barrier, and sets its flag Ticking if a watermark has moved within tickLag.
func (l *Link) recordBarrier(b *exchange.Barrier) {
	now := time.Now()
	if l.lastSent.differs(*b, 0, false) {
		l.lastSent.moved = now
	}
	if now.Sub(l.lastSent.moved) < tickLag {
		b.Flags |= exchange.Ticking
	}
	l.lastSent.Barrier, l.lastSent.at = *b, now
	if tookRows := slices.ContainsFunc(l.input.taken, func(rows int64) bool { return rows > 0 }); l.input.times != nil && (tookRows || l.newest == nil) {
		l.newest = map[*dsl.Node]int64{}
		for i, f := range l.build.env.Plan.Sources {
			if t := f.Head.EventTime; t != nil {
				l.newest[f.Head] = eventtime.Add(max(b.Times[i].Highest, l.input.times[f.Head].Highest), t.OutOfOrder.Microseconds())
			}
		}
	}
}

// UntilResultDue returns how long watermarks can follow the clock before a result is due in this shard, at most longest. It is called
// after Barrier, while the tasks are paused.
func (l *Link) UntilResultDue(acks *Acks, longest time.Duration) time.Duration {
	slack := longest.Microseconds()
	for n, st := range l.build.stages {
		if slices.ContainsFunc(st.tasks, (*task).awaitsRequest) {
			return 0
		}
		watermark := acks.Reached[n].Watermark
		waits := (plan.EmitsByWatermark(n) || n.Op.Expires) && watermark != columnar.MinTime && watermark != columnar.MaxTime
		if !waits {
			continue
		}
		due := st.nextDue()
		// Estimate from the windows only if the operator has no forecast, which would be better: an operator's rows can be
		// later than its sources' rows.
		if t := n.Op.Timing; t != nil && t.Reach != 0 && due <= watermark {
			if watermark > eventtime.Add(l.newestAt(n), t.Reach+t.Lateness) {
				continue
			}
			due = max(due, eventtime.Add(t.FirstEnd(eventtime.Sub(watermark, t.Lateness)), t.Lateness))
		}
		if wake := eventtime.Sub(due, tickLag.Microseconds()); wake < eventtime.Add(watermark, slack) {
			slack = max(wake, watermark) - watermark
		}
	}
	return time.Duration(slack) * time.Microsecond
}

// nextDue returns a watermark below which no task emits a row, or MinTime if the operator cannot tell.
func (st *stage) nextDue() int64 {
	due := columnar.MaxTime
	for _, t := range st.tasks {
		due = min(due, t.nextDue())
	}
	return due
}

// newestAt returns an upper bound for the event times of the rows that an operator has received.
func (l *Link) newestAt(n *dsl.Node) int64 {
	if l.newest == nil {
		return columnar.MaxTime
	}
	newest := columnar.MinTime
	for _, source := range plan.SourcesOf(n) {
		if t, timed := l.newest[source]; timed {
			newest = max(newest, t)
		}
	}
	return newest
}
