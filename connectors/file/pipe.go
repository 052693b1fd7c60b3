package file

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"

	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/wait"
)

// pipe is an input that can be read only once: a named pipe, a terminal or standard input. An
// aborted epoch is read again, so a pipe outlives its readers and buffers data until it is
// committed.
type pipe struct {
	path   string
	id     uint64 // random, so that positions of other pipes never match
	closed chan struct{}

	mu    sync.Mutex
	file  *os.File // guarded by mu; nil until a writer connects
	first []byte   // guarded by mu; the start of the content, which every reader needs
	buf   []byte   // guarded by mu; the content from base on
	base  int64    // guarded by mu
	err   error    // guarded by mu; why reading ended
	freed wait.Signal
}

// pipeBytes limits a pipe's buffer.
const pipeBytes = 64 << 20

func openPipe(path string) *pipe {
	p := &pipe{path: path, id: rand.Uint64(), closed: make(chan struct{}), freed: wait.NewSignal()}
	go func() { p.finish(p.run()) }() // ends with the pipe, or with close
	return p
}

// run reads the pipe to its end. It blocks until there is a writer, and while the buffer is full.
func (p *pipe) run() error {
	f, err := os.Open(p.path)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.file = f
	p.mu.Unlock()
	defer f.Close()
	if wait.Ready(p.closed) {
		return os.ErrClosed
	}
	buffered := bufio.NewReaderSize(f, chunkBytes)
	from := io.Reader(buffered)
	if compression := peekCompression(buffered); compression != nil {
		plain, err := compression.Decompress(buffered)
		if err != nil {
			return err
		}
		defer plain.Close()
		from = plain
	}
	for chunk := make([]byte, chunkBytes); ; {
		n, err := from.Read(chunk)
		if !p.add(chunk[:n]) {
			return os.ErrClosed
		}
		if err != nil {
			return err
		}
	}
}

// peekCompression detects the compression, waiting for as few bytes as possible.
func peekCompression(r *bufio.Reader) *textform.Compression {
	for n := 1; ; n++ {
		head, err := r.Peek(n)
		if p := textform.CompressionOf(head); p != nil || err != nil || !textform.Undecided(head) {
			return p
		}
	}
}

// add buffers chunk. It returns false if the pipe was closed.
func (p *pipe) add(chunk []byte) bool {
	p.mu.Lock()
	p.buf = append(p.buf, chunk...)
	p.first = append(p.first, chunk[:min(len(chunk), textform.LineSearch-len(p.first))]...)
	full := len(p.buf) > pipeBytes
	p.mu.Unlock()
	for full {
		select {
		case <-p.freed:
		case <-p.closed:
			return false
		}
		p.mu.Lock()
		full = len(p.buf) > pipeBytes
		p.mu.Unlock()
	}
	return true
}

func (p *pipe) finish(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
}

// ReadAt implements content.
func (p *pipe) ReadAt(b []byte, off int64) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if off < min(p.base, int64(len(p.first))) {
		return copy(b, p.first[off:]), nil
	}
	if off < p.base {
		return 0, fmt.Errorf("byte %d of a pipe was read already, and a pipe cannot be read again", off)
	}
	n := 0
	if at := off - p.base; at < int64(len(p.buf)) {
		n = copy(b, p.buf[at:])
	}
	if n < len(b) && p.err != nil && off+int64(n) == p.base+int64(len(p.buf)) {
		return n, p.err
	}
	return n, nil
}

// forget drops the committed content before off, except the tail that readers check.
func (p *pipe) forget(off int64) {
	off -= tailBytes
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := off - p.base; n > 0 && n <= int64(len(p.buf)) {
		p.buf = append(p.buf[:0], p.buf[n:]...)
		p.base = off
	}
	p.freed.Notify()
}

// end stops reading the pipe.
func (p *pipe) end() error {
	close(p.closed)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.file == nil {
		wake(p.path)
		return nil
	}
	if err := p.file.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}
