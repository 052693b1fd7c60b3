package topic

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/net/tracecontext"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// targetBytes bounds a batch of large records. Small records reach the row limit first, whose
// default of 4096 amortises the per-batch cost and keeps the columns in the L2 cache.
const targetBytes = 4 << 20

// reader reads one partition. Its batches need not align with fetches.
type reader struct {
	cursor      *client.Cursor
	decoder     codec.Decoder
	changes     codec.ChangeDecoder  // the decoder, if its format encodes deletes
	unpacker    codec.Unpacker       // the decoder, if a record holds several rows
	messages    codec.MessageDecoder // the decoder, if it looks up schemas
	keys        *keyColumns          // nil: the decoder reads all columns
	tombstones  *tombstoneKeys       // nil: tombstones need no key columns from the reader
	propagators tracecontext.Propagators
	parts       *parts                // nil: only values are read
	table       bool                  // a record without a value deletes a row
	undeletable error                 // see decoding
	intake      bool                  // the records' keys are those of package intakelog
	head        []byte                // the last one that the decoder was given
	kept        *keptRecords          // nil: no sink forwards them
	takesNull   bool                  // a record without a value is an ordinary row
	recordKeys  *connector.RecordKeys // nil: no sink keeps them
	outdated    []connector.Outdated  // the records to leave out
	// batchRows is the maximum number of rows per Read.
	batchRows   int
	usualRows   int   // batchRows without LimitRows
	until       int64 // end offset; math.MaxInt64 if unbounded
	stopAfterMs int64 // see Range.StopAfter
	finished    bool  // see finish
	// inspect, if set, sees each fetch before it is decoded. If it returns true, the batch ends before that fetch.
	inspect func(*client.Fetched) (endsBatch bool)

	fetched    *client.Fetched   // being decoded; nil between fetches
	spent      []*client.Fetched // those that the last Read has finished; see Recall
	recalled   seeker
	records    client.Records
	watermarks readHeaders
	held       bool // the current record is yet to be decoded
	message    codec.Message
	ends       pastEnds
	next       int64
	begun      bool  // a fetch has arrived
	backlog    int64 // the last stable offset in the first one
	failed     error // to be returned by the next Read, after the rows before it

	atOpenTxn bool // the last fetch had rows, and ended where an open transaction begins

	// The result's memory, reused from Read to Read.
	back   []bool // marks the deletes of a table
	out    connectors.Read
	pos    columnar.Positions
	posBuf [8]byte
	traces columnar.Traces
	trace  []byte // of one record
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (*connectors.Read, error) {
	r.reset()
	if r.failed == nil {
		r.failed = r.fill(ctx)
	}
	if r.failed != nil && r.decoder.Rows() == 0 && len(r.out.Errors) == 0 {
		err := r.failed
		r.failed = nil
		return nil, err
	}
	return r.result(), nil
}

// LimitRows implements connector.PacedReader.
func (r *reader) LimitRows(rows int) { r.batchRows = min(rows, r.usualRows) }

// reset begins the next result.
func (r *reader) reset() {
	r.releaseSpent()
	r.out.Errors = r.out.Errors[:0]
	r.out.Timestamps = r.out.Timestamps[:0]
	r.pos.Offset = r.pos.Offset[:0]
	r.back = r.back[:0]
	r.out.Bytes = 0
	r.out.Waited = 0
	r.parts.reset()
	r.kept.reset()
	r.recordKeys.Reset()
	r.traces.Reset()
	r.watermarks.keepFrom(r.next)
}

// fill decodes buffered records until the batch is full. It blocks only for an empty batch.
func (r *reader) fill(ctx context.Context) error {
	for r.taken() < r.batchRows && r.out.Bytes < targetBytes && !r.kept.full() {
		if r.fetched == nil {
			if r.next >= r.until {
				return r.finish()
			}
			got, err := r.nextFetch(ctx)
			if got == nil || err != nil {
				return err
			}
			endsBatch := r.inspect != nil && r.inspect(got)
			if !r.begun {
				r.begun, r.backlog = true, got.LastStable
			}
			r.atOpenTxn = len(got.Batches) > 0 && !got.AtEnd && got.Next >= got.LastStable
			r.ends.add(got.HighWatermark, got.Received)
			r.dropOutdated(got)
			r.beginFetch(got)
			if endsBatch {
				return nil
			}
		}
		n, err := r.decodeFetch(ctx, targetBytes-r.out.Bytes)
		r.out.Bytes += n
		if r.held && r.taken() > 0 {
			return nil // the next Read tries the record again, with its own context
		}
		if err != nil {
			return err
		}
		if r.fetched == nil && r.taken() == 0 {
			return nil // the fetch held no rows, or the reader has caught up
		}
	}
	return nil
}

// taken returns the number of records in the batch so far.
func (r *reader) taken() int { return len(r.pos.Offset) + len(r.out.Errors) }

// nextFetch returns the next fetched data, or nil if none is available.
func (r *reader) nextFetch(ctx context.Context) (*client.Fetched, error) {
	if r.taken() > 0 {
		got, _, err := r.cursor.TryNext()
		return got, wrapError(err)
	}
	if got, ok, err := r.cursor.TryNext(); ok {
		return got, wrapError(err)
	}
	if r.atOpenTxn { // only a read without rows tells the engine that there is nothing more for now
		r.atOpenTxn = false
		return nil, nil
	}
	began := time.Now()
	got, err := r.cursor.Poll(ctx, wait.ToTick(connectors.Linger))
	r.out.Waited += time.Since(began)
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return got, wrapError(err)
}

// wrapError adds the connectors sentinel that matches a client error.
func wrapError(err error) error {
	if _, ok := errors.AsType[*client.OffsetOutOfRangeError](err); ok {
		return fmt.Errorf("%w: %w", connectors.ErrOutOfRange, err)
	}
	return err
}

// decodeFetch decodes records of the current fetch and returns their size in bytes.
func (r *reader) decodeFetch(ctx context.Context, budget int) (int, error) {
	size := 0
	it, plain := &r.records, r.plain()
	for r.taken() < r.batchRows && size < budget && !r.kept.full() {
		if !r.held && !it.Next() {
			if err := it.Err(); err != nil {
				return size, err
			}
			r.finishFetch(r.fetched.Next)
			return size, nil
		}
		if it.Offset >= r.watermarks.end {
			r.watermarks.enter(&it.Record)
		}
		if it.Offset < r.fetched.From {
			continue
		}
		if it.Offset >= r.until || it.Timestamp > r.stopAfterMs {
			r.until = min(r.until, it.Offset)
			r.finishFetch(r.until)
			return size, nil
		}
		var halt error
		switch {
		case plain && it.Value != nil && it.HeaderCount == 0:
			if err := r.decoder.Decode(it.Value); err != nil {
				r.fail(&it.Record, err)
				break
			}
			if r.kept != nil {
				r.kept.add(&it.Record, false)
			}
			r.pos.Offset = append(r.pos.Offset, it.Offset)
			r.out.Timestamps = append(r.out.Timestamps, it.Timestamp*1000)
		case r.intake && it.Key != nil && !r.takeKey(&it.Record):
		case r.intake && it.Value != nil && len(bytes.TrimSpace(it.Value)) == 0:
			halt = r.addBlank(ctx, &it.Record)
		case it.Value == nil && r.tombstones.awaitsSample():
			halt = errSampleFirst
		case r.unpacker != nil && it.Value != nil:
			halt = r.addRows(ctx, it.Record, r.unpacker.Unpack)
		default:
			halt = r.add(ctx, &it.Record)
		}
		if r.held = halt != nil; r.held {
			return size, halt
		}
		r.keepKey(&it.Record)
		r.next = it.Offset + 1
		size += len(it.Key) + len(it.Value)
	}
	return size, nil
}

func (r *reader) keepKey(rec *record.Record) {
	if rec.Key != nil && r.recordKeys != nil {
		r.recordKeys.Add(rec.Offset, rec.Key)
	}
}

// plain reports whether a record's value is all that its one row needs. Such records bypass add.
func (r *reader) plain() bool {
	return !r.intake && !r.table && r.parts == nil && r.keys == nil && r.changes == nil && r.messages == nil && r.unpacker == nil
}

// add adds a record to the batch, or else to the errors. It returns an error that is not the record's fault.
func (r *reader) add(ctx context.Context, rec *record.Record) error {
	if err := r.decode(ctx, rec); err != nil {
		if (r.messages != nil || r.keys != nil) && codec.Halts(err) {
			return err
		}
		r.fail(rec, err)
		return nil
	}
	if r.changes == nil {
		r.describe(rec)
		return nil
	}
	for len(r.pos.Offset) < r.decoder.Rows() { // a change is up to two rows
		r.describe(rec)
	}
	return nil
}

// addBlank adds an empty message if its format makes a row of that. Otherwise it is no error: servers send such
// messages as heartbeats, and MQTT's clients to clear a retained one.
func (r *reader) addBlank(ctx context.Context, rec *record.Record) error {
	failed := len(r.out.Errors)
	halt := r.add(ctx, rec)
	r.out.Errors = r.out.Errors[:failed]
	return halt
}

// describe adds the record's position and metadata for its next row.
func (r *reader) describe(rec *record.Record) {
	if r.parts != nil {
		r.parts.add(rec)
	}
	if r.kept != nil {
		r.kept.add(rec, rec.Value == nil && !r.takesNull)
	}
	if r.table {
		if rec.Value != nil {
			r.tombstones.note(rec.Key, len(r.back))
		}
		r.back = append(r.back, rec.Value == nil)
		if r.keys != nil {
			r.keys.keep()
		}
	}
	if rec.HeaderCount > 0 {
		r.trace = appendTrace(r.trace[:0], rec, r.propagators)
		r.traces.Add(len(r.pos.Offset), r.trace)
	}
	r.pos.Offset = append(r.pos.Offset, rec.Offset)
	r.out.Timestamps = append(r.out.Timestamps, r.time(rec))
}

// addRows adds each row of an envelope as if it were the record's value.
func (r *reader) addRows(ctx context.Context, rec record.Record, unpack func([]byte) (iter.Seq[[]byte], error)) error {
	rows, err := unpack(rec.Value)
	if err != nil {
		r.fail(&rec, err)
		return nil
	}
	for rec.Value = range rows {
		if halt := r.add(ctx, &rec); halt != nil {
			return halt // at the first row, since all have the same key
		}
	}
	return nil
}

func (r *reader) fail(rec *record.Record, cause error) {
	r.out.Errors = append(r.out.Errors, connectors.DecodeError{
		Offset: rec.Offset, Raw: bytes.Clone(rec.Value), Key: bytes.Clone(rec.Key), Err: cause, Trace: appendTrace(nil, rec, r.propagators),
	})
}

// finishFetch ends the current fetch and sets the next offset.
func (r *reader) finishFetch(next int64) {
	r.records.Release()
	r.spent = append(r.spent, r.fetched)
	r.watermarks.unseen = nil
	r.next, r.fetched = next, nil
}

// time returns a record's timestamp. A CDC tombstone gets none: it only repeats a delete, and its
// write time would make all following changes look later than they are.
func (r *reader) time(rec *record.Record) int64 {
	if r.changes != nil && rec.Value == nil {
		return columnar.MinTime
	}
	return rec.Timestamp * 1000
}

// takesTombstones reports whether they become rows. For a table, planDecoding has checked that the decoder can do that.
func (r *reader) takesTombstones() bool {
	_, able := r.decoder.(codec.Nuller)
	return r.table || able && (r.takesNull || r.kept != nil)
}

func (r *reader) decode(ctx context.Context, rec *record.Record) error {
	if rec.Value == nil && !r.takesTombstones() {
		return diagnosis.ErrTombstone
	}
	if rec.Value == nil && r.undeletable != nil {
		return r.undeletable
	}
	if r.parts != nil {
		if err := r.parts.check(rec); err != nil {
			return err
		}
	}
	if r.messages != nil || r.keys != nil {
		if err := setMessage(&r.message, rec); err != nil {
			return err
		}
		if r.keys != nil {
			if err := r.keys.decode(ctx, &r.message); err != nil {
				return err
			}
		}
		if r.messages != nil && (rec.Value != nil || r.changes != nil) {
			return r.messages.DecodeMessage(ctx, &r.message)
		}
	}
	if r.changes != nil {
		return r.changes.DecodeRecord(rec.Key, rec.Value)
	}
	if rec.Value == nil && r.tombstones != nil {
		if err := r.tombstones.decode(rec.Key, r.watermarks.contents); err != nil {
			return err
		}
	}
	if rec.Value == nil {
		r.decoder.(codec.Nuller).DecodeNull() // see takesTombstones
		return nil
	}
	return r.decoder.Decode(rec.Value)
}

// result wraps what was decoded, and says where the reader is.
func (r *reader) result() *connectors.Read {
	out := &r.out
	if stillEmpty := r.taken() == 0 && out.Batch != nil && out.Batch.Rows == 0; !stillEmpty {
		out = r.decoded()
	}
	binary.BigEndian.PutUint64(r.posBuf[:], uint64(r.next))
	out.Next = r.posBuf[:]
	out.AsOf = r.ends.asOf(r.next)
	out.Loaded = r.begun && r.next >= r.backlog
	out.AtEnd = r.fetched == nil && r.cursor.AtEnd()
	return out
}

// decoded returns the rows and errors since the last reset.
func (r *reader) decoded() *connectors.Read {
	b := r.decoder.Flush()
	if r.keys != nil {
		b = r.keys.join(b)
	}
	b = r.tombstones.complete(b, r.back)
	b.Pos, b.Traces = &r.pos, r.traces.OrNil()
	if r.table && r.changes == nil {
		b.Back = r.back
	}
	if r.kept != nil && len(r.kept.Tombstones) > 0 {
		b = b.Select(r.kept.rows)
	}
	r.out.Batch = b
	r.out.Record = r.parts.result(r.pos.Offset, r.out.Timestamps)
	r.out.Warning = codec.Warning(r.decoder)
	return &r.out
}

// Committed implements connectors.Reader: the engine commits the offsets.
func (r *reader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (r *reader) Close() error {
	r.cursor.Close()
	return nil
}
