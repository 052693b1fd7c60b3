package dataflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// feedTask reads a changefeed: one stream with the changes of several tables of a database. Each table is a source, called a
// member, and has a splitTask without a reader. The feedTask's goroutine runs the chains of all members.
//
//  1. All members deliver a read before any answers a barrier. So an epoch cuts all tables at one place.
//  2. No member waits for a lookup's table or for other splits, unless it is the only member. The rows that it would wait for
//     could be behind it in the same stream.
//  3. A failure can leave a table half truncated, at a position between transactions. So a new execution counts as partial
//     (within a transaction) until it has read a change, or knows that there is none.
type feedTask struct {
	reader  connectors.ChangefeedReader
	members []*splitTask
	order   []int // indexes of members in the order of delivery: tables first, so that few rows wait in a join
	whole   *wholeEpochs
	memory  func() (used, limit int64)

	pending *connectors.ChangefeedRead
	reads   []connectors.Read // the parts of pending, by member

	resumed bool // it has read a change, or knows that there is none; see rule 3
	partial bool // its position lies within a transaction
	changed bool // it has delivered changes since the last barrier
	cut     bool // a barrier has already cut the transaction that it is in
	hurried bool // see readLoop.hurry
}

// memberOriginals is the connector.OriginalReader of a member.
type memberOriginals struct {
	reader connectors.ChangefeedReader
	member int
}

func (m memberOriginals) Original(row int) []byte { return m.reader.Original(m.member, row) }

// addChangefeed opens a changefeed for the tasks of its members.
func (ex *Execution) addChangefeed(feed dsl.Changefeed, splits map[*dsl.Node][]Split) (err error) {
	b := ex.build
	f := &feedTask{whole: newWholeEpochs(b, feed), memory: b.env.State.Memory, partial: true, cut: true}
	var members []connectors.Member
	for _, n := range feed.Members {
		if len(splits[n]) != 1 {
			return fmt.Errorf("source %s: the connector %s lists %d splits for the member of a changefeed, which must have one", n.Name, n.Verb, len(splits[n]))
		}
		splits[n][0].resumeMarks()
		members = append(members, connectors.Member{Source: splits[n][0].Source, Position: splits[n][0].From})
		f.members = append(f.members, ex.splits[slices.IndexFunc(ex.splits, func(s *splitTask) bool { return s.node == n })])
	}
	if f.reader, err = feed.Members[0].Source.Changefeed.Open(b.ctx, members); err != nil {
		return f.failure(fmt.Errorf("open: %w", err))
	}
	b.closers = append(b.closers, f.reader.Close)
	loop := &readLoop{task: f}
	for i, m := range f.members {
		m.loop = loop
		m.live.reader = memberOriginals{f.reader, i}
		if len(f.members) > 1 {
			m.awaits, m.neverWaits = nil, true
		}
		if m.time.IsTable() {
			f.order = slices.Insert(f.order, 0, i)
		} else {
			f.order = append(f.order, i)
		}
	}
	ex.loops = append(ex.loops, loop)
	if len(feed.Sinks) > 0 {
		ex.wholes = append(ex.wholes, f.whole)
	}
	return nil
}

// failure names the sources that an error concerns.
func (f *feedTask) failure(err error) error {
	if one, ok := errors.AsType[*connectors.MemberError](err); ok {
		return fmt.Errorf("source %s: %w", f.members[one.Member].node.Name, err)
	}
	var names []string
	for _, m := range f.members {
		names = append(names, m.node.Name)
	}
	return fmt.Errorf("source %s: %w", strings.Join(names, ", "), err)
}

