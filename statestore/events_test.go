package statestore

import (
	"encoding/binary"
	"encoding/hex"
	"testing"

	"github.com/zeebo/xxh3"
)

// eventIDs treats a task as dedup does: its keys are as long and as random as UUIDs, and each has one word.
type eventIDs struct {
	t     testing.TB
	task  *Task
	keys  Keys
	sel   []int32
	slots []Slot
}

func (e *eventIDs) family() *Tables {
	e.t.Helper()
	ts, err := e.task.View("once").Paged(1, Layout{Words: 1})
	must(e.t, err)
	return ts
}

// batch makes the keys of n events from a number on.
func (e *eventIDs) batch(from, n int) {
	k := &e.keys
	*k = Keys{Off: append(k.Off[:0], 0), Data: k.Data[:0], Hash: k.Hash[:0], Partition: k.Partition[:0]}
	e.sel, e.slots = e.sel[:0], e.slots[:0]
	for i := range n {
		var number [8]byte
		binary.BigEndian.PutUint64(number[:], uint64(from+i))
		id := xxh3.Hash128(number[:]).Bytes()
		k.Data = append(hex.AppendEncode(append(k.Data, 1), id[:]), "----\x00\x01"...)
		hash := xxh3.Hash(k.Data[k.Off[i]:])
		k.Off, k.Hash = append(k.Off, int32(len(k.Data))), append(k.Hash, hash)
		k.Partition = append(k.Partition, e.task.partitions[hash>>32*uint64(len(e.task.partitions))>>32])
		e.sel, e.slots = append(e.sel, int32(i)), append(e.slots, 0)
	}
}

// add writes the keys of n events to a namespace, in the open epoch.
func (e *eventIDs) add(ns int64, from, n int) {
	e.batch(from, n)
	table := e.family().At(ns)
	must(e.t, table.Upsert(&e.keys, e.sel, e.slots))
	for i, slot := range e.slots {
		table.Words()[slot] = uint64(from+i) + 1
	}
}

// check fetches the keys of n events, of which only the ones below stored must exist.
func (e *eventIDs) check(ns int64, from, n, stored int) {
	e.t.Helper()
	e.batch(from, n)
	table := e.family().At(ns)
	must(e.t, table.Fetch(&e.keys, e.sel, e.slots))
	for i, slot := range e.slots {
		if (slot != 0) != (from+i < stored) || slot != 0 && table.Words()[slot] != uint64(from+i)+1 {
			e.t.Fatalf("event %d of %d stored ones has the slot %d", from+i, stored, slot)
		}
	}
}

// positions returns positions for a checkpoint that no test restores from.
func (e *eventIDs) positions() map[int32]Position {
	at := map[int32]Position{}
	for _, p := range e.task.partitions {
		at[p] = Position{}
	}
	return at
}

// moveToDisk commits, and evicts a namespace as a restart would: the table has no filter.
func (e *eventIDs) moveToDisk(ns int64) {
	e.task.Commit()
	table := e.family().At(ns)
	must(e.t, e.task.evict([]*Table{table}, 0))
	table.dropFilter()
}
