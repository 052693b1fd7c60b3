package peer

import (
	"bufio"
	"net"
	"sync"
	"sync/atomic"
)

// bulkBytes is the size of a socket's buffers. Only connections that carry large frames get them.
const bulkBytes = 256 << 10

// socket is the connection below TLS. It sees progress within a frame, however slow the link.
// It also merges the records of a large frame, for each of which TLS would make a system call.
type socket struct {
	net.Conn
	waiting  atomic.Bool // a Read is blocked
	received atomic.Bool // since the last tick
	in       *bufio.Reader

	mu     sync.Mutex // TLS also writes during a Read, for alerts and key updates
	out    *bufio.Writer
	corked bool
}

func (s *socket) Read(p []byte) (n int, err error) {
	s.waiting.Store(true)
	if s.in != nil {
		n, err = s.in.Read(p)
	} else {
		n, err = s.Conn.Read(p)
	}
	s.received.Store(true)
	s.waiting.Store(false)
	return n, err
}

// readAhead buffers all later reads. It must not run during one.
func (s *socket) readAhead() {
	if s.in == nil {
		s.in = bufio.NewReaderSize(s.Conn, bulkBytes)
	}
}

func (s *socket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.corked {
		return s.out.Write(p)
	}
	return s.Conn.Write(p)
}

// cork buffers writes until uncork.
func (s *socket) cork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.corked = true
	if s.out == nil {
		s.out = bufio.NewWriterSize(s.Conn, bulkBytes)
	}
}

func (s *socket) uncork() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.corked = false
	return s.out.Flush()
}
