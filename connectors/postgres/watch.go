package postgres

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

// statusEvery is well below any usable wal_sender_timeout.
const statusEvery = 500 * time.Millisecond

// watch verifies the server again and again, and only then lets the committed position be confirmed. It is
// also what notices a server that no longer answers.
func (s *session) watch(ctx context.Context) error {
	var before []*facts
	for _, m := range s.members {
		before = append(before, m.facts)
	}
	for wait.For(ctx, capture.WatchEvery) == nil {
		committed := min(s.reader.committed.Load(), s.passed.Load())
		now, err := s.verify(ctx, s.catalog)
		if err != nil {
			return err
		}
		s.verified.Store(committed)
		for i, m := range s.members {
			m.warnOfLostPartitions(now[i], before[i].Relations)
			m.warnOfPartitions(m.env, now[i], before[i].Relations)
		}
		before = now
	}
	return ctx.Err()
}

// verify returns the facts of each member of a session that is under way. It fails if one is broken or has a fault.
func (s *session) verify(ctx context.Context, conn *pg.Conn) ([]*facts, error) {
	server, err := inspectServer(ctx, conn, s.slot)
	if err != nil {
		return nil, err
	}
	confirmed := lsn(s.verified.Load()) // afterwards, since a confirmation may have moved the slot meanwhile
	all, was := make([]*facts, len(s.members)), make([]*origin, len(s.members))
	for i, m := range s.members {
		was[i] = m.origin.Load()
		if all[i], err = m.inspectTable(ctx, conn, server, m.facts.publicationName); err != nil {
			return nil, err
		}
	}
	err = s.stopIfBroken(ctx, func(m *member) connectors.Verdict {
		return m.judge(all[m.index], was[m.index], max(m.start, confirmed))
	})
	if err != nil {
		return nil, err
	}
	for i, m := range s.members {
		if err := m.faults(all[i]); err != nil {
			return nil, m.blame(err)
		}
		m.follow(all[i], was[i])
		m.env.Health().Backlog(server.slot.Retained)
	}
	s.head.Store(uint64(server.Head))
	return all, nil
}

// verifyNow is verify for the goroutine that reads.
func (s *session) verifyNow(ctx context.Context) ([]*facts, error) {
	conn, err := s.worker(ctx)
	if err != nil {
		return nil, err
	}
	return s.verify(ctx, conn)
}

// sendStatuses keeps the server from ending the stream, also while the pipeline takes no rows.
func (s *session) sendStatuses(ctx context.Context, w *wire) error {
	for {
		if err := w.sendStatus(lsn(s.verified.Load())); err != nil {
			return err
		}
		if wait.For(ctx, statusEvery) != nil {
			return ctx.Err()
		}
	}
}
