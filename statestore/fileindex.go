package statestore

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/rowblk"
)

// fileIndex finds the block of a key in one of Pebble's files. For small rows it takes 1.5 bytes a key.
type fileIndex struct {
	opaque []Span     // keys that are left to Pebble: the file deletes their range, or has another format
	filter fileFilter // zero if it was shed
	blocks []indexedBlock
	// limits holds a key for each block except the last, which is not below the block's keys, and is below those
	// of the next. They lack the first bytes, which all keys of the file share.
	limits []byte
	shared int
}

type indexedBlock struct {
	extent
	from, to uint32 // in limits
}

// readIndex reads the index of a file. It returns errUndecided for another format than the store writes.
func readIndex(s *Store, f *listedFile) (*fileIndex, error) {
	o := databaseOptions(s, nil)
	o.EnsureDefaults()
	file, err := o.FS.Open(f.name)
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	defer r.Close() // and the file
	layout, err := r.Layout()
	if err != nil {
		return nil, err
	}
	filter, filtered := layout.FilterByName("fullfilter." + filterPolicy.Name())
	if !filtered || f.virtual || layout.Format != sstable.TableFormatPebblev4 {
		return nil, errUndecided
	}
	x := &fileIndex{blocks: make([]indexedBlock, 0, len(layout.Data))}
	for x.shared < min(len(f.first), len(f.last)) && f.first[x.shared] == f.last[x.shared] {
		x.shared++
	}
	for _, part := range layout.Index {
		if err := x.addBlocks(file, extent(part)); err != nil {
			return nil, err
		}
	}
	bits, err := readBlock(nil, file, extent(filter))
	if err != nil {
		return nil, err
	}
	if x.filter = parseFileFilter(bits); x.filter.lines == 0 {
		return nil, errUndecided
	}
	x.opaque, err = deletedRanges(r)
	return x, err
}

// addBlocks adds the blocks that a part of Pebble's index names.
func (x *fileIndex) addBlocks(file io.ReaderAt, part extent) error {
	data, err := readBlock(nil, file, part)
	if err != nil {
		return err
	}
	var iter rowblk.IndexIter
	if err := iter.Init(pebble.DefaultComparer, data, sstable.NoTransforms); err != nil {
		return err
	}
	for ok := iter.First(); ok; ok = iter.Next() {
		at, err := iter.BlockHandleWithProperties()
		if err != nil {
			return err
		}
		from := len(x.limits)
		if last := len(x.blocks)+1 == cap(x.blocks); !last {
			x.limits = append(x.limits, iter.Separator()[x.shared:]...)
		}
		x.blocks = append(x.blocks, indexedBlock{extent(at.Handle), uint32(from), uint32(len(x.limits))})
	}
	return nil
}

func deletedRanges(r *sstable.Reader) (ranges []Span, err error) {
	iter, err := r.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if iter == nil {
		return nil, err
	}
	defer iter.Close()
	span, err := iter.First()
	for ; span != nil; span, err = iter.Next() {
		ranges = append(ranges, Span{From: slices.Clone(span.Start), To: slices.Clone(span.End)})
	}
	return ranges, err
}

// locate returns the block that may have a key, which must be within the file's bounds. hash is its filterHash.
func (x *fileIndex) locate(key []byte, hash uint32) (at extent, found bool, err error) {
	i := sort.Search(len(x.opaque), func(i int) bool { return !x.opaque[i].beyond(key) })
	if i < len(x.opaque) && bytes.Compare(x.opaque[i].From, key) <= 0 {
		return extent{}, false, errUndecided
	}
	if x.filter.excludes(hash) {
		return extent{}, false, nil
	}
	i = sort.Search(len(x.blocks)-1, func(i int) bool {
		return bytes.Compare(x.limits[x.blocks[i].from:x.blocks[i].to], key[x.shared:]) >= 0
	})
	return x.blocks[i].extent, true, nil
}

// opaqueIndex returns an index that leaves all keys to Pebble.
func opaqueIndex() *fileIndex { return &fileIndex{opaque: []Span{{}}} }

// bytes returns about the memory that the index takes.
func (x *fileIndex) bytes() indexBytes {
	return indexBytes{blocks: int64(128*len(x.opaque) + 24*len(x.blocks) + cap(x.limits)), filters: int64(cap(x.filter.bits))}
}
