// Package spill keeps bytes that may not fit in memory, and sorts records of them.
package spill

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/millrace/millrace/connectors"
)

// memoryBytes is the size from which a File uses the disk.
const memoryBytes = 4 << 20

// File holds bytes that are written and then read: in memory if they are few, and otherwise in a
// temporary file. The zero value is empty, and so is a closed one.
type File struct {
	Dir string // of the temporary file; "" for the system's

	memory []byte
	file   *os.File
	buffer *bufio.Writer
	size   int64
}

// Write implements io.Writer.
func (s *File) Write(p []byte) (n int, err error) {
	if s.size += int64(len(p)); s.size <= memoryBytes {
		s.memory = append(s.memory, p...)
		return len(p), nil
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.Dir, "millrace-"); err != nil {
			return 0, &connectors.SetupError{Problem: err.Error(), Fix: "set TMPDIR to a directory with room for the rows to sort, or for twice roll.size for each writer of a sink"}
		}
		_ = os.Remove(s.file.Name()) // so that a crash leaves nothing; Windows refuses
		s.buffer = bufio.NewWriterSize(s.file, 256<<10)
		_, _ = s.buffer.Write(s.memory) // the buffer keeps its error
	}
	n, err = s.buffer.Write(p)
	return n, Outage(err)
}

// Size returns the number of bytes that were written.
func (s *File) Size() int64 { return s.size }

// Reader returns what was written. It is valid until Close.
func (s *File) Reader() (*io.SectionReader, error) {
	if s.file == nil {
		return io.NewSectionReader(bytes.NewReader(s.memory), 0, s.size), nil
	}
	return io.NewSectionReader(s.file, 0, s.size), Outage(s.buffer.Flush())
}

// Close discards the bytes.
func (s *File) Close() (err error) {
	if s.file != nil {
		err = s.file.Close()
		if left := os.Remove(s.file.Name()); !errors.Is(left, fs.ErrNotExist) {
			err = errors.Join(err, left)
		}
	}
	*s = File{Dir: s.Dir, memory: s.memory[:0]}
	return err
}

// Outage takes a full disk as an outage.
func Outage(err error) error {
	if err == nil {
		return nil
	}
	return connectors.Transient(fmt.Errorf("use a temporary file: %w", err))
}
