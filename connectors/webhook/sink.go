package webhook

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/urltemplate"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// overlapFor is how long a receiver is taken to be working on a request that it has not answered. After that, a
// 409 without Retry-After judges the rows, or a receiver that means a conflict in them would never be done.
const overlapFor = 5 * time.Minute

// sink sends the requests of one partition, one at a time, which keeps the rows of a key in order.
type sink struct {
	env               connectors.Env
	to                *endpoint
	schema            *columnar.Schema // of the rows; in the outbox, the values of their URL follow
	encoder           codec.Encoder
	framing           framing
	maxRows, maxBytes int
	// gathers is set if a batch can take the rows of its URL from all of a delivery. Otherwise it ends at a row with another URL.
	gathers bool

	client    *http.Client // nil before the first delivery
	notBefore time.Time    // by Retry-After
	progress  progress

	batches []*batch          // those that are open, oldest first
	byURL   map[string]*batch // the same, by their encoded values
	key     []byte            // scratch for byURL
}

// batch is the rows of the next request to one URL.
type batch struct {
	values []string // of the URL
	rows   []row
	text   []byte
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

// span identifies a request by the numbers of its first and last row in the delivery.
type span struct{ first, last int }

// verdict is the receiver's last word on a request.
type verdict struct {
	tooLarge  bool
	rejection error // nil if it took the rows
}

type row struct {
	id         connectors.RowID
	number     int // in the delivery
	begin, end int // in batch.text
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
		own, values := *b.Batch, b.Cols[len(s.schema.Columns):]
		own.Schema, own.Cols = s.schema, b.Cols[:len(s.schema.Columns)]
		for i := range int32(b.Rows) {
			to, err := s.batchOf(ctx, values, int(i), rowError)
			if err != nil {
				return err
			}
			r := row{id: connectors.RowID{Offset: b.Offset, Row: i}, number: number, begin: len(to.text)}
			number++
			if to.text, err = s.encoder.Encode(to.text, &own, i); err != nil {
				rowError(r.id, err)
				continue
			}
			r.end = len(to.text)
			if err := s.add(ctx, to, r, rowError); err != nil {
				return err
			}
		}
	}
	return s.flush(ctx, rowError)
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
	s.dropBatches()
	return wait.For(ctx, time.Until(s.notBefore))
}

// batchOf returns the open batch for a row's URL, whose values are in columns.
func (s *sink) batchOf(ctx context.Context, columns []arrow.Array, row int, rowError func(connectors.RowID, error)) (*batch, error) {
	s.key = s.key[:0]
	for _, column := range columns {
		value := column.(*array.String).Value(row)
		s.key = append(binary.AppendUvarint(s.key, uint64(len(value))), value...)
	}
	if b := s.byURL[string(s.key)]; b != nil {
		return b, nil
	}
	if !s.gathers {
		if err := s.flush(ctx, rowError); err != nil {
			return nil, err
		}
	}
	b := &batch{values: urltemplate.Values(columns, row)}
	s.batches, s.byURL[string(s.key)] = append(s.batches, b), b
	return b, nil
}

// flush sends the open batches.
func (s *sink) flush(ctx context.Context, rowError func(connectors.RowID, error)) error {
	defer s.dropBatches()
	for _, b := range s.batches {
		if err := s.send(ctx, b, b.rows, rowError); err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) dropBatches() {
	s.batches = nil
	clear(s.byURL)
}

// add adds the row that was encoded last. If it does not fit, the rows before it are sent.
func (s *sink) add(ctx context.Context, b *batch, r row, rowError func(connectors.RowID, error)) error {
	if len(b.rows) == s.maxRows || s.framing.size(len(b.rows)+1, r.end) > s.maxBytes {
		if err := s.send(ctx, b, b.rows, rowError); err != nil {
			return err
		}
		b.rows, b.text = b.rows[:0], append(b.text[:0], b.text[r.begin:]...)
		r.begin, r.end = 0, len(b.text)
	}
	b.rows = append(b.rows, r)
	return nil
}

// send gets rows of b to the receiver or to rowError. It halves them while they are too large.
func (s *sink) send(ctx context.Context, b *batch, rows []row, rowError func(connectors.RowID, error)) error {
	if len(rows) == 0 {
		return nil
	}
	v, err := s.request(ctx, b, rows)
	switch {
	case err != nil:
		return err
	case v.tooLarge && len(rows) > 1:
		if err := s.send(ctx, b, rows[:len(rows)/2], rowError); err != nil {
			return err
		}
		return s.send(ctx, b, rows[len(rows)/2:], rowError)
	case v.rejection != nil:
		for _, r := range rows {
			rowError(r.id, v.rejection)
		}
	}
	return nil
}

// request posts rows, unless an earlier attempt has a verdict on them.
func (s *sink) request(ctx context.Context, b *batch, rows []row) (verdict, error) {
	sent := span{rows[0].number, rows[len(rows)-1].number}
	if v, ok := s.progress.verdicts[sent]; ok {
		return v, nil
	}
	if err := s.countRequest(ctx); err != nil {
		return verdict{}, err
	}
	id := fmt.Sprintf("%s-%d-%d", s.progress.delivery, sent.first, sent.last)
	a, err := s.to.post(ctx, s.client, b.values, id, s.framing.contentType, s.framing.body(b.text, rows))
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
