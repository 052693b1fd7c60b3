package directory

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/vfs"
)

// target is a lake.Target in a directory.
//
// A replaced worker may still be writing. So each attempt fills a hidden file of its own, and links that to
// the final name, which fails if the name exists. No one ever writes to a file that readers can see.
type target struct {
	root  string
	swept bool
}

// Create implements lake.Target.
func (t *target) Create(_ context.Context, key string, write func(io.Writer) error) error {
	name := path.Base(key)
	if !t.swept {
		if err := t.sweep(name); err != nil {
			return failure(err)
		}
		t.swept = true
	}
	temp := filepath.Join(t.root, "."+name+"."+rand.Text()+vfs.TempSuffix)
	defer os.Remove(temp) // or else a later sweep does
	if err := fill(temp, write); err != nil {
		t.swept = !errors.Is(err, fs.ErrNotExist) // the directory was removed
		return err
	}
	return failure(publish(temp, filepath.Join(t.root, filepath.FromSlash(key))))
}

// sweep creates the directory, and removes what attempts of the same series have left in it. If a replaced
// worker removes its successor's file, that one only tries again.
func (t *target) sweep(name string) error {
	if err := makeFolders(t.root); err != nil {
		return err
	}
	entries, err := os.ReadDir(t.root)
	series := "." + strings.Join(strings.SplitN(name, "-", 3)[:2], "-") + "-" // see Delivery.ID
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), series) && strings.HasSuffix(e.Name(), vfs.TempSuffix) {
			_ = os.Remove(filepath.Join(t.root, e.Name())) // it is hidden, and harms no reader
		}
	}
	return err
}

// makeFolders creates folders durably. They are for other programs to read, so only the umask limits their mode.
func makeFolders(dir string) error { return vfs.MkdirAll(sharedFS{vfs.OS()}, dir) }

type sharedFS struct{ vfs.FS }

func (sharedFS) MkdirAll(dir string) error { return os.MkdirAll(dir, 0o777) }

func fill(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return failure(err)
	}
	defer f.Close()
	w := bufio.NewWriterSize(f, 64<<10)
	err = write(w)
	if failed := w.Flush(); failed != nil || err == nil { // the buffer keeps the file's error
		return failure(errors.Join(failed, f.Sync()))
	}
	return err
}

func publish(temp, final string) error {
	dir := filepath.Dir(final)
	if err := makeFolders(dir); err != nil {
		return err
	}
	if err := os.Link(temp, final); err != nil && !errors.Is(err, fs.ErrExist) {
		// Some file systems have no links. There a repeat replaces the file with one of the same rows.
		if err := os.Rename(temp, final); err != nil {
			return err
		}
	}
	return vfs.OS().SyncDir(dir)
}

// Keys implements lake.Target.
func (t *target) Keys(_ context.Context, found func(string) bool) error {
	return fs.WalkDir(os.DirFS(t.root), ".", func(key string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err == nil && !entry.IsDir() && !found(key):
			return fs.SkipAll
		}
		return err
	})
}

// Close implements lake.Target.
func (*target) Close() error { return nil }

// failure tells a wrong setup from an outage, such as a full disk.
func failure(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return &connectors.SetupError{Problem: err.Error(), Fix: "let the current user write to the directory, or name another one"}
	case errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EXDEV), errors.Is(err, syscall.ENAMETOOLONG):
		return &connectors.SetupError{Problem: err.Error(), Fix: "name a directory whose folders are directories on the same file system"}
	}
	return connectors.Transient(err)
}
