package flat

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// ComparableKey returns the indexes of the key's columns, or nil if there are none that Replaced can compare.
func (t *Table) ComparableKey() (key []int) {
	for i, c := range t.Columns {
		if c.Key && c.Type.Kind == columnar.List {
			return nil
		}
		if c.Key {
			key = append(key, i)
		}
	}
	return key
}

// Replaced returns those of some rows of a delivery whose key changes again later in it. A target that upserts does not
// need them. The rows must be in their order. It reads the outbox again, so that only a rejected row has a cost.
func Replaced(ctx context.Context, d connectors.Delivery, key []int, rows []connectors.RowID) (map[connectors.RowID]bool, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	var encoder columnar.KeyEncoder
	var keys columnar.Keys
	replaced, last := map[connectors.RowID]bool{}, map[string]connectors.RowID{}
	for b, err := range d.Read(ctx, rows[0].Offset, d.To) {
		if err != nil {
			return nil, err
		}
		encoder.Encode(b.Batch, key, 1, &keys)
		for row := range b.Selected() {
			if earlier, ok := last[string(keys.Key(row))]; ok {
				replaced[earlier] = true
			}
			if id := (connectors.RowID{Offset: b.Offset, Row: row}); len(rows) > 0 && rows[0] == id {
				last[string(keys.Key(row))], rows = id, rows[1:]
			}
		}
	}
	return replaced, nil
}
