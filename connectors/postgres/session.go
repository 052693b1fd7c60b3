package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

var errStandby = connectors.Transient(errors.New("the server is a standby"))

// session reads from its members' positions until its first error.
type session struct {
	members     []*member
	ordinary    []*member            // the first of them: those that are sources of their own
	databases   []*database          // of the others
	lead        *source              // the first database's or member's, through which it connects
	reader      *reader              // nil in a visit
	owner       connectors.Ownership // nil unless it is to read the slot
	application string               // of its connections: the same for all workers of a pipeline, and for no others
	slotName    string               // as positions have it
	slot        string               // differs from that if it is temporary

	catalog     *pg.Conn // the watcher's, once that runs
	replication *pg.Conn
	snapshot    *pg.Conn // nil while there is no need, like work
	work        *pg.Conn

	// These do not change once the watcher runs.
	server     *facts
	history    history
	published  bool // it has created a publication
	floor      lsn  // the lowest of the members' starts
	snapshotAt lsn

	snapshotTime int64
	cursor       lsn   // the stream has passed every transaction that committed before it
	begun        lsn   // the commit of the latest transaction that has a stamp
	clock        int64 // the latest stamp

	passed    atomic.Uint64 // cursor, as of the last stretch
	verified  atomic.Uint64 // the committed LSN, as of before the last verification
	head      atomic.Uint64 // the end of the server's log, as last seen
	tasks     sync.WaitGroup
	fail      context.CancelCauseFunc
	stopGuard func() // nil until a snapshot begins
}

func newSession(sources []*source, at []position) *session {
	s := &session{lead: sources[0]}
	for i, src := range sources {
		m := &member{source: src, session: s, index: i, pos: at[i], tuples: tuples{partial: partialIdentities{}}}
		m.origin.Store(new(m.pos.Origin))
		s.members = append(s.members, m)
		s.clock = max(s.clock, m.pos.Time)
		s.begun = max(s.begun, m.pos.Commit)
		if m.copied == nil {
			s.ordinary = append(s.ordinary, m)
			continue
		}
		m.facts = m.copied.facts
		s.databases = slices.Compact(append(s.databases, m.copied.database))
		s.lead = s.databases[0].source
	}
	s.slotName = s.lead.slotName()
	s.slot, s.application = s.slotName, s.slotName
	return s
}

func (s *session) run(ctx context.Context) error {
	ctx, s.fail = context.WithCancelCause(ctx)
	s.fail(s.read(ctx))
	s.tasks.Wait()
	err := context.Cause(ctx)
	s.close()
	if errors.Is(err, capture.ErrInterrupted) {
		capture.Warn(s.lead.env, "%v", err)
	}
	return err
}

func (s *session) read(ctx context.Context) error {
	if until := s.reader.until; until != nil {
		return s.replay(ctx, *until)
	}
	s.lead.protector.start(s)
	verify := func(ctx context.Context) error { return s.stopIfBroken(ctx, (*member).verdict) }
	for _, step := range []func(context.Context) error{s.open, s.inspect, verify, s.publish, s.awaitSlot, s.publishTables, s.establish, s.begin} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	s.tasks.Go(func() { s.fail(s.watch(ctx)) })
	if err := s.readSnapshots(ctx, s.floor); err != nil {
		return err
	}
	return s.readStream(ctx)
}

// open connects, and ends the sessions of earlier workers.
func (s *session) open(ctx context.Context) (err error) {
	s.owner, _ = connectors.Service[connectors.Ownership](s.lead.env)
	owned := s.owner != nil && !s.temporary()
	if owned {
		uid, err := s.owner.UID(ctx)
		if err != nil {
			return connectors.Transient(err)
		}
		s.nameConnections(uid.String())
	}
	if s.catalog, err = s.connect(ctx, false); err != nil {
		s.lead.held.release() // or a server that shuts down would wait for its confirmation
		return err
	}
	if owned {
		if err := s.evict(ctx); err != nil {
			return err
		}
	}
	if s.replication, err = s.connect(ctx, true); err != nil || !s.temporary() {
		return err
	}
	return s.copyHeldSlot(ctx)
}

// nameConnections uses the first member's UID, unless the positions have that of an earlier one.
func (s *session) nameConnections(uid string) {
	for _, m := range s.members {
		uid = cmp.Or(m.pos.Owner, uid)
	}
	for _, m := range s.members {
		m.pos.Owner = uid
	}
	s.application = "millrace " + uid + " " + checksum(s.slotName) // a member can move to another changefeed
}

// openAside connects and inspects the server, but leaves the slot and other workers' sessions alone.
func (s *session) openAside(ctx context.Context) (err error) {
	if s.catalog, err = s.connect(ctx, false); err != nil {
		return err
	}
	if s.replication, err = s.connect(ctx, true); err != nil {
		return err
	}
	return s.inspect(ctx)
}

func (s *session) inspect(ctx context.Context) (err error) {
	if s.server, err = inspectServer(ctx, s.catalog, s.slot); err != nil {
		return err
	}
	if s.server.Standby {
		return errStandby
	}
	all, err := s.inspectMembers(ctx, s.catalog, s.server, (*member).likelyPublication)
	if err != nil {
		return err
	}
	for i, m := range s.ordinary {
		if err := m.setFacts(ctx, all[i]); err != nil {
			return m.blame(err)
		}
	}
	return s.identify(ctx)
}

