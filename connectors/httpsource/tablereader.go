package httpsource

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// batchRows is the maximum number of rows per Read.
const batchRows = 4096

// tableReader decodes the polls of a table.
type tableReader struct {
	decoder  codec.Decoder
	withTime bool   // `record` reads the time of the poll
	next     []byte // the position; nil until a reading is complete
	seen     []byte // the position of the last poll, complete or not
	polled   bool   // a poll has arrived

	polls   chan *poll // nil in a replay
	health  tableHealth
	stop    context.CancelFunc
	stopped chan struct{}
	cause   error // read after stopped is closed

	// The reading in progress:
	poll    *poll // nil between readings
	row     int
	decoded int
	head    []byte

	pos columnar.Positions
	out connectors.Read
}

// tableHealth shows an outage while polls fail, or while the last one has not replaced the table.
type tableHealth struct {
	connectors.Health

	mu            sync.Mutex
	failed, unfit error
}

// Outage implements connectors.Health.
func (h *tableHealth) Outage(err error) { h.set(&h.failed, err) }

func (h *tableHealth) set(cause *error, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*cause = err
	h.Health.Outage(cmp.Or(h.failed, h.unfit))
}

func (h *tableHealth) failing() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failed != nil
}

func (t *tableSource) newReader(ctx context.Context, pos []byte) (*tableReader, error) {
	d, err := t.body.decoder(t.want)
	if err == nil {
		err = codec.Open(ctx, d, t.env.Codec(""))
	}
	pos = bytes.Clone(pos)
	return &tableReader{decoder: d, withTime: len(t.env.Record()) > 0, next: pos, seen: pos, pos: columnar.Positions{Source: t.env.Node, Split: tableSplit}}, err
}

// start runs a loop of polls until Close.
func (r *tableReader) start(loop func(ctx context.Context, take func(*poll) error) error) {
	ctx, cancel := context.WithCancel(context.Background())
	r.polls = make(chan *poll)
	r.stop = cancel
	r.stopped = make(chan struct{})
	go func() {
		defer close(r.stopped)
		r.cause = loop(ctx, func(got *poll) error {
			select {
			case r.polls <- got:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
}

// Read implements connectors.Reader.
func (r *tableReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.poll == nil {
		if err := r.await(ctx); err != nil {
			return nil, err
		}
	}
	r.out = connectors.Read{Errors: r.out.Errors[:0]}
	switch {
	case r.poll == nil: // streams wait for the first poll, unless it fails and an earlier table can serve
		r.out.AtEnd = r.next != nil && (r.polled || r.health.failing())
	case r.row < len(r.poll.rows):
		r.decode()
	default:
		r.finish()
	}
	r.out.Next = r.next
	return &r.out, nil
}

// finish ends a reading, and completes it unless all its rows have failed.
func (r *tableReader) finish() {
	var unfit error
	replay := r.polls == nil
	if r.row > 0 && r.decoded == 0 {
		unfit = fmt.Errorf("the table stays as it is, since none of a poll's %d rows fits the schema", r.row)
	} else {
		r.next = r.seen
		r.out.Complete = r.pos.Reading
		r.out.KeepsMissing = r.decoded < r.row || r.poll.incomplete
		if r.poll.incomplete {
			r.out.Warning = "the pages have fewer different rows than the server's total, so the table loses no key until a poll has them all"
		}
		r.out.AtEnd = true
	}
	r.poll = nil
	if !replay {
		r.health.set(&r.health.unfit, unfit)
	} else if unfit != nil {
		r.out.Warning = unfit.Error()
	}
}

// await waits briefly for a poll.
func (r *tableReader) await(ctx context.Context) error {
	if r.polls == nil {
		return io.EOF
	}
	select {
	case got := <-r.polls:
		r.begin(got)
	case <-time.After(connectors.Linger):
	case <-r.stopped:
		return r.cause
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// begin starts a reading if the rows have changed.
func (r *tableReader) begin(got *poll) {
	r.polled = true
	if got.unchanged {
		return
	}
	if at := got.position(); !bytes.Equal(at, r.seen) {
		r.poll = got
		r.seen = at
		r.row = 0
		r.decoded = 0
		r.pos.Reading++
	}
}

// decode fills the result with the next rows. A row's offset is its index in the poll.
func (r *tableReader) decode() {
	r.pos.Offset = r.pos.Offset[:0]
	for end := min(r.row+batchRows, len(r.poll.rows)); r.row < end; r.row++ {
		row := r.poll.rows[r.row]
		r.out.Bytes += len(row.Value)
		if err := r.decodeRow(row); err != nil {
			r.out.Errors = append(r.out.Errors, connectors.DecodeError{Offset: int64(r.row), Raw: row.Value, Err: err})
		} else {
			r.pos.Offset = append(r.pos.Offset, int64(r.row))
		}
	}
	r.decoded += len(r.pos.Offset)
	r.out.Batch, r.out.Warning = r.decoder.Flush(), codec.Warning(r.decoder)
	r.out.Batch.Pos = &r.pos
	if r.withTime {
		times := slices.Repeat([]int64{r.poll.at.UnixMicro()}, len(r.pos.Offset))
		r.out.Record = []arrow.Array{columnar.Integers(columnar.Type{Kind: columnar.Timestamp}, times)}
	}
}

func (r *tableReader) decodeRow(row connectors.IntakeRecord) error {
	if !bytes.Equal(row.Head, r.head) {
		if _, _, err := codec.FramerOf(r.decoder).Head(row.Head, true); err != nil {
			return err
		}
		r.head = bytes.Clone(row.Head)
	}
	return r.decoder.Decode(row.Value)
}

// Original implements connector.OriginalReader.
func (r *tableReader) Original(row int) []byte { return r.poll.rows[r.pos.Offset[row]].Value }

// Committed implements connectors.Reader.
func (r *tableReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (r *tableReader) Close() error {
	if r.stop != nil {
		r.stop()
		<-r.stopped
	}
	return nil
}

var _ connector.OriginalReader = (*tableReader)(nil)
