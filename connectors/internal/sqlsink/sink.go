package sqlsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
)

type target struct {
	*Config
	db Database
}

// sink delivers one partition over one session, which it replaces after any failure.
type sink struct {
	target
	env      connectors.Env
	pool     *pool // keeps the connections open between deliveries
	session  Session
	buffer   chunk
	deadline *time.Timer // ends the current attempt
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	return s.borrow(ctx, s.env, func(conn Conn) error { return s.attempt(ctx, conn, d, rowError) })
}

func (s *sink) attempt(ctx context.Context, conn Conn, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	s.deadline = time.AfterFunc(s.timeout, cancel)
	defer s.deadline.Stop()
	err := s.deliver(attempt, conn, d, rowError)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		return s.silence()
	}
	return err
}

func (t target) silence() error {
	return connectors.Transient(fmt.Errorf("the server has not answered for %v; if it is only slow, raise timeout", t.timeout))
}

// confirm fails if another worker has taken over.
func (s *sink) confirm(ctx context.Context) error {
	if owner, ok := connectors.Service[connectors.Ownership](s.env); ok {
		return owner.Confirm(ctx)
	}
	return nil
}

// progress restarts the timeout. One for the whole delivery would never let a large one finish.
func (s *sink) progress() { s.deadline.Reset(s.timeout) }

func (s *sink) deliver(ctx context.Context, conn Conn, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if s.session == nil {
		session, err := s.db.Open(ctx, s.env, conn)
		if err != nil || d.To == d.Start { // without a marker, the user can still replace the empty table
			return err
		}
		s.session = session
	}
	s.session.Use(conn)
	rejected, err := s.transact(ctx, d)
	if err != nil {
		err = s.session.Diagnose(ctx, d, err)
		s.session = nil
		return err
	}
	for _, r := range rejected {
		rowError(r.RowID, errors.New(r.Error))
	}
	return nil
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	if s.pool != nil {
		s.pool.leave()
		s.pool = nil
	}
	return nil
}

// transact makes one attempt, and returns the delivery's rejected rows.
func (s *sink) transact(ctx context.Context, d connectors.Delivery) ([]Rejection, error) {
	m, err := s.begin(ctx, d)
	if err != nil {
		return nil, err
	}
	switch {
	case m.Delivered < d.To:
		m.Rejected, err = s.write(ctx, d, s.firstUnwritten(d, m))
		if err == nil && d.Strict && len(m.Rejected) > 0 {
			return m.Rejected, s.session.Rollback(ctx) // so that no reader sees a part of a transaction
		}
	case d.Strict && len(m.Rejected) > 0:
		m.Rejected, err = s.writeRejected(ctx, d, m.Rejected)
	default:
		return m.Rejected, s.commit(ctx)
	}
	if err == nil {
		err = s.session.MoveMarker(ctx, d, Outcome{d.Nonce, m.Rejected})
	}
	if err != nil {
		return nil, err
	}
	return m.Rejected, s.commit(ctx)
}

// begin locks the marker, and fails if the delivery cannot follow it.
func (s *sink) begin(ctx context.Context, d connectors.Delivery) (Marker, error) {
	m, err := s.session.Begin(ctx, d)
	if err != nil {
		return m, err
	}
	if m.Replaced {
		return m, s.env.Broken(s.replaced())
	}
	if m.Delivered > d.To || m.Delivered <= d.From {
		m.Rejected = nil
	}
	if m.Delivered > d.From && m.Nonce != d.Nonce && d.Nonce != "" && !d.Resent {
		return m, s.markerAhead(ctx)
	}
	return m, nil
}

// markerAhead handles a marker that another delivery has moved past the start of d. Either this worker was replaced, or
// the log was restored from a backup, and the same offsets now hold other rows.
func (s *sink) markerAhead(ctx context.Context) error {
	if _, owned := connectors.Service[connectors.Ownership](s.env); !owned {
		return nil
	}
	return cmp.Or(s.confirm(ctx), s.env.Broken(s.ahead()))
}

func (s *sink) commit(ctx context.Context) error {
	s.progress()
	return s.session.Commit(ctx)
}

// write copies the rows from an offset to the delivery's end. The offset precedes the delivery if the
// database has lost commits, as in a failover to an asynchronous standby.
func (s *sink) write(ctx context.Context, d connectors.Delivery, from int64) ([]Rejection, error) {
	l, err := s.newLoader(ctx, d)
	if err != nil {
		return nil, err
	}
	if from < d.From {
		if err := s.confirm(ctx); err != nil { // a successor may have written newer rows under another UID
			return nil, err
		}
		if err := l.load(ctx, d.Read(ctx, from, d.From)); errors.Is(err, connectors.ErrOutOfRange) {
			return nil, s.env.Broken(s.lostRows())
		} else if err != nil {
			return nil, err
		}
		if logger := s.env.Logger; logger != nil {
			logger.Warn("the database lacks rows that were delivered; sending them again", "table", s.table, "from", from, "to", d.From, "rejected", len(l.rejected))
		}
		if len(l.rejected) > 0 && s.Rows.Changes {
			s.env.Doubt("its target has rejected rows that were sent again, and may differ from the table")
		}
		l.rejected = nil // their deliveries are complete
	}
	return s.finish(ctx, l, d, max(from, d.From))
}
