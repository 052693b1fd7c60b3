package statestore

import (
	"bufio"
	"cmp"
	"path"
	"sync"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

var writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 128<<10) }}

// bufferedFS collects the writes to new sorted files, for which Pebble makes a system call every 4 KiB.
// Pebble reads such a file only after it has closed it.
type bufferedFS struct{ pebblevfs.FS }

func (b bufferedFS) Create(name string, category pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	file, err := b.FS.Create(name, category)
	if ext := path.Ext(name); err != nil || ext != ".sst" && ext != ".dbtmp" {
		return file, err
	}
	buffer := writeBuffers.Get().(*bufio.Writer)
	buffer.Reset(file)
	return &bufferedFile{file, buffer}, nil
}

type bufferedFile struct {
	pebblevfs.File
	buffer *bufio.Writer // nil after Close
}

func (f *bufferedFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }
func (f *bufferedFile) Sync() error                 { return cmp.Or(f.buffer.Flush(), f.File.Sync()) }
func (f *bufferedFile) SyncData() error             { return cmp.Or(f.buffer.Flush(), f.File.SyncData()) }

func (f *bufferedFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.buffer.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f *bufferedFile) Close() (err error) {
	if f.buffer != nil {
		err = f.buffer.Flush()
		writeBuffers.Put(f.buffer)
		f.buffer = nil
	}
	return cmp.Or(err, f.File.Close())
}
