package sqlsink

import (
	"context"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
)

// secondTry selects the rows of a delivery that are written again: those that were rejected, and the later
// changes of their keys, which they would otherwise undo.
type secondTry struct {
	rejected map[connectors.RowID]bool
	keys     map[string]bool // of the rejected rows so far; see Writer.Key
}

// firstUnwritten returns the offset from which the table needs a delivery that ends after the marker. If that was
// extended, its first part may have been committed without some rows. Upserts can be repeated from there.
func (s *sink) firstUnwritten(d connectors.Delivery, m Marker) int64 {
	if len(m.Rejected) == 0 || !s.Upserts() {
		return m.Delivered
	}
	return max(m.Rejected[0].Offset, d.From)
}

// finish writes a delivery from an offset on, and returns the rejected rows. One that a later change has replaced
// does not stop the run.
func (s *sink) finish(ctx context.Context, l *loader, d connectors.Delivery, from int64) ([]Rejection, error) {
	err := l.load(ctx, d.Read(ctx, from, d.To))
	rejected, key := l.rejections(), s.Rows.ComparableKey()
	if err != nil || !d.Strict || key == nil {
		return rejected, err
	}
	var rows []connectors.RowID
	for _, r := range rejected {
		rows = append(rows, r.RowID)
	}
	s.progress()
	replaced, err := flat.Replaced(ctx, d, key, rows)
	return slices.DeleteFunc(rejected, func(r Rejection) bool { return replaced[r.RowID] }), err
}

// writeRejected tries the rejected rows of a committed delivery again, since the table may have been corrected. The
// delivery was committed by a run that such rows did not stop.
//
// A successor with another policy may have made dead letters of them, so a replaced worker must not. It confirms
// its ownership while it holds the marker's lock: any later successor finds the outcome in the marker.
func (s *sink) writeRejected(ctx context.Context, d connectors.Delivery, rejected []Rejection) ([]Rejection, error) {
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	l, err := s.newLoader(ctx, d)
	if err != nil {
		return nil, err
	}
	l.only = &secondTry{map[connectors.RowID]bool{}, map[string]bool{}}
	for _, r := range rejected {
		l.only.rejected[r.RowID] = true
	}
	return s.finish(ctx, l, d, rejected[0].Offset)
}

// takes is called for each row in order, with its line if it has one.
func (t *secondTry) takes(id connectors.RowID, line []byte, l *loader) bool {
	if !l.upserts || len(line) == 0 {
		return t.rejected[id]
	}
	key := l.writer.Key(line)
	if t.rejected[id] {
		t.keys[key] = true
	}
	return t.keys[key]
}
