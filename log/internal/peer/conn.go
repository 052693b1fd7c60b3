package peer

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MaxFrameBytes bounds a frame. It exceeds the largest request that a client may send.
	MaxFrameBytes = 256 << 20

	lengthBytes = 4
	// ping is a length that stands alone, as a sign of life.
	ping = math.MaxUint32
	// ticksPerTimeout is how often a connection is checked within Options.Timeout.
	ticksPerTimeout = 8
	// tlsRecordBytes is the most that TLS sends in one piece, so a larger buffer gains nothing.
	tlsRecordBytes = 16 << 10
)

// Conn is an authenticated connection to another node. It is safe for concurrent use.
//
//	frame = length uint32 | bytes
//
// TCP takes minutes to give up on a lost machine, and never on a frozen process. So an idle
// side sends pings, and a side that waits and receives nothing closes the connection. Callers
// need no deadlines.
type Conn struct {
	socket *socket
	hello  Hello
	// chain is the other side's, and verifiedBy what it passed in the handshake.
	chain      []*x509.Certificate
	verifiedBy *Credentials

	reading sync.Mutex // held while r is used
	r       *bufio.Reader
	writing sync.Mutex // held while w is used
	w       *bufio.Writer
	wrote   atomic.Bool // since the last tick

	failOnce sync.Once
	done     chan struct{}
	err      error // set before done is closed
}

// newConn frames t, which must run over a *socket.
func newConn(t *tls.Conn) *Conn {
	return &Conn{socket: t.NetConn().(*socket), r: bufio.NewReader(t), w: bufio.NewWriterSize(t, tlsRecordBytes), done: make(chan struct{})}
}

// Node returns the other node's id.
func (c *Conn) Node() int32 { return c.hello.Node }

// Hello returns the other node's Hello.
func (c *Conn) Hello() Hello { return c.hello }

// Done returns a channel that is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// ReadFrame returns the next frame, in buf's memory if its capacity suffices. An error ends
// the connection.
func (c *Conn) ReadFrame(buf []byte) ([]byte, error) { return c.readFrame(buf, MaxFrameBytes) }

func (c *Conn) readFrame(buf []byte, limit uint32) ([]byte, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	length, err := c.peekLength()
	if err != nil {
		return nil, err
	}
	if length > limit {
		return nil, c.fail(fmt.Errorf("received a frame of %d bytes, the limit is %d", length, limit))
	}
	_, _ = c.r.Discard(lengthBytes) // buffered
	if length > tlsRecordBytes {
		c.socket.readAhead()
	}
	buf = slices.Grow(buf[:0], int(length))[:length]
	if _, err := io.ReadFull(c.r, buf); err != nil {
		return nil, c.fail(err)
	}
	return buf, nil
}

// peekLength skips pings and returns the length of the next frame without consuming it.
func (c *Conn) peekLength() (uint32, error) {
	for {
		b, err := c.r.Peek(lengthBytes)
		if err != nil {
			return 0, c.fail(err)
		}
		if length := binary.BigEndian.Uint32(b); length != ping {
			return length, nil
		}
		_, _ = c.r.Discard(lengthBytes) // buffered
	}
}

// WriteFrame sends the concatenation of parts as one frame, and does not keep them. It blocks
// while the other node is not reading. An error ends the connection.
func (c *Conn) WriteFrame(parts ...[]byte) error {
	length := 0
	for _, p := range parts {
		length += len(p)
	}
	if length > MaxFrameBytes {
		return c.fail(fmt.Errorf("cannot send a frame of %d bytes, the limit is %d", length, MaxFrameBytes))
	}
	c.writing.Lock()
	defer c.writing.Unlock()
	if length <= tlsRecordBytes {
		return c.write(uint32(length), parts)
	}
	c.socket.cork()
	if err := cmp.Or(c.write(uint32(length), parts), c.socket.uncork()); err != nil {
		return c.fail(err)
	}
	return nil
}

func (c *Conn) write(length uint32, parts [][]byte) error {
	// Flush returns the errors of the writes.
	_, _ = c.w.Write(binary.BigEndian.AppendUint32(c.w.AvailableBuffer(), length))
	for _, p := range parts {
		_, _ = c.w.Write(p)
	}
	if err := c.w.Flush(); err != nil {
		return c.fail(err)
	}
	c.wrote.Store(true)
	return nil
}

// Close ends the connection and unblocks its reads and writes. It always returns nil.
func (c *Conn) Close() error {
	c.fail(ErrClosed)
	return nil
}

// fail ends the connection and returns the first cause. It skips TLS's closing alert, which
// could block: the length already reveals a truncated frame.
func (c *Conn) fail(cause error) error {
	c.failOnce.Do(func() {
		c.err = cause
		close(c.done)
		_ = c.socket.Close()
	})
	return c.err
}

// watch sends pings and detects silence until the connection ends. It counts ticks rather
// than time, so that a pause of this process is not blamed on the other node.
func (c *Conn) watch(timeout time.Duration) {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ticker := time.NewTicker(timeout / ticksPerTimeout)
	defer ticker.Stop()
	for silent := 0; silent < ticksPerTimeout; {
		select {
		case <-c.done:
			return
		case <-ticker.C:
		}
		if !c.wrote.Swap(false) && c.writing.TryLock() {
			helpers.Go(func() {
				defer c.writing.Unlock()
				_ = c.write(ping, nil)
			})
		}
		// The owner may never read. If it does, it waits for the same frame as this helper.
		if c.reading.TryLock() {
			helpers.Go(func() {
				defer c.reading.Unlock()
				_, _ = c.peekLength()
			})
		}
		silent++
		if c.socket.received.Swap(false) || !c.socket.waiting.Load() {
			silent = 0
		}
	}
	c.fail(fmt.Errorf("node %d has been silent for %v", c.Node(), timeout))
}
