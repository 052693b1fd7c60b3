package dataflow

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// keepOpen is how long a quiet split keeps its reader while no other split waits: five seconds.
	keepOpen = 5 * time.Second
	// maxHeld is how many readers of waiting splits a task keeps open while it alternates between them: seven. A compressed
	// file that was closed would have to be read again from its start.
	maxHeld = 7
	// turnRows is how many rows a split reads before it is closed for a split that is behind, if its reader cannot be kept
	// open. Those 1024 rows make up for the cost of opening it again.
	turnRows = 1024
	// turnTime is how long a split that may never end keeps other splits waiting: one second.
	turnTime = time.Second
)

// maxTasks is how many tasks read a connector.SharingSource: 32, or one for each processor if that is more.
var maxTasks = max(32, runtime.GOMAXPROCS(0))

// sharedTask reads several splits of a source in turn, through one splitTask and its chain. It is used if a source has more
// than maxTasks splits, such as a folder with many files.
//
//  1. Each split keeps its own position and watermark, so the same rows are late as if it had its own task.
//  2. The chain's watermark is the least of all its splits, open or not. It never falls, since no split changes its task.
//  3. A split that was read to its end is finished: it is not opened again until its version changes.
//  4. A barrier reports only the splits that have changed. The watermarks of the finished ones move without a record
//     each: plan.AllSplits commits a lower bound for them.
//
// source_shared_task_finished.go has what happens to finished splits.
type sharedTask struct {
	*splitTask
	source connectors.Source
	live   connector.LiveSource // nil in a backfill

	all     []sharedSplit
	current *sharedSplit               // the open split, or nil; the splitTask has its position, rows and watermark
	waiting []*sharedSplit             // the splits that may have rows, and wait for their turn
	held    map[*sharedSplit]openSplit // the readers that waiting splits keep open; see maxHeld
	entries map[*sharedSplit][]*redrive.Entry

	opened    uint64 // the version of current before it was opened
	openedAt  time.Time
	turn      int64 // the rows that current has read in this turn
	checked   bool  // the splits' versions were compared with their committed versions
	polled    int64 // when the versions of all finished splits were last compared
	unloaded  int   // splits that have not passed what they held when the execution began
	sent      int64 // the chain's watermark
	waitingAt int64 // the least watermark of waiting, or MaxTime
	finishedSplits
}

// openSplit is a reader, and its split's version before it was opened.
type openSplit struct {
	reader   connectors.Reader
	version  uint64
	assigner *timeAssigner // nil while the reader is new
}

// sharedSplit is what remains of a split while it is not open. There can be a hundred thousand.
type sharedSplit struct {
	id             string
	position       []byte
	time           eventtime.Closed
	finalWatermark int64  // as splitTime.final
	version        uint64 // at which it was finished, or 0
	rows           int64  // since the last barrier
	file           successor
	partition      int32

	finished   bool
	changed    bool // the next barrier must report it
	loaded     bool
	releasable bool // as in splitTask
	probed     bool // it was opened to find its first event time
}

func (s *sharedSplit) split() connectors.Split {
	return connectors.Split{ID: s.id, Partition: s.partition}
}

// tasksFor returns how many tasks read the splits of a source. The splits of a table never share a task, since each has its own
// snapshot.
func (b *Builder) tasksFor(source *dsl.Node, splits []Split) int {
	if len(splits) > maxTasks && !b.env.Plan.Tables[source] {
		if s, ok := splits[0].Source.(connector.SharingSource); ok && s.SharesTasks() {
			return maxTasks
		}
	}
	return len(splits)
}

