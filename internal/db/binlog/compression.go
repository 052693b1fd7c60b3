package binlog

import (
	"bytes"
	"compress/zlib"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	maxWindow = 128 << 20 // what zstd's highest level uses
	maxKept   = 4 << 20   // a larger buffer is not reused
)

// payload streams the events of one of MySQL's compressed transactions.
type payload struct {
	events io.Reader // nil after the last
	source bytes.Reader
	zstd   *zstd.Decoder // has no goroutines, so it needs no Close
	buffer []byte
}

func (p *payload) open(c *cursor) (err error) {
	const methodField, compressed, plain = 2, 0, 255
	method := plain
	for field := c.packed(); field != 0; field = c.packed() {
		value := cursor{rest: c.field()}
		if field == methodField {
			method = value.packed()
		}
	}
	p.source.Reset(c.rest)
	if method == plain {
		p.events = &p.source
		return nil
	}
	if p.zstd == nil {
		p.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
	}
	if err != nil || method != compressed || p.zstd.Reset(&p.source) != nil {
		return unreadable("a transaction with the unknown compression %d", method)
	}
	p.events = p.zstd
	return nil
}

// next returns an event, or clears p.events.
func (p *payload) next() (h header, body []byte, err error) {
	if p.buffer, err = readExactly(p.events, p.buffer, headerSize); err == io.EOF {
		p.events = nil
		return h, nil, nil
	}
	h = readHeader(&cursor{rest: p.buffer})
	if err == nil {
		p.buffer, err = readExactly(p.events, p.buffer, h.size-headerSize)
	}
	if err != nil {
		p.events = nil
		return h, nil, unreadable("a compressed transaction that cannot be expanded: %v", err)
	}
	return h, p.buffer, nil
}

// inflater expands MariaDB's compressed events: a byte with the size of a length, that length, and zlib's format.
type inflater struct {
	source bytes.Reader
	zlib   io.Reader
	buffer []byte
}

// inflate returns bytes that are valid until its next call, or nil if data is malformed.
func (f *inflater) inflate(data []byte) []byte {
	var err error
	c := cursor{rest: data}
	size := bigEndian(c.take(c.int(1) ^ 0x80))
	f.source.Reset(c.rest)
	if f.zlib == nil {
		f.zlib, err = zlib.NewReader(&f.source)
	} else {
		err = f.zlib.(zlib.Resetter).Reset(&f.source, nil)
	}
	if err == nil {
		f.buffer, err = readExactly(f.zlib, f.buffer, int(size))
	}
	if err != nil {
		return nil
	}
	return f.buffer
}

// readExactly grows the buffer as bytes arrive, so that a false size costs nothing.
func readExactly(r io.Reader, buffer []byte, size int) (_ []byte, err error) {
	if size < 0 || size > mysqlconn.MaxPacket {
		return nil, errors.New("an event's size is not between 0 and 1 GiB")
	}
	for buffer = reuse(buffer); len(buffer) < size && err == nil; {
		from, n := len(buffer), min(size-len(buffer), len(buffer)+1<<16)
		buffer = slices.Grow(buffer, n)[:from+n]
		_, err = io.ReadFull(r, buffer[from:])
	}
	return buffer, err
}

// reuse returns an empty buffer that is not nil.
func reuse(buffer []byte) []byte {
	if buffer == nil || cap(buffer) > maxKept {
		return []byte{}
	}
	return buffer[:0]
}
