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

	"github.com/millrace/millrace/log/internal/wire"
)

// writer waits for a connection's responses in request order and writes them.
type writer struct{ *conn }

// write consumes every reply, even after a failure: their memory must be released, and
// records were appended whether or not the producer gets the acknowledgement.
func (w *writer) write() {
	for r := range w.replies {
		err := w.respond(r)
		w.answered.add()
		switch {
		case err == nil && r.last:
			err = errLastResponse
		case err == nil:
			w.resumeReader(r.progress)
		}
		if err != nil && w.replying.Err() == nil {
			w.fail(err)
		}
	}
}

// respond waits for one response, writes it, releases its memory and records it.
func (w *writer) respond(r *reply) error {
	if r.token != nil {
		return w.sendToken(r.token)
	}
	resp, err := r.response(w.replying)
	var sent int64
	if err == nil && resp != nil && w.replying.Err() == nil {
		if sent, err = w.sendResponse(r, resp); err != nil {
			err = fmt.Errorf("write a %s response: %w", kmsg.NameForKey(resp.Key()), err)
		}
	}
	r.Release()
	if err == nil {
		r.call.Observe(resp, int(sent))
	}
	return err
}

// tooSlow evicts the connection because others are waiting for its memory.
func (w *writer) tooSlow() { w.evict(errSlowResponse) }

func (w *writer) sendResponse(r *reply, resp kmsg.Response) (int64, error) {
	buf := replyBuffers.Get().(*[]byte)
	f, kept := wire.Encode(*buf, r.correlation, resp, r.Streamed)
	defer func() {
		if cap(kept) <= maxKeptReply {
			*buf = kept
		}
		replyBuffers.Put(buf)
	}()
	p := progress{transfers: r.startTransfers(frameSize(f), w.tooSlow)}
	defer p.finish()
	before, after := r.Streamed.Split(f)
	err := w.sendFrame(before, &p)
	if err == nil && after != nil {
		err = w.sendStreamed(r.Streamed, &p)
	}
	if err == nil {
		err = w.sendFrame(after, &p)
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

func (w *writer) sendFrame(f net.Buffers, p *progress) (err error) {
	for len(f) > 0 && err == nil {
		var n int64
		n, err = w.send(takeFront(&f, ChunkBytes))
		p.add(n)
	}
	return err
}

// sendStreamed writes the part of a streamed batch that follows its Head.
func (w *writer) sendStreamed(s *wire.Streamed, p *progress) error {
	buf := GetBuffer(ChunkBytes)
	defer PutBuffer(buf, w.srv.opts.Strict)
	size := int64(s.Size)
	for at := int64(len(s.Head)); at < size; {
		piece := buf[:min(ChunkBytes, size-at)]
		if _, err := s.Source.ReadAt(piece, at); err != nil {
			return err
		}
		n, err := w.send(net.Buffers{piece})
		p.add(n)
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

func frameSize(f net.Buffers) (n int64) {
	for _, b := range f {
		n += int64(len(b))
	}
	return n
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
func (w *writer) sendToken(token []byte) error {
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(token)))
	if _, err := w.send(net.Buffers{append(frame, token...)}); err != nil {
		return fmt.Errorf("write a SASL token: %w", err)
	}
	return nil
}

// send writes f. Over TLS it coalesces the buffers, since each write becomes a record.
func (w *writer) send(f net.Buffers) (int64, error) {
	_ = w.nc.SetWriteDeadline(time.Now().Add(w.srv.opts.Limits.FrameTimeout))
	switch {
	case len(f) == 1:
		n, err := w.nc.Write(f[0])
		return int64(n), err
	case w.encrypted:
		return gather(w.nc, f)
	}
	return f.WriteTo(w.nc)
}

// resumeReader unblocks reader.awaitLogin. It never blocks: until the login completes, the
// reader receives one value per frame.
func (w *writer) resumeReader(p *loginProgress) {
	if p != nil {
		w.progress <- *p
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
