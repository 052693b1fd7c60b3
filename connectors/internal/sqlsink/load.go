package sqlsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/millrace/millrace/connectors"
)

const (
	// chunkBytes is the text of one Write. It bounds the sink's memory, and what a rejected row makes it send again.
	chunkBytes = 4 << 20
	// fanOut is the number of parts into which rejected rows are split. Halving would send each row
	// twice as often, and need twice the statements if all are bad.
	fanOut = 8
	// maxErrorText is the number of characters kept of a rejection, which may quote a value.
	maxErrorText = 500
)

// chunk is the lines of some rows.
type chunk struct {
	text []byte
	rows []Row
}

func (c *chunk) reset() { c.text, c.rows = c.text[:0], c.rows[:0] }

// loader writes rows within one transaction.
type loader struct {
	*chunk
	writer   Writer
	upserts  bool
	strict   bool       // see connectors.Delivery
	progress func()     // postpones the timeout
	only     *secondTry // nil: all rows are written
	held     conflicts
	rejected []Rejection
}

func (s *sink) newLoader(ctx context.Context, d connectors.Delivery) (*loader, error) {
	w, err := s.session.NewWriter(ctx)
	s.buffer.reset()
	return &loader{chunk: &s.buffer, writer: w, upserts: s.Upserts(), strict: d.Strict, progress: s.progress, held: conflicts{}}, err
}

func (l *loader) load(ctx context.Context, batches iter.Seq2[connectors.OutboxBatch, error]) error {
	for b, err := range batches {
		if err != nil {
			return err
		}
		if err := l.writer.Bind(ctx, b.Batch); err != nil {
			return err
		}
		for i := range b.Rows {
			r := Row{id: connectors.RowID{Offset: b.Offset, Row: int32(i)}, Deleted: b.Back != nil && b.Back[i]}
			l.add(r)
			if len(l.text) >= chunkBytes {
				if err := l.flush(ctx); err != nil {
					return err
				}
			}
		}
	}
	if err := l.flush(ctx); err != nil {
		return err
	}
	return l.resolve(ctx)
}

// add adds a row of the writer's batch to the chunk, or to the rejections.
func (l *loader) add(r Row) {
	r.Begin = len(l.text)
	text, err := l.writer.Encode(l.text, int(r.id.Row), r.Deleted)
	r.End = len(text)
	switch {
	case l.only != nil && !l.only.takes(r.id, text[r.Begin:], l):
	case err == nil:
		l.text, l.rows = text, append(l.rows, r)
	case r.Deleted && (l.strict || errors.Is(err, ErrNullKey)): // the table cannot have a row with that key
	default:
		l.rejected = append(l.rejected, newRejection(r.id, err.Error()))
	}
}

func (l *loader) flush(ctx context.Context) error {
	defer l.reset()
	if len(l.rows) == 0 {
		return nil
	}
	return l.apply(ctx, l.writer, l.rows, func(rows []Row, fault *RowFault) {
		switch {
		case fault == nil:
			l.supersede(rows)
		case l.strict && fault.Unfit && rows[0].Deleted: // as in add
		case l.upserts && fault.Conflict:
			l.hold(rows[0], newRejection(rows[0].id, fault.Text))
		default:
			l.rejected = append(l.rejected, newRejection(rows[0].id, fault.Text))
		}
	})
}

// apply writes rows. If the server rejects one, it finds it by applying them in parts, in order.
// It calls done for each part that was written, and with a fault for each row that was not.
func (l *loader) apply(ctx context.Context, w Writer, rows []Row, done func([]Row, *RowFault)) error {
	l.progress()
	fault, err := w.Write(ctx, l.text, rows)
	if err != nil {
		return err
	}
	if fault == nil || len(rows) == 1 {
		done(rows, fault)
		return nil
	}
	for part := range slices.Chunk(rows, (len(rows)+fanOut-1)/fanOut) {
		if err := l.apply(ctx, w, part, done); err != nil {
			return err
		}
	}
	return nil
}

func newRejection(id connectors.RowID, why string) Rejection {
	return Rejection{id, fmt.Sprintf("%.*s", maxErrorText, why)}
}

// rejections returns the rejected rows in their order.
func (l *loader) rejections() []Rejection {
	slices.SortFunc(l.rejected, func(a, b Rejection) int { return compareIDs(a.RowID, b.RowID) })
	return l.rejected
}

func compareIDs(a, b connectors.RowID) int {
	return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Row, b.Row))
}
