package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/wire"
)

// reader checks each frame's prefix, reserves memory for the body and reads it.
type reader struct {
	*conn
	in              *bufio.Reader
	unauthenticated bool // the first SASL login is not complete
	quick           bool // the last large request arrived within gracePeriod
	rawNext         bool // the next frame is a token
}

// read reads frames until there is nothing more to read.
func (r *reader) read() {
	defer close(r.requests)
	defer r.stopHandling()
	for {
		f, err := r.readFrame()
		if err != nil {
			if !r.isNormalEnd(err) {
				r.fail(err)
			}
			return // what was read is still handled
		}
		r.flow.countRead(f)
		if r.unauthenticated {
			r.slot.setIdle(false)
		}
		select {
		case r.requests <- f:
		case <-r.replying.Done():
			f.release(r.srv.opts.Strict)
			return
		}
		if r.unauthenticated && !r.awaitLogin() {
			return
		}
	}
}

// awaitLogin blocks until the writer has answered an unauthenticated client's frame, and
// adopts the login's new state. It returns false if the connection is ending.
func (r *reader) awaitLogin() bool {
	select {
	case p := <-r.progress:
		r.unauthenticated, r.rawNext = !p.authenticated, p.raw
		r.slot.setIdle(true)
		return true
	case <-r.handling.Done():
		return false
	}
}

func (r *reader) readFrame() (*frame, error) {
	r.deadline(r.flow.idleTimeout(r.srv.opts.Limits.Idle))
	p, api, err := r.readPrefix()
	if err != nil {
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = errIdle
			if r.unauthenticated {
				err = errAuthTimeout
			}
		}
		return nil, err
	}
	r.flow.wait(p.Size, r.replying.Done(), r.srv.open.Done())
	f := &frame{Prefix: p, api: api, raw: r.rawNext}
	if err := r.receive(f); err != nil {
		f.release(r.srv.opts.Strict)
		return nil, fmt.Errorf("read a %s request of %d bytes: %w", p.Name(), p.Size, err)
	}
	f.received = time.Now()
	return f, nil
}

// readPrefix reads and checks the start of the next frame.
func (r *reader) readPrefix() (p wire.Prefix, api API, err error) {
	if r.rawNext {
		p, err = readTokenPrefix(r.in)
	} else if p, err = wire.ReadPrefix(r.in); err == nil {
		api, err = r.srv.checkPrefix(p, r.unauthenticated)
	}
	return p, api, err
}

// maxUnauthenticatedBytes bounds frames before authentication, and ApiVersions requests
// of an unknown version.
const maxUnauthenticatedBytes = 64 << 10

// checkPrefix returns the frame's API, or an error if the frame must not be read. As in
// Kafka, an unknown key or version closes the connection, except for ApiVersions.
func (s *Server) checkPrefix(p wire.Prefix, unauthenticated bool) (API, error) {
	if err := wrongProtocol(p); err != nil {
		return API{}, err
	}
	api, known := s.opts.Handler.API(p.Key)
	limit := s.opts.Limits.FrameBytes
	switch {
	case !known:
		return api, fmt.Errorf("unknown API key %d", p.Key)
	case unauthenticated && !allowedBeforeAuth(p.Key):
		return api, fmt.Errorf("a %s request before authentication: the listener requires SASL", p.Name())
	case !api.serves(p.Version) && p.Key != wire.KeyApiVersions:
		return api, fmt.Errorf("%s version %d is not served", p.Name(), p.Version)
	case unauthenticated || !api.serves(p.Version):
		limit = maxUnauthenticatedBytes
	case api.Bulk:
		limit = s.opts.Limits.ProduceBytes
	}
	if p.Remaining() < 0 || p.Size > limit {
		return api, fmt.Errorf("a %s request of %d bytes is beyond the limit of %d", p.Name(), p.Size, limit)
	}
	return api, nil
}

// receive reserves memory for a frame's body and reads it. On error the caller releases f.
func (r *reader) receive(f *frame) (err error) {
	n := f.Prefix.Remaining()
	if f.raw {
		n = f.Size
	}
	small := r.srv.smallRequestMemory
	switch {
	case r.unauthenticated:
		f.reserved, err = r.reserveUnauthenticated(f.Size)
	case f.Size <= privateBytes:
		var ok bool
		if f.reserved, ok = small.TryReserve(int64(f.Size), 0); !ok {
			r.flow.handled.wait(func(handled int64) bool { return handled == r.flow.read }, r.replying.Done(), r.srv.open.Done())
		}
	case f.Size <= ChunkBytes && int64(f.Size) <= small.capacity:
		f.reserved, err = r.reserveSmall(int64(f.Size))
	default:
		return r.receiveLarge(f, n)
	}
	if err != nil {
		return fmt.Errorf("reserve memory: %w", err)
	}
	f.rest = buffers.Get(n)
	if r.unauthenticated || f.Size <= privateBytes || n <= r.in.Buffered() {
		return r.readBody(f.rest, nil)
	}
	t := f.reserved.from.start(r.client(), int64(n), f.reserved.size, 0, r.tooSlow)
	defer t.finish()
	return r.readBody(f.rest, t)
}

// reserveSmall reserves memory for a request of up to ChunkBytes. It tries both budgets,
// but waits only for the small one, which evicts slow clients sooner.
func (r *reader) reserveSmall(size int64) (Reservation, error) {
	for _, m := range []*Memory{r.srv.smallRequestMemory, r.srv.requestMemory} {
		if l, ok := m.TryReserve(size, 0); ok {
			return l, nil
		}
	}
	return r.srv.smallRequestMemory.reserve(r.handling, size)
}

