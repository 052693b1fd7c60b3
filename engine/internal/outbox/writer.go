package outbox

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// writer adds the rows of one chain to an outbox, in the open epoch.
type writer struct {
	box      *box
	extender connectors.Extender // nil if there are no extra columns
	key      []int               // the columns that choose a partition
	turn     int                 // the partition of the next batch without a key

	// The fields below describe the current batch.
	selected []int32            // the rows that are written
	cols     []*columnar.Buffer // the values of those rows
	back     []bool
	rows     [][]int32 // by partition, indexes into cols

	encoder columnar.KeyEncoder
	keys    columnar.Keys
	value   []byte
}

func newWriter(b *box) (*writer, error) {
	w := &writer{box: b, cols: newBuffers(b.schema), rows: make([][]int32, len(b.partitions))}
	for _, k := range b.node.Key {
		if i := b.schema.Index(k.Text); b.schema.Columns[i].Type.Kind != columnar.List { // lists are left out, and rows with equal keys still share a partition
			w.key = append(w.key, i)
		}
	}
	var err error
	if len(b.plan.Extra) > 0 {
		w.extender, err = b.plan.NewExtender()
	}
	return w, err
}

// Write implements connectors.LogSink.
func (w *writer) Write(b *columnar.Batch, out connectors.LogWriter, rowError func(row int32, err error)) error {
	w.selected = slices.AppendSeq(w.selected[:0], b.Selected())
	extra, err := w.extend(b, rowError)
	if err != nil || len(w.selected) == 0 {
		return err
	}
	w.gather(b, extra)
	w.route(b)
	most := recordRows
	if limit := w.box.plan.MaxRows; limit > 0 {
		most = int(min(limit, recordRows))
	}
	if w.box.paced {
		most = min(most, pacedRecordRows)
	}
	for i, rows := range w.rows {
		for some := range slices.Chunk(rows, most) {
			if err := w.append(w.box.partitions[i], some, out, rowError); err != nil {
				return err
			}
		}
	}
	return nil
}

// extend computes the extra columns, and deselects the rows for which that fails.
func (w *writer) extend(b *columnar.Batch, rowError func(int32, error)) ([]arrow.Array, error) {
	if w.extender == nil {
		return nil, nil
	}
	failed := map[int32]bool{}
	extra, err := w.extender.Extend(b, func(row int32, err error) {
		if !failed[row] {
			failed[row] = true
			rowError(row, err)
		}
	})
	if len(failed) > 0 {
		w.selected = slices.DeleteFunc(w.selected, func(row int32) bool { return failed[row] })
	}
	return extra, err
}

// gather copies the selected rows.
func (w *writer) gather(b *columnar.Batch, extra []arrow.Array) {
	sel := w.selected
	if len(sel) == b.Rows {
		sel = nil
	}
	for i, c := range w.cols {
		c.Reset(c.Type)
		if i < len(b.Cols) {
			c.Gather(b.Cols[i], sel)
		} else {
			c.Gather(extra[i-len(b.Cols)], sel)
		}
	}
	w.back = w.back[:0]
	if b.Back != nil {
		for _, row := range w.selected {
			w.back = append(w.back, b.Back[row])
		}
	}
}

// route assigns the selected rows to partitions.
func (w *writer) route(b *columnar.Batch) {
	for i := range w.rows {
		w.rows[i] = w.rows[i][:0]
	}
	keyed := len(w.key) > 0 && len(w.rows) > 1
	if keyed {
		w.encoder.Encode(b, w.key, int32(len(w.rows)), &w.keys)
	} else if len(w.box.node.Key) == 0 && w.box.node.Table == nil { // a table without a key has one row
		w.turn = (w.turn + 1) % len(w.rows)
	}
	for i, row := range w.selected {
		to := w.turn
		if keyed {
			to = int(w.keys.Partition[row])
		}
		w.rows[to] = append(w.rows[to], int32(i))
	}
}

// append writes rows as one record, or as several if that is too large.
func (w *writer) append(p *partition, rows []int32, out connectors.LogWriter, rowError func(int32, error)) error {
	var back []bool
	if len(w.back) > 0 {
		back = w.back
	}
	w.value = appendRecord(w.value[:0], w.cols, back, rows)
	if len(rows) == 1 || len(w.value) <= recordBytes {
		switch err := out.Append(p.id.Topic, p.id.Partition, time.Now().UnixMilli(), nil, w.value); {
		case err == nil:
			p.writtenRows.Add(int64(len(rows)))
			p.writtenBytes.Add(int64(len(w.value)))
			return nil
		case !errors.Is(err, connectors.ErrRecordRefused) || !errors.Is(err, client.ErrRecordTooLarge):
			return err // for example, the topic is compacted, for which no row is to blame
		case len(rows) == 1:
			rowError(w.selected[rows[0]], fmt.Errorf("the row does not fit the sink's outbox: %w", err))
			return nil
		}
	}
	parts := max(len(w.value)/recordBytes+1, 2)
	for some := range slices.Chunk(rows, (len(rows)+parts-1)/parts) {
		if err := w.append(p, some, out, rowError); err != nil {
			return err
		}
	}
	return nil
}

// Close implements connectors.LogSink.
func (*writer) Close() error { return nil }
