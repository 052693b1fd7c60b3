package sqlsink

import (
	"context"

	"github.com/millrace/millrace/connectors"
)

// secondTry selects the rows of a delivery that are written again: those that were rejected, and the later
// changes of their keys, which they would otherwise undo.
type secondTry struct {
	rejected map[connectors.RowID]bool
	keys     map[string]bool // of the rejected rows so far; see Writer.Key
}

// writeRejected tries the rejected rows of a committed delivery again, since the table may have been corrected.
//
// A successor with another policy may have made dead letters of them, so a replaced worker must not. It confirms
// its ownership while it holds the marker's lock: any later successor finds the outcome in the marker.
func (s *sink) writeRejected(ctx context.Context, d connectors.Delivery, rejected []Rejection) ([]Rejection, error) {
	if err := s.confirm(ctx); err != nil {
		return nil, err
	}
	l, err := s.newLoader(ctx)
	if err != nil {
		return nil, err
	}
	l.only = &secondTry{map[connectors.RowID]bool{}, map[string]bool{}}
	for _, r := range rejected {
		l.only.rejected[r.RowID] = true
	}
	err = l.load(ctx, d.Read(ctx, rejected[0].Offset, d.To))
	return l.rejections(), err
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
