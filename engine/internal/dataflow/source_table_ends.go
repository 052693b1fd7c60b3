package dataflow

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/wait"
)

// This file asks the sources of lookups' tables for their ends, and reads them up to there; see epoch_inquiries.go.

const (
	// endWait is how long a barrier waits for a table to reach its end: 100 ms. The rows then wait in state instead, since the
	// obstacle can be this pipeline's own transaction. The barrier of a stop waits for transactionWait.
	endWait = connectors.Linger
	// warnOfTableAfter is how long a table that has loaded can stay behind without a warning.
	warnOfTableAfter = 5 * time.Second
)

// askedTable is a source, or a whole changefeed, that is asked for its ends. Its goroutine has one request under way at a time.
type askedTable struct {
	finder connector.EndFinder
	splits []connectors.Split
	source string
	lookup string // one that waits for it
	wanted wait.Signal
	latest atomic.Pointer[foundEnds]
}

// foundEnds is the answer to an inquiry.
type foundEnds struct {
	inquiry  int64
	reached  connector.Reached
	replaced chan struct{} // closed once there is a later answer
}

// endReader is the part of a readLoop that follows the ends of an askedTable. The read goroutine owns it.
type endReader struct {
	table   *askedTable
	feed    *feedTask  // nil unless the loop reads a changefeed
	target  *foundEnds // the answer that it reads towards, which later ones do not replace; or nil
	reached int64
	since   time.Time // when a barrier first found it behind, or it has last reached an end; zero while it is not behind
}

// prepareInquiries finds the read loops whose ends the lookups need. The loops exist, and the tasks' operators do not.
func (ex *Execution) prepareInquiries(splits map[*dsl.Node][]Split) {
	p := ex.build.env.Plan
	q := &ex.build.inquiries
	q.plan = p
	if ex.Link != nil {
		q.heardIn = &ex.Link.heardIn
	}
	for _, s := range ex.splits {
		s.begun = &q.begun
		if s.loop != nil {
			s.loop.splits = append(s.loop.splits, s)
		}
	}
	for _, f := range p.Stages {
		streams, tables := p.LookupSources(f.Head)
		_, holds := p.OwnTablePath(f.Head)
		for _, s := range ex.splits {
			if slices.Contains(tables, s.node) && s.loop != nil && !s.readsAllOf(streams) && ex.ask(s, splits[s.node], f.Head) {
				holds = true
			}
		}
		if holds || ex.Link != nil && len(tables) > 0 { // other shards may read them
			q.holders = append(q.holders, f.Head)
		}
	}
}

// readsAllOf reports whether the split's read loop is the only reader of some sources. Their rows are then in order with its own.
func (s *splitTask) readsAllOf(sources []*dsl.Node) bool {
	if _, isFeed := s.loop.task.(*feedTask); !isFeed && (s.distributed || s.siblings > 1) {
		return false
	}
	return !slices.ContainsFunc(sources, func(n *dsl.Node) bool {
		return !slices.ContainsFunc(s.loop.splits, func(own *splitTask) bool { return own.node == n })
	})
}

// ask makes a split's read loop follow the inquiries, and reports whether its source can be asked. all are that source's splits.
func (ex *Execution) ask(s *splitTask, all []Split, lookup *dsl.Node) bool {
	finder, can := all[0].Source.(connector.EndFinder)
	feed, isFeed := s.loop.task.(*feedTask)
	if isFeed {
		finder, can = feed.reader.(connector.EndFinder)
	}
	if !can || s.loop.ends != nil {
		return can
	}
	q := &ex.build.inquiries
	at := slices.IndexFunc(q.tables, func(t *askedTable) bool { return t.source == s.node.Name })
	if at < 0 {
		t := &askedTable{finder: finder, source: s.node.Name, lookup: lookup.Name, wanted: wait.NewSignal()}
		t.latest.Store(&foundEnds{replaced: make(chan struct{})})
		at, q.tables = len(q.tables), append(q.tables, t)
	}
	q.tables[at].splits = append(q.tables[at].splits, s.split)
	s.loop.ends = &endReader{table: q.tables[at], feed: feed}
	return true
}

// startInquiries starts the goroutines of the asked tables.
func (ex *Execution) startInquiries() {
	for _, t := range ex.build.inquiries.tables {
		ex.start(func(ctx context.Context) error {
			return t.run(ctx, &ex.build.inquiries.begun, ex.build.env.Progress.WarnOnce)
		})
	}
}

