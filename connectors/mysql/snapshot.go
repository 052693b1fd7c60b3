package mysql

import (
	"context"
	"hash/crc64"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// beginSnapshot sets where members begin that have read nothing. It begins a snapshot there if one is to be read.
func (s *session) beginSnapshot(ctx context.Context) (err error) {
	var tables, parents []mysqlconn.Name
	for _, m := range s.members {
		if m.pos.Snapshot && !slices.Contains(tables, m.Table) {
			tables = append(tables, m.Table)
		}
		if m.pos.Snapshot {
			for _, r := range m.references(m.facts) {
				parents = append(parents, r.Parent)
				s.cascaded = s.cascaded || m.copied != nil
			}
		}
	}
	server := s.server.Load()
	s.snapshotAt, s.snapshotTime = server.Executed, server.Now
	if tables == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if s.snapshot, err = s.connect(ctx); err != nil {
		return err
	}
	if err := s.doubtPrepared(ctx); err != nil {
		return err
	}
	if s.snapshotAt, s.snapshotTime, err = binlog.Snapshot(ctx, s.snapshot, s.connect, tables, parents...); err != nil {
		return err
	}
	if !s.snapshotAt.Covers(s.reach()) {
		return errOtherServer
	}
	if err := s.snapshot.Run(ctx, "SAVEPOINT unlocked"); err != nil {
		return err
	}
	return s.doubtPrepared(ctx)
}

// doubtPrepared warns of prepared XA transactions. Their rows precede the snapshot in the binlog, but it does not see
// them. On MySQL, the lock waits for those that matter.
func (s *session) doubtPrepared(ctx context.Context) error {
	if !s.conn.MariaDB {
		return nil
	}
	prepared, err := s.conn.Query(ctx, "XA RECOVER")
	for _, m := range s.members {
		if len(prepared) > 0 && m.pos.Snapshot {
			m.env.Doubt("an XA transaction was prepared when the snapshot began; if it changed " + m.Table.String() + ", the source lacks those changes")
			m.stale = true
		}
	}
	return err
}

// readSnapshots reads those that are due once the stream is at a place. A stream's rows are joined once, so they must
// not get ahead of the tables.
func (s *session) readSnapshots(ctx context.Context, stream binlog.Set) error {
	streamsDue := stream.Covers(s.snapshotAt) || !s.any((*member).isTable)
	for _, tables := range []bool{true, false} {
		for _, m := range s.members {
			if !m.pos.Snapshot || m.isTable() != tables || !tables && !streamsDue {
				continue
			}
			if err := m.lockTable(ctx); err != nil {
				return err
			}
			if tables && !streamsDue && s.clock > 0 {
				s.tick(0) // the earlier transactions that follow keep their times
			} else {
				s.tick(s.snapshotTime)
			}
			if err := m.readSnapshot(ctx); err != nil {
				return m.blame(err)
			}
		}
	}
	if !s.any((*member).pending) {
		s.endSnapshot()
	}
	return nil
}

// readSnapshot sends the rows that the position lacks.
func (m *member) readSnapshot(ctx context.Context) error {
	s := m.session
	p := &m.pos
	read := m.copyByKey
	if m.key == nil {
		read = m.copyUnkeyed
	}
	p.Latest = max(p.Latest, s.snapshotTime)
	m.reportSnapshot()
	if err := read(ctx); err != nil {
		return err
	}
	if err := s.unlockTable(ctx); err != nil {
		return err
	}
	p.Snapshot = false
	p.Checksum = 0
	p.Ranges = p.Ranges.AheadOf(p.Read)
	// First, since a session that resumes after the last chunk has no snapshot whose end it could report.
	m.env.Health().Snapshot(p.Offset, 0)
	return m.sendSnapshot(ctx)
}

// sendSnapshot outlasts any pause where an interruption could have tables read again; see route.choose.
func (m *member) sendSnapshot(ctx context.Context) error {
	return m.session.send(ctx, capture.Progress{Resumable: m.key != nil && !m.session.cascaded})
}

func (m *member) reportSnapshot() {
	read := m.pos.Offset - m.pos.Replaces
	m.env.Health().Snapshot(read, max(m.facts.table.Rows, read+1))
}

// copyRow adds a row of the snapshot, and sends the chunk if it is full.
func (m *member) copyRow(ctx context.Context, row [][]byte) error {
	s, c := m.session, m.chunk()
	m.addRow(capture.Snapshot, s.snapshotTime, row, nil)
	if !c.Overfull() {
		return nil
	}
	return m.sendRange(ctx)
}

// sendRange sends a chunk of the snapshot that has rows, and is not the last.
func (m *member) sendRange(ctx context.Context) error {
	s, c := m.session, m.chunk()
	if m.key != nil {
		m.pos.Ranges = m.pos.Ranges.Extend(s.snapshotAt, c.Texts(len(c.Rows)-1, m.key))
	}
	m.reportSnapshot()
	return m.sendSnapshot(ctx)
}

func (m *member) copyByKey(ctx context.Context) error {
	s, where := m.session, "TRUE"
	if last := m.pos.Ranges.Last(); last != nil {
		where = m.keyAbove(last)
	}
	query := "SELECT " + m.selectList() + " WHERE " + where + " ORDER BY " + strings.Join(m.keyColumns(), ", ")
	step := m.pos.Step()
	if len(m.pos.Ranges) == 0 {
		m.chunk().BeginReread(step, s.clock)
	}
	err := s.snapshot.Scan(ctx, query, func(row [][]byte) error { return m.copyRow(ctx, row) })
	if err == nil && step != nil && len(m.chunk().Rows) > 0 {
		err = m.sendRange(ctx)
	}
	m.chunk().EndReread(step, s.clock)
	m.pos.Replaces = 0
	m.pos.Ranges = m.pos.Ranges.Extend(s.snapshotAt, nil)
	return err
}

// copyUnkeyed reads a table without a key in the order of its storage, which is that of the inserts. If a later
// snapshot begins with the very rows that an interrupted one has sent, it takes that one's place.
func (m *member) copyUnkeyed(ctx context.Context) error {
	p, table := &m.pos, crc64.MakeTable(crc64.ECMA)
	skip, want := p.Offset, p.Checksum
	p.Checksum = 0
	err := m.session.snapshot.Scan(ctx, "SELECT "+m.selectList()+" USE INDEX ()", func(row [][]byte) error {
		for _, text := range row {
			p.Checksum++
			if text != nil {
				p.Checksum = crc64.Update(p.Checksum+1, table, text)
			}
		}
		if skip == 0 {
			return m.copyRow(ctx, row)
		}
		if skip--; skip == 0 && p.Checksum != want {
			return m.env.Broken(capture.UnkeyedChanged)
		}
		return nil
	})
	if err == nil && skip > 0 {
		return m.env.Broken(capture.UnkeyedChanged)
	}
	return err
}
