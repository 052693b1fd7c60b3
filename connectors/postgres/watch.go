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
		committed := s.confirmable()
		now, err := s.verify(ctx, s.catalog)
		if err != nil {
			return err
		}
		s.verified.Store(committed)
		if _, err := s.ownPublications().protect(ctx, s.catalog); err != nil {
			return err
		}
		s.lead.protector.watched.Store(true)
		s.lead.warnOfStandbyNames(s.lead.env, now[0], s.application)
		for i, m := range s.ordinary {
			m.warnOfLostPartitions(now[i], before[i].Relations)
			m.warnOfPartitions(m.env, now[i], before[i].Relations)
		}
		before = now
	}
	return ctx.Err()
}

func (s *session) confirmable() uint64 { return min(s.reader.committed.Load(), s.passed.Load()) }

// verify returns the facts of each member of a session that is under way. It fails if one is broken or has a fault.
func (s *session) verify(ctx context.Context, conn *pg.Conn) ([]*facts, error) {
	server, err := inspectServer(ctx, conn, s.slot)
	if err != nil {
		return nil, err
	}
	confirmed := lsn(s.verified.Load()) // afterwards, since a confirmation may have moved the slot meanwhile
	was := make([]*origin, len(s.members))
	for i, m := range s.members {
		was[i] = m.origin.Load()
	}
	all, err := s.inspectMembers(ctx, conn, server, func(m *member) string { return m.facts.publicationName })
	if err != nil {
		return nil, err
	}
	err = s.stopIfBroken(ctx, func(m *member) connectors.Verdict {
		return m.judge(all[m.index], was[m.index], max(m.start, confirmed))
	})
	if err != nil {
		return nil, err
	}
	for i, m := range s.ordinary {
		if err := m.faults(all[i]); err != nil {
			return nil, m.blame(err)
		}
		if m.isAltered(all[i], was[i]) {
			return nil, errAltered
		}
		m.follow(all[i], was[i])
		m.env.Health().Backlog(server.slot.Retained)
	}
	for _, d := range s.databases {
		d.env.Health().Backlog(server.slot.Retained)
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
