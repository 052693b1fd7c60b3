package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// errPublicationDue ends a session whose stream has reached the Since of a member. The next continues with its publication.
var errPublicationDue = errors.New("the stream needs another publication")

// stream hands a session's replication messages to its members.
type stream struct {
	*session
	message   message
	byTable   map[uint32][]*member
	afterRoot []*member // of the last relation, if that was a partitioned table and no change has followed

	publications []string
	endsAt       lsn    // the lowest Since of the members whose publications it lacks
	pausesAt     lsn    // there, or where a snapshot is due
	wholeAt      lsn    // the highest reach of any member, as last sent
	expected     commit // must come again; see history

	open    bool // between a transaction's messages
	current commit

	pace      capture.Pace
	loadedAt  lsn // the end of the server's log when the stream began
	sentLSN   lsn
	requested lsn // the end of that log after the last capture.Pace.TakeRequest
}

// readStream reads changes until it fails.
func (s *session) readStream(ctx context.Context) error {
	st := newStream(s)
	w, err := st.start(ctx)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		data, err := w.next(st.timeout())
		if err != nil {
			return s.explain(ctx, err)
		}
		if err := st.step(ctx, data); err != nil {
			if errors.Is(err, copysource.ErrCatalogChanged) { // frequent migrations would end each session before it confirms anything
				s.verified.Store(s.confirmable())
				_ = w.sendStatus(lsn(s.verified.Load())) // or the next session does
			}
			return err
		}
	}
	return ctx.Err()
}

// timeout returns how long the stream may wait for the server.
func (s *stream) timeout() time.Duration {
	if s.awaitsCheck() {
		return capture.QuietAfter
	}
	return s.pace.Wait()
}

// explain prefers a verdict to the error with which the server has ended the stream, as for a dropped publication.
func (s *session) explain(ctx context.Context, err error) error {
	if !errors.Is(err, connectors.ErrTransient) {
		if _, found := s.verifyNow(ctx); found != nil {
			return found
		}
	}
	return err
}

func newStream(s *session) *stream {
	from, last := s.rereadFrom()
	if slot := s.server.slot; slot != nil {
		from = max(from, slot.Confirmed)
	}
	s.cursor = max(s.cursor, from)
	st := &stream{session: s, byTable: map[uint32][]*member{}, endsAt: maxLSN}
	if last.LSN >= s.cursor {
		st.expected = last
	}
	for _, m := range s.members {
		if m.pos.Since > s.cursor {
			st.endsAt = min(st.endsAt, m.pos.Since)
			continue
		}
		oid := m.facts.table.OID
		st.byTable[oid], st.publications = append(st.byTable[oid], m), append(st.publications, pg.Ident(m.facts.publicationName))
	}
	st.planPause()
	return st
}

func (s *stream) planPause() {
	s.pausesAt = s.endsAt
	for _, m := range s.members {
		s.pausesAt = min(s.pausesAt, m.snapshotDue())
	}
}

func (s *stream) start(ctx context.Context) (*wire, error) {
	if err := s.replication.SyncConn(context.WithoutCancel(ctx)); err != nil {
		return nil, pg.Classify(err)
	}
	w := &wire{conn: s.replication.Conn()}
	slices.Sort(s.publications)
	err := w.sendQuery(fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %v (proto_version '1', publication_names %s)",
		pg.Ident(s.slot), s.cursor, pg.Literal(strings.Join(slices.Compact(s.publications), ","))))
	if err == nil {
		s.tasks.Go(func() { s.fail(s.sendStatuses(ctx, w)) })
	}
	return w, err
}

// step handles a message, or with nil a pause.
func (s *stream) step(ctx context.Context, data []byte) error {
	if data == nil {
		return s.settle(ctx)
	}
	if s.loadedAt == 0 { // now that the slot is ours, nobody else can move it
		found, err := s.verifyNow(ctx)
		if err != nil {
			return err
		}
		s.loadedAt = found[0].Head
		if found[0].slot.Confirmed > s.expected.LSN {
			s.expected = commit{}
		}
	}
	m := &s.message
	if err := m.parse(data); err != nil {
		return err
	}
	switch m.kind {
	case kindKeepalive, kindCommit:
		if s.open = s.open && m.kind != kindCommit; s.open {
			return nil
		}
		if err := s.pass(ctx, m.lsn); err != nil {
			return err
		}
		return s.settle(ctx)
	case kindBegin:
		return s.beginTransaction(ctx, commit{m.lsn, m.time})
	case kindRelation:
		s.describe()
	case kindInsert, kindUpdate, kindDelete, kindTruncate:
		return s.change(ctx)
	}
	return nil
}

// pass moves the cursor between transactions, and does what is due on the way.
func (s *stream) pass(ctx context.Context, to lsn) error {
	for {
		at := min(to, s.pausesAt)
		if s.expected.LSN != 0 && at > s.expected.LSN {
			return s.diverged(ctx, s.expected.LSN)
		}
		s.cursor = max(s.cursor, at)
		if at < s.pausesAt || at == maxLSN {
			return nil
		}
		if err := s.flush(ctx); err != nil {
			return err
		}
		if err := s.readSnapshots(ctx, at); err != nil {
			return err
		}
		if at == s.endsAt {
			return errPublicationDue
		}
		s.pace.Interrupted()
		s.planPause()
	}
}

