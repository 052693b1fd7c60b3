package dataflow

import (
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// pollCost is how much each split of a source lengthens the time between two polls of all splits: half a millisecond.
	// Checking a split's version takes a few microseconds, so polling takes about 1 % of a processor, however many splits
	// there are.
	pollCost = 500 * time.Microsecond
	// recentFor is how long a split that has grown is polled as often as an open split is read: one minute.
	recentFor = time.Minute
)

// finishedSplits is what a sharedTask knows of the splits that it has read to their ends. The finished splits of a bounded
// source have ended. Other finished splits are polled for new data, and become idle as open splits do; see eventtime's
// split_closed.go.
type finishedSplits struct {
	progress   *eventtime.Progress // represents all finished splits to the other tasks
	finishedAt int64               // the least watermark of the finished splits that are not released, or MaxTime
	quietAt    int64               // finishedAt without the splits that are idle
	highest    int64               // the highest watermark of any finished split

	pollEvery time.Duration
	due       time.Time        // when the next sample of target, or the next poll, is due
	sampled   bool             // target is sampled, so a poll comes next
	target    eventtime.Target // what idle splits follow at the next poll; sampled a step earlier, as for open splits

	recent    []*sharedSplit // the splits that have grown within recentFor
	recentDue time.Time
}

func newFinishedSplits(splits int) finishedSplits {
	now := time.Now()
	return finishedSplits{
		finishedAt: columnar.MaxTime, quietAt: columnar.MaxTime, highest: columnar.MinTime,
		pollEvery: max(time.Duration(splits)*pollCost, eventtime.IdleStep),
		due:       now.Add(2 * connectors.Linger), // by then the other splits have shown where they are
	}
}

// finish marks a split as finished, and counts its watermark.
func (t *sharedTask) finish(s *sharedSplit) {
	s.finished = true
	s.time.End(s.finalWatermark)
	t.markSplitLoaded(s)
	t.include(s, time.Now())
}

// include counts a finished split's watermark.
func (t *sharedTask) include(s *sharedSplit, now time.Time) {
	t.highest = max(t.highest, s.time.Watermark())
	if t.ends() && s.releasable {
		return
	}
	t.finishedAt = min(t.finishedAt, s.time.Watermark())
	if !t.time.IsClosedIdle(&s.time, now) {
		t.quietAt = min(t.quietAt, s.time.Watermark())
	}
}

// remeasure computes and publishes the task's watermarks, after the watermark of a closed split may have changed.
func (t *sharedTask) remeasure() error {
	t.finishedAt, t.quietAt = columnar.MaxTime, columnar.MaxTime
	now := time.Now()
	for i := range t.all {
		if s := &t.all[i]; s.finished {
			t.include(s, now)
		}
	}
	t.measureWaiting()
	return t.publish()
}

func (t *sharedTask) publishFinished() {
	switch {
	case t.finishedAt == columnar.MaxTime || t.backfilling || t.keepsWatermark:
		t.time.shared.update(t.progress, eventtime.Released, t.highest)
	case t.ends():
		t.time.shared.update(t.progress, eventtime.Ended, t.finishedAt)
	case t.quietAt != columnar.MaxTime:
		t.time.shared.update(t.progress, eventtime.Quiet, t.quietAt)
	default:
		t.time.shared.update(t.progress, eventtime.Idle, t.finishedAt)
	}
}

// hasChanged reports whether a split's version differs from the version at which it was finished.
func (t *sharedTask) hasChanged(s *sharedSplit) bool {
	now := t.live.Version(s.id)
	return now != 0 && now != s.version
}

