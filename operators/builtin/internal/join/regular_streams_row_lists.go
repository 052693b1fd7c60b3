package join

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

const (
	// blocksSpace is the state space of the left input's blocks; the right input uses the next. The tails are in spaces
	// 0 and 1.
	blocksSpace = 4
	// maxTailBytes is the size of the longest tail. Each new row writes its tail to the changelog again, so this bounds
	// the repeated bytes. It is a few times the overhead of a block.
	maxTailBytes = 256
	// fullBlockBytes is the size from which a block takes no further row.
	fullBlockBytes = 4 << 10
)

var errRowList = errors.New("join: a list of rows in state is truncated")

// rowLists holds a list of encoded rows for each key, to which rows are only added.
//
// A state entry for each row would cost a changelog record and a key on disk for each row. A single entry for each key
// would be written again with every new row. So a list is a series of blocks that never change, and a short tail:
//
//	tails    key             -> the number of blocks, and the rows after them
//	blocks   key, number (4) -> rows
//
// Each row is preceded by its length, a uvarint.
type rowLists struct {
	tails, blocks *statestore.Tables

	slots     []statestore.Slot
	byKey     []uint64 // the slot of a tail << 32 | a row of the batch
	tail, key []byte
	one       statekey.Builder
	reader    table.PrefixReader
}

func (l *rowLists) open(v *statestore.View, input uint8) (err error) {
	if l.tails, err = v.Paged(input, statestore.Layout{Words: 2, Blobs: 1}); err != nil {
		return err
	}
	l.blocks, err = v.Paged(blocksSpace+input, statestore.Layout{Words: 1, Blobs: 1})
	return err
}

// add appends the rows sel to the lists of their keys.
func (l *rowLists) add(keys, rows *columnar.Keys, sel []int32) error {
	tails := l.tails.At(0)
	l.slots, l.byKey = slices.Grow(l.slots[:0], len(sel))[:len(sel)], l.byKey[:0]
	err := tails.Upsert((*statestore.Keys)(keys), sel, l.slots)
	for n, i := range sel {
		l.byKey = append(l.byKey, uint64(l.slots[n])<<32|uint64(i))
	}
	slices.Sort(l.byKey)
	for rest := l.byKey; len(rest) > 0 && err == nil; {
		list := statestore.Slot(rest[0] >> 32)
		l.tail = append(l.tail[:0], tails.Blob(list, 0)...)
		for ; len(rest) > 0 && statestore.Slot(rest[0]>>32) == list && len(l.tail) < fullBlockBytes; rest = rest[1:] {
			row := rows.Key(int32(rest[0]))
			l.tail = append(binary.AppendUvarint(l.tail, uint64(len(row))), row...)
		}
		err = l.storeTail(tails, list)
	}
	return err
}

// storeTail stores l.tail as the tail of a list, or as its next block.
func (l *rowLists) storeTail(tails *statestore.Table, list statestore.Slot) error {
	if len(l.tail) <= maxTailBytes {
		return tails.SetBlob(list, 0, l.tail)
	}
	blocks := l.blocks.At(0)
	block, err := l.one.UpsertOne(blocks, tails.Partition(list), l.blockKey(tails, list, tails.Words()[list]))
	if err != nil {
		return err
	}
	tails.Words()[list]++
	return cmp.Or(blocks.SetBlob(block, 0, l.tail), tails.SetBlob(list, 0, nil))
}

// blockKey returns the key of a list's block. It is valid until the next call.
func (l *rowLists) blockKey(tails *statestore.Table, list statestore.Slot, number uint64) []byte {
	l.key = binary.BigEndian.AppendUint32(tails.Key(l.key[:0], list), uint32(number))
	return l.key
}

// find returns, for each row in sel, the slot of its key's list, or 0 if the key has no list. The slots are valid until
// the next find or add.
func (l *rowLists) find(keys *columnar.Keys, sel []int32) ([]statestore.Slot, error) {
	l.slots = slices.Grow(l.slots[:0], len(sel))[:len(sel)]
	return l.slots, l.tails.At(0).Fetch((*statestore.Keys)(keys), sel, l.slots)
}

// each calls fn with the rows of a list, in order. A row is valid during the call.
func (l *rowLists) each(list statestore.Slot, fn func(row []byte) error) error {
	tails := l.tails.At(0)
	if tails.Words()[list] > 0 {
		if err := l.eachInBlocks(tails, list, fn); err != nil {
			return err
		}
	}
	return eachListed(tails.Blob(list, 0), fn)
}

// eachInBlocks calls fn with the rows in a list's blocks. If the list has only one block, that block is loaded into
// memory, since further rows will ask for it. Longer lists stay on disk, so they can have any size.
func (l *rowLists) eachInBlocks(tails *statestore.Table, list statestore.Slot, fn func(row []byte) error) error {
	blocks := l.blocks.At(0)
	partition := tails.Partition(list)
	count := tails.Words()[list]
	if blocks.Partial() && count > 1 {
		l.key = tails.Key(l.key[:0], list)
		return l.reader.Each(blocks, partition, l.key, 0, func(_ []byte, page *statestore.Table, s statestore.Slot) error {
			return eachListed(page.Blob(s, 0), fn)
		})
	}
	for number := range count {
		block, found, err := blocks.FetchKey(partition, l.blockKey(tails, list, number))
		if !found {
			return cmp.Or(err, errRowList)
		}
		if err := eachListed(blocks.Blob(block, 0), fn); err != nil {
			return err
		}
	}
	return nil
}

// eachListed calls fn with the rows of a block or tail.
func eachListed(rows []byte, fn func(row []byte) error) error {
	for len(rows) > 0 {
		size, width := binary.Uvarint(rows)
		if width <= 0 || size > uint64(len(rows)-width) {
			return errRowList
		}
		if err := fn(rows[width:][:size]); err != nil {
			return err
		}
		rows = rows[width:][size:]
	}
	return nil
}

// eachOfAll calls fn with the rows of all lists and their keys, in any order.
func (l *rowLists) eachOfAll(fn func(key, row []byte) error) error {
	each := func(t *statestore.Table, keySuffix int) error {
		return table.EachPage(t, table.AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
			for _, s := range slots {
				l.key = page.Key(l.key[:0], s)
				if err := eachListed(page.Blob(s, 0), func(row []byte) error { return fn(l.key[:len(l.key)-keySuffix], row) }); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := each(l.blocks.At(0), 4); err != nil {
		return err
	}
	return each(l.tails.At(0), 0)
}