func (s *stream) beginTransaction(ctx context.Context, c commit) error {
	if err := s.pass(ctx, c.LSN); err != nil {
		return err
	}
	if c.LSN == s.expected.LSN {
		if c != s.expected && s.expected.Time != anyTime {
			return s.diverged(ctx, c.LSN)
		}
		s.expected = commit{}
	}
	if s.becameWhole() {
		if err := s.flush(ctx); err != nil {
			return err
		}
	}
	if s.current.LSN < s.loadedAt && c.LSN >= s.loadedAt {
		for _, m := range s.members {
			if !slices.ContainsFunc(m.facts.Relations, func(r relation) bool { return !r.Full }) {
				clear(m.partial) // they were all altered before this session
			}
		}
	}
	if c.LSN >= s.floor {
		s.tick(c.Time)
		s.begun = max(s.begun, c.LSN)
	}
	for _, d := range s.databases {
		d.checks.note(s.message.xid)
	}
	s.open, s.current = true, c
	s.pace.BeginTransaction()
	return nil
}

// becameWhole reports whether the last stretch was Partial, and one that ends here would not be.
func (s *stream) becameWhole() bool {
	return s.reader.Partial() && !s.withinTransaction() && !s.awaitsCheck() && s.cursor >= s.wholeAt && s.snapshot == nil
}

// settle sends the stretch between transactions, if there is a reason to.
func (s *stream) settle(ctx context.Context) error {
	if s.open || s.loadedAt == 0 || s.cursor < s.floor || s.withinTransaction() && !s.pace.HasRows() {
		return nil
	}
	if err := s.checkIfDue(ctx); err != nil {
		return err
	}
	if s.pace.TakeRequest(s.reader.Reader) {
		if err := s.findEnd(ctx); err != nil {
			return err
		}
	}
	stand := capture.Stand{Loaded: s.cursor >= s.loadedAt, AtHead: s.atHead(), Moved: s.cursor != s.sentLSN, Whole: s.becameWhole(), AtRequested: s.cursor >= s.requested}
	if !s.pace.Due(stand) {
		return nil
	}
	return s.flush(ctx)
}

// findEnd sets requested. The server streams only what it has flushed.
func (s *stream) findEnd(ctx context.Context) error {
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	rows, err := conn.Query(ctx, "SELECT pg_current_wal_flush_lsn()")
	if err == nil {
		s.requested = parseLSN(rows[0][0])
	}
	return err
}

func (s *stream) flush(ctx context.Context) error {
	working := s.databases != nil || s.pace.Requested()
	s.wholeAt = 0
	for _, m := range s.members {
		if len(m.pos.Ranges) > 0 {
			if err := m.dropKnownChanges(ctx); err != nil {
				return m.blame(err)
			}
		}
		if m.lacking {
			complete := m.completeOldChanges
			if m.copied != nil {
				complete = m.completeCopied
			}
			if err := complete(ctx); err != nil {
				return m.blame(err)
			}
		}
		working = working || m.lacking || len(m.pos.Ranges) > 0
		m.lacking, s.wholeAt = false, max(s.wholeAt, m.pos.reach())
	}
	if !working {
		s.work.Close()
		s.work = nil
	}
	s.sentLSN = s.cursor
	return s.send(ctx, s.pace.Sending(s.atHead(), len(s.members)))
}

func (s *stream) atHead() bool { return s.cursor >= lsn(s.head.Load()) }

// describe records the columns of the tuples that follow.
func (s *stream) describe() {
	msg := &s.message
	for _, m := range s.afterRoot {
		if msg.table != m.facts.table.OID {
			m.partial.describe(msg.table, msg.columns, m.described)
			m.partition, m.partitionColumns = msg.table, slices.Clone(msg.columns)
		}
	}
	s.afterRoot = nil
	for _, m := range s.byTable[msg.table] {
		m.described, m.layout = slices.Clone(msg.columns), m.layout[:0]
		if m.facts.table.Kind == 'p' {
			s.afterRoot = s.byTable[msg.table]
		}
	}
}

func (s *stream) change(ctx context.Context) error {
	msg := &s.message
	s.afterRoot = nil
	if !s.open {
		return fmt.Errorf("%w: a change outside a transaction", errMalformed)
	}
	members := s.byTable[msg.table]
	if msg.kind == kindTruncate {
		members = slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return !slices.Contains(msg.tables, m.facts.table.OID) })
		if s.pace.HasRows() && slices.ContainsFunc(members, func(m *member) bool { return m.Mode == capture.AsTable }) {
			if err := s.flush(ctx); err != nil {
				return err
			}
		}
	}
	overfull := false
	for _, m := range members {
		if err := m.take(ctx, msg, s.current); err != nil {
			return err
		}
		m.partition = 0
		s.pace.Grown(m.chunk)
		overfull = overfull || m.chunk.Overfull()
	}
	if overfull {
		return s.flush(ctx)
	}
	return nil
}