// each calls do for one member after another, and charges the time of each call to that member.
func (f *feedTask) each(do func(i int, m *splitTask) error) error {
	for _, i := range f.order {
		m := f.members[i]
		m.chain.stopwatch.Set(stopwatch.Busy)
		err := do(i, m)
		m.chain.stopwatch.Set(stopwatch.Idle)
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *feedTask) begin() error { return f.each(func(_ int, m *splitTask) error { return m.begin() }) }

func (f *feedTask) step(ctx, readCtx context.Context) error {
	if err := f.confirm(ctx); err != nil || !f.awaitUnpaused(readCtx) || !f.members[0].awaitTables(readCtx) {
		return err
	}
	for _, m := range f.members {
		if len(m.redriveQueue.waiting) > 0 {
			return m.enterNext(ctx)
		}
	}
	if f.rests() {
		f.awaitWholeEpoch(readCtx)
		return nil
	}
	if f.pending == nil {
		if !f.members[0].awaitRoom(readCtx, f.changed) {
			return nil
		}
		if err := f.read(ctx, readCtx); f.pending == nil || err != nil {
			return err
		}
	}
	if done, err := f.truncate(readCtx); !done {
		return err
	}
	return f.deliver(ctx, readCtx)
}

// rests reports whether the changefeed must wait for a whole epoch before it reads. f can be nil.
func (f *feedTask) rests() bool { return f != nil && !f.partial && !f.hurried && f.whole.wanted.Load() }

// confirm passes the last epoch's positions to the reader, once that epoch has committed.
func (f *feedTask) confirm(ctx context.Context) error {
	if slices.ContainsFunc(f.members, func(m *splitTask) bool { return m.committed == nil || !m.gate.open() }) {
		return nil
	}
	var positions [][]byte
	for _, m := range f.members {
		positions, m.committed = append(positions, m.committed), nil
	}
	if err := f.reader.Committed(ctx, positions); err != nil {
		return f.failure(fmt.Errorf("confirm position: %w", err))
	}
	return nil
}

// awaitUnpaused is splitTask.awaitUnpaused for all members.
func (f *feedTask) awaitUnpaused(ctx context.Context) bool {
	first := f.members[0]
	if !first.paused() {
		return true
	}
	for _, m := range f.members[1:] {
		if m.pause.suspended.Load() {
			m.endIdleness()
		}
		m.chain.stopwatch.Set(stopwatch.Blocked)
		defer m.skipPause(time.Now())
	}
	return first.awaitUnpaused(ctx)
}

// awaitWholeEpoch stops reading until an epoch is whole (see wholeEpochs), or ctx ends.
func (f *feedTask) awaitWholeEpoch(ctx context.Context) {
	f.askForBarrier()
	select {
	case <-f.whole.reached:
		f.members[0].drained.Store(false)
	case <-ctx.Done():
	}
}

// askForBarrier tells the coordinator that the changefeed can add nothing to the open epoch.
func (f *feedTask) askForBarrier() {
	for _, m := range f.members {
		m.chain.stopwatch.Set(stopwatch.Blocked)
		m.drained.Store(true)
	}
	f.members[0].requestBarrier()
	f.members[0].wakeup.Notify()
}

// read reads once into pending, unless readCtx ends first.
func (f *feedTask) read(ctx, readCtx context.Context) error {
	watch := f.members[0].chain.stopwatch // decoding cannot be divided among the members, so the first is charged
	watch.Set(stopwatch.Reading)
	rd, err := f.reader.Read(readCtx)
	switch {
	case err != nil && readCtx.Err() != nil:
		return nil
	case err != nil:
		return f.failure(err)
	}
	busy := slices.IndexFunc(rd.Members, hasChanges)
	if busy >= 0 {
		watch.EndRead(rd.Members[busy].Waited)
	}
	watch.Set(stopwatch.Idle)
	f.pending, f.reads = rd, f.reads[:0]
	for i, m := range f.members {
		f.reads = append(f.reads, *rd.Members[i])
		own := &f.reads[i]
		own.Partial = rd.Partial && busy >= 0 // no epoch waits for the rows of an outage
		own.AsOf = cmp.Or(rd.Clock, columnar.MinTime)
		m.asOf.readAt = time.Now().UnixMicro()
		if hasChanges(own) {
			m.measure(own)
		}
		if err := m.startWatermark(ctx, own); err != nil {
			return err
		}
	}
	return nil
}

func hasChanges(rd *connectors.Read) bool { return hasRows(rd) || len(rd.Errors) > 0 || rd.Truncated }

// truncate empties the tables for which the pending read asks, and reports false if ctx ends first.
func (f *feedTask) truncate(ctx context.Context) (done bool, err error) {
	for i, m := range f.members {
		if !f.reads[i].Truncated {
			continue
		}
		f.partial = true
		if err := m.beginTruncation(&f.reads[i]); err != nil {
			return false, err
		}
		if m.distributed { // other shards learn of the truncation only with a barrier
			f.cut = true
			f.askForBarrier()
		}
	}
	for i, m := range f.members {
		if f.reads[i].Truncated {
			if done, err := m.awaitTruncation(ctx, &f.reads[i]); !done {
				return false, err
			}
			f.reads[i].Truncated = false
		}
	}
	return true, nil
}

// deliver passes the pending read through the chains, unless readCtx ends while the only member waits its turn.
func (f *feedTask) deliver(ctx, readCtx context.Context) error {
	rd := f.pending
	err := f.each(func(i int, m *splitTask) error {
		m.pending = &f.reads[i]
		if err := m.deliverPending(ctx, readCtx); err != nil || m.pending != nil {
			return err
		}
		return m.chain.commits.advance(rd.Clock, rd.Partial)
	})
	if err != nil || f.members[0].pending != nil {
		return err
	}
	changed := slices.ContainsFunc(rd.Members, hasChanges)
	f.changed = f.changed || changed || f.partial
	f.resumed = f.resumed || changed || rd.Members[0].Loaded || rd.Members[0].AtEnd
	f.pending, f.partial = nil, rd.Partial || !f.resumed
	f.cut = f.cut && f.partial
	return nil
}

func (f *feedTask) followStreams() error {
	return f.each(func(_ int, m *splitTask) error { return m.followStreams() })
}

// finishTransaction reads to the end of the transaction that a barrier would cut, unless an earlier barrier has cut it. It
// gives up after one second (transactionWait), when state has grown by an eighth of its memory limit, or when the epoch is
// full.
func (f *feedTask) finishTransaction(ctx context.Context) error {
	if !f.partial || f.cut {
		return nil
	}
	readCtx, cancel := context.WithTimeout(ctx, transactionWait)
	defer cancel()
	first := f.members[0]
	first.barrierWaits = true
	defer func() { first.barrierWaits = false }()
	before, limit := f.memory()
	for used := before; f.partial && !f.cut && readCtx.Err() == nil && used-before < limit/8 && !first.exhausted() && !first.paused(); used, _ = f.memory() {
		if err := f.step(ctx, readCtx); err != nil || f.pending != nil {
			return err
		}
	}
	return nil
}

func (f *feedTask) endEpoch(req *barrierRequest) error {
	f.whole.report(f.partial, f.changed)
	f.cut, f.changed = f.partial, false
	return f.each(func(_ int, m *splitTask) error { return m.endEpoch(req) })
}