// sharedTasks divides the splits of a source among maxTasks.
func (b *Builder) sharedTasks(f *plan.Fragment, splits []Split, files *succession) ([]*sharedTask, error) {
	n, tasks := f.Head, make([]*sharedTask, maxTasks)
	live, isLive := splits[0].Source.(connector.LiveSource)
	if isLive {
		stop := live.BeginSharing()
		b.closers = append(b.closers, func() error {
			stop()
			return nil
		})
		b.readers.shared.Store(n.Name, tasks)
	}
	for i := range tasks {
		task, err := b.newSplitTask(f, Split{Source: splits[0].Source, Watermark: columnar.MinTime}, nil, nil)
		if err != nil {
			return nil, err
		}
		t := &sharedTask{
			splitTask: task, source: splits[0].Source, live: live, all: make([]sharedSplit, 0, len(splits)/maxTasks+1),
			held: map[*sharedSplit]openSplit{}, entries: map[*sharedSplit][]*redrive.Entry{}, sent: columnar.MinTime, finishedSplits: newFinishedSplits(len(splits)),
		}
		for j := i; j < len(splits); j += maxTasks {
			t.add(splits[j], files.join(splits[j]), b.env.Quiet.of(n, splits[j]))
		}
		t.measureWaiting()
		task.shared, tasks[i] = t, t
		b.closers = append(b.closers, t.close)
	}
	return tasks, nil
}

// add gives the task a split. A new split with event time is committed at the next barrier: after a crash it would otherwise
// begin at the watermark that the other splits have reached.
func (t *sharedTask) add(at Split, file successor, quiet time.Duration) {
	t.all = append(t.all, sharedSplit{
		id: at.ID, partition: at.Partition, position: at.From, time: eventtime.NewClosed(at.Watermark, quiet, time.Now()), finalWatermark: columnar.MinTime,
		version: at.Finished, file: file, releasable: t.releasable.Load(), changed: !at.Known && t.node.EventTime != nil,
	})
	s := &t.all[len(t.all)-1]
	t.waiting = append(t.waiting, s)
	t.unloaded++
	if len(at.Entries) > 0 {
		t.entries[s] = at.Entries
	}
}

func (t *sharedTask) begin() error { return t.sendLeast() }

// step reads once from the open split, or opens the next.
func (t *sharedTask) step(ctx, readCtx context.Context) error {
	if t.ended.Load() {
		return t.splitTask.step(ctx, readCtx)
	}
	if !t.detachedFromSource && (!t.awaitUnpaused(readCtx) || !t.awaitTables(readCtx) || !t.awaitRoom(readCtx, t.dirty.Load())) {
		return nil
	}
	if err := t.checkVersions(); err != nil {
		return err
	}
	switch {
	case t.current == nil && len(t.waiting) == 0:
		t.asOf.at.Store(t.polled)
		return t.awaitNextPoll(readCtx)
	case t.current == nil:
		return t.openNext(ctx)
	case len(t.redriveQueue.waiting) > 0:
		return t.enterNext(ctx)
	}
	if ended, err := t.fetch(ctx, readCtx); ended {
		return t.closeCurrent(true)
	} else if err != nil || t.pending == nil {
		return err
	}
	atEnd, before := t.pending.AtEnd, t.rows
	if err := t.deliverPending(ctx, readCtx); err != nil || t.pending != nil {
		return err
	}
	t.turn += t.rows - before
	if atEnd {
		t.markSplitLoaded(t.current)
	}
	if atEnd && len(t.waiting) == 0 {
		t.asOf.at.Store(min(t.polled, t.asOf.readAt))
	}
	return t.endTurnIfDue(atEnd)
}

// endTurnIfDue is called after a read, and sets the open split aside or closes it if its turn is over.
func (t *sharedTask) endTurnIfDue(atEnd bool) error {
	var due bool
	switch {
	case atEnd:
		due = !t.ends() && (len(t.waiting) > 0 || t.time.Quiet() >= keepOpen)
	case t.waitingAt >= t.time.Watermark() || !t.alternates():
		due = !t.ends() && len(t.waiting) > 0 && time.Since(t.openedAt) >= turnTime
	case len(t.held) < maxHeld:
		t.save()
		t.held[t.current] = openSplit{t.reader, t.opened, t.assigner}
		t.enqueue(t.current)
		t.reader, t.current = nil, nil
	default:
		due = t.turn >= turnRows
	}
	if r, ok := t.reader.(connector.PausingReader); due && ok && r.CanPause() {
		return t.closeCurrent(atEnd)
	}
	return nil
}

// alternates reports whether the open split yields to splits with lower watermarks, so that windows can close. Without
// watermark alignment it does so only if all splits can keep their readers open.
func (t *sharedTask) alternates() bool {
	return t.time.Progress() != nil && len(t.waiting) < maxHeld || t.time.shared.aligns(t.time.Progress())
}

