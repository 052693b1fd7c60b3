package dataflow

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// splitTask reads one split of a source and runs its chain. Its readLoop calls it, on the "read goroutine". The member of a
// changefeed has no reader: its feedTask hands it each read. A sharedTask reuses one splitTask for several splits.
type splitTask struct {
	// Settings, and what the task shares with the execution. They are set before Run, so any goroutine can read them.
	node               *dsl.Node
	loop               *readLoop
	shared             *sharedTask // nil unless the task reads several splits in turn
	stats              *monitor.Node
	warn               func(source, text string)
	wakeup             wait.Signal // wakes the coordinator
	stirred            *outputFlag
	pause              *pause
	throttle           *pause
	arrival            *arrivalClock
	begun              *atomic.Int64 // the number of the latest inquiry
	epochFull          func() bool
	siblings           int  // how many tasks read the source, including this task
	bounded            bool // all sources of the pipeline are bounded
	distributed        bool // the pipeline runs in several shards
	acknowledges       bool // the source may keep rows until it learns of their commit
	neverWaits         bool // it skips watermark alignment, which would stall the other members of its changefeed
	backfilling        bool // the watermark must stop at time.final: what a higher watermark closed would be discarded
	keepsWatermark     bool // see plan.Plan.KeepsOwnWatermarks
	detachedFromSource bool // keyed tasks no longer wait for the source, so it must read nothing; see Link.hasReleased

	// Reading and delivering rows. The read goroutine owns these.
	split        connectors.Split
	reader       connectors.Reader
	live         liveRead         // without positions
	pending      *connectors.Read // read, but not delivered yet, as while the split is too far ahead
	awaits       []*lookup        // the lookups that can pause it
	needs        int64            // the inquiry that its rows need; see epoch_inquiries.go
	checks       *upstreamChecks  // nil if no upstream pipeline can have written its records
	record       *recordColumns   // nil: all columns are the source's own
	redriveQueue redriveQueue     // see failure_redrive.go

	chain *chain

	// Event time. The read goroutine owns these, except for the atomic fields of time and asOf, and time.streamsAt.
	assigner  *timeAssigner // nil if the source declares no event time
	time      splitTime
	timeIndex *timeIndexBuilder // nil: the split has no event-time index
	asOf      splitAsOf         // how far now() may advance; see task_clock_unread_input.go
	file      successor         // when a newer file takes over; see source_superseded_files.go
	released  bool              // MaxTime was sent

	// The open epoch, and what the next barrier reports. The read goroutine owns these.
	gate      *gate
	input     *epochInput       // counts what all splits have read in the epoch
	position  []byte            // after the last delivered read
	rows      int64             // delivered since the last barrier
	marks     map[string][]byte // changed since the last barrier
	readUpTo  time.Time         // see lag.Progress.Time
	committed []byte            // position to confirm to the reader, once the gate is open

	// Input that a barrier should not cut; see source_transactions.go and source_whole_file.go. The read goroutine owns these.
	partial      bool                 // position lies within a transaction
	barrierWaits bool                 // a barrier waits for the end of that transaction
	truncation   *exchange.Truncation // the truncation that pending asks for, once it has begun
	truncatedAt  eventtime.Truncation
	reading      wholeReading

	// Signals. The read goroutine writes these, and the coordinator reads them to decide when to end the epoch.
	dirty      atomic.Bool // something was read since the last barrier
	requested  atomic.Bool // see requestBarrier
	drained    atomic.Bool // the split has nothing to add to the open epoch
	caughtUp   atomic.Bool // the split has no backlog
	ended      atomic.Bool // a bounded split was read to its end
	releasable atomic.Bool // downstream tasks need not wait for it once it has ended
}

// setReader makes the task read a split. A second reader that looks ahead in the split lives until ctx ends.
func (s *splitTask) setReader(ctx context.Context, source connectors.Source, split connectors.Split, reader connectors.Reader) {
	s.split, s.reader = split, reader
	s.live.reader, _ = reader.(connector.OriginalReader)
	s.live.recalling, _ = reader.(connector.RecallingReader)
	switch n := s.node; {
	case n.RecordTimes:
		s.assigner = &timeAssigner{node: n}
	case n.EventTime != nil:
		s.assigner = newTimeAssigner(n)
		s.assigner.arrival = s.arrival
		s.assigner.headerReader, _ = reader.(connector.WatermarkReader)
		if n.Source.Rereads {
			s.assigner.open = func(_ context.Context, pos []byte) (connectors.Reader, error) { return source.Open(ctx, split, pos) }
		}
		s.assigner.useReaderLookahead(reader)
	}
}

