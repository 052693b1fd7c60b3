package queries

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/internal/console/internal/child"
)

// smallAnswerBytes is the size up to which an answer moves to memory, where equal queries can share it.
const smallAnswerBytes = 1 << 20

// result is what a job has left. It does not change.
type result struct {
	outcome
	began  time.Time
	topics []string // that the job has named

	size int64
	body []byte // a small answer
	// These have a large one, which is downloaded once.
	file *os.File
	dir  *child.Dir
}

// take takes over an answer's file, since the child needs its name for the next one. A large one gets a directory in parent.
func (r *result) take(path, parent string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	r.size = info.Size()
	if r.size <= smallAnswerBytes {
		r.body, err = os.ReadFile(path)
		return err
	}
	if r.dir, err = child.NewDir(parent); err != nil {
		return err
	}
	moved := filepath.Join(r.dir.Path, answerFile)
	renaming := os.Rename(path, moved)
	if r.file, err = os.Open(moved); err != nil {
		r.dir.Remove()
	}
	return errors.Join(renaming, err)
}

// Download is a result on its way to one client.
type Download struct {
	*result
	io.Reader
	closed func()
}

func (r *result) open(closed func()) *Download {
	if r.file != nil {
		return &Download{r, r.file, closed}
	}
	return &Download{r, bytes.NewReader(r.body), closed}
}

// Close removes the answer's file, if it has one. Call it once.
func (d *Download) Close() error {
	if d.file != nil {
		_ = d.file.Close() // it was only read
		d.dir.Remove()
	}
	d.closed()
	return nil
}
