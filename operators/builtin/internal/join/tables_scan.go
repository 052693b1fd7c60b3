package join

import (
	"bytes"
	"cmp"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/statestore"
)

// ScanTable implements operators.TableScanner.
func (j *tablesJoin) ScanTable(out operators.Output) error {
	return j.scan(table.AllKeys, table.AllKeys, out)
}

// scan joins a span of each side. The spans must cover the same `on` values, and have no Limit. Both sides are stored
// in the order of those values, so scan merges them and keeps neither side in memory.
func (j *tablesJoin) scan(ofMany, ofSingle statestore.Span, out operators.Output) error {
	j.out.Trace = nil
	j.begin(true)
	if j.bothMany {
		return j.scanBoth(ofMany, out)
	}
	var many, single sideReader
	many.open(j.tables[j.many].At(0), ofMany)
	single.open(j.tables[1-j.many].At(0), ofSingle)
	for matched := false; many.row != nil || single.row != nil && j.full; {
		if err := cmp.Or(many.Err(), single.Err()); err != nil {
			return err
		}
		var err error
		switch order := bytes.Compare(many.on, single.on); {
		case many.row != nil && single.row != nil && order == 0:
			err, matched = j.emit(nil, many.row, rowUpdate{is: single.row}, out), true
			many.next()
		case single.row == nil || many.row != nil && order < 0:
			err = j.emit(nil, many.row, rowUpdate{}, out)
			many.next()
		case !matched:
			err = j.emit(nil, nil, rowUpdate{is: single.row}, out)
			single.next()
		default:
			matched = false
			single.next()
		}
		if err != nil {
			return err
		}
	}
	if err := cmp.Or(many.Err(), single.Err()); err != nil {
		return err
	}
	return j.flush(out)
}

// ScanTable implements operators.TableScanner.
func (j *existenceJoin) ScanTable(out operators.Output) error { return j.scan(table.AllKeys, out) }

// scan emits the results of a span of the left table.
func (j *existenceJoin) scan(span statestore.Span, out operators.Output) error {
	j.out.Trace = nil
	return table.EachPage(j.left.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			if err := j.emit(nil, j.kept(page, s, true), out); err != nil {
				return err
			}
		}
		return j.out.Flush(out)
	})
}

// sideReader reads the stored rows of one side in order.
type sideReader struct {
	statestore.Cursor
	on, row []byte            // of the current row; row is nil after the last, or after an error
	rest    []statestore.Slot // the rest of the page
}

func (r *sideReader) open(t *statestore.Table, span statestore.Span) {
	r.Open(t, span)
	r.next()
}

func (r *sideReader) next() {
	for r.row = nil; len(r.rest) == 0; r.rest = r.Slots {
		if !r.Next() {
			return
		}
	}
	s := r.rest[0]
	r.on = r.Page.Key(r.on[:0], s)[:r.Page.Words()[s]]
	r.row = r.Page.Blob(s, 0)
	r.rest = r.rest[1:]
}
