package admincmd

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"github.com/millrace/millrace/internal/text/bom"
	"github.com/millrace/millrace/internal/wait"
)

// Read-ahead limits.
const (
	maxLine  = 16 << 20 // one line
	maxChunk = 1 << 20  // one chunk, unless a single line is longer
)

// lines delivers input in chunks of the lines available without blocking: fast input arrives
// in large chunks, slow input line by line.
//
// Reading a terminal or pipe cannot be interrupted, so a goroutine does it. The goroutine
// stays at most one chunk ahead, and exits at EOF or on the first line after done is closed.
type lines struct {
	chunks chan [][]byte
	done   chan struct{}
	err    error // valid once chunks is closed
}

func readLines(in io.Reader) *lines {
	l := &lines{chunks: make(chan [][]byte), done: make(chan struct{})}
	go l.read(in)
	return l
}

// stop signals the reading goroutine to exit.
func (l *lines) stop() { close(l.done) }

func (l *lines) read(input io.Reader) {
	defer close(l.chunks)
	in := bufio.NewReaderSize(bom.NewReader(input), 256<<10)
	var chunk [][]byte
	size := 0
	for {
		line, err := readLine(in)
		if err == nil || len(line) > 0 {
			chunk, size = append(chunk, line), size+len(line)
		}
		if err == nil && size < maxChunk && hasLine(in) {
			continue
		}
		if len(chunk) > 0 {
			if !l.send(chunk) {
				return
			}
			chunk, size = nil, 0
		}
		if err != nil {
			if err != io.EOF {
				l.err = err
			}
			return
		}
	}
}

// send blocks until the chunk is received. It returns false after stop.
func (l *lines) send(chunk [][]byte) bool {
	select {
	case l.chunks <- chunk:
	case <-l.done:
		return false
	}
	return !wait.Ready(l.done)
}

// readLine returns the next line without "\n" or "\r\n". An unterminated one comes with io.EOF.
func readLine(in *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := in.ReadSlice('\n')
		if len(line)+len(part) > maxLine {
			return nil, fmt.Errorf("a line is longer than %d MiB", maxLine>>20)
		}
		line = append(line, part...)
		if err == bufio.ErrBufferFull {
			continue
		}
		if err == nil {
			line = bytes.TrimSuffix(line[:len(line)-1], []byte("\r"))
		}
		return line, err
	}
}

// hasLine reports whether a whole line is buffered.
func hasLine(in *bufio.Reader) bool {
	ahead, _ := in.Peek(in.Buffered())
	return bytes.IndexByte(ahead, '\n') >= 0
}
