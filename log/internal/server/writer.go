package server

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/wire"
)

// writeReplies is the connection's writer: it writes the responses in request order. It consumes
// every reply, even after a failure: their memory must be released, and records were appended
// whether or not the producer gets the acknowledgement.
func (c *conn) writeReplies() {
	for r := range c.replies {
		err := c.respond(r)
		c.answered.add()
		switch {
		case err == nil && r.last:
			err = errLastResponse
		case err == nil:
			c.resumeReader(r.progress)
		}
		if err != nil && c.replying.Err() == nil {
			c.fail(err)
		}
	}
}

// respond waits for one response, writes it, releases its memory and records it.
func (c *conn) respond(r *reply) error {
	if r.token != nil {
		return c.sendToken(r.token)
	}
	resp, err := r.response(c.replying)
	var sent int64
	if err == nil && resp != nil && c.replying.Err() == nil {
		if sent, err = c.sendResponse(r, resp); err != nil {
			err = fmt.Errorf("write a %s response: %w", kmsg.NameForKey(resp.Key()), err)
		}
	}
	r.Release()
	if err == nil {
		r.call.Observe(resp, int(sent))
	}
	return err
}

// tooSlowToRead evicts the connection because others are waiting for its memory.
func (c *conn) tooSlowToRead() { c.evict(errSlowResponse) }

func (c *conn) sendResponse(r *reply, resp kmsg.Response) (int64, error) {
	buf := replyBuffers.Get().(*[]byte)
	f, kept := wire.Encode(*buf, r.correlation, resp, r.Streams)
	defer func() {
		if cap(kept) <= maxKeptReply {
			*buf = kept
		}
		replyBuffers.Put(buf)
	}()
	if f == nil {
		return 0, fmt.Errorf("the answer to %s would have a string of more than 32767 bytes; use shorter names", kmsg.NameForKey(resp.Key()))
	}
	p := progress{transfers: r.startTransfers(r.Streams.FrameSize(f), c.tooSlowToRead)}
	defer p.finish()
	if len(r.Streams) > 0 && c.socket != nil {
		cork(c.socket, true)
		defer cork(c.socket, false)
	}
	var err error
	for len(f) > 0 && err == nil {
		before, stream, after := r.Streams.Cut(f)
		if err = c.sendFrame(before, &p); err == nil && stream != nil {
			err = c.sendStream(stream, &p)
		}
		f = after
	}
	return p.sent, err
}

// replyBuffers are for encoding responses. An idle connection holds none.
var replyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// progress reports the bytes written to a response's transfers.
type progress struct {
	sent      int64
	transfers []*transfer
}

func (p *progress) add(n int64) {
	p.sent += n
	for _, t := range p.transfers {
		t.progress(p.sent)
	}
}

func (p *progress) finish() {
	for _, t := range p.transfers {
		t.finish()
	}
}

func (c *conn) sendFrame(f net.Buffers, p *progress) (err error) {
	for len(f) > 0 && err == nil {
		var n int64
		n, err = c.send(takeFront(&f, ChunkBytes))
		p.add(n)
	}
	return err
}

// sendStream writes what follows a stream's Head.
func (c *conn) sendStream(s *wire.Stream, p *progress) error {
	at, size := int64(len(s.Head)), int64(s.Size)
	for file, start := s.Source.File(); c.socket != nil && file != nil && at < size; {
		c.setWriteDeadline()
		want := min(ChunkBytes, size-at)
		n, err := sendFile(c.socket, file, start+at, want, size-at)
		p.add(n)
		at += n
		if err != nil {
			return err
		}
		if n < want {
			break // copying may work, and otherwise shows whether the disk or the connection has failed
		}
	}
	if at == size {
		return nil
	}
	return c.copyStream(s, at, p)
}

// copyStream writes a stream from a position on, through one buffer.
func (c *conn) copyStream(s *wire.Stream, at int64, p *progress) error {
	buf := buffers.Get(ChunkBytes)
	defer buffers.Put(buf, c.srv.opts.Strict)
	for size := int64(s.Size); at < size; {
		piece := buf[:min(ChunkBytes, size-at)]
		if _, err := s.Source.ReadAt(piece, at); err != nil {
			return err
		}
		n, err := c.send(net.Buffers{piece})
		p.add(n)
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// takeFront removes and returns up to n bytes from the front of f.
func takeFront(f *net.Buffers, n int) net.Buffers {
	all := *f
	for i, b := range all {
		if len(b) > n {
			first := append(all[:i:i], b[:n])
			all[i] = b[n:]
			*f = all[i:]
			return first
		}
		n -= len(b)
	}
	*f = nil
	return all
}

// sendToken writes a bare SASL token, without a response header.
func (c *conn) sendToken(token []byte) error {
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(token)))
	if _, err := c.send(net.Buffers{append(frame, token...)}); err != nil {
		return fmt.Errorf("write a SASL token: %w", err)
	}
	return nil
}

// send writes f. Over TLS it coalesces the buffers, since each write becomes a record.
func (c *conn) send(f net.Buffers) (int64, error) {
	c.setWriteDeadline()
	switch {
	case len(f) == 1:
		n, err := c.nc.Write(f[0])
		return int64(n), err
	case c.encrypted:
		return gather(c.nc, f)
	}
	return f.WriteTo(c.nc)
}

// setWriteDeadline bounds the write of the next chunk.
func (c *conn) setWriteDeadline() {
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.srv.opts.Limits.FrameTimeout))
}

// resumeReader unblocks reader.awaitLogin. It never blocks: until the login completes, the
// reader receives one value per frame.
func (c *conn) resumeReader(p *loginProgress) {
	if p != nil {
		c.progress <- *p
	}
}

// gatherBytes is the maximum size of a TLS record.
const gatherBytes = 16 << 10

var gatherers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, gatherBytes) }}

// gather coalesces f into writes of at least gatherBytes, except the last.
func gather(w io.Writer, f net.Buffers) (sent int64, err error) {
	b := gatherers.Get().(*bufio.Writer)
	b.Reset(w)
	defer func() { b.Reset(nil); gatherers.Put(b) }()
	for _, piece := range f {
		n, err := b.Write(piece)
		sent += int64(n)
		if err != nil {
			return sent, err
		}
	}
	return sent, b.Flush()
}
