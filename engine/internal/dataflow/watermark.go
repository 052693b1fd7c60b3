package dataflow

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// splitTime is a split's handle for event time. The embedded eventtime.Split decides the watermark; see eventtime's split.go
// and split_idle.go. This file passes it the events, with the machine's time, and sends the watermark down the chain.
type splitTime struct {
	// The split's goroutine owns these:
	*eventtime.Split
	shared   *sharedTime
	turn     chan struct{}             // signals that alignment has given the split a turn
	headers  connector.WatermarkReader // nil unless the split follows an upstream pipeline
	upstream *upstreamPoller           // nil if the log is not asked about that pipeline
	streams  *joinedStreams            // nil unless the split is a joined table
	final    int64                     // in a backfill, the watermark that the pipeline has committed; otherwise MinTime

	// Any goroutine can read these:
	began    *int64                                // see Split.Began
	seen     atomic.Int64                          // the watermark, for the tables that follow the split
	disorder atomic.Int64                          // how far the watermark trails the rows; see watermark_disorder.go
	advance  atomic.Pointer[eventtime.IdleAdvance] // the last idle advance; nil before the first

	streamsAt int64 // the watermark of streams at the last AdvanceTables; the coordinator owns it
}

// timeSettings describes a source to package eventtime.
func timeSettings(p *plan.Plan, n *dsl.Node) eventtime.Settings {
	s := eventtime.Settings{
		Name: n.Name, Bounded: n.Source.Bounded, Changes: p.IsTableSource(n), Joined: p.Tables[n], History: n.History, Awaited: awaitsTable(p, n),
	}
	if t := n.EventTime; t != nil {
		s.OutOfOrder, s.MaxAhead = t.OutOfOrder, t.MaxAhead
		s.Idle = t.Idle
		s.Waits, s.StatesWait = t.Waits, t.StatesWait()
		s.DatedAhead, s.Column = t.DatedAhead, sinkwatermark.ColumnOf(t.Field)
	}
	if s.Joined { // the defaults of a stream would make a quiet table hold its join for ever
		stated := cmp.Or(n.TableWait, &dsl.TableWait{})
		s.Idle, s.Waits = stated.Idle, stated.Waits
	}
	return s
}

// startTime gives a split its state machine, at the committed watermark.
func (b *Builder) startTime(t *splitTask, at Split, streams *joinedStreams) {
	n, st := t.node, &t.time
	from := eventtime.Start{Watermark: at.Watermark, Hold: at.Hold, Newest: at.Newest, Quiet: b.env.Quiet.of(n, at)}
	if st.headers = upstreamHeaders(b.env.Plan, n, t.reader); st.headers != nil {
		from.FollowsUpstream = true
		if st.upstream = b.upstreamPollerOf(n, at.Source); st.upstream != nil {
			from.Writers = &st.upstream.writers
		}
	}
	st.Split = eventtime.NewSplit(timeSettings(b.env.Plan, n), from, time.Now())
	st.shared, st.turn = b.time, make(chan struct{}, 1)
	st.final, st.began = columnar.MinTime, at.Began
	if st.IsTable() {
		st.streams = streams
	}
	st.seen.Store(st.Watermark())
	st.publishAdvance()
}

// lastHeaders returns the watermark headers of the last read, if the split follows them.
func (st *splitTime) lastHeaders() []sinkwatermark.Batch {
	if st.headers == nil {
		return nil
	}
	return st.headers.WatermarkHeaders()
}

// publishAdvance shows the last idle advance to the chains that explain late rows.
func (st *splitTime) publishAdvance() {
	var was eventtime.IdleAdvance
	if published := st.advance.Load(); published != nil {
		was = *published
	}
	if is := st.IdleAdvance(); is != was {
		st.advance.Store(new(is))
	}
}

// startWatermark gives a new split the watermark of its first row before that row is delivered,
// so that the split can wait without holding all windows open.
func (s *splitTask) startWatermark(ctx context.Context, rd *connectors.Read) error {
	st := &s.time
	if st.Progress() == nil || st.IsTable() || st.Watermark() != columnar.MinTime || st.WaitsForUpstream() || !hasRows(rd) {
		return nil
	}
	first, fresh, err := s.assigner.firstRowTime(ctx, s.record, rd, st.Split)
	if err != nil {
		return fmt.Errorf("source %s, split %s: event time: %w", s.node.Name, s.split.ID, err)
	}
	s.file.begin(first)
	st.StartLike(fresh)
	return s.sendWatermark()
}