// open returns the reader that a split has kept open, or a new reader.
func (t *sharedTask) open(ctx context.Context, s *sharedSplit) (o openSplit, err error) {
	if o, held := t.held[s]; held {
		delete(t.held, s)
		return o, nil
	}
	if t.live != nil {
		o.version = t.live.Version(s.id)
	}
	o.reader, err = t.source.Open(ctx, s.split(), s.position)
	return o, err
}

// openNext opens the split that has waited longest or, under watermark alignment, the split that is furthest behind. A split
// without a watermark holds all windows open, so under alignment it is first opened only to find its first event time.
func (t *sharedTask) openNext(ctx context.Context) error {
	next, aligning := 0, t.time.shared.aligns(t.time.Progress())
	if aligning {
		next = slices.IndexFunc(t.waiting, func(s *sharedSplit) bool { return s.time.Watermark() == t.waitingAt })
	}
	s := t.waiting[next]
	t.chain.stopwatch.Set(stopwatch.Busy)
	o, err := t.open(ctx, s)
	if err != nil {
		return fmt.Errorf("source %s, split %s: open: %w", t.node.Name, s.id, connector.SourceError{Source: t.node.Name, Err: err})
	}
	t.waiting[next] = t.waiting[0]
	t.waiting = t.waiting[1:]
	t.measureWaiting()
	t.current, t.turn = s, 0
	t.opened, t.openedAt = o.version, time.Now()
	t.setReader(ctx, t.source, s.split(), o.reader)
	t.assigner = cmp.Or(o.assigner, t.assigner) // a reader that was kept open keeps its assigner, with the buffers
	t.position = append(t.position[:0], s.position...)
	t.time.Open(s.time, time.Now())
	t.time.publishAdvance()
	t.file = s.file
	t.redriveQueue.waiting = t.entries[s]
	delete(t.entries, s)
	if !aligning || s.time.Watermark() != columnar.MinTime || s.probed || len(t.waiting) == 0 || len(t.redriveQueue.waiting) > 0 {
		return nil
	}
	s.probed = true
	if _, err := t.fetch(ctx, ctx); err != nil {
		return err
	}
	t.pending = nil
	return t.closeCurrent(false)
}

// save copies the open split's position, watermark and row count from the splitTask to its sharedSplit.
func (t *sharedTask) save() {
	s := t.current
	if !bytes.Equal(s.position, t.position) {
		s.position, s.version = bytes.Clone(t.position), 0
		s.changed = true
	}
	s.changed = s.changed || t.rows > 0
	s.time = t.time.Save(time.Now())
	s.rows, t.rows = s.rows+t.rows, 0
	s.file.old = t.file.old
}

// closeCurrent closes the open split, which is then finished, or waits again.
func (t *sharedTask) closeCurrent(finished bool) error {
	t.save()
	s := t.current
	if r, ok := t.reader.(connector.PausingReader); ok {
		r.Paused(s.position)
	}
	if err := t.closeReader(); err != nil {
		return fmt.Errorf("source %s, split %s: close: %w", t.node.Name, s.id, err)
	}
	if finished {
		s.changed = s.changed || s.version != t.opened
		s.version = t.opened
		t.finish(s)
	} else {
		t.enqueue(s)
	}
	return t.publish()
}

func (t *sharedTask) closeReader() error {
	reader := t.reader
	t.reader, t.current = nil, nil
	if reader == nil {
		return nil
	}
	return reader.Close()
}

// close closes all readers, once the task has stopped.
func (t *sharedTask) close() error {
	err := t.closeReader()
	for _, o := range t.held {
		err = cmp.Or(err, o.reader.Close())
	}
	return err
}

// enqueue makes a split wait for its turn.
func (t *sharedTask) enqueue(s *sharedSplit) {
	s.finished = false
	t.waiting = append(t.waiting, s)
	t.waitingAt = min(t.waitingAt, s.time.Watermark())
	t.drained.Store(false)
}

// measureWaiting updates waitingAt after it may have risen.
func (t *sharedTask) measureWaiting() {
	t.waitingAt = columnar.MaxTime
	for _, s := range t.waiting {
		if t.waitingAt = min(t.waitingAt, s.time.Watermark()); t.waitingAt == columnar.MinTime {
			return
		}
	}
}

