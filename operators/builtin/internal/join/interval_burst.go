package join

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
)

// An interval join stores and matches many rows at once, so it cannot stop after any single row when its burst is full.
// It splits a batch into pieces instead. The pieces begin small in each epoch, and grow as long as they produce few
// extra results. Once the burst is full, rows wait in a backlog, and the watermark does not advance until the backlog
// is empty.

const (
	backlogSpace = 2 // the state space of the left backlog; the right backlog uses the next

	firstPiece  = 16 // rows
	pieceGrowth = 4
	// pieceBurstBytes is the most that a piece may add to the burst. If it adds more, the next piece is smaller.
	pieceBurstBytes = 256 << 10
)

func (j *intervalJoin) Process(input int, b *columnar.Batch, out operators.Output) error {
	s := &j.sides[input]
	b = s.pruner.Prune(b)
	n, err := j.addPieces(input, b, out)
	if err != nil || n == b.Len() {
		return err
	}
	return s.backlog.Add(rowsFrom(b, n))
}

// addPieces adds pruned rows, a piece at a time, until the burst is full. It returns how many rows it has added.
func (j *intervalJoin) addPieces(input int, b *columnar.Batch, out operators.Output) (n int, err error) {
	s := &j.sides[input]
	for n < b.Len() && !j.burst.full() && err == nil {
		piece, before := b, j.burst.bytes
		if n > 0 || s.piece < b.Len() {
			j.sel = slices.AppendSeq(j.sel[:0], b.Selected())
			piece = b.Select(j.sel[n:min(n+s.piece, len(j.sel))])
		}
		j.uncounted = piece.Len()
		n, err = n+piece.Len(), j.add(input, piece, out)
		if j.burst.bytes-before > pieceBurstBytes {
			s.piece = max(1, piece.Len()/pieceGrowth)
		} else {
			s.piece = max(s.piece, piece.Len()*pieceGrowth)
		}
	}
	return n, err
}

// addToBurst adds the size of some pairs to the burst. One pair for each row of the piece does not count. The size of
// the first pair is taken as the size of every pair.
func (j *intervalJoin) addToBurst(panes [2]*rowbuffer.Pane, rows [2][]int32) {
	more := len(rows[0]) - j.uncounted
	j.uncounted = max(0, -more)
	if more > 0 {
		j.burst.bytes += more * (paneBytes(panes[0], rows[0][:1]) + paneBytes(panes[1], rows[1][:1]) + resultOverhead)
	}
}

// drainBacklog joins the rows in the backlogs. It returns operators.ErrUnfinished if the burst fills first.
func (j *intervalJoin) drainBacklog(out operators.Output) error {
	for input := range j.sides {
		if err := j.sides[input].backlog.DrainWhile(func(b *columnar.Batch) (int, error) { return j.addPieces(input, b, out) }); err != nil {
			return err
		}
	}
	return nil
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (j *intervalJoin) EmitsAtBarrier() bool { return j.burst.full() }

// FlushEpoch implements operators.EpochFlusher.
func (j *intervalJoin) FlushEpoch(out operators.Output) error {
	left := j.drainBacklog(out)
	if left != nil && !errors.Is(left, operators.ErrUnfinished) {
		return left
	}
	j.burst.bytes = 0
	for i := range j.sides {
		s := &j.sides[i]
		s.piece = min(s.piece, firstPiece)
		if err := cmp.Or(s.rows.Flush(), s.backlog.Flush()); err != nil {
			return err
		}
	}
	return left
}
