package file

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
)

// pipe is what can be read only once: a named pipe, a terminal, the standard input. It
// outlives its readers, since an epoch that is aborted is read again: what was read is
// kept until it has committed.
type pipe struct {
	path   string
	id     uint64 // drawn: no other pipe's positions are meant
	closed chan struct{}

	mu    sync.Mutex
	file  *os.File // guarded by mu; nil until somebody writes to the pipe
	first []byte   // guarded by mu; the first of the content, which readers begin with
	buf   []byte   // guarded by mu; the content from base on
	base  int64    // guarded by mu
	err   error    // guarded by mu; what ended it
	freed chan struct{}
}

// pipeBytes is how much of a pipe is kept at most.
const pipeBytes = 64 << 20

func openPipe(path string) *pipe {
	p := &pipe{path: path, id: rand.Uint64(), closed: make(chan struct{}), freed: make(chan struct{}, 1)}
	go func() { p.finish(p.run()) }() // ends with the pipe, or with close
	return p
}

// run reads the pipe to its end. It waits for a writer, as every reader of a named pipe
// does, and for room.
func (p *pipe) run() error {
	f, err := os.Open(p.path)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.file = f
	p.mu.Unlock()
	defer f.Close()
	select {
	case <-p.closed:
		return os.ErrClosed
	default:
	}
	buffered := bufio.NewReaderSize(f, chunkBytes)
	from := io.Reader(buffered)
	if compression := peekCompression(buffered); compression != nil {
		plain, err := compression.decompress(buffered)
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

// peekCompression waits for no more bytes than it takes to tell how they are compressed.
func peekCompression(r *bufio.Reader) *compression {
	for n := 1; ; n++ {
		head, err := r.Peek(n)
		if p := compressionOf(head); p != nil || err != nil || !undecided(head) {
			return p
		}
	}
}

// add keeps what was read; false means that the pipe was closed.
func (p *pipe) add(chunk []byte) bool {
	p.mu.Lock()
	p.buf = append(p.buf, chunk...)
	p.first = append(p.first, chunk[:min(len(chunk), lineSearch-len(p.first))]...)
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

// forget lets go of the content before off, which has committed, but for what a reader
// looks back at.
func (p *pipe) forget(off int64) {
	off -= tailBytes
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := off - p.base; n > 0 && n <= int64(len(p.buf)) {
		p.buf = append(p.buf[:0], p.buf[n:]...)
		p.base = off
	}
	select {
	case p.freed <- struct{}{}:
	default:
	}
}

// Close implements content. The pipe stays open for the next reader.
func (p *pipe) Close() error { return nil }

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
