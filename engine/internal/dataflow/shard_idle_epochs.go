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

// A shard that would only repeat its last barrier leaves the epoch open. Watermarks that move without rows, as by the time
// of arrival, make that hard: only a commit takes them to the tasks. So the two ends divide the work:
//
//  1. A shard whose watermarks have just moved says exchange.Ticking. From then on it keeps to itself every
//     advance that is no faster than the clock.
//  2. A shard that hears Ticking commits before the clock can have made one of its results due; see Slack. All
//     others then commit too, with their present watermarks.

// tickLag bounds how far a watermark that follows the clock trails it: it moves in seconds, a step late.
const tickLag = 2 * time.Second

// lastBarrier is what a shard has last told the others.
type lastBarrier struct {
	exchange.Barrier
	at, moved time.Time // when that was, and when a watermark had last moved
}

// AwaitSplits waits until all splits have answered BeginBarrier, and returns their reports. The caller then calls
// EndBarrier. If they report nothing new, it may instead announce the epoch, which then stays open for the tasks.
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

// differs reports whether now has more to say than that watermarks have risen by up to pace. If splits wait for
// each other, they need every advance.
func (b *lastBarrier) differs(now exchange.Barrier, pace time.Duration, splitsWait bool) bool {
	near := func(was, is int64) bool { return was <= is && is <= eventtime.Add(was, pace.Microseconds()) }
	return !maps.Equal(b.SinkWatermarks, now.SinkWatermarks) || !slices.EqualFunc(b.Fronts, now.Fronts, func(was, is exchange.Front) bool {
		return was.Loaded == is.Loaded && near(was.Watermark, is.Watermark)
	}) || !slices.EqualFunc(b.Times, now.Times, func(was, is eventtime.Summary) bool {
		return near(was.Active, is.Active) && near(was.Highest, is.Highest) && near(was.Seen, is.Seen) &&
			(was.Skew == is.Skew || !splitsWait && near(was.Skew, is.Skew))
	})
}

// recordBarrier makes b the last barrier, and sets its flag Ticking.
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

// Slack returns for how long, up to longest, watermarks can follow the clock without a result in this shard. It is
// called after Barrier, while the tasks are paused.
func (l *Link) Slack(acks *Acks, longest time.Duration) time.Duration {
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
		// An operator's own forecast is better: its rows can be later than those of its sources.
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

// newestAt returns an event time that no row has exceeded which an operator has taken.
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
