package file

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/vfs"
)

// mark is a sidecar file that records an output file's state before the pipeline's first epoch.
type mark struct {
	Owner  string `json:"owner"`
	Length int64  `json:"length"` // before the first epoch
	// Written identifies the file. It is nil in marks from versions that identified files by name.
	Written *written `json:"file,omitempty"`
	// Begins holds the first bytes that the epoch appends.
	Begins []byte `json:"begins,omitempty"`
}

// beginBytes limits the length of mark.Begins.
const beginBytes = 64

// beganBy reports whether the bytes of f after length could be the sink's own: a prefix of begins,
// or the zeros left by a power cut.
func beganBy(f *os.File, length int64, begins []byte) bool {
	now := make([]byte, len(begins))
	n, err := f.ReadAt(now, length)
	if err != nil && !errors.Is(err, io.EOF) {
		return false
	}
	now = now[:n]
	return bytes.HasPrefix(begins, now) || len(bytes.Trim(now, "\x00")) == 0
}

// written is the JSON form of an output file's identity.
type written struct {
	Inode uint64 `json:"inode"`
	Head  uint64 `json:"head"`
	Tail  uint64 `json:"tail"`
}

// writtenTo returns the identity of the first length bytes of f.
func writtenTo(f *os.File, length int64) (*written, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	id, ok := identify(f, length)
	if !ok {
		return nil, fmt.Errorf("%s is shorter than the %d bytes that were written to it", f.Name(), length)
	}
	return &written{inodeOf(info), id.head, id.tail}, nil
}

// is reports whether f starts with the recorded bytes. For an empty file it compares the inode.
func (w *written) is(f *os.File, length int64) bool {
	if !(identity{read: length, head: w.Head, tail: w.Tail}).matches(f) {
		return false
	}
	info, err := f.Stat()
	return err == nil && (length > 0 || w.Inode == inodeOf(info))
}

// isOf reports whether f is the marked file and only the first epoch has appended to it.
func (m mark) isOf(f *os.File, info os.FileInfo) bool {
	if m.Length > info.Size() {
		return false
	}
	return m.Written == nil || m.Written.is(f, m.Length) && m.Written.Inode == inodeOf(info) && beganBy(f, m.Length, m.Begins)
}

// markPath returns the path of a file's mark.
func markPath(path string) string { return path + ".millrace" }

// maxMark limits how many bytes of a mark are read.
const maxMark = 64 << 10

// writeMark writes a mark atomically and durably. It always creates a new temporary file, so it
// never writes through an existing file or link.
func writeMark(path string, m mark) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(markPath(path))+".*.new")
	if err != nil {
		return fmt.Errorf("record the length of %s: %w", path, err)
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), markPath(path))
	}
	if err != nil {
		return fmt.Errorf("record the length of %s: %w", path, errors.Join(err, os.Remove(f.Name())))
	}
	return syncDir(path)
}

func readMark(path string) (m mark, found bool, err error) {
	f, err := os.OpenFile(markPath(path), os.O_RDONLY|openNow|noLinks, 0)
	if isMissing(err) {
		return m, false, nil
	}
	if err == nil {
		var text []byte
		text, err = io.ReadAll(io.LimitReader(f, maxMark))
		err = errors.Join(err, f.Close())
		if err == nil {
			err = json.Unmarshal(text, &m)
		}
	}
	if err != nil {
		return m, false, fmt.Errorf("%s should record what %s held before the pipeline wrote to it, but cannot be read (%w): if it is not Millrace's, move it away", markPath(path), path, err)
	}
	return m, true, nil
}

func removeMark(path string) error {
	if err := os.Remove(markPath(path)); err != nil && !isMissing(err) {
		return fmt.Errorf("remove the length marker of %s: %w", path, err)
	}
	return nil
}

// syncDir makes the names in a file's directory durable.
func syncDir(path string) error { return vfs.OS().SyncDir(filepath.Dir(path)) }
