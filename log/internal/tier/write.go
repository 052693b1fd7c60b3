package tier

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"

	"github.com/millrace/millrace/internal/buffers"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/storage/segment"
	"github.com/millrace/millrace/log/record"
)

var errLogChanged = errors.New("the log changed during the upload")

// draft is an object that is ready to be uploaded. Its name, size and checksum must be known
// beforehand. So the log is read twice, which is cheap in the page cache, and no object is held in memory.
type draft struct {
	Object
	log     *storage.Log
	index   index
	trailer []byte
}

// newDraft cuts the object that continues s: up to maxBytes of the batches below upTo, or one batch. If the
// log begins above s.End, the object covers that gap and has no batches.
func newDraft(log *storage.Log, topic string, s *meta.TierState, maxBytes, upTo int64) (d *draft, err error) {
	d = &draft{Object: Object{From: s.End, To: max(s.End, log.LogStart()), ID: rand.Uint64() | 1, Previous: s.Last}, log: log}
	d.index = index{id: d.ID, topic: topic}
	if d.To == d.From {
		if err := d.addBlocks(maxBytes, upTo); err != nil {
			return nil, err
		}
		if d.index.aborted, err = log.AbortedEntries(d.From, d.To); err != nil {
			return nil, err
		}
	}
	d.trailer = d.index.trailer(log.ProducersBelow(d.To))
	d.Size += int64(len(d.trailer))
	return d, nil
}

func (d *draft) addBlocks(maxBytes, upTo int64) error {
	var buf buffer
	defer buf.release()
	times := segment.Info{MaxMs: -1}
	for k := (block{}); d.To < upTo && d.Size < maxBytes; {
		batches, _, err := d.log.ReadInto(&buf, d.To, int(min(blockBytes, maxBytes-d.Size)), upTo)
		if err != nil {
			return err
		}
		if len(batches) == 0 { // compaction has left nothing
			d.To = upTo
			break
		}
		if d.Size > 0 && d.Size+int64(len(batches)) > maxBytes {
			break
		}
		k = block{end: k.end + int64(len(batches)), maxMs: -1, crc: k.crc}
		for len(batches) > 0 {
			h, err := record.ParseHeader(batches)
			if err != nil || record.Checksum(batches[:h.Size()]) != h.CRC { // storage trusts what it has just written
				d.log.Suspect(d.To, upTo)
				return fmt.Errorf("a batch after offset %d is damaged on the disk", d.To)
			}
			if h.Count > 0 {
				k.maxMs = max(k.maxMs, h.MaxTimestamp)
			}
			k.next, k.crc, batches = h.LastOffset()+1, crc32.Update(k.crc, segment.Castagnoli, batches[:h.Size()]), batches[h.Size():]
		}
		d.index.blocks = append(d.index.blocks, k)
		d.To, d.Size, times.MaxMs = k.next, k.end, max(times.MaxMs, k.maxMs)
	}
	times.LastMs = d.log.SegmentAt(d.To - 1).LastMs
	d.MaxMs, d.NewestMs = max(times.MaxMs, 0), times.NewestMs()
	return nil
}

// upload writes the object, and reads its index back: a store may confirm what it has not kept.
func (d *draft) upload(ctx context.Context, f folder) error {
	crc := crc32.Update(d.index.before(len(d.index.blocks)).crc, segment.Castagnoli, d.trailer)
	if err := f.store.put(ctx, f.key(d.Object), d.Size, crc, func() io.Reader { return &body{d: d} }); err != nil {
		return err
	}
	if _, err := f.readIndex(ctx, d.Object); err != nil {
		return fmt.Errorf("read %s back: %w", f.store.name(f.key(d.Object)), err)
	}
	return nil
}

// body reads the bytes of a draft.
type body struct {
	d    *draft
	next int // block; the trailer follows the last
	buf  buffer
	rest []byte
}

// fill refills rest if it is empty.
func (b *body) fill() error {
	switch x, i := &b.d.index, b.next; {
	case len(b.rest) > 0:
		return nil
	case i > len(x.blocks):
		return io.EOF
	case i == len(x.blocks):
		b.buf.release()
		b.rest = b.d.trailer
	default:
		batches, _, err := b.d.log.ReadInto(&b.buf, max(x.before(i).next, b.d.From), x.size(i), x.blocks[i].next)
		if err != nil {
			return err
		}
		if !x.matches(i, batches) {
			return errLogChanged
		}
		b.rest = batches
	}
	b.next++
	return nil
}

func (b *body) Read(p []byte) (int, error) {
	err := b.fill()
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, err
}

// WriteTo saves a copy.
func (b *body) WriteTo(w io.Writer) (total int64, err error) {
	for {
		if err := b.fill(); err == io.EOF {
			return total, nil
		} else if err != nil {
			return total, err
		}
		n, err := w.Write(b.rest)
		if total, b.rest = total+int64(n), b.rest[n:]; err != nil {
			return total, err
		}
	}
}

// buffer is a storage.Allocator whose reads share one pooled buffer.
type buffer []byte

func (b *buffer) Buffer(size int) []byte {
	if cap(*b) < size {
		b.release()
		*b = buffers.Get(size)
	}
	return (*b)[:size]
}

func (b *buffer) release() {
	buffers.Put(*b, false)
	*b = nil
}
