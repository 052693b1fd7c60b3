package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
)

// RefusedRecords reports records that a broker rejected permanently. It fails the
// producer and is wrapped in the error of a later Append or Flush.
type RefusedRecords struct {
	Partition TopicPartition
	// Records holds the records that the broker named, or the one isolated by splitting
	// the batch. It is never empty.
	Records []RefusedRecord
	Cause   error // the broker's error for the batch
}

// RefusedRecord is a record that a broker rejected.
type RefusedRecord struct {
	Key, Value  []byte
	Reason      string // the broker's message for this record, if any
	HeaderCount int
}

func (e *RefusedRecords) Error() string {
	if r := e.Records[0].Reason; r != "" {
		return fmt.Sprintf("%v: %s", e.Cause, r)
	}
	if errors.Is(e.Cause, ErrRecordTooLarge) {
		r := e.Records[0]
		return fmt.Sprintf("%v; %s", e.Cause, raiseLimit(e.Partition.Topic, len(r.Key)+len(r.Value)))
	}
	return e.Cause.Error()
}

// Unwrap returns ErrRecordRefused and the broker's error.
func (e *RefusedRecords) Unwrap() []error { return []error{ErrRecordRefused, e.Cause} }

// rejectsRecords reports whether a Produce error is caused by the records, so retries
// will fail.
func rejectsRecords(code int16) bool {
	switch kerr.TypedErrorForCode(code) {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp:
		return true
	}
	return false
}

func tooLarge(code int16) bool {
	return code == kerr.MessageTooLarge.Code || code == kerr.RecordListTooLarge.Code
}

// isolate finds the records that caused a batch to be rejected; a.mu is held. The broker may
// name them (KIP-467). If it does not, or the batch is too large, the batch is resent in two
// halves. The producer fails only on records that cannot be written in any batch.
func (a *accumulator) isolate(o *outgoing, p *kmsg.ProduceResponseTopicPartition, cause error) {
	if o.batch.count > 1 && (tooLarge(p.ErrorCode) || len(p.ErrorRecords) == 0) {
		if err := a.splitHead(o.q, tooLarge(p.ErrorCode)); err != nil {
			a.fail(errors.Join(cause, err))
		}
		return
	}
	if tooLarge(p.ErrorCode) {
		o.q.limits.noteTooLarge(len(o.batch.data))
	}
	refused := &RefusedRecords{Partition: o.q.tp, Cause: cause}
	reasons := map[int32]string{}
	for _, r := range p.ErrorRecords {
		reasons[r.RelativeOffset] = ""
		if r.ErrorMessage != nil {
			reasons[r.RelativeOffset] = *r.ErrorMessage
		}
	}
	var r record.Reader
	err := r.Reset(o.batch.data)
	for i, rec := int32(0), (record.Record{}); err == nil && r.Next(&rec); i++ {
		if reason, named := reasons[i]; named || o.batch.count == 1 {
			if p.ErrorCode == kerr.InvalidTimestamp.Code {
				reason = blameClock(reason, rec.Timestamp)
			}
			refused.Records = append(refused.Records, RefusedRecord{bytes.Clone(rec.Key), bytes.Clone(rec.Value), reason, rec.HeaderCount})
		}
	}
	if len(refused.Records) == 0 {
		a.fail(cause)
		return
	}
	a.fail(refused)
}

// blameClock adds to a broker's reason for refusing a timestamp, if that is the present on this machine.
func blameClock(reason string, timestampMs int64) string {
	if time.Since(time.UnixMilli(timestampMs)).Abs() > time.Minute {
		return reason
	}
	hint := fmt.Sprintf("this machine's clock says %s, so either it or the broker's is wrong; correct that clock", timeText(time.Now().UnixMilli()))
	return strings.TrimPrefix(reason+"; "+hint, "; ")
}

// splitHead replaces the first batch of a queue with its two halves; a.mu is held. The
// sequence numbers of later batches remain valid.
func (a *accumulator) splitHead(q *queue, tooLarge bool) error {
	whole := q.ready[0]
	halves, err := whole.halve()
	if err != nil {
		return err
	}
	a.unacked -= a.sizeOf(whole)
	for _, h := range halves {
		a.unacked += a.sizeOf(h)
	}
	a.pending++
	q.ready = slices.Concat(halves, q.ready[1:])
	a.recycle(whole.builder)
	if tooLarge { // make later batches fit on the first try
		q.limits.bytes.Store(min(q.limits.bytes.Load(), int64(max(halves[0].builder.Size(), halves[1].builder.Size()))))
		a.start(func(ctx context.Context) { a.learnRules(ctx, q.tp.Topic, q.limits) })
	}
	return nil
}

// halve splits a batch of several records into two of roughly equal size.
func (b *closedBatch) halve() ([]*closedBatch, error) {
	var r record.Reader
	if err := r.Reset(b.data); err != nil {
		return nil, fmt.Errorf("split a batch: %w", err)
	}
	h := *r.Header()
	first, second := new(record.Builder), new(record.Builder)
	to := first
	var headers []Header
	var repeated Header
	for rec := (record.Record{}); r.Next(&rec); {
		if first.Len() > 0 && (first.Size() >= b.builder.Size()/2 || first.Len() == int(b.count)-1) {
			to = second
		}
		headers = headers[:0]
		for it := rec.Headers(); it.Next(); {
			headers = append(headers, it.KV)
		}
		switch {
		case !b.headed || to.Len() > 0:
		case to == first:
			own := headers[len(headers)-1]
			repeated = Header{Key: own.Key, Value: append([]byte("+"), bytes.TrimPrefix(own.Value, []byte("+"))...)}
		default:
			headers = append(headers, repeated)
		}
		to.Append(rec.Timestamp, rec.Key, rec.Value, headers)
	}
	if err := r.Err(); err != nil {
		return nil, fmt.Errorf("split a batch: %w", err)
	}
	var halves []*closedBatch
	for _, part := range []*record.Builder{first, second} {
		halves = append(halves, &closedBatch{builder: part, data: part.Finish(h), count: int32(part.Len()), headed: b.headed})
		h.BaseSequence = record.NextSequence(h.BaseSequence, int32(part.Len()))
	}
	return halves, nil
}