// markSplitLoaded records that a split has delivered all rows that it held when the execution began.
func (t *sharedTask) markSplitLoaded(s *sharedSplit) {
	if s.loaded {
		return
	}
	s.loaded = true
	if t.unloaded--; t.unloaded == 0 && !t.bounded {
		t.markLoaded()
	}
}

// hasWaiting reports whether the task has more to read than its open split. t can be nil.
func (t *sharedTask) hasWaiting() bool { return t != nil && len(t.waiting) > 0 }

// unfinishedAt returns the least watermark of the splits that are open or wait, or MaxTime.
func (t *sharedTask) unfinishedAt() int64 {
	if t.current == nil {
		return t.waitingAt
	}
	return min(t.waitingAt, t.time.Watermark())
}

// publish shows the other tasks and the chain how far the splits have come, after a split has been closed, finished or queued.
func (t *sharedTask) publish() error {
	if len(t.waiting) > 0 {
		t.publishState(eventtime.Behind)
	}
	t.publishFinished()
	if len(t.waiting) == 0 && t.current == nil {
		t.time.shared.update(t.time.Progress(), eventtime.Released, t.highest)
	}
	return t.sendLeast()
}

// sendLeast sends the least watermark of the splits, if it has risen.
func (t *sharedTask) sendLeast() error {
	least := min(t.unfinishedAt(), t.finishedAt)
	if t.ends() {
		t.time.seen.Store(t.unfinishedAt()) // no other split waits for one that has ended
	} else {
		t.time.seen.Store(least)
	}
	switch {
	case t.released || least <= t.sent:
		return nil
	case least == columnar.MaxTime:
		return t.release()
	}
	t.sent = least
	return t.chain.watermark(least)
}

// release sends MaxTime. The highest watermark precedes it, since keys expire up to that at the end of input.
func (t *sharedTask) release() error {
	highest := t.sent
	for i := range t.all {
		highest = max(highest, t.all[i].time.Watermark())
	}
	if !t.released && highest > t.sent {
		if err := t.chain.watermark(highest); err != nil {
			return err
		}
	}
	return t.splitTask.release()
}

// endEpoch answers a barrier.
func (t *sharedTask) endEpoch(req *barrierRequest) error {
	if err := t.gate.pass(); err != nil {
		return err
	}
	if req.epoch.EndFlush {
		t.chain.loaded = true
		if err := t.release(); err != nil {
			return err
		}
	}
	if err := cmp.Or(t.followArrival(), t.advanceClosed(req.epoch)); err != nil {
		return err
	}
	if err := t.chain.barrier(); err != nil {
		return err
	}
	all := SplitReport{
		Node: t.node, Split: connectors.Split{ID: plan.AllSplits}, Watermark: columnar.MaxTime,
		Holds: !t.released, Released: t.released, Ended: t.ended.Load(), Loaded: t.chain.loaded, KeepsWatermark: t.keepsWatermark,
	}
	var changed []SplitReport
	for i := range t.all {
		s := &t.all[i]
		released := s.finished && s.releasable
		if !released || !s.file.superseded { // a superseded file that is released follows the other splits, so it does not count
			all.Watermark = min(all.Watermark, s.time.Watermark())
		}
		if s.changed {
			changed = append(changed, SplitReport{
				Node: t.node, Split: s.split(), Position: s.position, Watermark: s.time.Watermark(), Rows: s.rows, Finished: s.version,
				Superseded: s.file.superseded, Loaded: true,
			})
			s.changed, s.rows = false, 0
		}
	}
	if t.keepsWatermark {
		all.Watermark = columnar.MinTime
	}
	t.dirty.Store(false)
	t.requested.Store(false)
	t.gate.prev, t.input = req.epoch, req.acks.nextInput
	t.reportWatermarkStatus(req.acks)
	req.acks.shared(all, changed, t.redriveQueue.entered)
	t.redriveQueue.entered = nil
	return nil
}

// newFinder returns a finder if the task has the split. Any goroutine can call it.
func (t *sharedTask) newFinder(partition int32) connector.Finder {
	for i := range t.all {
		if s := &t.all[i]; s.partition == partition {
			return t.live.NewFinder(s.split())
		}
	}
	return nil
}
