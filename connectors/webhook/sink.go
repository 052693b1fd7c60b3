package webhook

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/wait"
)

// overlapFor is how long a receiver is taken to be working on a request that it has not answered. After that, a
// 409 without Retry-After judges the rows, or a receiver that means a conflict in them would never be done.
const overlapFor = 5 * time.Minute

// sink sends the requests of one partition, one at a time, which keeps the rows of a key in order.
type sink struct {
	env               connectors.Env
	to                *endpoint
	encoder           codec.Encoder
	framing           framing
	maxRows, maxBytes int

	client    *http.Client // nil before the first delivery
	notBefore time.Time    // by Retry-After
	progress  progress

	// The rows of the next request, and their text.
	rows []row
	text []byte
}

// progress is what the attempts at one delivery have achieved, so that an outage repeats only the
// request that failed.
type progress struct {
	delivery string
	requests int
	verdicts map[span]verdict
	// unanswered is when the first request without a verdict last went without an answer, if ever.
	unanswered time.Time
}

// span is the rows of a request, by their numbers in the delivery.
type span struct{ first, last int }

// verdict is the receiver's last word on a request.
type verdict struct {
	tooLarge  bool
	rejection error // nil if it took the rows
}

type row struct {
	id         connectors.RowID
	number     int // in the delivery
	begin, end int // in sink.text
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if err := s.begin(ctx, d); err != nil {
		return err
	}
	number := 0
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for i := range int32(b.Rows) {
			r := row{id: connectors.RowID{Offset: b.Offset, Row: i}, number: number, begin: len(s.text)}
			number++
			if s.text, err = s.encoder.Encode(s.text, b.Batch, i); err != nil {
				rowError(r.id, err)
				continue
			}
			r.end = len(s.text)
			if err := s.add(ctx, r, rowError); err != nil {
				return err
			}
		}
	}
	return s.send(ctx, s.rows, rowError)
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	if s.client != nil {
		s.client.CloseIdleConnections()
	}
	return nil
}

func (s *sink) begin(ctx context.Context, d connectors.Delivery) (err error) {
	if s.client == nil {
		if s.client, err = s.to.tls.HTTPClient(s.env.Dir); err != nil {
			return err
		}
	}
	if s.progress.delivery != d.ID() {
		s.progress = progress{delivery: d.ID(), verdicts: map[span]verdict{}}
	}
	s.rows, s.text = s.rows[:0], s.text[:0]
	return wait.For(ctx, time.Until(s.notBefore))
}

// add adds the row that was encoded last. If it does not fit, the rows before it are sent.
func (s *sink) add(ctx context.Context, r row, rowError func(connectors.RowID, error)) error {
	if len(s.rows) == s.maxRows || s.framing.size(len(s.rows)+1, r.end) > s.maxBytes {
		if err := s.send(ctx, s.rows, rowError); err != nil {
			return err
		}
		s.rows, s.text = s.rows[:0], append(s.text[:0], s.text[r.begin:]...)
		r.begin, r.end = 0, len(s.text)
	}
	s.rows = append(s.rows, r)
	return nil
}

// send gets rows to the receiver or to rowError. It halves them while they are too large.
func (s *sink) send(ctx context.Context, rows []row, rowError func(connectors.RowID, error)) error {
	if len(rows) == 0 {
		return nil
	}
	v, err := s.request(ctx, rows)
	switch {
	case err != nil:
		return err
	case v.tooLarge && len(rows) > 1:
		if err := s.send(ctx, rows[:len(rows)/2], rowError); err != nil {
			return err
		}
		return s.send(ctx, rows[len(rows)/2:], rowError)
	case v.rejection != nil:
		for _, r := range rows {
			rowError(r.id, v.rejection)
		}
	}
	return nil
}

// request posts rows, unless an earlier attempt has a verdict on them.
func (s *sink) request(ctx context.Context, rows []row) (verdict, error) {
	sent := span{rows[0].number, rows[len(rows)-1].number}
	if v, ok := s.progress.verdicts[sent]; ok {
		return v, nil
	}
	if err := s.countRequest(ctx); err != nil {
		return verdict{}, err
	}
	id := fmt.Sprintf("%s-%d-%d", s.progress.delivery, sent.first, sent.last)
	a, err := s.to.post(ctx, s.client, id, s.framing.contentType, s.framing.body(s.text, rows))
	if err != nil || a.inDoubt() {
		s.progress.unanswered = time.Now()
	}
	if err != nil {
		return verdict{}, err
	}
	if err := a.failure(time.Since(s.progress.unanswered) < overlapFor); err != nil {
		s.notBefore = time.Now().Add(a.pause(time.Now()))
		return verdict{}, err
	}
	v := verdict{tooLarge: a.status == http.StatusRequestEntityTooLarge}
	if !a.accepted() {
		v.rejection = a.rejection()
	}
	s.progress.verdicts[sent], s.progress.unanswered = v, time.Time{}
	return v, nil
}

// countRequest stops a replaced worker within maxRequests, also in a delivery that needs more.
func (s *sink) countRequest(ctx context.Context) error {
	if owner, ok := connectors.Service[connectors.Ownership](s.env); ok && s.progress.requests == maxRequests {
		if err := owner.Confirm(ctx); err != nil {
			return err
		}
		s.progress.requests = 0
	}
	s.progress.requests++
	return nil
}
