package aggregate

import (
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// removedAtOnce is how many state keys of an expired key are read from disk together.
const removedAtOnce = 4096

// forget removes groups and their elements from namespace 0.
func (f *windowTables) forget(keys *statekey.Builder) error {
	for i, partition := range keys.Partition {
		if err := f.remover.remove(partition, keys.Key(int32(i)), f.elements...); err != nil {
			return err
		}
	}
	return table.RemoveKeys(f.rows.At(0), keys)
}

// prefixRemover removes the state keys that belong to a group, and reuses its memory.
type prefixRemover struct {
	prefix statekey.Prefix
	slots  []statestore.Slot
}

// remove removes the state keys that begin with key from namespace 0 of each of the families.
func (r *prefixRemover) remove(partition int32, key []byte, families ...*statestore.Tables) (err error) {
	for _, family := range families {
		t, span := family.At(0), r.prefix.Of(partition, key, removedAtOnce)
		for more := true; more; {
			if r.slots, err = t.FetchRange(span, r.slots[:0]); err != nil {
				return err
			}
			if more = len(r.slots) == span.Limit; more {
				span.From = t.Key(nil, r.slots[span.Limit-1])
			}
			if err := removeAll(t, r.slots); err != nil {
				return err
			}
		}
	}
	return nil
}
