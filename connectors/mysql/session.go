package mysql

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// errAltered ends a session whose tables have changed in a way that loses nothing. The next reads them as they are now.
var errAltered = errors.New("a table was altered")

// session reads from its members' positions until its first error.
type session struct {
	members         []*member // the tables, and then the leaders
	tables, leaders []*member
	sent            []position // after the last stretch; the next session starts there
	until           *position  // the pipeline's, if this is a replay
	reader          *capture.Reader

	conn     *mysqlconn.Conn // the watcher's, once that runs, like sums
	sums     checksums       // of the single tables
	snapshot *mysqlconn.Conn // nil while there is no need, like work
	work     *mysqlconn.Conn

	ahead     scanner                          // while the snapshot is open
	locked    atomic.Pointer[[]mysqlconn.Name] // by the snapshot
	stopGuard func()                           // nil until a snapshot begins
	cascaded  bool                             // foreign keys change copied tables of the snapshot, unseen by the binlog

	snapshotAt   binlog.Set
	snapshotTime int64
	clock        int64                 // the latest stamp
	commitTimes  map[binlog.GTID]int64 // see commitTime

	server atomic.Pointer[binlog.Server] // as last seen
	place  atomic.Pointer[binlog.Place]  // of the stream, as last noted
}

func newSession(sources []*source, at []position, until *position) *session {
	s := &session{sent: at, until: until, commitTimes: map[binlog.GTID]int64{}}
	for i, src := range sources {
		s.members, s.clock = append(s.members, &member{source: src, session: s, index: i, pos: at[i]}), max(s.clock, at[i].Time)
	}
	for _, m := range s.members {
		if !m.leads() {
			s.tables = append(s.tables, m)
			continue
		}
		s.leaders = append(s.leaders, m)
		for _, t := range s.tables {
			if t.database == m.database {
				t.leader, m.tables = m, append(m.tables, t)
			}
		}
	}
	return s
}

func (s *session) run(ctx context.Context, r *capture.Reader) error {
	s.reader = r
	defer s.close()
	if err := s.establish(ctx); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { fail(s.watch(ctx)) })
	fail(s.read(ctx, fail))
	watcher.Wait()
	err := context.Cause(ctx)
	switch {
	case errors.Is(err, errAltered):
		return nil
	case errors.Is(err, capture.ErrInterrupted):
		capture.Warn(s.members[len(s.members)-1].env, "%v", err) // a leader's, if there is one
	}
	return err
}

func (s *session) read(ctx context.Context, fail func(error)) error {
	if s.snapshot != nil {
		if err := s.guardSnapshot(ctx, fail); err != nil {
			return err
		}
	}
	if s.until != nil {
		return cmp.Or(s.readSnapshots(ctx, s.snapshotAt), io.EOF)
	}
	if err := s.readSnapshots(ctx, s.readByAll()); err != nil {
		return err
	}
	return s.readStream(ctx)
}

// open connects, and sets the members' facts.
func (s *session) open(ctx context.Context) (err error) {
	if s.conn, err = s.connect(ctx); err != nil {
		return err
	}
	if s.sums, err = readChecksums(ctx, s.conn, s.singleTables()); err != nil {
		return err
	}
	all, err := s.inspect(ctx, s.conn)
	for i, f := range all {
		s.members[i].facts = f
		s.server.Store(f.server)
	}
	return err
}

// inspect returns the facts of each member. The tables of a copy stay as they were defined.
func (s *session) inspect(ctx context.Context, conn *mysqlconn.Conn) (all []facts, err error) {
	server, err := inspectServer(ctx, conn)
	if err != nil {
		return nil, err
	}
	present := newCatalog(conn)
	for _, m := range s.members {
		c := present
		if m.copied != nil {
			c = m.database.catalog
		} else if !m.leads() {
			if err := c.load(ctx, conn, m.Table); err != nil {
				return nil, m.blame(err)
			}
		}
		all = append(all, c.facts(server, conn.Account, m.Table))
	}
	return all, nil
}

func (s *session) singleTables() (names []mysqlconn.Name) {
	for _, m := range s.tables {
		if m.copied == nil {
			names = append(names, m.Table)
		}
	}
	return names
}

