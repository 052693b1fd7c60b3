package join

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

const (
	// blockListSpace is a state space that no incremental join uses. Its namespaces are the inputs.
	blockListSpace = 16
	// blockRows is the number of pending rows at which a block is stored without waiting for the end of the epoch.
	blockRows = verb.ResultBatch / 2
)

// blockList holds the rows of one input of a boundedJoin in state, as numbered blocks of columns. A bounded join's
// state is temporary and never moves to another task, so all blocks are in the task's first state partition.
type blockList struct {
	blockCounts
	view      *statestore.View
	tables    *statestore.Tables
	input     int64
	partition int32
	pending   *columnRows // the rows that are not in a block yet

	keys   statekey.Builder
	cursor statestore.Cursor
	all    sequence
	block  []byte
}

// blockCounts is what a blockList stores about itself.
type blockCounts struct {
	First, End  int64 // the list has blocks First to End-1; a handOver has removed the earlier blocks
	Rows, Bytes int64 // the number and the decoded size of all rows that were ever added
}

var blockCountsKey = []byte("blocks")

func (l *blockList) open(v *statestore.View, input int, side *boundedSide) (err error) {
	*l = blockList{view: v, input: int64(input), partition: v.Partitions()[0], pending: newColumnRows(side, 0)}
	if l.tables, err = v.Paged(blockListSpace, statestore.Layout{Words: 1, Blobs: 1}); err != nil {
		return err
	}
	counts, err := v.Get(l.partition, l.input, blockCountsKey)
	if counts != nil {
		_, err = binary.Decode(counts, binary.LittleEndian, &l.blockCounts)
	}
	return err
}

// add appends some rows of a batch.
func (l *blockList) add(b *columnar.Batch, rows []int32) error {
	if len(rows) > 0 {
		l.pending.add(b, rows)
	}
	if l.pending.rows < blockRows && l.pending.bytes() < verb.ResultBytes {
		return nil
	}
	return l.flush()
}

// flush stores the pending rows. Call it before each epoch ends.
func (l *blockList) flush() error {
	if l.pending.rows == 0 {
		return nil
	}
	defer l.pending.reset()
	l.Rows += int64(l.pending.rows)
	l.Bytes += int64(l.pending.bytes())
	return cmp.Or(l.store(l.all.upTo(l.pending.rows)), l.saveCounts())
}

// store writes pending rows in blocks no larger than a batch of results.
func (l *blockList) store(rows []int32) error {
	if n := len(rows); n > verb.ResultBatch || n > 1 && l.pending.bytesOf(rows) > verb.ResultBytes {
		return cmp.Or(l.store(rows[:n/2]), l.store(rows[n/2:]))
	}
	t := l.tables.At(l.input)
	slot, err := l.keys.UpsertOne(t, l.partition, blockKey(l.End))
	if err != nil {
		return err
	}
	l.End++
	l.block = l.pending.encode(l.block[:0], rows)
	return t.SetBlob(slot, 0, l.block)
}

// read appends the rows of a block to into. A block that is on disk is not loaded into the state table.
func (l *blockList) read(number int64, into *columnRows) error {
	t, key := l.tables.At(l.input), blockKey(number)
	if !t.Partial() {
		if slot, found, _ := t.FetchKey(l.partition, key); found { // only the disk can fail
			return into.decode(t.Blob(slot, 0))
		}
	}
	c := &l.cursor
	c.Open(t, table.OneKey(l.partition, key))
	if !c.Next() {
		return cmp.Or(c.Err(), fmt.Errorf("join: block %d of the %s input is missing from its state", number, sideNames[l.input]))
	}
	return into.decode(c.Page.Blob(c.Slots[0], 0))
}

// removeFirst removes the first block, and appends its rows.
func (l *blockList) removeFirst(into *columnRows) error {
	t := l.tables.At(l.input)
	slot, err := l.keys.UpsertOne(t, l.partition, blockKey(l.First))
	if err != nil {
		return err
	}
	l.First++
	return cmp.Or(into.decode(t.Blob(slot, 0)), t.Remove(slot), l.saveCounts())
}

// drop removes all blocks.
func (l *blockList) drop() error {
	l.tables.Drop(l.input)
	l.blockCounts, l.cursor = blockCounts{}, statestore.Cursor{}
	return l.saveCounts()
}

func (l *blockList) saveCounts() (err error) {
	if l.block, err = binary.Append(l.block[:0], binary.LittleEndian, &l.blockCounts); err != nil {
		return err
	}
	return l.view.Put(l.partition, l.input, blockCountsKey, l.block)
}

func blockKey(number int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(number)) }
