package statestore

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/vfs/pebblefs"
)

const (
	// directAfter is the number of reads between two writes from which listing the files pays, with its flush.
	directAfter = 256
	// maxOpenFiles bounds the descriptors of a task.
	maxOpenFiles = 256
	// maxIdleEpochs is how long unused indexes keep other tasks from their part of the block cache.
	maxIdleEpochs = 1000
)

// errUndecided means that only Pebble can tell what a file says about a key.
var errUndecided = errors.New("statestore: the key cannot be read directly")

// directReader reads a task's single keys from Pebble's files, without Pebble's iterator.
//
// That iterator seeks in every level, and allocates and caches each block, although the tables already cache
// what is used again. This reader stops at the newest entry, and reads one block into a buffer that it
// reuses (ADR 33).
//
//  1. The files were listed after the task's last write had left the memtables. They never change, so they hold the
//     state of its partitions until it writes again, even if a compaction replaces them.
//  2. The reader may always decline, and does so on any error. Pebble then answers, or reports the failure.
//  3. Its indexes take the place of blocks in Pebble's cache.
type directReader struct {
	layers   map[int32][]layer      // by partition, newest first; nil until the files are listed
	files    map[uint64]*listedFile // by number; they keep their indexes from one list to the next
	open     []*listedFile
	blocks   blockReader
	declined int   // reads since the list was dropped
	idle     int   // epochs since the list was used
	tooLarge int64 // the store's size when the indexes did not fit, or 0
}

// layer is files that do not overlap, by descending keys.
type layer []*listedFile

// listedFile is a file of the database.
type listedFile struct {
	name        string
	first, last []byte
	virtual     bool // it is only a part of a file on disk

	file      pebblevfs.File // nil unless open
	index     *fileIndex     // nil until the first read
	unreserve func()         // the index's memory
}

// get returns the value of a key, or nil if it has none, unless it declines. The value is valid until the next call.
func (d *directReader) get(t *Task, partition int32, key []byte) (value []byte, answered bool) {
	if d.layers == nil {
		if d.declined++; d.declined != directAfter || !d.list(t) {
			return nil, false
		}
	}
	d.idle = 0
	for _, l := range d.layers[partition] {
		i := sort.Search(len(l), func(i int) bool { return bytes.Compare(l[i].first, key) <= 0 })
		if i == len(l) || bytes.Compare(l[i].last, key) < 0 {
			continue
		}
		value, found, err := d.find(t.store, l[i], key)
		if err != nil && !errors.Is(err, errUndecided) {
			d.dropList() // most often a compaction has removed the file
		}
		if found || err != nil {
			return value, err == nil
		}
	}
	return nil, true
}

// list finds the files of the task's partitions, and reports whether it could.
func (d *directReader) list(t *Task) bool {
	s := t.store
	if d.tooLarge > 0 && s.DiskBytes() > d.tooLarge-d.tooLarge/4 || t.flush() != nil {
		return false
	}
	levels, err := database(s).SSTables()
	if err != nil {
		return false
	}
	known := d.files
	d.layers = map[int32][]layer{}
	d.files = map[uint64]*listedFile{}
	d.tooLarge = 0
	for _, level := range levels {
		for _, info := range slices.Backward(level) { // level 0 ascends by time, the others by key
			from, _ := slices.BinarySearch(t.partitions, keyPartition(info.Smallest.UserKey))
			to, _ := slices.BinarySearch(t.partitions, keyPartition(info.Largest.UserKey)+1)
			if from == to {
				continue
			}
			number := uint64(info.FileNum)
			d.files[number] = known[number]
			if known[number] == nil {
				d.files[number] = newListedFile(s, info)
			}
			delete(known, number)
			for _, p := range t.partitions[from:to] {
				d.layers[p] = appendOlder(d.layers[p], d.files[number])
			}
		}
	}
	dropIndexes(known)
	return true
}

func newListedFile(s *Store, info pebble.SSTableInfo) *listedFile {
	name := path.Join(s.dir, databaseDir, info.BackingSSTNum.String()+".sst")
	return &listedFile{name: name, first: info.Smallest.UserKey, last: info.Largest.UserKey, virtual: info.Virtual}
}

// appendOlder adds a file whose entries are overridden by those of the layers.
func appendOlder(layers []layer, f *listedFile) []layer {
	if n := len(layers); n > 0 {
		if l := layers[n-1]; bytes.Compare(f.last, l[len(l)-1].first) < 0 {
			return append(layers[:n-1], append(l, f))
		}
	}
	return append(layers, layer{f})
}

// find looks for a key within the bounds of a file. A deleted key is found, with a nil value.
func (d *directReader) find(s *Store, f *listedFile, key []byte) (value []byte, found bool, err error) {
	if f.index == nil {
		if err := d.loadIndex(s, f); err != nil {
			return nil, false, err
		}
	}
	at, found, err := f.index.locate(key)
	if !found {
		return nil, false, err
	}
	if f.file == nil {
		if len(d.open) == maxOpenFiles {
			d.closeFiles()
		}
		file, err := pebblefs.New(s.fs).Open(f.name, pebblevfs.RandomReadsOption)
		if err != nil {
			return nil, false, err
		}
		f.file, d.open = file, append(d.open, f)
	}
	return d.blocks.find(f.file, at, key)
}

// loadIndex reads a file's index. If there is no room for it, the reader frees all others too: Pebble needs the
// same filters then, and would read a whole one for each key if they did not fit in the rest of its cache.
func (d *directReader) loadIndex(s *Store, f *listedFile) error {
	index, err := readIndex(s, f)
	if errors.Is(err, errUndecided) {
		index = &fileIndex{opaque: []Span{{}}}
	} else if err != nil {
		return err
	}
	if f.unreserve = s.budget.blocks.reserve(index.bytes()); f.unreserve == nil {
		d.free()
		d.tooLarge = s.DiskBytes()
		return errUndecided
	}
	f.index = index
	return nil
}

// endEpoch lets the disk free the files that compactions have removed.
func (d *directReader) endEpoch() {
	d.closeFiles()
	if d.idle++; d.idle == maxIdleEpochs {
		d.free()
	}
}

func (d *directReader) closeFiles() {
	for _, f := range d.open {
		_ = f.file.Close() // it was only read
		f.file = nil
	}
	d.open, d.blocks = nil, blockReader{}
}

// dropList makes the reader decline until it has listed the files again.
func (d *directReader) dropList() {
	d.closeFiles()
	d.layers, d.declined = nil, 0
}

// free returns all memory to the block cache.
func (d *directReader) free() {
	d.dropList()
	dropIndexes(d.files)
	d.files = nil
}

func dropIndexes(files map[uint64]*listedFile) {
	for _, f := range files {
		if f.index != nil {
			f.unreserve()
		}
	}
}