// establish gives each member a position, and begins a snapshot if one is to be read.
func (s *session) establish(ctx context.Context) error {
	for _, m := range s.members {
		m.followMigrations()
		m.selectFields()
		m.dropRetired(ctx)
		m.pos.Snapshot = m.pos.Snapshot || !m.pos.started() && m.Snapshot
		if m.copied == nil && m.BeginsAgain(m.pos.Offset, func(column string) bool { return m.pos.Origin.Columns[column] != "" }) {
			m.pos.Snapshot, m.pos.Ranges = true, nil
		}
	}
	at, err := s.newStart(ctx)
	if err != nil {
		return err
	}
	s.floor = maxLSN
	for _, m := range s.members {
		switch p := &m.pos; {
		case !p.started():
			p.Since = at
			p.moveTo(at)
		case p.Snapshot && len(p.Ranges) == 0 && p.Unkeyed == nil:
			p.moveTo(at)
		case !p.Origin.isPartial() && p.Origin.AllChanges != (m.Mode != capture.InsertsOnly):
			p.Last = commit{LSN: p.LSN} // other transactions count now
		}
		m.follow(m.facts, m.origin.Load())
		m.pos.Version = positionVersion
		m.start = m.pos.LSN
		s.floor = min(s.floor, m.pos.LSN)
	}
	return nil
}

// newStart returns where members begin that have read nothing. It creates the slot if there is none.
func (s *session) newStart(ctx context.Context) (lsn, error) {
	switch added := slices.ContainsFunc(s.members, func(m *member) bool { return !m.pos.started() }); {
	case s.server.slot == nil:
		return s.createSlot(ctx, s.needsSnapshot())
	case s.needsSnapshot():
	case !added:
		return 0, nil
	case !s.started() && !s.published: // the slot cannot decode what is older than a publication
		if young, err := s.catalog.Query(ctx, youngQuery, s.slot, publicationPrefix(s.slotName)); err != nil || len(young) == 0 {
			return s.server.slot.Confirmed, err
		}
	}
	conn, err := s.connect(ctx, true)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	return s.momentarySlot(ctx, conn, s.needsSnapshot())
}

// begin ends the outage, and makes the session ready for rows.
func (s *session) begin(ctx context.Context) error {
	columns := make([][]capture.Column, len(s.members))
	for i, m := range s.members {
		for _, f := range m.fields {
			columns[i] = append(columns[i], &fieldParser{field: f})
		}
		m.chunk = s.reader.Chunk(i)
	}
	s.reader.Begin(columns)
	if !s.needsSnapshot() {
		return nil
	}
	for _, d := range s.databases {
		if err := s.checkTables(ctx, d, func(m *member) bool { return m.pos.awaitsSnapshot() }); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) started() bool {
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.pos.started() || m.copied != nil && m.copied.database.from.started() })
}

func (s *session) temporary() bool { return s.lead.temporary != "" }

func (s *session) connect(ctx context.Context, replication bool) (*pg.Conn, error) {
	return s.lead.connect(ctx, s.application, replication)
}

// worker returns a connection for the goroutine that reads.
func (s *session) worker(ctx context.Context) (conn *pg.Conn, err error) {
	if s.work == nil {
		s.work, err = s.connect(ctx, false)
	}
	return s.work, err
}

// tick sets the stamp of a transaction or snapshot. A transaction that was read in part keeps its own.
//
// A table keeps the row with the latest stamp, and a join tells transactions apart by it. The server's times would
// not do: they repeat and descend, and a snapshot learns its time only after its LSN.
func (s *session) tick(time int64) {
	if !s.withinTransaction() {
		s.clock = max(s.clock+1, time)
	}
}

func (s *session) withinTransaction() bool { return s.begun != 0 && s.begun >= s.cursor }

// send passes the stretch to Read.
func (s *session) send(ctx context.Context, p capture.Progress) error {
	at := make([]position, len(s.members))
	for i, m := range s.members {
		m.catchUp()
		m.pos.Blank(m.env, &m.Declaration, m.chunk, func(i int) capture.Column { return &fieldParser{field: m.fields[i]} })
		if m.copied == nil {
			m.chunk.Next = m.encodePosition()
		}
		at[i] = m.pos
	}
	for _, d := range s.databases {
		s.splitPositions(d)
	}
	p.Partial, p.Clock = s.reader.standing(at)
	p.Partial = p.Partial || s.awaitsCheck()
	if err := s.reader.Send(ctx, p); err != nil {
		return err
	}
	for i, m := range s.members {
		m.chunk = s.reader.Chunk(i)
	}
	s.reader.sent = at
	s.passed.Store(uint64(s.cursor))
	return nil
}

func (s *session) close() {
	s.endSnapshot()
	s.catalog.Close()
	s.work.Close()
	if held, _ := s.lead.held.get(); held != s.replication {
		s.replication.Close()
	}
}

// confirmOwnership fails, like an outage, if another worker has taken over. The engine then closes the reader.
// A replay cannot ask, since the pipeline commits nothing meanwhile.
func (s *session) confirmOwnership(ctx context.Context) error {
	if s.owner != nil {
		if err := s.owner.Confirm(ctx); err != nil {
			return connectors.Transient(fmt.Errorf("confirm that this worker still runs the pipeline: %w", err))
		}
	}
	return nil
}
