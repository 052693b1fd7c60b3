package mysql

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/binlog"
	"github.com/millrace/millrace/internal/mysqlconn"
)

// stream hands the binlog's events to a session's members.
type stream struct {
	*session
	events     *binlog.Stream
	foldsNames bool
	byTable    map[mysqlconn.Name][]*member

	cursor  binlog.Set // the whole transactions that it has passed
	latest  int64      // of their commit times, and the current one's
	open    bool       // between a transaction's events
	current transaction

	savepoints savepoints

	pace     capture.Pace
	moved    bool       // the cursor, since the last stretch
	loadedAt binlog.Set // what the server had when the stream began
	wholeAt  binlog.Set // the members' reach, as last sent
}

type transaction struct {
	gtid binlog.GTID
	name []byte // the GTID as text
	time int64
}

// readStream reads changes until it fails.
func (s *session) readStream(ctx context.Context) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := s.verify(ctx, conn); err != nil { // the url may lead to another server by now
		return err
	}
	st := &stream{session: s, foldsNames: conn.FoldsNames, byTable: map[mysqlconn.Name][]*member{},
		cursor: s.readByAll(), wholeAt: s.reach(), loadedAt: s.server.Load().Executed}
	for _, m := range s.members {
		name := st.fold(m.Table)
		st.byTable[name] = append(st.byTable[name], m)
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

func (s *stream) fold(n mysqlconn.Name) mysqlconn.Name {
	if s.foldsNames {
		return mysqlconn.Name{Database: strings.ToLower(n.Database), Table: strings.ToLower(n.Table)}
	}
	return n
}

// step handles an event, or a pause.
func (s *stream) step(ctx context.Context) error {
	e, err := s.events.Next(s.pace.Wait())
	switch {
	case errors.Is(err, binlog.ErrUnreadable):
		return s.each(func(m *member) error { return s.lose(m, m.shared(capture.Broken("%v", err))) })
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
		for _, m := range s.byTable[s.fold(e.Rows.Table.Name)] {
			if err := s.takeRows(ctx, m, e.Rows); err != nil {
				return err
			}
		}
		return nil
	case binlog.Query:
		return s.each(func(m *member) error { return s.takeStatement(ctx, m, e.Statement.Effect(m.Table, s.foldsNames)) })
	}
	return s.takeRollback(e)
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
		return m.env.Broken(v)
	}
	if m.warned != v.Reason {
		m.warned = v.Reason
		m.env.Lose("binlog_gap", 0, v.Reason+"; that was before --accept-gap, so the source continues")
	}
	return nil
}

func (s *stream) begin(e *binlog.Event) error {
	if s.cursor.Contains(e.GTID) { // no position could tell whether it has been read
		v := capture.Broken("the transaction %v is out of order in the binlog (first correct that: SET GLOBAL gtid_strict_mode = ON;)", e.GTID)
		if err := s.each(func(m *member) error { return s.lose(m, m.shared(v)) }); err != nil {
			return err
		}
	}
	s.open, s.latest = true, max(s.latest, e.Time)
	s.current = transaction{e.GTID, e.GTID.Append(s.current.name[:0]), e.Time}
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
	if !s.pace.Due(capture.Stand{Loaded: s.cursor.Covers(s.loadedAt), AtHead: s.atHead(), Moved: s.moved, Whole: whole}) {
		return nil
	}
	return s.flush(ctx)
}

func (s *stream) atHead() bool { return s.cursor.Covers(s.server.Load().Executed) }

func (s *stream) flush(ctx context.Context) error {
	for _, m := range s.members {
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
		m.pos.pass(s.cursor)
		m.pos.Latest = max(m.pos.Latest, s.latest)
		if s.open && !m.skips { // also without a change, since the members that have one may be removed
			m.pos.stopWithin(s.current.gtid, max(m.counted, m.known))
		}
	}
	s.moved, s.wholeAt = false, s.reach()
	if s.atHead() {
		s.work.Close()
		s.work = nil
	}
	s.place.Store(new(s.events.Place()))
	return s.send(ctx, s.pace.Sending(s.atHead(), len(s.members)))
}