// beginRead passes a read's watermark headers to eventtime.Sources.BeginRead, before the rows of that read. It must run before
// the split's position advances.
func (s *splitTask) beginRead() {
	st := &s.time
	if st.Progress() == nil && st.upstream == nil {
		return
	}
	at := eventtime.Read{Partition: s.split.Partition, Position: s.position}
	rewound := st.shared.lock().BeginRead(st.Split, st.lastHeaders(), at, s.shared != nil, time.Now())
	st.shared.unlock()
	if rewound != "" {
		s.chain.late.rewound = rewound
	}
	st.publishAdvance()
}

// endRead is called after the rows of a read. It lets the watermark of a split without further rows advance; see
// eventtime.Sources.EndRead.
func (s *splitTask) endRead(atEnd bool) {
	st := &s.time
	read := eventtime.Read{AtEnd: atEnd, Partition: s.split.Partition, Position: s.position, OthersWait: s.shared.hasWaiting()}
	if st.streams != nil {
		read.Streams = st.streams.watermark()
	}
	sources := st.shared.lock()
	now := time.Now()
	requests := sources.EndRead(st.Split, read, now)
	st.shared.unlock()
	if atEnd {
		s.readUpTo = now
	}
	st.publishAdvance()
	if requests.AskWriters {
		st.upstream.wakeup.Notify()
	}
	if requests.CheckResults {
		s.wakeup.Notify() // see Execution.SearchDue
	}
}

// publishState tells the other splits what this split is doing.
func (s *splitTask) publishState(state eventtime.State) {
	s.time.shared.update(s.time.Progress(), state, s.outputWatermark())
}

// outputWatermark returns the watermark at which the task holds its consumers.
func (s *splitTask) outputWatermark() int64 {
	if s.shared != nil {
		return s.shared.unfinishedAt()
	}
	watermark, _ := s.time.Output()
	return watermark
}

// endIdleness makes the split wait for event_time.idle again, which stops its source's silence clock.
func (s *splitTask) endIdleness() {
	if s.time.IsIdle() && (s.shared == nil || s.shared.current != nil) {
		s.publishState(eventtime.Quiet)
	}
	s.time.Wake()
}

// skipPause leaves a pause that began at since out of the time for which the split has been quiet.
func (s *splitTask) skipPause(since time.Time) { s.time.SkipPause(time.Since(since)) }

// followStreams lets a quiet table follow its streams, at a barrier.
func (s *splitTask) followStreams() error {
	if !s.time.IsTable() || s.ended.Load() {
		return nil
	}
	s.time.FollowStreams(s.time.streams.watermark(), time.Now())
	return s.sendWatermark()
}

// followIfEnded lets the watermark of a split that has ended follow the other splits, if memory is short.
func (s *splitTask) followIfEnded() error {
	st := &s.time
	if !s.ended.Load() || !st.Follow(st.shared.endedTarget(st.Progress())) {
		return nil
	}
	st.shared.update(st.Progress(), eventtime.Ended, st.Watermark())
	return s.chain.watermark(st.Watermark())
}

func (s *splitTask) sendWatermark() error {
	if s.shared != nil {
		return s.shared.sendLeast()
	}
	watermark, ok := s.time.Output()
	if s.released || !ok {
		return nil
	}
	if !s.time.IsTable() {
		s.time.seen.Store(watermark)
	}
	return s.chain.watermark(watermark)
}

// joinedStreams holds the watermarks of the streams that a quiet table follows.
type joinedStreams struct{ seen []*atomic.Int64 }

// watermark returns the eventtime.LeastOfStreams of the streams' watermarks.
func (j *joinedStreams) watermark() int64 {
	return eventtime.LeastOfStreams(func(yield func(int64) bool) {
		for _, seen := range j.seen {
			if !yield(seen.Load()) {
				return
			}
		}
	})
}
