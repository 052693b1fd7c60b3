package objectstore

import (
	"context"
	"io"
	"net"
	"sync"
)

// writeBytes makes few system calls, and still fits the processor's cache.
const writeBytes = 256 << 10

var writeBuffers = sync.Pool{New: func() any { return new([writeBytes]byte) }}

// bulkConn sends the body of a request without TLS in large writes. net/http hides a body's WriteTo, and
// would copy 32 KiB at a time.
type bulkConn struct{ net.Conn }

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return bulkConn{c}, nil
}

// ReadFrom implements io.ReaderFrom.
func (c bulkConn) ReadFrom(body io.Reader) (int64, error) {
	buffer := writeBuffers.Get().(*[writeBytes]byte)
	defer writeBuffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c.Conn}, body, buffer[:])
}
