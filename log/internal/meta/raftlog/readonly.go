package raftlog

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

// readOnlyFS fails every write, to enforce the promise of Pebble's read-only mode. It
// takes no lock: the caller holds the data directory's.
type readOnlyFS struct {
	pebblevfs.FS
	hidden string // List omits names with this prefix; "" hides none
}

func errReadOnly(op, name string) error {
	return &fs.PathError{Op: op, Path: name, Err: fmt.Errorf("%w: the metadata log is read-only", fs.ErrPermission)}
}

func (f readOnlyFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	if f.hidden != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, f.hidden) })
	}
	return names, err
}

func (f readOnlyFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (f readOnlyFS) Create(name string, _ pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	return nil, errReadOnly("create", name)
}

func (f readOnlyFS) OpenReadWrite(name string, _ pebblevfs.DiskWriteCategory, _ ...pebblevfs.OpenOption) (pebblevfs.File, error) {
	return nil, errReadOnly("open for writing", name)
}

func (f readOnlyFS) ReuseForWrite(name, _ string, _ pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	return nil, errReadOnly("reuse", name)
}

func (f readOnlyFS) Link(name, _ string) error   { return errReadOnly("link", name) }
func (f readOnlyFS) Rename(name, _ string) error { return errReadOnly("rename", name) }
func (f readOnlyFS) Remove(name string) error    { return errReadOnly("remove", name) }
func (f readOnlyFS) RemoveAll(name string) error { return errReadOnly("remove", name) }

func (f readOnlyFS) MkdirAll(name string, _ os.FileMode) error { return errReadOnly("mkdir", name) }

func (f readOnlyFS) Unwrap() pebblevfs.FS { return nil }

var _ pebblevfs.FS = readOnlyFS{}
