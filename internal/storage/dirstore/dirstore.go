// Package dirstore keeps the objects of the log's tier in a directory that several machines may share.
package dirstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/storage/progress"
	"github.com/millrace/millrace/internal/vfs"
)

// uploadsDir, in the root, holds the objects that are being written. It is never removed.
const uploadsDir = ".uploads"

// maxCalls bounds the threads that a hung volume can hold.
const maxCalls = 32

// chunk is the unit of reads and writes. It fits the processor's cache.
type chunk [512 << 10]byte

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// Store is a log.TierStore with a file for each object. It is safe for concurrent use, also by several processes.
//
//  1. An object appears whole, and is durable once Put has returned.
//  2. A root that is missing or empty, or has lost its uploadsDir, is an unmounted volume and never a store
//     without objects. Only the first Put accepts an empty root, since a new directory looks the same.
//  3. A call ends with its context. A system call on a hung network volume cannot be interrupted, so it stays
//     behind on a goroutine that shares no memory with the caller, and may still take effect.
type Store struct {
	fs   vfs.FS
	root string

	calls      chan struct{} // a semaphore
	hadUploads atomic.Bool   // uploadsDir was seen
}

// New returns the store in root, which it never creates. It does not touch the disk.
func New(fsys vfs.FS, root string) *Store {
	return &Store{fs: fsys, root: filepath.Clean(root), calls: make(chan struct{}, maxCalls)}
}

// String returns the root.
func (s *Store) String() string { return s.root }

// ReadAt fills p. The error for a missing object is fs.ErrNotExist, and for one that is too short io.EOF.
func (s *Store) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	r, w := io.Pipe()
	size := int64(len(p))
	var filling sync.WaitGroup
	filling.Go(func() { _, _ = io.ReadFull(progress.Reader(ctx, r), p) })
	defer filling.Wait()
	defer r.Close()
	return s.call(ctx, key, func(name string) error {
		f, err := s.fs.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		n, err := copyChunks(w, io.NewSectionReader(f, off, size))
		if err == nil && n < size {
			return fmt.Errorf("it is too short: %w", io.EOF)
		}
		return err
	})
}

// List calls found for every object below a prefix, which is empty or ends in a slash.
func (s *Store) List(ctx context.Context, prefix string, found func(key string, size int64)) error {
	return s.ListAfter(ctx, prefix, "", found)
}

// ListAfter is List for the keys that sort after a given one.
func (s *Store) ListAfter(ctx context.Context, prefix, after string, found func(key string, size int64)) error {
	type object struct {
		key  string
		size int64
	}
	objects := make(chan object)
	done := make(chan error, 1)
	folder := path.Clean(prefix)
	send := func(key string, size int64) error {
		select {
		case objects <- object{key, size}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	go func() { done <- s.call(ctx, folder, func(string) error { return s.walk(folder, after, send) }) }()
	for {
		select {
		case o := <-objects: // one by one, since the caller judges the volume by their progress
			found(o.key, o.size)
		case err := <-done:
			return err
		}
	}
}

// Delete removes an object, and the directories that it leaves empty. A missing object is no error.
func (s *Store) Delete(ctx context.Context, key string) error {
	return s.call(ctx, key, func(name string) error {
		if err := s.fs.Remove(name); err != nil {
			return unlessMissing(err)
		}
		dir := path.Dir(key)
		for dir != "." && s.fs.Remove(s.nameOf(dir)) == nil {
			dir = path.Dir(dir)
		}
		return unlessMissing(s.fs.SyncDir(s.nameOf(dir)))
	})
}

// call runs do with a key's file name, and keeps invariants 2 and 3.
func (s *Store) call(ctx context.Context, key string, do func(name string) error) error {
	if !fs.ValidPath(key) {
		return fmt.Errorf("%q is not a valid key", key)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	done := make(chan error, 1)
	select {
	case <-ctx.Done():
	case s.calls <- struct{}{}:
		go func() {
			defer func() { <-s.calls }()
			err := do(s.nameOf(key))
			if unmounted := s.checkRoot(); unmounted != nil && !errors.Is(err, errUnwritable) {
				err = unmounted
			}
			done <- err
		}()
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the volume of %s does not answer: %w", s.root, ctx.Err())
	}
}

// checkRoot returns an error, which is never fs.ErrNotExist, if the volume is absent.
func (s *Store) checkRoot() error {
	hadUploads := s.hadUploads.Load() // first, since a Put may create it after the listing
	names, err := s.fs.List(s.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the directory %s does not exist; mount its volume, or create it if the tier is new", s.root)
	case err != nil:
		return fmt.Errorf("%w; the tier must be a directory that this user can read and write", err)
	case slices.Contains(names, uploadsDir):
		s.hadUploads.Store(true)
	case len(names) == 0 || hadUploads:
		return fmt.Errorf("the directory %s does not hold the tier; correct the path, mount its volume, or if that is lost, create the folder %s", s.root, s.nameOf(uploadsDir))
	}
	return nil
}

// walk visits the files at or below a key. It skips what is deleted meanwhile, hidden names such as
// uploadsDir and NFS's own, and a volume's lost+found, which only root can read.
func (s *Store) walk(key, after string, visit func(key string, size int64) error) error {
	info, err := s.fs.Stat(s.nameOf(key))
	if err != nil {
		return unlessMissing(err)
	}
	if !info.IsDir() {
		if key <= after {
			return nil
		}
		return visit(key, info.Size())
	}
	names, err := s.fs.List(s.nameOf(key))
	for _, name := range names {
		child := path.Join(key, name)
		if err == nil && !strings.HasPrefix(name, ".") && child != "lost+found" && (child > after || strings.HasPrefix(after, child)) {
			err = s.walk(child, after, visit)
		}
	}
	return unlessMissing(err)
}

func (s *Store) nameOf(key string) string { return filepath.Join(s.root, filepath.FromSlash(key)) }

func copyChunks(w io.Writer, r io.Reader) (int64, error) {
	buffer := chunks.Get().(*chunk)
	defer chunks.Put(buffer)
	return io.CopyBuffer(w, r, buffer[:])
}

func unlessMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
