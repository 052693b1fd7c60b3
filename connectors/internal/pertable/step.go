package pertable

import (
	"context"
	"iter"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
)

// Step is all that one delivery does to one copy.
type Step struct {
	Copy
	// Next is the State afterwards. The target may set its Own.
	Next State
	// Begins is set if a snapshot begins. Only then can types and the key change.
	Begins bool
	// Clears is set if no earlier row counts, as when a snapshot begins. Those rows stay until a step is Complete.
	Clears bool
	// Removed, unless it is nil, has the rows from before the step that it deletes. It names columns of Next.Source.
	// IsRemoved tests the encoded key of one.
	Removed   reread.Span
	IsRemoved func(key []byte) bool

	part     *part
	delivery connectors.Delivery
	copies   *copies
}

// Complete reports whether the step leaves no snapshot unfinished.
func (s *Step) Complete() bool { return s.Next.Before == nil }

// ReserveDroppedName returns a free NAME__dropped, for a target that keeps the table which the step replaces.
func (s *Step) ReserveDroppedName() Name {
	name := s.copies.droppedName(s.Name)
	s.copies.add(&Copy{Name: name})
	return name
}

// CheckColumns finds those that a user has removed from the copy. A dropped one stays away, and any other takes a snapshot.
func (s *Step) CheckColumns(exists func(Column) bool) error {
	var columns []Column
	for _, c := range s.Next.Shape.Columns {
		switch {
		case c.ID > s.State.Shape.LastID, exists(c), s.Begins && !c.Dropped:
			columns = append(columns, c)
		case !c.Dropped:
			return ErrStale
		}
	}
	s.Next.Shape.Columns = columns
	return nil
}

// Rows returns the upserts and deletes in Next.Shape, as a Strict delivery. Its offsets are the outbox's, with gaps.
func (s *Step) Rows() connectors.Delivery {
	d := s.delivery
	d.From, d.To = s.part.first.Offset, s.part.to
	d.Strict, d.Continues = true, true
	d.Target = "" // it describes all copies
	d.Read = s.read
	return d
}

// Chunks divides Rows into deliveries of about maxBytes. None is empty.
func (s *Step) Chunks(maxBytes int) (chunks []connectors.Delivery) {
	d, bytes := s.Rows(), 0
	for i, record := range s.part.sizes {
		bytes += record.bytes
		if bytes >= maxBytes || i == len(s.part.sizes)-1 {
			d.To = record.offset + 1
			chunks = append(chunks, d)
			d.From, bytes = d.To, 0
		}
	}
	return chunks
}

// read yields one batch for the table's events in each record.
func (s *Step) read(ctx context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
	return func(yield func(connectors.OutboxBatch, error) bool) {
		var columns []dbcopy.Column
		for _, c := range s.Next.Shape.Columns {
			columns = append(columns, c.Def)
		}
		rows, offset := newBuilder(s.Next.Shape.Schema(), columns), from
		flush := func() bool {
			defer rows.reset()
			return len(rows.back) == 0 || yield(connectors.OutboxBatch{Batch: rows.batch(), Offset: offset}, nil)
		}
		for e, err := range s.part.changes(ctx, s.delivery, from, to) {
			if err == nil {
				e, err = s.part.undoRemoved(e)
			}
			if err != nil {
				yield(connectors.OutboxBatch{}, err)
				return
			}
			if e.At.Offset != offset && !flush() {
				return
			}
			offset = e.At.Offset
			rows.add(e)
		}
		flush()
	}
}

// Rejected returns the fault of a table with a row that the target cannot hold.
func Rejected(why error) error {
	return &connectors.SetupError{Problem: "the target cannot hold a row: " + why.Error(),
		Fix: "correct the row in the source, or add the column to exclude_columns; the sink tries again at growing intervals, and at each start"}
}

// MisfitError is what Target.Write returns for a value that a Fitted column holds only as text.
type MisfitError struct {
	Column Column
	Why    error
}

func (e *MisfitError) Error() string { return e.Why.Error() }
