package outbox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// rejections collects the rows that the target rejects during one attempt at a delivery. Only the first cause of a row
// is kept.
type rejections struct {
	mu     sync.Mutex
	causes map[int64]map[int32]error // by offset and row
}

// rejectedRows is a copy of the rejected rows of one record.
type rejectedRows struct {
	rows   *columnar.Batch
	causes []error
}

func (r *rejections) add(id connectors.RowID, cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.causes == nil {
		r.causes = map[int64]map[int32]error{}
	}
	if r.causes[id.Offset] == nil {
		r.causes[id.Offset] = map[int32]error{}
	}
	if r.causes[id.Offset][id.Row] == nil {
		r.causes[id.Offset][id.Row] = cause
	}
}

// rows reads the rejected rows from the outbox again, with the columns of schema. Rows before the delivery's range are
// left out: a sink may resend them to a target that has lost them, and they must not fail a second time.
func (r *rejections) rows(ctx context.Context, d connectors.Delivery, schema *columnar.Schema) (all []rejectedRows, err error) {
	maps.DeleteFunc(r.causes, func(offset int64, _ map[int32]error) bool { return offset < d.From })
	if len(r.causes) == 0 {
		return nil, nil
	}
	offsets := slices.Sorted(maps.Keys(r.causes))
	for b, err := range d.Read(ctx, offsets[0], min(offsets[len(offsets)-1]+1, d.To)) {
		if err != nil {
			return nil, err
		}
		causes := r.causes[b.Offset]
		rows := slices.Sorted(maps.Keys(causes))
		if len(rows) == 0 || rows[0] < 0 || int(rows[len(rows)-1]) >= b.Rows {
			continue
		}
		copied := rejectedRows{rows: &columnar.Batch{Schema: schema, Rows: len(rows)}}
		for i, c := range newBuffers(schema) {
			c.Gather(b.Cols[i], rows)
			copied.rows.Cols = append(copied.rows.Cols, c.Array())
		}
		for _, row := range rows {
			copied.causes = append(copied.causes, causes[row])
		}
		all = append(all, copied)
	}
	if len(all) < len(offsets) {
		return nil, fmt.Errorf("the connector rejects rows that delivery %s does not have", d.ID())
	}
	return all, nil
}
