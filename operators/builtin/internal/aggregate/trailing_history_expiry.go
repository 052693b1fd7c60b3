package aggregate

import (
	"math"

	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Keys implements table.ExpirableState. `expire` applies here only to `last_rows`, and all rows are then stored by key.
func (h *trailHistory) Keys() *statestore.Table { return h.keyed.heads.At(0) }

// Forget implements table.ExpirableState.
func (h *trailHistory) Forget(keys *statekey.Builder) error {
	heads := h.Keys()
	all, rows, slots := keys.Args()
	if err := heads.Fetch(all, rows, slots); err != nil {
		return err
	}
	for i, head := range slots {
		partition, key := keys.Partition[i], keys.Key(int32(i))
		if err := h.trail.forget(partition, key); err != nil {
			return err
		}
		if head == 0 || heads.Words()[head+headChunks] == 0 {
			continue
		}
		if err := h.remover.remove(partition, key, h.keyed.chunks); err != nil {
			return err
		}
	}
	return table.RemoveKeys(heads, keys)
}

// forget removes a key and its rows, if the trail has it.
func (t *trail) forget(partition int32, key []byte) error {
	slot, found := t.keys.Find(partition, key)
	if !found {
		return nil
	}
	if err := t.expire(slot, math.MaxInt64); err != nil {
		return err
	}
	return t.keys.Remove(slot)
}
