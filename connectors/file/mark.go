package file

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
)

// Earlier versions appended rows before their epoch committed, and truncated the output after a
// crash. This file finishes what such a version has left.

// mark is a sidecar file that recorded an output's length during the pipeline's first epoch.
type mark struct {
	Owner  string `json:"owner"`
	Length int64  `json:"length"` // before the first epoch
	// Written identifies the file. It is nil in marks from versions that identified files by name.
	Written *written `json:"file,omitempty"`
	// Begins holds the first bytes that the epoch appends.
	Begins []byte `json:"begins,omitempty"`
}

// removeUncommitted truncates the output to the handle of an earlier version, or to its mark.
func (o *output) removeUncommitted(last handle, owner string) error {
	m, marked, err := readMark(o.Name())
	if err != nil {
		return err
	}
	if marked && m.Owner != owner {
		return fmt.Errorf("%s is written by %s, whose first epoch is not finished: let that run, or remove %s to give it up", o.Name(), m.Owner, markPath(o.Name()))
	}
	keep := o.size
	switch {
	// A new file may begin with the same few rows as the last one; then the mark decides.
	case last.Path != "" && last.isOf(o.File) && (!marked || last.Written == nil || last.Written.Inode == o.inode):
		keep = last.Length
	case marked && m.isOf(o):
		keep = m.Length
	}
	if keep < o.size {
		if err := errors.Join(o.Truncate(keep), o.Sync()); err != nil {
			return fmt.Errorf("truncate %s to its committed length: %w", o.Name(), err)
		}
		o.size = keep
	}
	if !marked {
		return nil
	}
	return errors.Join(removeFile(markPath(o.Name())), syncDir(o.Name()))
}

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

// isOf reports whether o is the marked file and only the first epoch has appended to it.
func (m mark) isOf(o *output) bool {
	if m.Length > o.size {
		return false
	}
	return m.Written == nil || m.Written.is(o.File, m.Length) && m.Written.Inode == o.inode && beganBy(o.File, m.Length, m.Begins)
}

// markPath returns the path of a file's mark.
func markPath(path string) string { return path + ".millrace" }

// maxMark limits how many bytes of a mark are read.
const maxMark = 64 << 10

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
