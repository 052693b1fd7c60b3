package outbox

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// reader reads ranges of one partition. It is safe for concurrent use.
//
// On a remote log each fetch can wait behind the long poll of an idle source, which shares its connection. So large
// deliveries are fetched in large pieces, and small deliveries are served from the last piece.
type reader struct {
	client  *client.Client
	options client.FetcherOptions
	id      client.TopicPartition
	outbox  committed.Outbox               // the outbox's record as of Start, for its topic's ID
	idle    chan *client.Fetcher           // holds a fetcher between reads; a fetcher serves one read at a time
	last    atomic.Pointer[client.Fetched] // the piece in which the last read ended
}

// fetchShared is the bytes that the partitions of an outbox divide among their fetches. No fetch is smaller than
// fetchMin.
const fetchMin, fetchShared = 1 << 20, 8 << 20

func newReader(c *client.Client, id client.TopicPartition, outbox committed.Outbox, maxRows int64) *reader {
	bytes := int32(max(fetchShared/len(outbox.Partitions), fetchMin))
	if maxRows > 0 && maxRows <= recordRows {
		bytes = fetchMin
	}
	options := client.FetcherOptions{
		Isolation: client.ReadCommitted, PartitionMaxBytes: bytes, BufferBytes: 2 * int64(bytes),
		MaxWait: 5 * time.Millisecond, // no long poll is needed, since a range is written before it is read
	}
	return &reader{client: c, options: options, id: id, outbox: outbox, idle: make(chan *client.Fetcher, 1)}
}

// scan calls do for each committed record in [from, to), until do returns false. It fails if any of the records is
// missing: otherwise a replaced worker could send the remainder of a trimmed range, and overwrite the complete delivery
// in the target.
func (r *reader) scan(ctx context.Context, from, to int64, do func(*client.Records) bool) error {
	err := r.fetch(ctx, from, to, do)
	switch lost, outOfRange := errors.AsType[*client.OffsetOutOfRangeError](err); {
	case err == nil:
		return nil
	case outOfRange:
		return fmt.Errorf("%w: %v", connectors.ErrOutOfRange, lost)
	case errors.Is(err, client.ErrRetriable):
		err = connectors.Transient(err)
	}
	return fmt.Errorf("read the outbox: %w", err)
}

func (r *reader) fetch(ctx context.Context, from, to int64, do func(*client.Records) bool) error {
	if from >= to {
		return nil
	}
	if last := r.last.Load(); last != nil && last.From <= from && from < last.Next {
		if more, err := scanFetched(last, from, to, do); !more {
			return err
		}
		from = last.Next
	}
	if t, err := r.client.DescribeTopic(ctx, r.id.Topic); err != nil {
		return err
	} else if !r.outbox.IsIn(t) {
		return fmt.Errorf("%s: %w", r.id.Topic, client.ErrTopicRecreated)
	}
	f := r.borrow()
	defer r.giveBack(f)
	cursor := f.Open(r.id, from)
	defer cursor.Close()
	for {
		got, err := cursor.Next(ctx)
		if err != nil {
			return err
		}
		if more, err := scanFetched(got, from, to, do); !more {
			r.last.Store(got)
			return err
		}
		got.Release()
	}
}

// scanFetched is scan within one fetched piece. It reports whether the scan continues with the next piece.
func scanFetched(got *client.Fetched, from, to int64, do func(*client.Records) bool) (more bool, err error) {
	var records client.Records
	defer records.Release()
	for records.Reset(got); records.Next(); {
		if records.Offset >= to || records.Offset >= from && !do(&records) {
			return false, nil
		}
	}
	return got.Next < to && records.Err() == nil, records.Err()
}

func (r *reader) borrow() *client.Fetcher {
	select {
	case f := <-r.idle:
		return f
	default:
		return r.client.NewFetcher(r.options)
	}
}

func (r *reader) giveBack(f *client.Fetcher) {
	select {
	case r.idle <- f:
	default:
		f.Close()
	}
}

// close is called after the last read.
func (r *reader) close() {
	select {
	case f := <-r.idle:
		f.Close()
	default:
	}
}

// delivery returns the delivery that is open in the committed progress at.
func (p *partition) delivery(at committed.OutboxProgress) connectors.Delivery {
	read := func(ctx context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
		return func(yield func(connectors.OutboxBatch, error) bool) {
			if from < at.Start || to > at.To {
				yield(connectors.OutboxBatch{}, fmt.Errorf("%w: the outbox has the offsets %d to %d, not %d to %d", connectors.ErrOutOfRange, at.Start, at.To, from, to))
				return
			}
			d := newDecoder(p.box.schema)
			err := p.reader.scan(ctx, from, to, func(r *client.Records) bool {
				b, err := d.decode(r.Value)
				if err != nil {
					err = fmt.Errorf("%s, offset %d: %w", p.id, r.Offset, err)
				}
				return yield(connectors.OutboxBatch{Batch: b, Offset: r.Offset}, err) && err == nil
			})
			if err != nil {
				yield(connectors.OutboxBatch{}, err)
			}
		}
	}
	d := connectors.Delivery{
		UID: connectors.UID(p.reader.outbox.UID), Partition: p.id.Partition, From: at.Done, To: at.To, Start: at.Start,
		Nonce: at.Nonce, Resent: at.Done < at.Resent, Read: read,
		Continues: p.reader.outbox.Continues, Target: at.Target, Strict: p.box.strict(),
	}
	if at.Nonce != "" {
		d.Opened = time.UnixMilli(at.OpenedMs)
	}
	return d
}