func (s *splitTask) begin() error {
	s.time.seen.Store(s.time.Watermark())
	return s.sendWatermark()
}

// step reads once and pushes the result through the chain.
func (s *splitTask) step(ctx, readCtx context.Context) error {
	if s.ended.Load() {
		s.chain.stopwatch.Set(stopwatch.Idle)
		<-readCtx.Done()
		return nil
	}
	if s.committed != nil && s.gate.open() {
		if err := s.reader.Committed(ctx, s.committed); err != nil {
			return fmt.Errorf("source %s, split %s: confirm position: %w", s.node.Name, s.split.ID, err)
		}
		s.committed = nil
	}
	if s.detachedFromSource {
		return s.end()
	}
	if !s.reading.open && (!s.awaitUnpaused(readCtx) || !s.awaitTables(readCtx) || !s.awaitRoom(readCtx, s.dirty.Load())) {
		return nil
	}
	if len(s.redriveQueue.waiting) > 0 {
		return s.enterNext(ctx)
	}
	if ended, err := s.fetch(ctx, readCtx); ended {
		return cmp.Or(s.askUpstream(ctx), s.end())
	} else if err != nil || s.pending == nil {
		return err
	}
	return s.deliverPending(ctx, readCtx)
}

// fetch reads into pending, unless a read is pending already. It reports whether the split has ended instead.
func (s *splitTask) fetch(ctx, readCtx context.Context) (ended bool, err error) {
	if s.pending != nil {
		return false, nil
	}
	rd, err := s.read(readCtx)
	switch {
	case connector.SplitEnded(err):
		return true, nil
	case err != nil && readCtx.Err() != nil:
		return false, nil // a barrier, or the end of the execution
	case err != nil:
		return false, fmt.Errorf("source %s, split %s: %w", s.node.Name, s.split.ID, connector.SourceError{Source: s.node.Name, Err: err})
	}
	s.pending = rd
	s.asOf.readAt = time.Now().UnixMicro()
	return false, s.startWatermark(ctx, rd)
}

func hasRows(rd *connectors.Read) bool { return rd.Batch != nil && rd.Batch.Rows > 0 }

// deliverPending delivers the pending read, unless readCtx ends while the split waits its turn.
func (s *splitTask) deliverPending(ctx, readCtx context.Context) error {
	rd := s.pending
	if rd.Truncated {
		if done, err := s.awaitTruncation(readCtx, rd); !done {
			return err
		}
	}
	turn := hasRows(rd) && !s.reading.open && !s.neverWaits
	if turn && !s.awaitTurn(readCtx) {
		return nil
	}
	s.pending, s.truncation = nil, nil
	stays, watermark := rd.AtEnd && bytes.Equal(s.position, rd.Next), s.time.Watermark()
	if err := s.deliver(ctx, rd); err != nil {
		return err
	}
	if !stays || s.time.Watermark() != watermark {
		s.stirred.raise()
	}
	if s.shared == nil {
		s.asOf.delivered(rd)
	}
	if turn {
		s.time.endTurn()
	}
	drained := rd.AtEnd || !hasRows(rd) && !rd.Partial
	switch {
	case s.shared.hasWaiting():
		drained = false
		s.publishState(eventtime.Behind)
	case s.time.IsIdle() && !s.time.WaitsForUpstream():
		s.publishState(eventtime.Idle)
	case rd.AtEnd || drained && len(rd.Errors) == 0:
		s.publishState(eventtime.Quiet)
	default:
		s.publishState(eventtime.Behind)
	}
	if !s.bounded && s.shared == nil && (rd.AtEnd || rd.Loaded) {
		s.markLoaded()
	}
	s.caughtUp.Store(drained && !s.fillsIntake())
	if drained != s.drained.Load() {
		s.drained.Store(drained)
	} else if rd.AtEnd && !s.dirty.Load() && !s.distributed {
		return nil // an idle split has no news for the coordinator
	}
	s.wakeup.Notify()
	return nil
}

