package client

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
)

// fetchConn is a spare's connection, which reads the responses to Fetch into pooled memory.
//
// kgo allocates and clears a buffer for each response, and has no pool for them. A connection of our own
// would have to repeat its TLS, SASL, re-authentication, versions and throttling. So this one lies below kgo,
// decodes the response itself, and passes on the same response without its topics.
//
// It relies on three things that kgo does:
//
//  1. It encodes and writes the requests to one broker in turn, each with one Write.
//  2. It reads only while a response is due.
//  3. Fetches have a connection to themselves, and SASL waits until all have been answered.
type fetchConn struct {
	net.Conn
	encoded *atomic.Pointer[pooledFetch] // the spare's

	mu      sync.Mutex
	waiting []*pooledFetch // written but not yet answered, oldest first; guarded by mu

	unread io.Reader // what kgo has yet to read of a response; nil between two
}

// pooledFetch is a Fetch as kgo gets it.
type pooledFetch struct {
	*kmsg.FetchRequest
	encoded *atomic.Pointer[pooledFetch] // the spare's; nil if the request goes through none

	// The connection sets these, unless it has left the response to kgo.
	response *kmsg.FetchResponse
	buffer   []byte
}

// MaxVersion implements kmsg.Request. Version 13 requires topic ids.
func (f *pooledFetch) MaxVersion() int16 {
	if len(f.Topics) > 0 && f.Topics[0].TopicID == ([16]byte{}) {
		return 12
	}
	return f.FetchRequest.MaxVersion()
}

// Timeout implements kmsg.TimeoutRequest, so that kgo waits as long as the broker may hold the request.
func (f *pooledFetch) Timeout() int32 { return f.MaxWaitMillis }

// SetTimeout implements kmsg.TimeoutRequest.
func (f *pooledFetch) SetTimeout(ms int32) { f.MaxWaitMillis = ms }

// AppendTo implements kmsg.Request. It tells the connection which Fetch kgo is about to write.
func (f *pooledFetch) AppendTo(dst []byte) []byte {
	if f.encoded != nil {
		f.encoded.Store(f)
	}
	return f.FetchRequest.AppendTo(dst)
}

func (c *fetchConn) Write(p []byte) (int, error) {
	if len(p) >= 6 && int16(binary.BigEndian.Uint16(p[4:])) == kmsg.Fetch.Int16() {
		if f := c.encoded.Swap(nil); f != nil {
			c.mu.Lock()
			c.waiting = append(c.waiting, f)
			c.mu.Unlock()
		}
	}
	return c.Conn.Write(p)
}

func (c *fetchConn) Read(p []byte) (n int, err error) {
	if c.unread != nil {
		if n, err = c.unread.Read(p); err != io.EOF {
			return n, err
		}
		c.unread = nil
		if n > 0 {
			return n, nil
		}
	}
	f := c.oldest()
	if f == nil {
		return c.Conn.Read(p)
	}
	if c.unread, err = f.receive(c.Conn); err != nil {
		return 0, err
	}
	return c.unread.Read(p)
}

// oldest removes and returns the Fetch whose response comes next, or nil.
func (c *fetchConn) oldest() (f *pooledFetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) > 0 {
		f = c.waiting[0]
		c.waiting[0] = nil
		c.waiting = c.waiting[1:]
	}
	return f
}

// receive reads f's response, and returns what kgo gets in its place. That is the response itself if it is
// too small or large for the pool, or malformed: kgo has the limits and the errors.
func (f *pooledFetch) receive(conn io.Reader) (io.Reader, error) {
	prefix := make([]byte, 4)
	if _, err := io.ReadFull(conn, prefix); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(prefix))
	if size < buffers.MinPooled || size > buffers.MaxPooled {
		return io.MultiReader(bytes.NewReader(prefix), io.LimitReader(conn, size)), nil
	}
	buffer := buffers.Get(int(size))
	if _, err := io.ReadFull(conn, buffer); err != nil {
		return nil, err
	}
	body := kbin.Reader{Src: buffer[4:]} // after the correlation id
	if f.IsFlexible() {
		kmsg.SkipTags(&body)
	}
	response := f.ResponseKind().(*kmsg.FetchResponse)
	if !body.Ok() || response.ReadFrom(body.Src) != nil {
		return io.MultiReader(bytes.NewReader(prefix), bytes.NewReader(buffer)), nil
	}
	f.response, f.buffer = response, buffer

	short := *response
	short.Topics = nil
	frame := short.AppendTo(append(prefix, buffer[:len(buffer)-len(body.Src)]...))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return bytes.NewReader(frame), nil
}
