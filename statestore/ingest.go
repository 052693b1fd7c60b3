package statestore

import (
	"cmp"
	"context"
	"fmt"
	"path"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// minFileBytes is the size of a partition's rows from which a file of their own is worth its sync.
	minFileBytes = 256 << 10
	// maxIngestBytes ends a slice, so that the filter of each file is a small block in Pebble's cache.
	maxIngestBytes = 8 << 20
	// maxClosing is the number of a slice's files that may be syncing at once.
	maxClosing = 16
)

// sortedFiles is a slice of a checkpoint in files of Pebble's format. A batch would copy the sorted
// rows into a skip list, from which a flush writes the same files at three times the cost.
//
// A file holds a partition's position, or ascending rows of one partition. So it overlaps no other slice of
// the checkpoint and no write of another task. Overlaps are what makes Pebble compact.
type sortedFiles struct {
	store      *Store
	names      []string
	partitions []int32 // that have rows
	bytes      int

	file    sortedFile // the last one, or nil if it is closing
	section section    // of its keys
	closing []chan error
}

// section is the beginning of a key: its partition, and keyVersion or positionMark.
type section [5]byte

// sortedFile is a *sstable.Writer. Close syncs it.
type sortedFile interface {
	Set(key, value []byte) error
	Delete(key []byte) error
	Close() error
}

// worthFiles reports whether rows of that size should get a file for each partition. Pebble never merges files
// that overlap no others, so a store of gigabytes takes only larger ones.
func (s *Store) worthFiles(bytes int64, partitions int) bool {
	least := int64(partitions) * int64(s.minFile)
	return bytes > least && bytes > least*min(s.DiskBytes()>>30, 16)
}

// ingest is like write for entries that are sorted within each partition. They become visible and durable all at once.
func (t *Task) ingest(fill func(entryWriter) error) error {
	s := t.store
	// Pebble would make the files durable ahead of earlier batches, unless their keys overlap.
	if err := t.flush(); err != nil {
		return err
	}
	t.disk.invalidate()
	f := &sortedFiles{store: s}
	err := fill(f)
	if err == nil {
		err = t.writeMeta(f, f.partitions)
	}
	if err = cmp.Or(err, f.close(0), s.health.failed()); err == nil {
		err = database(s).Ingest(context.Background(), f.names) // which moves them
	}
	if err != nil {
		f.remove()
		t.broken = s.errWrite(s.health.fail(err))
		t.failed = t.broken
	}
	return t.broken
}

// Set implements entryWriter.
func (f *sortedFiles) Set(key, value []byte, _ *pebble.WriteOptions) error {
	if err := f.prepare(key); err != nil {
		return err
	}
	f.bytes += len(key) + len(value)
	return f.file.Set(key, value)
}

// Delete implements entryWriter.
func (f *sortedFiles) Delete(key []byte, _ *pebble.WriteOptions) error {
	if err := f.prepare(key); err != nil {
		return err
	}
	f.bytes += len(key)
	return f.file.Delete(key)
}

// Len implements entryWriter.
func (f *sortedFiles) Len() int { return f.bytes }

// prepare begins a file, unless the key belongs in the last one.
func (f *sortedFiles) prepare(key []byte) (err error) {
	if f.file != nil && f.section == section(key) {
		return nil
	}
	if err := f.close(maxClosing); err != nil {
		return err
	}
	if f.section = section(key); len(key) > len(f.section) {
		f.partitions = append(f.partitions, keyPartition(key))
	}
	// Pebble's Open removes files with such names, which a crash can leave.
	name := path.Join(f.store.dir, databaseDir, fmt.Sprintf("temporary.%06d.dbtmp", f.store.files.Add(1)))
	f.names = append(f.names, name)
	f.file, err = createSorted(f.store, name)
	return err
}

// close begins to close the last file, and waits until at most n are closing. A disk takes about as
// long for several syncs at once as for one.
func (f *sortedFiles) close(n int) (err error) {
	if file := f.file; file != nil {
		closed := make(chan error, 1)
		go func() { closed <- file.Close() }()
		f.file, f.closing = nil, append(f.closing, closed)
	}
	for ; len(f.closing) > n; f.closing = f.closing[1:] {
		err = cmp.Or(err, <-f.closing[0])
	}
	return err
}

func (f *sortedFiles) remove() {
	for _, name := range f.names {
		_ = f.store.fs.Remove(name) // or the next Open will
	}
}

// createSorted creates a file like those that a flush writes.
func createSorted(s *Store, name string) (sortedFile, error) {
	o := databaseOptions(s, nil)
	o.EnsureDefaults()
	file, err := o.FS.Create(name, pebblevfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	return sstable.NewWriter(objstorageprovider.NewFileWritable(file), o.MakeWriterOptions(0, database(s).TableFormat())), nil
}
