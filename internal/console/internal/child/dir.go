package child

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/wait"
)

const (
	dirPrefix = "console-query-"
	// smallBytes of files are allowed on a disk that is nearly full, so that dashboards keep working.
	smallBytes = 16 << 20
)

// Dir is the directory of one child's files. It is locked while in use, because processes can share its parent.
type Dir struct {
	Path string // absolute
	lock io.Closer
}

// NewDir creates a directory in parent that only this user can read. The caller must Remove it.
func NewDir(parent string) (*Dir, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return nil, err
	}
	path, err := os.MkdirTemp(parent, dirPrefix)
	if err != nil {
		return nil, err
	}
	d, err := lockDir(path)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(path))
	}
	return d, nil
}

// Room returns the limit for a file without a name, which Run cannot see. It leaves room for other children.
func (d *Dir) Room(limits Limits) int64 {
	return min(max(d.spare(limits)/4, smallBytes), limits.FileBytes)
}

// Remove deletes the directory. What it cannot delete is left to RemoveAbandoned.
func (d *Dir) Remove() {
	_ = d.lock.Close() // first, since Windows deletes no open file
	_ = os.RemoveAll(d.Path)
}

// RemoveAbandoned deletes the directories that killed processes have left in parent.
func RemoveAbandoned(parent string) {
	entries, _ := os.ReadDir(parent) // it need not exist yet
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), dirPrefix) {
			if d, err := lockDir(filepath.Join(parent, e.Name())); err == nil {
				d.Remove()
			}
		}
	}
}

func lockDir(path string) (*Dir, error) {
	lock, err := vfs.OS().Lock(filepath.Join(path, "in-use"))
	return &Dir{path, lock}, err
}

// watch returns when ctx ends, or with an error once the files exceed a limit.
func (d *Dir) watch(ctx context.Context, limits Limits) error {
	for wait.For(ctx, checkFilesEvery) == nil {
		size := d.size()
		if size > limits.FileBytes {
			return ErrFiles
		}
		if size > smallBytes && d.spare(limits) < 0 {
			return ErrDisk
		}
	}
	return nil
}

// spare returns by how much the disk's free space exceeds limits.FreeBytes. It is 0 if that is unknown.
func (d *Dir) spare(limits Limits) int64 {
	free, err := vfs.OS().Free(d.Path)
	if err != nil {
		return 0
	}
	return int64(min(free, math.MaxInt64)) - limits.FreeBytes
}

func (d *Dir) size() (bytes int64) {
	_ = filepath.Walk(d.Path, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() { // the child deletes files meanwhile
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
