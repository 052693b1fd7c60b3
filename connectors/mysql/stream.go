package mysql

import (
	"cmp"
	"context"
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// stream hands the binlog's events to a session's members.
type stream struct {
	*session
	events *binlog.Stream
	nameRules
	routes   []*route
	byTable  map[mysqlconn.Name][]*member
	byParent map[mysqlconn.Name][]*route

	cursor  binlog.Set // the whole transactions that it has passed
	latest  int64      // of their commit times, and the current one's
	open    bool       // between a transaction's events
	current transaction

	savepoints savepoints
	cascades   []*cascade // of the stretch
	rangesDue  bool       // a member has rangesAhead

	pace      capture.Pace
	moved     bool       // the cursor, since the last stretch
	loadedAt  binlog.Set // what the server had when the stream began
	wholeAt   binlog.Set // the members' reach, as last sent
	requested binlog.Set // what the server had after the last capture.Pace.TakeRequest
}

type transaction struct {
	gtid    binlog.GTID
	name    []byte // the GTID as text
	time    int64
	renames bool // tables and columns may have other names after it
}

// readStream reads changes until it fails.
func (s *session) readStream(ctx context.Context) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := cmp.Or(s.verifyServer(ctx, conn), s.verify(ctx, conn)); err != nil { // the url may lead to another server by now
		return err
	}
	st := &stream{session: s, nameRules: nameRules{conn.FoldsNames}, cursor: s.readByAll().Clone(), wholeAt: s.reach(), loadedAt: s.server.Load().Executed}
	for _, m := range s.members {
		switch {
		case m.copied != nil, !m.missesCascades(m.facts.server):
		case m.leads():
			st.routes = append(st.routes, routesTo(m.source, m.tables)...)
		default:
			st.routes = append(st.routes, routesTo(m.source, []*member{m})...)
		}
	}
	st.indexNames()
	if err := st.lookAtPartitions(ctx, conn, s.tables...); err != nil {
		return err
	}
	for st.events, err = binlog.Dump(ctx, conn, st.cursor); err == nil; {
		err = cmp.Or(st.step(ctx), ctx.Err())
	}
	if errors.Is(err, binlog.ErrGap) {
		return st.stopAtGap(ctx, err)
	}
	return err
}

// stopAtGap does not try again: asked for what follows the cursor, MySQL skips a file whose transactions have no GTIDs.
func (s *stream) stopAtGap(ctx context.Context, gap error) error {
	return s.stopIfUnfit(func(m *member) (facts, connectors.Verdict, error) {
		return m.facts, m.shared(capture.Broken("%v", gap)), ctx.Err()
	})
}

// indexNames files the members and routes under the names that their tables have at the cursor.
func (s *stream) indexNames() {
	s.byTable, s.byParent = map[mysqlconn.Name][]*member{}, map[mysqlconn.Name][]*route{}
	for _, m := range s.tables {
		m.logged = m.loggedAs(s.cursor, m.Table, m.columns)
		name := s.fold(m.loggedTable)
		s.byTable[name] = append(s.byTable[name], m)
	}
	for _, r := range s.routes {
		r.logged = r.source.loggedAs(s.cursor, r.parent, r.columns)
		name := s.fold(r.loggedTable)
		s.byParent[name] = append(s.byParent[name], r)
	}
}

// step handles an event, or a pause.
func (s *stream) step(ctx context.Context) error {
	e, err := s.events.Next(s.pace.Wait())
	switch {
	case errors.Is(err, binlog.ErrUnreadable):
		return s.loseAll(capture.Broken("%v", err))
	case err != nil:
		return err
	case e == nil:
		s.place.Store(new(s.events.Place()))
		return s.settle(ctx)
	}
	switch e.Kind {
	case binlog.Begin:
		return s.begin(e)
	case binlog.Commit:
		return s.commit(ctx)
	case binlog.Change:
		return s.takeChange(ctx, e.Rows)
	case binlog.Query:
		return s.takeQuery(ctx, e.Statement)
	}
	return s.takeRollback(e)
}

func (s *stream) takeChange(ctx context.Context, rows binlog.Rows) error {
	name := s.fold(rows.Table.Name)
	for _, m := range s.byTable[name] {
		if err := s.takeRows(ctx, m, rows); err != nil {
			return err
		}
	}
	for _, r := range s.byParent[name] {
		if err := s.takeParentRows(ctx, r, rows); err != nil {
			return err
		}
	}
	return nil
}

