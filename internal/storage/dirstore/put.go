package dirstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"sync"
	"time"
)

// abandonedAfter is how long an upload may go without a write. A writer that was only frozen then fails.
const abandonedAfter = time.Hour

// maxRenames bounds the attempts to move an object into a directory that Delete removes whenever it is empty.
const maxRenames = 100

var (
	errChecksum   = errors.New("the content does not match its size and checksum")
	errUnwritable = errors.New("the tier must be a directory that this user can write")
)

// Put stores an object if its content has the size and CRC-32C. It returns the reader's error as it is, and
// does not use the reader after it has returned.
func (s *Store) Put(ctx context.Context, key string, size int64, crc32c uint32, open func() io.Reader) error {
	r, w := io.Pipe()
	var feeding sync.WaitGroup
	feeding.Go(func() {
		_, err := copyChunks(w, open())
		w.CloseWithError(err)
	})
	defer feeding.Wait()
	defer r.Close()
	return s.call(ctx, key, func(string) error {
		if err := s.prepare(); err != nil {
			return err
		}
		upload := filepath.Join(s.root, uploadsDir, rand.Text())
		err := s.write(upload, r, size, crc32c)
		if err == nil {
			err = s.publish(upload, key)
		}
		if err != nil {
			_ = s.fs.Remove(upload) // or a later sweep does
		}
		return err
	})
}

// prepare creates uploadsDir in a root that has never had one.
func (s *Store) prepare() error {
	if _, err := s.fs.Stat(s.root); err != nil || s.hadUploads.Load() {
		return err
	}
	if err := s.fs.MkdirAll(s.nameOf(uploadsDir)); err != nil {
		return fmt.Errorf("%w; %w", err, errUnwritable)
	}
	return nil
}

func (s *Store) write(upload string, content io.Reader, size int64, crc32c uint32) (err error) {
	f, err := s.fs.Create(upload)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; %w, and all nodes need the same user id", err, errUnwritable)
	} else if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, f.Close()) }()
	s.sweep(upload) // before writing, since leftovers may have filled the volume
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	if n, err := copyChunks(io.MultiWriter(crc, f), content); err != nil {
		return err
	} else if n != size || crc.Sum32() != crc32c {
		return errChecksum
	}
	return f.SyncData()
}

// sweep removes what crashes have left in uploadsDir, as far as it can. A new file supplies the time, since the
// volume's clock may differ from this machine's.
func (s *Store) sweep(newFile string) {
	now, err := s.fs.Stat(newFile)
	if err != nil {
		return
	}
	names, _ := s.fs.List(s.nameOf(uploadsDir))
	for _, name := range names {
		name = filepath.Join(s.root, uploadsDir, name)
		if info, err := s.fs.Stat(name); err == nil && now.ModTime().Sub(info.ModTime()) > abandonedAfter {
			_ = s.fs.Remove(name)
		}
	}
}

// publish gives an upload its key. It syncs every directory up to the root, since another process may
// have created one and died.
func (s *Store) publish(upload, key string) (err error) {
	for range maxRenames {
		if _, err := s.fs.Stat(upload); err != nil { // MkdirAll would create a root that has gone
			return err
		}
		if err = s.fs.MkdirAll(s.nameOf(path.Dir(key))); err == nil {
			err = s.fs.Rename(upload, s.nameOf(key))
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	for dir := key; err == nil && dir != "."; {
		dir = path.Dir(dir)
		err = s.fs.SyncDir(s.nameOf(dir))
	}
	return err
}