// run answers the latest inquiry whenever there is a new one. The readers report an error that lasts.
func (t *askedTable) run(ctx context.Context, begun *atomic.Int64, warn func(source, text string)) error {
	for {
		select {
		case <-t.wanted:
		case <-ctx.Done():
			return nil
		}
		inquiry := begun.Load()
		reached, err := t.finder.FindEnds(ctx, t.splits)
		if err == nil {
			close(t.latest.Swap(&foundEnds{inquiry, reached, make(chan struct{})}).replaced)
		} else if wait.For(ctx, time.Second) == nil {
			warn(t.source, fmt.Sprintf("the lookup %s waits, because the source's end is unknown: %v", t.lookup, err))
			t.wanted.Notify()
		}
	}
}

// stopAtBarrier ends the loop's reading in an epoch, and reports its part in the epoch's inquiry.
func (l *readLoop) stopAtBarrier(ctx context.Context, req *barrierRequest) error {
	q := req.epoch.inquiry
	if err := l.task.finishTransaction(ctx); err != nil {
		return err
	}
	l.reportStop(q)
	if q == nil || l.ends == nil {
		return nil
	}
	select {
	case <-q.decided:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := l.readToEnd(ctx, q); err != nil {
		return err
	}
	l.addNeeds(q)
	reached := l.ends.reached
	if q.last > 0 && reached >= q.last {
		reached = everyInquiry
	}
	for _, f := range q.plan.Sources {
		if slices.ContainsFunc(l.splits, func(s *splitTask) bool { return s.node == f.Head }) {
			q.send(f, reached)
		}
	}
	l.reportWait(req.acks, reached < q.begun.Load())
	return nil
}

// readToEnd reads until the loop has reached the latest inquiry, as far as the epoch's limits and endWait allow.
func (l *readLoop) readToEnd(ctx context.Context, q *epochInquiry) error {
	e, first := l.ends, l.splits[0]
	limit := endWait
	if q.halted {
		limit = transactionWait
	}
	readCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer l.hurry(q.halted && first.pause.heldOnce())()
	read := false
	for latest := l.advance(); e.reached < q.begun.Load() && readCtx.Err() == nil; latest = l.advance() {
		if e.target == nil {
			select {
			case <-latest.replaced:
			case <-readCtx.Done():
			}
			continue
		}
		if !first.chain.loaded || first.paused() || first.exhausted() || e.feed.rests() {
			break
		}
		if err := l.task.step(ctx, readCtx); err != nil {
			return err
		}
		read = true
	}
	if !read {
		return nil
	}
	return l.task.finishTransaction(ctx)
}

// hurry lets the loop read without waiting for other splits, which have stopped at the barrier, until restore is called. A
// changefeed that has been behind for long also ends its rest, since the rows that it rests for may be waiting for it.
func (l *readLoop) hurry(ignoresPause bool) (restore func()) {
	first, feed := l.splits[0], l.ends.feed
	neverWaits, shared := first.neverWaits, first.pause
	first.neverWaits, first.barrierWaits = true, true
	if ignoresPause {
		first.pause = &pause{}
	}
	if feed != nil {
		feed.hurried = ignoresPause || !l.ends.since.IsZero() && time.Since(l.ends.since) >= behindAfter
	}
	return func() {
		first.neverWaits, first.barrierWaits = neverWaits, false
		first.pause = shared
		if feed != nil {
			feed.hurried = false
		}
	}
}

// advance moves on to the latest answer that the loop has reached. It returns the table's latest answer.
func (l *readLoop) advance() *foundEnds {
	e, first := l.ends, l.splits[0]
	latest := e.table.latest.Load()
	for e.reached < latest.inquiry {
		if e.target == nil {
			e.target = latest
		}
		if e.feed != nil && e.feed.pending != nil || !e.target.reached(first.split, first.position) {
			break
		}
		e.reached, e.target = e.target.inquiry, nil
		e.since = time.Time{}
	}
	return latest
}

// reportWait shows in the status, and later in the log, that a lookup waits for the loop.
func (l *readLoop) reportWait(acks *Acks, behind bool) {
	e, first := l.ends, l.splits[0]
	if !behind || e.since.IsZero() || first.pause.suspended.Load() {
		e.since = time.Now()
	}
	waited := time.Since(e.since)
	if !behind {
		e.since = time.Time{}
	}
	if waited < behindAfter {
		return
	}
	if waited >= warnOfTableAfter && first.chain.loaded {
		first.warn(e.table.source, fmt.Sprintf("the lookup %s waits until this source is read to its end, but the source has a backlog, is out of reach, "+
			"or has an open transaction; `millrace pipeline status` shows which", e.table.lookup))
	}
	acks.mu.Lock()
	defer acks.mu.Unlock()
	acks.WatermarkStatus.AddClock(e.table.source, monitor.ClockWait{Operator: e.table.lookup, Since: e.since, Lookup: true})
}
