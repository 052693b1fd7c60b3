package statestore

import (
	"bytes"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/rowblk"
)

// extent is the place of a block in one of Pebble's files, without its trailer.
type extent block.Handle

// blockReader finds keys in blocks of rows. It keeps the last block, which often has the next key too.
type blockReader struct {
	file io.ReaderAt // nil if it has no block
	at   extent
	data []byte
	iter any // a *rowblk.Iter on data; see database.go
}

// find looks for a key in a block. A deleted key is found, with a nil value.
func (b *blockReader) find(file io.ReaderAt, at extent, key []byte) (value []byte, found bool, err error) {
	if b.iter == nil {
		b.iter = new(rowblk.Iter)
	}
	iter, order := b.iter.(*rowblk.Iter), pebble.DefaultComparer
	if b.file != file || b.at != at {
		b.file = nil
		if b.data, err = readBlock(b.data, file, at); err != nil {
			return nil, false, err
		}
		if err := iter.Init(order.Compare, order.ComparePointSuffixes, order.Split, b.data, block.NoTransforms); err != nil {
			return nil, false, err
		}
		b.file, b.at = file, at
	}
	entry := iter.SeekGE(key, 0)
	if entry == nil || !bytes.Equal(entry.K.UserKey, key) {
		return nil, false, nil
	}
	switch kind, value := entry.Kind(), entry.InPlaceValue(); {
	case kind == pebble.InternalKeyKindSet && block.ValuePrefix(value[0]).IsInPlaceValue():
		return value[1:], true, nil
	case kind == pebble.InternalKeyKindSetWithDelete: // which has no prefix
		return value, true, nil
	case kind == pebble.InternalKeyKindDelete:
		return nil, true, nil
	}
	return nil, false, errUndecided
}

// readBlock reads a block into the memory of buf, if that is large enough, and verifies its checksum.
func readBlock(buf []byte, file io.ReaderAt, at extent) ([]byte, error) {
	n := int(at.Length) + block.TrailerLen
	buf = slices.Grow(buf[:0], n)[:n]
	if _, err := file.ReadAt(buf, int64(at.Offset)); err != nil {
		return nil, err
	}
	if err := block.ValidateChecksum(block.ChecksumTypeCRC32c, buf, block.Handle(at)); err != nil {
		return nil, err
	}
	if block.CompressionIndicator(buf[at.Length]) != block.NoCompressionIndicator {
		return nil, errUndecided
	}
	return buf[:at.Length], nil
}
