package tier

import (
	"fmt"
	"hash/crc32"
	"io"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// chunkBytes is how much a body reads at once. It stays in the processor's cache until it is sent.
const chunkBytes = 256 << 10

// body reads the bytes of a draft. It fails before the end of a block that differs from the index.
type body struct {
	d      *draft
	block  int    // the trailer follows the last
	offset int64  // of the next batch
	crc    uint32 // of all before it
	buf    buffer
	rest   []byte
}

func (b *body) Read(p []byte) (n int, err error) {
	if len(b.rest) == 0 {
		b.buf.callers = p
		b.rest, err = b.next()
	}
	n = copy(p, b.rest) // free if they are the same
	b.rest = b.rest[n:]
	return n, err
}

func (b *body) next() ([]byte, error) {
	x := &b.d.index
	if b.block > len(x.blocks) {
		return nil, io.EOF
	}
	if b.block == len(x.blocks) {
		b.block++
		b.buf.release()
		return b.d.trailer, nil
	}
	k := x.blocks[b.block]
	batches, _, err := b.d.log.ReadInto(&b.buf, b.offset, chunkBytes, k.next)
	if err != nil {
		return nil, err
	}
	for rest := batches; len(rest) > 0; {
		h, _ := record.ParseHeader(rest) // storage has checked it
		b.offset, rest = h.LastOffset()+1, rest[h.Size():]
	}
	b.crc = crc32.Update(b.crc, segment.Castagnoli, batches)
	if len(batches) == 0 || b.offset == k.next && b.crc != k.crc {
		from := max(x.before(b.block).next, b.d.From)
		b.d.log.Suspect(from, k.next) // storage trusts what it has just written
		return nil, fmt.Errorf("the batches from offset %d are damaged on the disk, or have changed during the upload", from)
	}
	if b.offset == k.next {
		b.block++
	}
	return batches, nil
}

// buffer is a storage.Allocator that uses the memory of Read's caller if that is large enough.
type buffer struct{ callers, pooled []byte }

func (b *buffer) Buffer(size int) []byte {
	if size <= len(b.callers) {
		return b.callers[:size]
	}
	if cap(b.pooled) < size {
		b.release()
		b.pooled = buffers.Get(size)
	}
	return b.pooled[:size]
}

func (b *buffer) release() {
	buffers.Put(b.pooled, false)
	b.pooled = nil
}
