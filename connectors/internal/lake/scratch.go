package lake

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/connectors"
)

// scratchMemory is the size from which a Scratch uses a file.
const scratchMemory = 4 << 20

// Scratch holds bytes that are written and then read: in memory if they are few, and otherwise in a
// temporary file. The zero value is empty, and so is a closed one.
type Scratch struct {
	memory []byte
	file   *os.File
	buffer *bufio.Writer
	size   int64
}

// Write implements io.Writer.
func (s *Scratch) Write(p []byte) (n int, err error) {
	if s.size += int64(len(p)); s.size <= scratchMemory {
		s.memory = append(s.memory, p...)
		return len(p), nil
	}
	if s.file == nil {
		if s.file, err = os.CreateTemp("", "millrace-"); err != nil {
			return 0, &connectors.SetupError{Problem: err.Error(), Fix: "set TMPDIR to a directory with room for twice roll.size for each writer"}
		}
		_ = os.Remove(s.file.Name()) // so that a crash leaves nothing; Windows refuses
		s.buffer = bufio.NewWriterSize(s.file, 256<<10)
		_, _ = s.buffer.Write(s.memory) // the buffer keeps its error
	}
	n, err = s.buffer.Write(p)
	return n, scratchError(err)
}

// Size returns the number of bytes that were written.
func (s *Scratch) Size() int64 { return s.size }

// Reader returns what was written. It is valid until Close.
func (s *Scratch) Reader() (*io.SectionReader, error) {
	if s.file == nil {
		return io.NewSectionReader(bytes.NewReader(s.memory), 0, s.size), nil
	}
	return io.NewSectionReader(s.file, 0, s.size), scratchError(s.buffer.Flush())
}

// Close discards the bytes.
func (s *Scratch) Close() (err error) {
	if s.file != nil {
		err = errors.Join(s.file.Close(), unlessGone(os.Remove(s.file.Name())))
	}
	*s = Scratch{memory: s.memory[:0]}
	return err
}

// scratchError takes a full disk as an outage.
func scratchError(err error) error {
	if err == nil {
		return nil
	}
	return connectors.Transient(fmt.Errorf("use a temporary file: %w", err))
}
