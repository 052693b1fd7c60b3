package rowbuffer

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// keyedRanks holds the rows of a Ranked that do not fit into memory. They are stored by key, so the
// store pages them. A window is a namespace in two families:
//
//	keys    key -> the number of its rows, and the rank key that a row must beat
//	rows    key, rank key -> the number of copies, and the row
//
// A rank key is the sort key followed by the tie key. Finding the worst row for each that enters would
// cost a seek. Instead a key may have twice as many rows as it needs, and is then trimmed.
//
// With ties, a rank key ends with the length of its sort key (4 bytes), and the one to beat is the least
// above all that begin with the worst sort key.
type keyedRanks struct {
	codec      *rowCodec
	limit      uint64
	ties       bool
	keys, rows *statestore.Tables

	entries        statekey.Builder
	chosen         []int32
	slots, members []statestore.Slot
	key, rank      []byte
}

func openKeyedRanks(state *store, limit Limit) (k *keyedRanks, err error) {
	k = &keyedRanks{limit: uint64(limit.Rows), ties: limit.Ties}
	if k.codec, err = openRowCodec(state); err != nil {
		return nil, err
	}
	if k.keys, err = state.family(keySpace, statestore.Layout{Words: 2, Blobs: 1}); err != nil {
		return nil, err
	}
	k.rows, err = state.family(rowSpace, copiesLayout)
	return k, err
}

// add offers rows of a block to a window; order holds the block's sort keys.
func (k *keyedRanks) add(label int64, b *Block, rows []int32, order *columnar.Keys) error {
	keys, entries := k.keys.At(label), k.rows.At(label)
	trim := k.trim
	if k.ties {
		trim = k.trimTied
	}
	for rows := range slices.Chunk(rows, batchRows) {
		if err := k.choose(keys, b, rows, order); err != nil {
			return err
		}
		if err := k.codec.putCopies(entries, &k.entries, b, k.chosen); err != nil {
			return err
		}
		slots := k.slots[:len(k.chosen)]
		if err := keys.Upsert((*statestore.Keys)(&b.Keys), k.chosen, slots); err != nil {
			return err
		}
		for _, slot := range slots {
			keys.Words()[slot]++
		}
		for _, slot := range slots {
			if keys.Words()[slot] <= 2*k.limit {
				continue
			}
			if err := trim(keys, slot, entries); err != nil {
				return err
			}
		}
	}
	return nil
}

// choose sets k.chosen to the rows that may be among the top of their keys, and k.entries to their keys in state.
func (k *keyedRanks) choose(keys *statestore.Table, b *Block, rows []int32, order *columnar.Keys) error {
	k.slots = slices.Grow(k.slots[:0], len(rows))[:len(rows)]
	if err := keys.Fetch((*statestore.Keys)(&b.Keys), rows, k.slots); err != nil {
		return err
	}
	k.entries.Reset()
	k.chosen = k.chosen[:0]
	for j, i := range rows {
		k.rank = k.codec.appendTieKey(append(k.rank[:0], order.Key(i)...), b, i)
		if slot := k.slots[j]; slot != 0 && keys.Blob(slot, 0) != nil && bytes.Compare(k.rank, keys.Blob(slot, 0)) >= 0 {
			continue
		}
		if k.ties {
			k.rank = binary.BigEndian.AppendUint32(k.rank, uint32(len(order.Key(i))))
		}
		k.entries.Add(b.Keys.Partition[i], b.Keys.Key(i), k.rank)
		k.chosen = append(k.chosen, i)
	}
	return nil
}

// trim removes a key's rows beyond the limit.
func (k *keyedRanks) trim(keys *statestore.Table, slot statestore.Slot, entries *statestore.Table) (err error) {
	k.key = keys.Key(k.key[:0], slot)
	span := statestore.Prefixed(keys.Partition(slot), k.key)
	if worst := keys.Blob(slot, 0); worst != nil { // only removed rows lie beyond, which are slow to pass
		span.To = statestore.After(slices.Concat(k.key, worst))
	}
	if k.members, err = entries.FetchRange(span, k.members[:0]); err != nil {
		return err
	}
	kept := uint64(0)
	for _, member := range k.members {
		if kept >= k.limit {
			if err := entries.Remove(member); err != nil {
				return err
			}
		} else if kept += entries.Words()[member]; kept >= k.limit {
			k.rank = entries.Key(k.rank[:0], member)
		}
	}
	keys.Words()[slot] = k.limit // further copies of the last row do no harm
	return keys.SetBlob(slot, 0, k.rank[len(k.key):])
}

// trimTied is trim with ties. Any number of rows can tie, so it reads only the first, and removes only
// some of those that they displace. The others have a rank beyond the limit, and leave with the window.
func (k *keyedRanks) trimTied(keys *statestore.Table, slot statestore.Slot, entries *statestore.Table) (err error) {
	k.key = keys.Key(k.key[:0], slot)
	span := statestore.Prefixed(keys.Partition(slot), k.key)
	if bar := keys.Blob(slot, 0); bar != nil {
		span.To = slices.Concat(k.key, bar)
	}
	span.Limit = int(k.limit)
	if k.members, err = entries.FetchRange(span, k.members[:0]); err != nil {
		return err
	}
	kept := uint64(0)
	for _, member := range k.members {
		if kept += entries.Words()[member]; kept >= k.limit {
			k.rank = entries.Key(k.rank[:0], member)
			break
		}
	}
	bar := statestore.AfterPrefix(k.tiedOrder(k.rank[len(k.key):])) // nil if no sort key is worse
	keys.Words()[slot] = k.limit
	if bar == nil || bytes.Equal(bar, keys.Blob(slot, 0)) {
		return nil
	}
	span.From, span.Limit = slices.Concat(k.key, bar), batchRows+2*int(k.limit)
	if k.members, err = entries.FetchRange(span, k.members[:0]); err != nil {
		return err
	}
	for _, member := range k.members {
		if err := entries.Remove(member); err != nil {
			return err
		}
	}
	return keys.SetBlob(slot, 0, bar)
}

// tiedOrder returns the sort key in a rank key, or nil if rows cannot tie.
func (k *keyedRanks) tiedOrder(rank []byte) []byte {
	if !k.ties {
		return nil
	}
	return rank[:binary.BigEndian.Uint32(rank[len(rank)-4:])]
}

func (k *keyedRanks) drop(label int64) {
	k.keys.Drop(label)
	k.rows.Drop(label)
}
