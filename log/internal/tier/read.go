package tier

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/record"
)

// readAhead is how many blocks are loaded ahead of a scan. With a store that answers after 30 ms,
// each adds about 100 MB/s.
const readAhead = 8

// ErrDeleted means that the log start has passed the offset of a read.
var ErrDeleted = errors.New("the offset was deleted meanwhile")

// Batches is the result of a read. It must be closed.
type Batches struct {
	// Bytes holds whole batches until Close. It is empty in a gap, and if the first is not below upTo.
	Bytes []byte
	// Next is the offset at which to continue.
	Next int64

	from  int64
	index *index
	cache *cache
	block *entry
	last  bool // Bytes reaches the end of the block
}

// Read returns about maxBytes of batches below upTo from one block, starting with the one that has
// offset, whatever its size. The offset must be Tiered. Read never waits, but returns Loading.
func (p *Partition) Read(offset int64, maxBytes int, upTo int64) (Batches, error) {
	links, err := p.links(offset)
	if err != nil {
		return Batches{}, err
	}
	x, err := p.index(links[0])
	if err != nil {
		return Batches{}, err
	}
	i := x.find(offset)
	if i == len(x.blocks) {
		return Batches{Next: links[0].To}, nil
	}
	e, err := p.t.blocks.acquire(p.block(links[0], x, i))
	if err != nil {
		return Batches{}, err
	}
	if e.ahead {
		p.prefetch(links, i+1, readAhead)
	} else { // not yet known to be a scan
		p.prefetch(links, i+1, 1)
	}
	b := Batches{Next: offset, from: offset, index: x, cache: p.t.blocks, block: e}
	all := e.value.([]byte)
	start := 0
	end := 0
	for end < len(all) {
		h, _ := record.ParseHeader(all[end:]) // readBlock has checked it
		if h.LastOffset() < offset {
			start += h.Size()
		} else if h.LastOffset() >= upTo || end > start && end-start+h.Size() > maxBytes {
			break
		}
		end, b.Next = end+h.Size(), max(offset, h.LastOffset()+1)
	}
	b.Bytes, b.last = all[start:end], end == len(all)
	return b, nil
}

// CutAfter drops the batches after the first that reaches offset.
func (b *Batches) CutAfter(offset int64) {
	for size := 0; offset < b.Next && size < len(b.Bytes); {
		h, _ := record.ParseHeader(b.Bytes[size:]) // readBlock has checked it
		if size += h.Size(); h.LastOffset() >= offset && size < len(b.Bytes) {
			b.Bytes = b.Bytes[:size]
			b.Next = h.LastOffset() + 1
			b.last = false
		}
	}
}

// Aborted returns the aborted transactions that overlap the batches, by first offset.
func (b *Batches) Aborted() []storage.AbortedTxn {
	return storage.AbortedIn(b.index.aborted, b.from, b.Next)
}

// Close ends the use of Bytes. taken is false if the reader will ask for the same batches again.
func (b *Batches) Close(taken bool) {
	var keep time.Duration
	switch {
	case b.block == nil:
		return
	case !taken:
		keep = firstUseTime
	case !b.last:
		keep = nextUseTime
	}
	b.cache.release(b.block, keep)
}

// prefetch starts to load n blocks, from block i of the first link on.
func (p *Partition) prefetch(links []Link, i, n int) {
	for _, l := range links {
		if n <= 0 || l.Missing {
			return
		}
		x, err := p.index(l)
		if err != nil { // its blocks follow with a later read
			n -= 1 + int(l.Size/blockBytes)
		}
		for ; err == nil && n > 0 && i < len(x.blocks); i, n = i+1, n-1 {
			if !p.t.blocks.prefetch(p.block(l, x, i)) {
				return
			}
		}
		i = 0
	}
}

// Search returns the first record below upTo with a timestamp of at least timestampMs. upTo must not
// be above the end of the tier. It waits for the store, and reads only blocks that reach that time.
func (p *Partition) Search(ctx context.Context, timestampMs, upTo int64) (at storage.TimestampOffset, ok bool, err error) {
	for {
		s := p.State()
		if at.Offset = max(at.Offset, s.Start); at.Offset >= upTo || timestampMs > s.MaxMs {
			return at, false, nil
		}
		switch ok, err = p.searchOn(&at, timestampMs, upTo); err := err.(type) {
		case nil:
			if ok {
				return at, at.Offset < upTo, nil
			}
		case Loading:
			select {
			case <-err.Done.Done():
			case <-ctx.Done():
				return at, false, errSilent
			}
		default:
			if err != ErrDeleted {
				return at, false, err
			}
		}
	}
}

// searchOn moves at forward: to the record, or past objects or a block that do not have it.
func (p *Partition) searchOn(at *storage.TimestampOffset, timestampMs, upTo int64) (found bool, err error) {
	links, err := p.links(at.Offset)
	if err != nil {
		return false, err
	}
	l := links[0]
	if l.MaxMs < timestampMs {
		at.Offset = l.To
		return false, nil
	}
	x, err := p.index(l)
	if err != nil {
		return false, err
	}
	i := x.find(at.Offset)
	older := slices.IndexFunc(x.blocks[i:], func(k block) bool { return k.maxMs >= timestampMs })
	if i += older; older < 0 || x.before(i).next >= upTo {
		at.Offset = l.To
		return false, nil
	}
	e, err := p.t.blocks.acquire(p.block(l, x, i))
	if err != nil {
		return false, err
	}
	defer p.t.blocks.release(e, 0)
	for rest := e.value.([]byte); len(rest) > 0; {
		h, _ := record.ParseHeader(rest) // readBlock has checked it
		if h.MaxTimestamp >= timestampMs && h.LastOffset() >= at.Offset {
			err = record.Each(rest[:h.Size()], func(r *record.Record) bool {
				if found = r.Timestamp >= timestampMs && r.Offset >= at.Offset; found {
					*at = storage.TimestampOffset{Offset: r.Offset, TimestampMs: r.Timestamp, LeaderEpoch: h.LeaderEpoch}
				}
				return !found
			})
		}
		rest = rest[h.Size():]
		if found || err != nil {
			return found, err
		}
	}
	at.Offset = x.blocks[i].next
	return false, nil
}
