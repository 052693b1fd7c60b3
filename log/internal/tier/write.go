package tier

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// draft is an object that is ready to be uploaded. Its name, size and checksum must be known
// beforehand, and no object is held in memory. So they are derived from the headers of the batches, and
// the records are read only once, by the body. If they match that checksum, they match their own too.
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

func (d *draft) addBlocks(maxBytes, upTo int64) (err error) {
	var headers []byte
	times := segment.Info{MaxMs: -1}
	for k := (block{}); d.To < upTo && d.Size < maxBytes; {
		if headers, err = d.log.AppendHeaders(headers[:0], d.To, int(min(blockBytes, maxBytes-d.Size)), upTo); err != nil {
			return err
		}
		if len(headers) == 0 { // compaction has left nothing
			d.To = upTo
			break
		}
		if k = k.successor(headers); d.Size > 0 && k.end > maxBytes {
			break
		}
		d.index.blocks = append(d.index.blocks, k)
		d.To = k.next
		d.Size = k.end
		times.MaxMs = max(times.MaxMs, k.maxMs)
	}
	times.LastMs = d.log.SegmentAt(d.To - 1).LastMs
	d.MaxMs, d.NewestMs = max(times.MaxMs, 0), times.NewestMs()
	return nil
}

// successor returns the next block, whose batches have these headers.
func (k block) successor(headers []byte) block {
	k.maxMs = -1
	for header := range slices.Chunk(headers, record.HeaderSize) {
		h, _ := record.ParseHeader(header) // storage has checked it
		if h.Count > 0 {
			k.maxMs = max(k.maxMs, h.MaxTimestamp)
		}
		k.crc = crc32.Update(k.crc, segment.Castagnoli, header[:record.ChecksumFrom])
		k.crc = combineCRC(k.crc, h.CRC, h.Size()-record.ChecksumFrom)
		k.next, k.end = h.LastOffset()+1, k.end+int64(h.Size())
	}
	return k
}

var zeros [16 << 10]byte

// combineCRC returns the CRC-32C of two texts in a row from their own. A CRC is linear, so the first
// contributes what it would before zeros. The complements undo those of crc32.Update.
func combineCRC(first, second uint32, secondBytes int) uint32 {
	for ; secondBytes > 0; secondBytes -= len(zeros) {
		first = ^crc32.Update(^first, segment.Castagnoli, zeros[:min(secondBytes, len(zeros))])
	}
	return first ^ second
}

// upload writes the object, and reads its index back: a store may confirm what it has not kept.
func (d *draft) upload(ctx context.Context, f folder) error {
	crc := crc32.Update(d.index.before(len(d.index.blocks)).crc, segment.Castagnoli, d.trailer)
	if err := f.store.put(ctx, f.key(d.Object), d.Size, crc, func() io.Reader { return &body{d: d, offset: d.From} }); err != nil {
		return err
	}
	if _, err := f.readIndex(ctx, d.Object); err != nil {
		return fmt.Errorf("read %s back: %w", f.store.name(f.key(d.Object)), err)
	}
	return nil
}
