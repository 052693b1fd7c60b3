package tier

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"sort"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// An object is, in big-endian order:
//
//	batches    as they are stored, in blocks
//	producers  a frame of kind PROD: the producer state at the object's end
//	index      a frame of kind TIER
//	length     uint32, of that frame
const (
	kindIndex = "TIER"
	// blockBytes bounds a new block, unless it is a single batch. It is the least that a request can read
	// and verify. Earlier releases wrote blocks of loadBytes.
	blockBytes = 256 << 10
	// loadBytes bounds the blocks that one request reads, unless it is a single one.
	loadBytes = 4 << 20
	// blockEntryBytes is the size of a block's entry in the index.
	blockEntryBytes = 28
	// tailBytes is the first guess at an index's size without those, enough for 200 aborted transactions.
	tailBytes = 8 << 10
	// maxPartBytes bounds the memory that a damaged length can claim.
	maxPartBytes = 256 << 20
)

// index locates the batches of an object.
type index struct {
	id     uint64
	topic  string // for a person who has only the bucket
	blocks []block
	// aborted has every aborted transaction that overlaps the object, wherever its marker lies.
	aborted        []segment.AbortedEntry
	producersBytes int64
}

// block is a run of whole batches, which begins where its predecessor ends.
type block struct {
	next  int64 // the offset after it
	end   int64 // the position after it
	maxMs int64
	// crc is the CRC-32C of the object up to end. Unlike a batch's own, it covers offsets and epochs.
	crc uint32
}

// before returns the predecessor of block i, which is zero for the first.
func (x *index) before(i int) block {
	if i == 0 {
		return block{}
	}
	return x.blocks[i-1]
}

// size returns the bytes of the blocks from i to below j.
func (x *index) size(i, j int) int { return int(x.before(j).end - x.before(i).end) }

// span returns the end of the blocks from i on that fit into maxBytes. It takes at least one.
func (x *index) span(i, maxBytes int) int {
	return i + max(1, sort.Search(len(x.blocks)-i, func(n int) bool { return x.size(i, i+n+1) > maxBytes }))
}

// matches reports whether batches are whole, and those of block i.
func (x *index) matches(i int, batches []byte) bool {
	next := int64(-1)
	for rest := batches; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) {
			return false
		}
		next, rest = h.LastOffset()+1, rest[h.Size():]
	}
	return next == x.blocks[i].next && crc32.Update(x.before(i).crc, segment.Castagnoli, batches) == x.blocks[i].crc
}

// find returns the first block that ends above offset, or the number of blocks.
func (x *index) find(offset int64) int {
	return sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].next > offset })
}

// encode returns the payload of the frame:
//
//	id uint64 | size of the producers' frame uint32 | length uint32 | topic
//	count uint32 | each block: next offset int64, end position int64, max timestamp int64, crc uint32
//	the payload of a .txnindex file
func (x *index) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, x.id)
	b = binary.BigEndian.AppendUint32(b, uint32(x.producersBytes))
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(x.topic))), x.topic...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.blocks)))
	for _, k := range x.blocks {
		for _, v := range [...]int64{k.next, k.end, k.maxMs} {
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		}
		b = binary.BigEndian.AppendUint32(b, k.crc)
	}
	return (&segment.Index{Aborted: x.aborted}).AppendAborted(b)
}

// decodeIndex parses a payload, and checks that it describes o.
func decodeIndex(payload []byte, o Object) (*index, error) {
	d := segment.Decoder{Rest: payload}
	x := &index{id: uint64(d.Int64()), producersBytes: int64(d.Uint32()), topic: string(d.Take(d.Count(1)))}
	x.blocks = make([]block, d.Count(blockEntryBytes))
	last := block{next: o.From}
	for i := range x.blocks {
		k := block{d.Int64(), d.Int64(), d.Int64(), d.Uint32()}
		if k.next <= last.next || k.next > o.To || k.end <= last.end || k.end-last.end > maxPartBytes {
			return nil, fmt.Errorf("%w: block %d is out of place", segment.ErrDamaged, i)
		}
		x.blocks[i], last = k, k
	}
	var txns segment.Index
	txns.ReadAborted(&d)
	x.aborted = txns.Aborted
	if size := last.end + x.producersBytes + int64(segment.FrameHeaderSize+len(payload)+4); x.id != o.ID || size != o.Size || x.producersBytes > maxPartBytes {
		return nil, fmt.Errorf("%w: its index is that of another object", segment.ErrDamaged)
	}
	return x, d.Finish()
}

// trailer returns all that follows the batches.
func (x *index) trailer(producers []byte) []byte {
	b := segment.AppendFrame(nil, segment.KindProducers, producers)
	x.producersBytes = int64(len(b))
	b = segment.AppendFrame(b, kindIndex, x.encode())
	return binary.BigEndian.AppendUint32(b, uint32(int64(len(b))-x.producersBytes))
}

func (f folder) readIndex(ctx context.Context, o Object) (*index, error) {
	if o.Size < segment.FrameHeaderSize {
		return nil, fmt.Errorf("%w: it has only %d bytes", segment.ErrDamaged, o.Size)
	}
	tail := make([]byte, min(o.Size, tailBytes+2*o.Size/blockBytes*blockEntryBytes)) // blocks are half full at worst
	if err := f.store.readAt(ctx, f.key(o), tail, o.Size-int64(len(tail))); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(tail[len(tail)-4:])) + 4
	if size > min(o.Size, maxPartBytes) {
		return nil, fmt.Errorf("%w: it does not end with an index", segment.ErrDamaged)
	}
	if size > int64(len(tail)) {
		tail = make([]byte, size)
		if err := f.store.readAt(ctx, f.key(o), tail, o.Size-size); err != nil {
			return nil, err
		}
	}
	payload, err := segment.ParseFrame(tail[len(tail)-int(size):len(tail)-4], kindIndex)
	if err != nil {
		return nil, err
	}
	return decodeIndex(payload, o)
}

// readBlocks returns the batches of the blocks from i to below j in a pooled buffer.
func (f folder) readBlocks(ctx context.Context, o Object, x *index, i, j int) ([]byte, error) {
	batches := buffers.Get(x.size(i, j))
	if err := f.store.readAt(ctx, f.key(o), batches, x.before(i).end); err != nil {
		return nil, err
	}
	for k := i; k < j; k++ {
		if !x.matches(k, batches[x.size(i, k):x.size(i, k+1)]) {
			return nil, fmt.Errorf("%w: wrong checksum of the block at byte %d", segment.ErrDamaged, x.before(k).end)
		}
	}
	return batches, nil
}

func (f folder) readProducers(ctx context.Context, o Object, x *index) ([]byte, error) {
	frame := make([]byte, x.producersBytes)
	if err := f.store.readAt(ctx, f.key(o), frame, x.before(len(x.blocks)).end); err != nil {
		return nil, err
	}
	return segment.ParseFrame(frame, segment.KindProducers)
}

// isLoss reports whether the error of a read is about the object rather than the store.
func isLoss(err error) bool {
	return segment.IsUndecodable(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF)
}