// receiveLarge reads the remaining n bytes of a frame. With ample memory it reserves them
// all at once and uses a pooled buffer; otherwise it reserves them as they arrive.
func (r *reader) receiveLarge(f *frame, n int) (err error) {
	held, m := r.reserveWhole(int64(n))
	if held.size > 0 {
		f.rest = buffers.Get(n)
	} else {
		f.rest, f.mapped = mapBuffer(n)
	}
	t := m.start(r.client(), int64(n), held.size, int64(n)-held.size, r.tooSlow)
	err = r.readBody(f.rest, t)
	f.reserved = t.finish()
	r.quick = err == nil && time.Since(t.began) < gracePeriod
	return err
}

// reserveWhole reserves a whole large request if half the budget stays free, and returns
// the budget to use. A quick client may use the small budget to bypass slow clients.
func (r *reader) reserveWhole(size int64) (Reservation, *Memory) {
	large, small := r.srv.requestMemory, r.srv.smallRequestMemory
	if size > buffers.MaxPooled {
		return Reservation{}, large
	}
	if held, ok := large.TryReserve(size, large.capacity/2); ok {
		return held, large
	}
	if r.quick {
		if held, ok := small.TryReserve(size, small.capacity/2); ok {
			return held, small
		}
	}
	return Reservation{}, large
}

// client identifies the sender of the arriving request, with its client id if buffered.
func (r *reader) client() client {
	caller := r.caller.Load()
	c := client{principal: caller.Principal, host: caller.Host}
	if b, _ := r.in.Peek(r.in.Buffered()); len(b) > 2 {
		if n := int(binary.BigEndian.Uint16(b)); n <= len(b)-2 {
			c.id = string(b[2 : 2+n])
		}
	}
	return c
}

// tooSlow evicts the connection because others are waiting for its memory.
func (r *reader) tooSlow() { r.evict(errSlowRequest) }

// reserveUnauthenticated reserves from authMemory, waiting until authDeadline at most.
// Small frames need no reservation: their number is bounded, and they must not wait for
// clients that announce large tokens and never send them.
func (r *reader) reserveUnauthenticated(size int) (Reservation, error) {
	if size <= unreservedAuthBytes {
		return Reservation{}, nil
	}
	ctx, cancel := context.WithDeadlineCause(r.handling, r.authDeadline, errAuthTimeout)
	defer cancel()
	l, err := r.srv.authMemory.reserve(ctx, int64(size))
	if err != nil && context.Cause(ctx) == errAuthTimeout {
		err = errAuthTimeout
	}
	return l, err
}

// unreservedAuthBytes exceeds any legitimate SASL token, encoded or decoded.
const unreservedAuthBytes = 4 << 10

// ChunkBytes is the unit in which large frames are read and written.
const ChunkBytes = 256 << 10

// readAhead is the size of the unreserved read buffer. With it a heartbeat, or five in a
// row, costs one system call. The rest of a large frame bypasses it.
const readAhead = 1 << 10

// readBody fills body chunk by chunk, each with its own deadline. If t is not nil, it
// reserves what t still lacks and reports progress to it.
func (r *reader) readBody(body []byte, t *transfer) error {
	in := io.Reader(r.in)
	if t != nil {
		in = &progressReader{in: in, transfer: t}
	}
	for from := 0; from < len(body); from += ChunkBytes {
		chunk := body[from:min(from+ChunkBytes, len(body))]
		if t != nil && t.partial {
			if err := t.reserve(r.handling, int64(len(chunk))); err != nil {
				return fmt.Errorf("reserve memory: %w", err)
			}
		}
		if len(chunk) > r.in.Buffered() {
			r.deadline(r.srv.opts.Limits.ChunkTimeout)
		}
		if _, err := io.ReadFull(in, chunk); err != nil {
			return err
		}
	}
	return nil
}

// progressReader reports the bytes read to a transfer.
type progressReader struct {
	in       io.Reader
	transfer *transfer
	moved    int64
}

func (p *progressReader) Read(b []byte) (int, error) {
	n, err := p.in.Read(b)
	p.moved += int64(n)
	p.transfer.progress(p.moved)
	return n, err
}

// deadline sets the read deadline without undoing the one that Drain has set.
func (r *reader) deadline(d time.Duration) {
	if r.unauthenticated {
		d = min(d, time.Until(r.authDeadline))
	}
	_ = r.nc.SetReadDeadline(time.Now().Add(d))
	if r.srv.open.Err() != nil {
		_ = r.nc.SetReadDeadline(time.Unix(1, 0))
	}
}

// readTokenPrefix reads the length of a frame that is a SASL token.
func readTokenPrefix(r io.Reader) (wire.Prefix, error) {
	var b [4]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return wire.Prefix{}, err
	}
	p := wire.Prefix{Size: int(int32(binary.BigEndian.Uint32(b[:]))), Key: wire.KeySaslAuthenticate}
	if p.Size < 0 || p.Size > maxUnauthenticatedBytes {
		return wire.Prefix{}, fmt.Errorf("a SASL token of %d bytes is beyond the limit of %d", p.Size, maxUnauthenticatedBytes)
	}
	return p, nil
}