// each calls a function for the members that have not read the current event. It joins the errors of those that are broken.
func (s *stream) each(do func(*member) error) (broken error) {
	for _, m := range s.members {
		if s.open && m.skips || !s.open && !s.cursor.Covers(m.pos.Read) {
			continue
		}
		if err := do(m); errors.Is(err, connectors.ErrOutOfRange) {
			broken = errors.Join(broken, err)
		} else if err != nil {
			return err
		}
	}
	return broken
}

// lose stops at changes that a member cannot read, unless the user has accepted that.
func (s *stream) lose(m *member, v connectors.Verdict) error {
	if s.cursor.Covers(m.pos.Accepted) {
		return m.report(v)
	}
	if m.warned != v.Reason {
		m.warned = v.Reason
		m.env.Lose("binlog_gap", 0, v.Reason+"; that was before --accept-gap, so the source continues")
	}
	return nil
}

// loseAll is lose for what concerns the whole server.
func (s *stream) loseAll(v connectors.Verdict) error {
	return s.each(func(m *member) error {
		if m.copied != nil {
			return nil
		}
		return s.lose(m, m.shared(v))
	})
}

func (s *stream) begin(e *binlog.Event) error {
	if s.cursor.Contains(e.GTID) { // no position could tell whether it has been read
		v := capture.Broken("the transaction %v is out of order in the binlog (first correct that: SET GLOBAL gtid_strict_mode = ON;)", e.GTID)
		if err := s.loseAll(v); err != nil {
			return err
		}
	}
	s.open, s.latest = true, max(s.latest, e.Time)
	s.current = transaction{gtid: e.GTID, name: e.GTID.Append(s.current.name[:0]), time: e.Time}
	s.tick(e.Time)
	s.pace.BeginTransaction()
	s.savepoints.begin()
	for _, m := range s.members {
		m.beginTransaction(&s.current)
	}
	return nil
}

func (s *stream) commit(ctx context.Context) error {
	s.open, s.moved = false, true
	s.cursor.Add(s.current.gtid)
	if s.current.renames {
		s.indexNames()
	}
	for _, m := range s.members {
		m.pos.finish(s.current.gtid)
	}
	if s.snapshot != nil && s.cursor.Covers(s.snapshotAt) {
		if err := s.flush(ctx); err != nil {
			return err
		}
		if err := s.readSnapshots(ctx, s.cursor); err != nil {
			return err
		}
		s.pace.Interrupted()
	}
	return s.settle(ctx)
}

// settle sends the chunks between transactions, if there is a reason to.
func (s *stream) settle(ctx context.Context) error {
	if s.open {
		return nil
	}
	whole := s.reader.Partial() && s.snapshot == nil && s.cursor.Covers(s.wholeAt)
	adopted := s.adoptRanges()
	if s.pace.TakeRequest(s.reader) {
		if err := s.aside(ctx, s.findEnd); err != nil {
			return err
		}
	}
	stand := capture.Stand{Loaded: s.cursor.Covers(s.loadedAt), AtHead: s.atHead(), Moved: s.moved, Whole: whole, AtRequested: s.cursor.Covers(s.requested)}
	if !s.pace.Due(stand) && !adopted {
		return nil
	}
	return s.flush(ctx)
}

func (s *stream) findEnd(ctx context.Context, conn *mysqlconn.Conn) (err error) {
	s.requested, err = binlog.Executed(ctx, conn)
	return err
}

func (s *stream) atHead() bool { return s.cursor.Covers(s.server.Load().Executed) }

func (s *stream) flush(ctx context.Context) error {
	for _, m := range s.tables {
		if len(m.unsure) > 0 {
			if err := s.aside(ctx, m.dropKnownChanges); err != nil {
				return m.blame(err)
			}
		}
		if m.lacking {
			if err := s.aside(ctx, m.completeOldChanges); err != nil {
				return m.blame(err)
			}
		}
		if rows := m.chunk().Rows; len(rows) > 0 {
			m.sentIn = rows[len(rows)-1].Commit
		}
	}
	if err := s.sendCascades(); err != nil {
		return err
	}
	passed := s.cursor.Clone()
	for _, m := range s.members {
		m.pos.pass(passed)
		m.pos.Latest = max(m.pos.Latest, s.latest)
		// Also without a change, since the members that have one may be removed. In a copy, the leader stays.
		if changes := max(m.counted, m.known); s.open && !m.skips && (changes > 0 || m.copied == nil) {
			m.pos.stopWithin(s.current.gtid, changes)
		}
	}
	s.moved, s.wholeAt = false, s.reach()
	if s.atHead() && !s.pace.Requested() {
		s.work.Close()
		s.work = nil
	}
	s.place.Store(new(s.events.Place()))
	return s.send(ctx, s.pace.Sending(s.atHead(), len(s.tables)))
}
