package eventtime

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// IdleStep is the least interval between two advances of an idle split. Each advance costs a commit.
const IdleStep = 500 * time.Millisecond

// idleness measures for how long a split has had no rows.
type idleness struct {
	idleAfter  time.Duration // event_time.idle; 0 for never
	atEndSince time.Time     // zero while the split has something to read
	quiet      time.Duration // how long it is known to have had no rows, also by earlier executions
	idle       bool

	sampledAt time.Time // of the last step; zero if the split has had rows since
	sample    Target    // where the split goes at the next step
}

// Read describes a read whose rows the split has observed.
type Read struct {
	AtEnd     bool // the reader has caught up
	Partition int32
	Position  []byte // after the read
	// Streams is the watermark of the streams that are joined with a table's split; see LeastOfStreams.
	Streams int64
	// OthersWait is set if the split shares its task with splits that have rows to read.
	OthersWait bool
}

// Requests is what the caller must do after a read.
type Requests struct {
	AskWriters   bool // ask the log about the writers that Writers.TakeWanted returns
	CheckResults bool // the clock may have passed a waiting result; see Sources.ClockAt
}

// BeginRead precedes the rows of a read, with the split's position before that read.
//
// It first raises the watermark to the highest idle advance that another split of the source has claimed. The splits of
// a silent source must advance together, or a row could be late although no window has closed. A file that shares its
// task is left out, since it may not have been checked for rows at that time.
//
// BeginRead returns the name of an upstream pipeline whose headers show that it has gone back in event time, or "".
func (all *Sources) BeginRead(s *Split, headers []sinkwatermark.Batch, at Read, sharesTask bool, now time.Time) (rewound string) {
	if s.progress != nil && !sharesTask {
		s.raise(s.progress.source.claimed)
	}
	return s.recordHeaders(headers, at, now)
}

// EndRead moves the watermark of a split that has no more rows for now. It is the only method that moves an idle split.
func (all *Sources) EndRead(s *Split, r Read, now time.Time) (requests Requests) {
	s.tick(r.AtEnd, now)
	requests.AskWriters = s.followUpstream(r, now)
	p := s.progress
	idleTarget := func() Target {
		p.set(Idle, s.watermark, now)
		requests.CheckResults = p == p.source.tracked[0] // once for each source
		return all.IdleTarget(p, now)
	}
	ownSource := func() Target { return Target{p.source.highestBefore(now), OtherSplits} }
	switch {
	case s.table != nil:
		s.FollowStreams(r.Streams, now)
		if s.table.waits && s.isIdleTable(now) && p != nil {
			s.followAtOnce(now, ownSource)
		}
	case p == nil || r.OthersWait:
	case !s.idle:
		if r.AtEnd && s.hasOnlyFastRows(now) { // such rows keep it from becoming idle, and must not hold the other splits
			s.followAtOnce(now, ownSource)
		}
	case s.WaitsForUpstream(): // if its time column is not the writer's, the upstream watermark may never reach its rows
		s.followAtOnce(now, ownSource)
	case s.settings.Waits:
		s.followAtOnce(now, idleTarget)
	default:
		s.startAfterFastClock(now)
		previous := s.previousSample(now, idleTarget)
		if to := previous.lower(s.sample); to.above(s.watermark) { // the new sample is lower if some input has resumed
			p.source.claimIdleAdvance(to)
			s.raise(to)
		}
	}
	return requests
}

// tick records whether a read has caught up.
func (q *idleness) tick(atEnd bool, now time.Time) {
	if !atEnd {
		if !q.atEndSince.IsZero() { // a new reader may still be connecting
			q.Wake()
		}
		return
	}
	if q.atEndSince.IsZero() {
		q.atEndSince = now.Add(-q.quiet)
	}
	q.quiet = now.Sub(q.atEndSince)
	q.idle = q.idleAfter > 0 && q.quiet >= q.idleAfter
}

// Wake records that the split has had input. It must be quiet for event_time.idle again before it is idle.
func (q *idleness) Wake() { *q = idleness{idleAfter: q.idleAfter} }

// SkipPause leaves a pause of the task out of the quiet time, since nobody has looked for rows meanwhile.
func (q *idleness) SkipPause(d time.Duration) {
	if !q.atEndSince.IsZero() {
		q.atEndSince = q.atEndSince.Add(d)
	}
}

// Quiet returns for how long the split has had no rows.
func (q *idleness) Quiet() time.Duration { return q.quiet }

// IsIdle reports whether the split has been quiet for event_time.idle.
func (q *idleness) IsIdle() bool { return q.idle }

// CanIdle reports whether the split is a stream that becomes idle after some time.
func (q *idleness) CanIdle() bool { return q.idleAfter > 0 }

// previousSample samples the target once in an IdleStep, and then returns the sample of the step before. When a producer
// writes old rows to all partitions at once, that delay keeps the first partition from making the rows of the others late.
func (q *idleness) previousSample(now time.Time, target func() Target) (previous Target) {
	if !q.sampledAt.IsZero() {
		if now.Sub(q.sampledAt) < IdleStep {
			return Target{}
		}
		previous = q.sample
	}
	q.sampledAt, q.sample = now, target()
	return previous
}

// followAtOnce moves an idle split to a target that is delayed already. All splits take their steps at the same
// moments, since results wait for the last split.
func (s *Split) followAtOnce(now time.Time, target func() Target) {
	if step := now.Truncate(IdleStep); !step.Equal(s.sampledAt) {
		s.sampledAt = step
		s.raise(target())
	}
}

// startAfterFastClock gives an idle split a watermark if its source has had only rows that are far ahead. Without a
// watermark, the silence clock would never start.
func (s *Split) startAfterFastClock(now time.Time) {
	if s.fast.Since != 0 && s.watermark == columnar.MinTime && s.progress.source.highestBefore(now) == columnar.MinTime {
		s.raise(Target{Sub(s.fast.Since, s.disorder), SilenceClock})
	}
}

// Settled reports whether the split has caught up, and only new rows can move its watermark or make it idle within some time.
func (all *Sources) Settled(s *Split, within time.Duration) bool {
	switch {
	case s.atEndSince.IsZero() || s.Writer() != "" || s.EndsAhead():
		return false
	case s.progress == nil || !s.CanIdle():
		return true
	case !s.idle:
		return s.quiet+within < s.idleAfter
	}
	of := s.progress.source
	ahead := func(g *group) bool { return g.highestOrRequested() > s.watermark }
	return of.highest <= s.watermark && (of.waits || !slices.ContainsFunc(of.groups, ahead))
}