// awaitTurn blocks until watermark alignment lets the split deliver a batch; see eventtime's sources_alignment.go. It returns
// false if ctx ends first.
func (s *splitTask) awaitTurn(ctx context.Context) bool {
	if s.time.askForTurn(s.outputWatermark()) {
		return true
	}
	if s.barrierWaits {
		return s.time.withdraw()
	}
	s.caughtUp.Store(s.pending.AtEnd)
	s.drained.Store(true) // the epoch must not wait for its rows
	s.wakeup.Notify()
	s.chain.stopwatch.Set(stopwatch.Blocked)
	if !s.time.waitForTurn(ctx) {
		return false
	}
	s.chain.stopwatch.Set(stopwatch.Busy)
	s.drained.Store(false)
	return true
}

// read calls the reader and measures the result.
func (s *splitTask) read(ctx context.Context) (*connectors.Read, error) {
	s.limitBatch()
	s.chain.stopwatch.Set(stopwatch.Reading)
	rd, err := s.reader.Read(ctx)
	if err != nil || len(rd.Errors) == 0 && (rd.Batch == nil || rd.Batch.Rows == 0) {
		s.chain.stopwatch.Set(stopwatch.Busy) // the whole call was a wait
		return rd, err
	}
	s.chain.stopwatch.EndRead(rd.Waited)
	s.measure(rd)
	return rd, nil
}

func (s *splitTask) measure(rd *connectors.Read) {
	bytes := int64(rd.Bytes)
	if bytes == 0 && rd.Batch != nil {
		bytes = int64(preview.Size(rd.Batch))
	}
	s.stats.RecordBytes.Add(bytes)
	s.input.read.Add(bytes)
	if rd.Batch != nil {
		s.input.addRows(rd.Batch.Len())
	}
	if n := len(rd.Timestamps); n > 0 {
		s.readUpTo = eventtime.Time(min(rd.Timestamps[n-1], time.Now().UnixMicro())) // a producer's clock may be ahead
	}
}

// end stops reading a bounded split. Unless the split is releasable, its last watermark keeps holding windows open.
func (s *splitTask) end() error {
	if s.time.End(s.time.final) {
		if err := s.sendWatermark(); err != nil {
			return err
		}
	}
	if s.time.IsTable() && !s.releasable.Load() {
		if err := s.endTable(); err != nil {
			return err
		}
	}
	s.markLoaded()
	if s.releasable.Load() || s.time.IsTable() || s.backfilling || s.keepsWatermark {
		s.publishState(eventtime.Released)
	} else {
		s.publishState(eventtime.Ended)
	}
	s.ended.Store(true)
	s.caughtUp.Store(true)
	s.drained.Store(true)
	s.time.seen.Store(columnar.MaxTime) // no other split waits for it
	if err := s.releaseIfEnded(); err != nil {
		return err
	}
	s.wakeup.Notify()
	return nil
}

// releaseIfEnded releases the split if it has ended and is releasable.
func (s *splitTask) releaseIfEnded() error {
	if !s.ended.Load() || !s.releasable.Load() {
		return nil
	}
	return s.release()
}

// release sends MaxTime, so that no task waits for the split any longer. A table that is always read in full (Whole) is
// released after its first reading: its rows apply as soon as they are read, regardless of event time.
func (s *splitTask) release() error {
	if s.released {
		return nil
	}
	s.released = true
	s.time.seen.Store(columnar.MaxTime)
	return s.chain.watermark(columnar.MaxTime)
}

