package postgres

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// idleEvery is how often the position moves without rows. The server's log also grows through other tables
// and databases, and the slot keeps all of it until then.
const idleEvery = 10 * time.Second

// stream turns a session's replication messages into chunks.
type stream struct {
	*session
	message message
	layout  []int // by field: its index in the table's tuples, or -1
	columns []relationColumn
	lacking bool // the chunk has a new row that is older than a column

	partitioned bool
	partial     partialIdentities
	afterRoot   bool // the last relation was the source's partitioned table, and no change has followed

	open    bool  // within a transaction
	commit  lsn   // its commit's
	time    int64 // its commit's
	changes int64 // of it so far, also those that an earlier session has read

	loadedAt  lsn      // the end of the server's log when the stream began
	state     progress // without next
	sentState progress
	sentLSN   lsn
	sentAt    time.Time
}

// readStream reads changes until it fails.
func (s *session) readStream(ctx context.Context) error {
	w, err := s.startReplication(ctx)
	if err != nil {
		return err
	}
	st := &stream{session: s, partitioned: s.facts.table.Kind == 'p', partial: partialIdentities{}}
	for ctx.Err() == nil {
		wait := connectors.Linger
		if !s.chunk.empty() {
			wait = quietAfter
		}
		data, err := w.next(wait)
		if err == nil {
			err = st.step(ctx, data)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *session) startReplication(ctx context.Context) (*wire, error) {
	if err := s.replication.SyncConn(context.WithoutCancel(ctx)); err != nil {
		return nil, pg.Classify(err)
	}
	w := &wire{conn: s.replication.Conn()}
	err := w.sendQuery(fmt.Sprintf("START_REPLICATION SLOT %s LOGICAL %v (proto_version '1', publication_names %s)",
		pg.Ident(s.slot), s.pos.LSN, pg.Literal(pg.Ident(s.names.publication))))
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
		if err := s.verifyNow(ctx); err != nil {
			return err
		}
		s.loadedAt = lsn(s.head.Load())
	}
	m := &s.message
	if err := m.parse(data); err != nil {
		return err
	}
	switch m.kind {
	case kindKeepalive:
		if !s.open && s.pos.Commit == 0 {
			s.pos.LSN = max(s.pos.LSN, m.lsn)
		}
		return s.settle(ctx)
	case kindBegin:
		return s.begin(ctx)
	case kindCommit:
		s.open, s.pos.LSN, s.pos.Commit, s.pos.Changes = false, m.lsn, 0, 0
		return s.settle(ctx)
	case kindRelation:
		return s.relation(ctx)
	case kindInsert, kindUpdate, kindDelete, kindTruncate:
		return s.change(ctx)
	}
	return nil
}

func (s *stream) begin(ctx context.Context) error {
	m := &s.message
	if s.pos.Commit != 0 && s.pos.Commit != m.lsn {
		return s.gap(ctx, fmt.Errorf("the source has read a part of the transaction at %v, but the server continues with the one at %v", s.pos.Commit, m.lsn))
	}
	if len(s.partial) > 0 && s.commit < s.loadedAt && m.lsn >= s.loadedAt && !slices.ContainsFunc(s.facts.Members, func(m member) bool { return !m.Full }) {
		clear(s.partial) // they were all altered before this session
	}
	s.open, s.commit, s.time, s.changes, s.state.atEnd = true, m.lsn, m.time, 0, false
	return nil
}

// settle sends the chunk between transactions, if there is a reason to.
func (s *stream) settle(ctx context.Context) error {
	if s.open || s.pos.Commit != 0 || s.loadedAt == 0 {
		return nil
	}
	s.state.partial = false
	s.state.loaded = s.pos.LSN >= s.loadedAt
	s.state.atEnd = s.state.atEnd || s.state.loaded && s.pos.LSN >= lsn(s.head.Load())
	due := idleEvery
	switch changed := s.state.atEnd != s.sentState.atEnd || s.state.loaded != s.sentState.loaded; {
	case s.chunk.exceeds(1), s.sentState.partial:
		due = 0
	case !s.chunk.empty(), changed:
		due = quietAfter
	case s.pos.LSN == s.sentLSN:
		return nil
	}
	if time.Since(s.sentAt) < due {
		return nil
	}
	return s.flush(ctx)
}

func (s *stream) flush(ctx context.Context) error {
	if len(s.pos.Ranges) > 0 {
		if err := s.dropKnownChanges(ctx); err != nil {
			return err
		}
	}
	if s.lacking {
		if err := s.completeOldChanges(ctx); err != nil {
			return err
		}
	} else if len(s.pos.Ranges) == 0 {
		s.work.Close()
		s.work = nil
	}
	s.lacking = false
	s.state.partial = s.pos.Commit != 0
	s.sentState, s.sentLSN, s.sentAt = s.state, s.pos.LSN, time.Now()
	return s.send(ctx, s.state)
}

// relation finds the fields by name in the tuples that follow.
func (s *stream) relation(ctx context.Context) error {
	m := &s.message
	if m.table != s.origin.Table {
		if s.afterRoot {
			s.partial.describe(m.table, m.columns, s.columns)
		}
		s.afterRoot = false
		return nil
	}
	s.afterRoot = s.partitioned
	s.columns, s.layout = slices.Clone(m.columns), s.layout[:0]
	for _, f := range s.fields {
		i := slices.IndexFunc(s.columns, func(c relationColumn) bool { return c.name == f.Name })
		if i >= 0 && typeIdentity(s.columns[i].typ, s.columns[i].modifier) != typeIdentity(f.Declared, f.DeclaredModifier) {
			return s.gap(ctx, errRetyped(f.Name))
		}
		s.layout = append(s.layout, i)
	}
	if slices.Contains(s.layout, -1) {
		return s.verifyNow(ctx) // if the column still exists, it was added after these changes
	}
	return nil
}

func (s *stream) change(ctx context.Context) (err error) {
	m := &s.message
	if s.afterRoot = false; !s.open {
		return fmt.Errorf("%w: a change outside a transaction", errMalformed)
	}
	if m.kind == kindTruncate && !slices.Contains(m.tables, s.origin.Table) || m.kind != kindTruncate && m.table != s.origin.Table {
		return nil
	}
	if s.changes++; s.changes <= s.pos.Changes {
		return nil
	}
	switch {
	case s.mode == insertsOnly && m.kind != kindInsert:
	case m.kind == kindTruncate:
		err = s.truncate(ctx)
	default:
		err = s.addRows()
	}
	if err != nil {
		return err
	}
	if s.pos.Commit, s.pos.Changes = s.commit, s.changes; s.chunk.exceeds(2) {
		return s.flush(ctx)
	}
	return nil
}

func (s *stream) truncate(ctx context.Context) error {
	if s.mode == allChanges {
		s.beginRow(opTruncate, s.time, s.commit)
		for range s.fields {
			s.chunk.add(value{presence: unsent})
		}
		return nil
	}
	if err := s.flush(ctx); err != nil {
		return err
	}
	s.chunk.truncated, s.chunk.truncatedAt = true, s.time
	s.pos.Ranges = nil // the table loses the later ranges too, so it needs every change from here on
	return nil
}

// addRows adds the rows of an insert, update or delete.
func (s *stream) addRows() error {
	m, n := &s.message, len(s.columns)
	if n == 0 || len(m.new) != n && m.kind != kindDelete || len(m.old) != n && (len(m.old) > 0 || m.kind == kindDelete) {
		return fmt.Errorf("%w: a row does not have the %d columns of its table", errMalformed, n)
	}
	switch {
	case m.kind == kindInsert:
		s.addNew(opInsert)
	case m.kind == kindDelete:
		s.addOld()
	case s.keyChanged():
		s.addOld()
		s.addNew(opInsert)
	default:
		s.addNew(opUpdate)
	}
	return nil
}

func (s *stream) keyChanged() bool {
	m := &s.message
	return len(m.old) > 0 && slices.ContainsFunc(s.key, func(field int) bool {
		i := s.layout[field]
		return i >= 0 && m.new[i].presence != unchanged && (m.old[i].presence != m.new[i].presence || !bytes.Equal(m.old[i].text, m.new[i].text))
	})
}

func (s *stream) addNew(op op) {
	m := &s.message
	s.beginRow(op, s.time, s.commit)
	for _, i := range s.layout {
		switch {
		case i < 0:
			s.chunk.add(value{presence: tooNew})
			s.lacking = true
		case m.new[i].presence == unchanged && len(m.old) > 0 && m.old[i].presence == present:
			s.chunk.add(m.old[i])
		default:
			s.chunk.add(m.new[i])
		}
	}
}

func (s *stream) addOld() {
	m := &s.message
	s.beginRow(opDelete, s.time, s.commit)
	for _, i := range s.layout {
		switch {
		case i < 0:
			s.chunk.add(value{presence: tooNew})
		case (m.wholeOld || s.columns[i].identity) && !s.partial.mayLack(m.old, i):
			s.chunk.add(m.old[i])
		default:
			s.chunk.add(value{presence: unsent})
		}
	}
}
