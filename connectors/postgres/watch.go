package postgres

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// watchEvery is the interval of verifications, and so of confirmations.
	watchEvery = 2 * time.Second
	// statusEvery is well below any usable wal_sender_timeout.
	statusEvery = 500 * time.Millisecond
)

// watch verifies the server again and again, and only then lets the committed position be confirmed. It is
// also what notices a server that no longer answers.
func (s *session) watch(ctx context.Context) error {
	for members := s.facts.Members; wait.For(ctx, watchEvery) == nil; {
		committed := s.reader.committed.Load()
		f, err := s.verifyAgain(ctx, s.catalog)
		if err != nil {
			return err
		}
		s.verified.Store(committed)
		s.warnOfLostPartitions(members, f.Members)
		s.warnOfPartitions(s.env, f, members)
		members = f.Members
	}
	return ctx.Err()
}

// verifyAgain is verify for a session that is under way.
func (s *session) verifyAgain(ctx context.Context, conn *pg.Conn) (*facts, error) {
	f, err := s.verify(ctx, conn, s.origin, func() lsn { return max(s.start, lsn(s.verified.Load())) })
	if err != nil {
		return nil, err
	}
	s.head.Store(uint64(f.Head))
	s.env.Health().Backlog(f.slot.Retained)
	return f, nil
}

// verifyNow is verifyAgain for the goroutine that reads.
func (s *session) verifyNow(ctx context.Context) error {
	conn, err := s.worker(ctx)
	if err == nil {
		_, err = s.verifyAgain(ctx, conn)
	}
	return err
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