// establish makes sure that the members can continue, gives each a position, and begins a snapshot if one is to be read.
func (s *session) establish(ctx context.Context) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	if err := s.stopIfBroken(ctx); err != nil {
		return err
	}
	for _, m := range s.tables {
		m.pos.Snapshot = m.pos.Snapshot || !m.pos.started() && m.Snapshot
		if m.copied != nil {
			if err := m.judgeCopied(); err != nil {
				return err
			}
		} else if s.until == nil {
			m.followMigrations()
			if m.BeginsAgain(m.pos.Offset, m.pos.Origin.has) {
				m.pos.Snapshot, m.pos.Ranges = true, nil
			}
		}
	}
	if err := s.beginDefinedSnapshot(ctx); err != nil {
		return err
	}
	columns := make([][]capture.Column, len(s.tables))
	for i, m := range s.tables {
		p := &m.pos
		if !p.started() || p.Snapshot && len(p.Ranges) == 0 {
			p.moveTo(s.snapshotAt, s.snapshotTime)
		}
		m.origin = m.originOf(m.facts, p.Origin.NoSnapshot || !p.started())
		p.Version = positionVersion
		p.Origin = m.origin
		columns[i] = m.selectColumns()
	}
	s.reader.Begin(columns)
	return nil
}

// stopIfBroken judges the positions by what open has found.
func (s *session) stopIfBroken(ctx context.Context) error {
	return s.stopIfUnfit(func(m *member) (facts, connectors.Verdict, error) {
		v, err := m.verdict(ctx, cmp.Or(s.until, &m.pos))
		return m.facts, v, err
	})
}

// stopIfUnfit returns the errors of the members that are broken, or else the faults of the first that has any.
// It leaves out the tables of copies.
func (s *session) stopIfUnfit(examine func(*member) (facts, connectors.Verdict, error)) error {
	var broken []error
	var faults error
	for _, m := range s.members {
		if m.copied != nil {
			continue
		}
		f, v, err := examine(m)
		switch {
		case err != nil:
			return err
		case v.Broken:
			broken = append(broken, m.env.Broken(v))
		case v != capture.Fine:
			m.env.Doubt(v.Reason)
		}
		if faults == nil {
			faults = m.blame(m.faults(f))
		}
	}
	if broken != nil {
		return errors.Join(broken...)
	}
	return faults
}

func (s *session) connect(ctx context.Context) (*mysqlconn.Conn, error) {
	return s.members[0].connect(ctx)
}

// aside gives the goroutine that reads a connection for a short query.
func (s *session) aside(ctx context.Context, query func(context.Context, *mysqlconn.Conn) error) (err error) {
	if s.work == nil {
		if s.work, err = s.connect(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return query(ctx, s.work)
}

func (s *session) any(is func(*member) bool) bool { return slices.ContainsFunc(s.members, is) }

// readByAll returns the transactions that every member has read.
func (s *session) readByAll() binlog.Set {
	read := s.members[0].pos.Read
	for _, m := range s.members {
		if !m.pos.Read.Covers(read) {
			read = read.Intersect(m.pos.Read)
		}
	}
	return read
}

// reach returns the transactions whose effects any member has read.
func (s *session) reach() (reach binlog.Set) {
	for _, m := range s.members {
		reach = union(reach, m.pos.reach())
	}
	return reach
}

// tick sets the stamp of a transaction or snapshot. A transaction that was read in part keeps its own.
func (s *session) tick(time int64) {
	if !s.any((*member).withinTransaction) {
		s.clock = max(s.clock+1, time)
	}
}

// standing adds Partial and Clock, as of the members' positions.
func (s *session) standing(p capture.Progress) capture.Progress {
	p.Partial, p.Clock = s.until == nil && (s.any((*member).pending) || !s.readByAll().Covers(s.reach())), s.clock
	if !s.any(func(m *member) bool { return m.withinTransaction() || m.pending() && m.isTable() }) {
		p.Clock++
	}
	return p
}

// send passes the chunks to the reader.
func (s *session) send(ctx context.Context, p capture.Progress) error {
	for _, m := range s.members {
		m.pos.Time = s.clock
		if m.leads() {
			m.share()
		} else {
			m.pos.Blank(m.env, &m.Declaration, m.chunk(), func(i int) capture.Column {
				return &columnParser{column: m.columns[i], nullZeroDates: m.nullZeroDates}
			})
			m.chunk().Next = m.encodePosition()
		}
	}
	if err := s.reader.Send(ctx, s.standing(p)); err != nil {
		return err
	}
	for i, m := range s.members {
		s.sent[i] = m.pos
	}
	return nil
}

func (s *session) close() {
	s.endSnapshot()
	s.conn.Close()
	s.work.Close()
}