// deliver pushes one read's rows, errors and watermark.
func (s *splitTask) deliver(ctx context.Context, rd *connectors.Read) error {
	rows := 0
	if rd.Batch != nil {
		rows = rd.Batch.Rows
	}
	counted := int64(rows + len(rd.Errors))
	if rows > 0 && rd.Batch.Schema == dbcopy.Schema {
		counted = dbcopy.CountRows(rd.Batch) + int64(len(rd.Errors))
	}
	s.stats.In.Add(counted) // first, because the error rate is relative to it
	s.beginRead()
	if err := s.checks.check(ctx, counted); err != nil {
		return fmt.Errorf("source %s: %w", s.node.Name, err)
	}
	if rd.Warning != "" {
		s.warn(s.node.Name, rd.Warning)
	}
	if rows > 0 {
		s.chain.fails.read = liveRead{s.live.reader, s.live.recalling, rd.Batch.Pos}
		defer func() { s.chain.fails.read = liveRead{} }()
		s.chain.spans.Read(s.node, rd.Batch)
		b, err := s.record.complete(rd, func(row int32, cause error) { s.chain.fails.row(s.node, rd.Batch, row, cause) })
		if err != nil {
			return fmt.Errorf("source %s, split %s: record: %w", s.node.Name, s.split.ID, err)
		}
		newestFast := s.time.NewestFastRow()
		b, err = s.assigner.assign(ctx, b, rd, s.time.Split, s.chain.fails)
		if err != nil {
			return fmt.Errorf("source %s, split %s: event time: %w", s.node.Name, s.split.ID, err)
		}
		s.time.RecordRead(time.Now())
		s.timeIndex.add(b, s.time.NewestRow())
		s.publishDisorder(newestFast)
		s.warnOfRowsAhead()
		if s.time.IsTable() {
			s.chain.setTableTime(s.time.Watermark(), s.time.InSnapshot())
		}
		s.chain.forwarding.begin(s.reader, s.record)
		if err := s.chain.pushStamped(s.node, b, rd.Timestamps); err != nil {
			return err
		}
		s.chain.late.trackLeader(s.time.MaxEventTime(), b)
	}
	for _, e := range rd.Errors {
		s.chain.fails.undecoded(s.node, s.split, e)
	}
	if err := s.chain.fails.flush(); err != nil {
		return err
	}
	if rows+len(rd.Errors) > 0 {
		s.rows += counted
		s.needs = s.begun.Load() + 1
		s.dirty.Store(true)
		if s.acknowledges {
			s.requestBarrier()
		}
	}
	if rd.Complete != 0 {
		if err := s.chain.complete(s.node, rd.Complete, rd.KeepsMissing); err != nil {
			return err
		}
	}
	s.position, s.partial = append(s.position[:0], rd.Next...), rd.Partial
	s.keepMarks(rd.Marks)
	s.leaveJournal()
	if err := s.reading.add(s.node, rd); err != nil {
		return err
	}
	if s.node.Source.Whole && rd.AtEnd {
		return s.release()
	}
	if rows > 0 && s.assigner == nil || !rd.AtEnd && rows+len(rd.Errors) > 0 { // rows with an event time have already woken the split
		s.time.Wake()
	}
	s.endRead(rd.AtEnd)
	return s.sendWatermark()
}

// keepMarks adds to the marks that the next barrier reports.
func (s *splitTask) keepMarks(marks []connectors.Mark) {
	for _, m := range marks {
		if s.marks == nil {
			s.marks = map[string][]byte{}
		}
		s.marks[m.Key] = bytes.Clone(m.Value)
	}
}

// endEpoch answers a barrier.
func (s *splitTask) endEpoch(req *barrierRequest) error {
	if err := s.gate.pass(); err != nil {
		return err
	}
	s.yieldIfSuperseded()
	if req.epoch.EndFlush {
		s.chain.loaded = true
		if err := s.release(); err != nil {
			return err
		}
	} else if err := s.followIfEnded(); err != nil {
		return err
	}
	if err := s.followArrival(); err != nil {
		return err
	}
	if err := s.followStreams(); err != nil {
		return err
	}
	if err := s.releaseIfEnded(); err != nil {
		return err
	}
	if err := s.chain.barrier(); err != nil {
		return err
	}
	report := SplitReport{Node: s.node, Split: s.split, Rows: s.rows, ReadUpTo: s.readUpTo, Holds: !s.released && !s.time.IsTable(), Ended: s.ended.Load(), Released: s.released}
	report.Superseded, report.KeepsWatermark = s.file.superseded, s.keepsWatermark
	report.Loaded = s.chain.loaded
	report.Watermark, report.Hold = s.time.Committed()
	if s.time.WaitsForUpstream() {
		report.Writer = report.Hold.Pipeline
	}
	if s.position != nil {
		report.Position = append([]byte(nil), s.position...)
		s.committed = report.Position
	}
	report.Marks, report.Index = s.marks, s.timeIndex.flush()
	if s.assigner != nil {
		report.Arrivals = s.assigner.stamper.Take()
	}
	s.marks = nil
	s.rows = 0
	s.dirty.Store(false)
	s.requested.Store(false)
	s.gate.prev, s.input = req.epoch, req.acks.nextInput
	s.reportWatermarkStatus(req.acks)
	s.reportSettled(req.acks)
	req.acks.split(report, s.redriveQueue.entered)
	s.redriveQueue.entered = nil
	return nil
}
