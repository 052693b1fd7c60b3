package statekey

import (
	"encoding/binary"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// SearchListed searches a table through an index that may list its keys too early. A key of the index is a time, as
// a columnar.OrderedInt64, followed by a key of the table. That key is due at least delay later, and add notes when.
func SearchListed(s *forecast.Search, index, table *statestore.Table, delay int64, add func(statestore.Slot)) error {
	var c statestore.Cursor
	var keys Builder
	var item []byte
	fetched := 0
	for c.Open(index, statestore.Span{Partition: statestore.AllPartitions}); c.Next(); fetched += len(c.Slots) {
		item = c.Page.Key(item[:0], c.Slots[0])
		first := min(columnar.FromOrderedInt64(binary.BigEndian.Uint64(item)), columnar.MaxTime-delay) + delay
		if !s.Wants(first) {
			break
		}
		if table.Partial() && fetched >= forecast.MaxFetched {
			s.AddFrom(first)
			break
		}
		keys.Reset()
		for _, slot := range c.Slots {
			item = c.Page.Key(item[:0], slot)
			keys.Add(c.Page.Partition(slot), item[8:], nil)
		}
		all, rows, slots := keys.Args()
		if err := table.Fetch(all, rows, slots); err != nil {
			return err
		}
		for _, slot := range slots {
			if slot != 0 {
				add(slot)
			}
		}
	}
	return c.Err()
}
