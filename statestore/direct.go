package statestore

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"sort"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable/block"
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
//  3. Its indexes are part of the store's budget; see indexmemory.go.
type directReader struct {
	layers   map[int32][]layer      // by partition, newest first; nil until the files are listed
	files    map[uint64]*listedFile // by number; they keep their indexes from one list to the next
	byAge    []*listedFile          // the same files, newest first
	open     []*listedFile
	blocks   blockReader
	declined int // reads since the list was dropped
	idle     int // epochs since the list was used
	pace     readPace
	wanted   int64 // the size of the budget's indexes after the last epoch, with the parts that were shed
}

// layer is files that do not overlap, by descending keys.
type layer []*listedFile

// listedFile is a file of the database.
type listedFile struct {
	name        string
	first, last []byte
	virtual     bool // it is only a part of a file on disk

	file    pebblevfs.File // nil unless open
	index   *fileIndex     // nil until the first read
	charged indexBytes
}

// get returns the value of a key, or nil if it has none, unless it declines. The value is valid until the next call.
func (d *directReader) get(t *Task, partition int32, key []byte) (value []byte, answered bool) {
	if d.layers == nil {
		d.declined++
		cheap := d.declined == 1 && d.files != nil && t.flushed // after an ingestion, listing needs no flush
		if !cheap && d.declined != directAfter || !d.list(t) {
			return nil, false
		}
	}
	d.idle = 0
	hash := filterHash(key)
	for _, l := range d.layers[partition] {
		f, at, err := d.locate(t.store, l, key, hash)
		found := false
		if f != nil {
			began := time.Now()
			value, found, err = d.blocks.find(f.file, at, key)
			d.pace.note(time.Since(began))
		}
		if err != nil && !errors.Is(err, errUndecided) {
			d.dropList() // most often a compaction has removed the file
		}
		if found || err != nil {
			return value, err == nil
		}
	}
	return nil, true
}

// readAhead asks the system for the first block that get would read for a key, and does not wait for it.
func (d *directReader) readAhead(s *Store, partition int32, key []byte) {
	hash := filterHash(key)
	for _, l := range d.layers[partition] {
		f, at, err := d.locate(s, l, key, hash)
		if f != nil {
			_ = f.file.Prefetch(int64(at.Offset), int64(at.Length)+block.TrailerLen) // only a hint
		}
		if f != nil || err != nil {
			return
		}
	}
}

// list finds the files of the task's partitions, and reports whether it could.
func (d *directReader) list(t *Task) bool {
	s := t.store
	if t.flush() != nil {
		return false
	}
	levels, err := database(s).SSTables()
	if err != nil {
		return false
	}
	known := d.files
	d.layers = map[int32][]layer{}
	d.files = map[uint64]*listedFile{}
	d.byAge = nil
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
			d.byAge = append(d.byAge, d.files[number])
			for _, p := range t.partitions[from:to] {
				d.layers[p] = appendOlder(d.layers[p], d.files[number])
			}
		}
	}
	dropIndexes(s, known)
	d.regainIndexes(s)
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

// locate returns the open file and the block in which a layer may have a key. The file is nil if there is none.
func (d *directReader) locate(s *Store, l layer, key []byte, hash uint32) (f *listedFile, at extent, err error) {
	i := sort.Search(len(l), func(i int) bool { return bytes.Compare(l[i].first, key) <= 0 })
	if i == len(l) || bytes.Compare(l[i].last, key) < 0 {
		return nil, at, nil
	}
	f = l[i]
	if f.index == nil {
		if err := d.loadIndex(s, f); err != nil {
			return nil, at, err
		}
	}
	at, found, err := f.index.locate(key, hash)
	if !found {
		return nil, at, err
	}
	if f.file == nil {
		if len(d.open) == maxOpenFiles {
			d.closeFiles()
		}
		file, err := pebblefs.New(s.fs).Open(f.name, pebblevfs.RandomReadsOption)
		if err != nil {
			return nil, at, err
		}
		f.file, d.open = file, append(d.open, f)
	}
	return f, at, nil
}

// endEpoch lets the disk free the files that compactions have removed, and follows a budget that has shrunk.
func (d *directReader) endEpoch(s *Store) {
	d.closeFiles()
	if d.idle++; d.idle == maxIdleEpochs {
		d.free(s)
	}
	if d.files != nil {
		d.shedIndexes(s)
		d.warnOfShedIndexes(s)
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

// free returns all memory to the budget.
func (d *directReader) free(s *Store) {
	d.dropList()
	dropIndexes(s, d.files)
	d.files, d.byAge = nil, nil
}