// checkVersions, on its first call, finishes the splits that have not changed since their commit, without opening them. Later
// calls poll for finished splits that must be opened again.
func (t *sharedTask) checkVersions() error {
	if !t.checked {
		t.checked = true
		t.polled = time.Now().UnixMicro()
		t.waiting = slices.DeleteFunc(t.waiting, func(s *sharedSplit) bool {
			if t.detachedFromSource || s.version != 0 && t.entries[s] == nil && !t.hasChanged(s) {
				t.finish(s)
			}
			return s.finished
		})
		return t.remeasure()
	}
	if t.ends() {
		return nil
	}
	switch now := time.Now(); {
	case now.Before(t.due):
		return t.pollRecent(now)
	case t.sampled:
		t.sampled, t.due = false, now.Add(t.pollEvery-eventtime.IdleStep)
		t.pollAll(now)
		return t.remeasure()
	default:
		t.sampled, t.due = true, now.Add(eventtime.IdleStep)
		t.target = t.time.shared.idleTarget(t.progress)
		return nil
	}
}

// pollAll polls every finished split. An idle split's watermark follows the other splits only here, so it never passes rows
// that the task has not seen.
func (t *sharedTask) pollAll(now time.Time) {
	t.polled = now.UnixMicro()
	for i := range t.all {
		switch s := &t.all[i]; {
		case !s.finished:
		case t.hasChanged(s):
			t.enqueue(s)
			if !slices.Contains(t.recent, s) {
				t.recent = append(t.recent, s)
			}
		case t.time.IsClosedIdle(&s.time, now):
			s.time.Follow(t.target)
		}
	}
}

// pollRecent polls the splits that have grown lately.
func (t *sharedTask) pollRecent(now time.Time) error {
	if len(t.recent) == 0 || now.Before(t.recentDue) {
		return nil
	}
	t.recentDue = now.Add(connectors.Linger)
	waited := len(t.waiting)
	t.recent = slices.DeleteFunc(t.recent, func(s *sharedSplit) bool {
		if s.finished && t.hasChanged(s) {
			t.enqueue(s)
		}
		return s.finished && s.time.Quiet(now) > recentFor
	})
	if len(t.waiting) == waited {
		return nil
	}
	return t.remeasure()
}

// awaitNextPoll waits for the next poll while all splits are finished. The task of a bounded source ends instead.
func (t *sharedTask) awaitNextPoll(ctx context.Context) error {
	bounded := t.ends()
	if bounded {
		t.markLoaded()
		t.ended.Store(true)
	}
	t.caughtUp.Store(true)
	if !t.drained.Swap(true) || bounded {
		t.wakeup.Notify()
	}
	pause := time.Until(t.due)
	if len(t.recent) > 0 {
		pause = min(pause, connectors.Linger)
	}
	if !bounded {
		t.chain.stopwatch.Set(stopwatch.Idle)
		_ = wait.For(ctx, pause) // a barrier ends it
	}
	return nil
}

// advanceClosed moves the watermarks of the closed splits at a barrier, as splitTask.endEpoch does for its single split.
func (t *sharedTask) advanceClosed(e *Epoch) error {
	if t.current != nil {
		t.save()
	}
	var ended, unended eventtime.Target
	if !e.EndFlush {
		ended = t.time.shared.endedTarget(t.progress)
	}
	if byArrival(t.node) {
		unended = t.time.ArrivalTarget()
	}
	suspended := t.pause.suspended.Load()
	for i := range t.all {
		s := &t.all[i]
		hasEnded := s.finished && t.ends()
		if !t.backfilling {
			was := s.file.superseded
			s.releasable = s.file.yields(s.rows > 0, hasEnded && !s.releasable, s.time.Watermark()) || s.releasable
			s.changed = s.changed || s.file.superseded != was
		}
		if hasEnded {
			s.time.Follow(ended)
		} else {
			s.time.Follow(unended)
		}
		if suspended { // see awaitUnpaused
			s.time.Wake(time.Now())
		}
	}
	if !t.checked {
		t.measureWaiting()
		return t.sendLeast()
	}
	return t.remeasure()
}

// ends reports whether finished splits have ended, rather than being polled.
func (t *sharedTask) ends() bool { return t.node.Source.Bounded || t.backfilling }
