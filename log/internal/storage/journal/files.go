package journal

import (
	"fmt"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// Files are preallocated in the background, one ahead, because filling one takes as long
// as many rounds.

// RetryInterval is the delay after a file could not be created for lack of space.
const RetryInterval = 10 * time.Second

// requestFile asks for a file, unless there are enough.
func (j *Journal) requestFile() {
	j.mu.Lock()
	wanted := j.spare == nil && !j.wanted && j.created < j.o.Files && (j.failed.IsZero() || time.Since(j.failed) >= RetryInterval)
	j.wanted = j.wanted || wanted
	j.mu.Unlock()
	if wanted {
		j.o.Wake()
	}
}

// takeSpare returns the preallocated file. If there is none, it requests one and returns nil.
func (j *Journal) takeSpare() *file {
	if j.o.Eager {
		j.requestFile()
		j.Preallocate()
	}
	j.mu.Lock()
	f := j.spare
	if f != nil {
		j.spare = nil
		j.files = append(j.files, f)
	}
	j.mu.Unlock()
	if f == nil {
		j.requestFile()
	}
	return f
}

// Preallocate creates the requested file, if any and if the disk has space. It waits for
// a concurrent call to finish, because an eager Put relies on having the file afterwards.
func (j *Journal) Preallocate() {
	j.creating <- struct{}{}
	defer func() { <-j.creating }()
	j.mu.Lock()
	slot := j.created
	wanted := j.wanted
	j.wanted = false
	if wanted {
		j.created++ // reserves the name
	}
	j.mu.Unlock()
	if !wanted {
		return
	}
	f, err := j.createFile(slot)
	j.mu.Lock()
	if err == nil {
		j.spare = f
	} else {
		j.created--
		j.failed = time.Now()
	}
	j.mu.Unlock()
	if err != nil && !j.o.Transient(err) {
		j.o.Fail(fmt.Errorf("create journal file: %w", err))
	}
}

// createFile fills a new file and then renames it, so that a journal file always has a header.
func (j *Journal) createFile(slot int) (*file, error) {
	size := j.o.FileBytes
	if !j.o.HasSpace(size) {
		return nil, fmt.Errorf("a journal file of %d bytes: %w", size, syscall.ENOSPC)
	}
	fsys, dir := j.o.FS, j.o.DataDir+"/"+Dir
	name := fmt.Sprintf("%s/%06d", dir, slot)
	if err := fill(fsys, name+vfs.TempSuffix, encodeJournalHeader(j.salt, size), size); err != nil {
		_ = fsys.Remove(name + vfs.TempSuffix) // Read ignores leftovers
		return nil, err
	}
	if err := fsys.Rename(name+vfs.TempSuffix, name); err != nil {
		return nil, err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return nil, err
	}
	f, err := fsys.OpenWrite(name)
	if err != nil {
		return nil, err
	}
	j.o.Allocated(int(size))
	return &file{f: f, size: size}, nil
}

// fill writes the header and zeros up to size. With its blocks allocated, overwriting and
// syncing the file needs no metadata update and no space.
func fill(fsys vfs.FS, name string, header []byte, size int64) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	zeros := make([]byte, min(size, 1<<20))
	_, err = f.Write(header)
	for at := int64(len(header)); at < size && err == nil; {
		n, werr := f.Write(zeros[:min(int64(len(zeros)), size-at)])
		at, err = at+int64(n), werr
	}
	if err == nil {
		err = f.SyncData()
	}
	cerr := f.Close()
	if err == nil {
		err = cerr
	}
	return err
}
