package pgwire

import (
	"bufio"
	"errors"
	"io"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
)

// writeBytes is how much a connection collects before it writes without a flush.
const writeBytes = 32 << 10

// connection reads and writes messages. The first error in writing stays, and flush returns it.
type connection struct {
	net.Conn
	in  *pgproto3.Backend
	out *bufio.Writer
}

func newConnection(conn net.Conn) *connection {
	c := &connection{}
	c.use(conn)
	return c
}

// use continues on another connection. Nothing that was read before can reach the session, which matters for TLS.
func (c *connection) use(conn net.Conn) {
	c.Conn = conn
	c.in = pgproto3.NewBackend(conn, io.Discard)
	c.in.SetMaxBodyLen(maxLoginBytes)
	c.out = bufio.NewWriterSize(conn, writeBytes)
}

// receive returns a message that is valid until the next call. After a timeout it can be called again.
func (c *connection) receive() (m pgproto3.FrontendMessage, err error) {
	defer func() {
		if recover() != nil { // the library's fault would take the broker with it
			err = fatalf(protocolViolation, "a message is invalid")
		}
	}()
	m, err = c.in.Receive()
	if large, ok := errors.AsType[*pgproto3.ExceededMaxBodyLenErr](err); ok {
		return nil, fatalf(programLimitExceeded, "a message has %d bytes, and the limit is %d; send fewer or shorter values", large.ActualBodyLen, large.MaxExpectedBodyLen)
	}
	if _, broken := errors.AsType[net.Error](err); err != nil && !broken && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fatalf(protocolViolation, "a message is invalid: %v", err)
	}
	return m, err
}

func (c *connection) send(m pgproto3.BackendMessage) {
	encoded, err := m.Encode(c.out.AvailableBuffer())
	if err != nil { // it has more fields than the protocol can count, so the client would wait for it forever
		_ = c.Close()
	}
	_, _ = c.out.Write(encoded)
}

func (c *connection) flush() error { return c.out.Flush() }

// end tells the client of a *sqlError. Closing with unread input would reset the connection before it has read that.
func (c *connection) end(cause error) {
	e, ok := errors.AsType[*sqlError](cause)
	if !ok {
		return
	}
	_ = c.SetDeadline(time.Now().Add(closeTimeout))
	c.send(e.response("FATAL"))
	if half, ok := c.Conn.(interface{ CloseWrite() error }); c.flush() == nil && ok && half.CloseWrite() == nil && e != errShutdown {
		_, _ = io.Copy(io.Discard, c.Conn)
	}
}
