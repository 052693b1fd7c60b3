package tier

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage"
)

// ErrSlow means that a search has run out of time while the store works. The next one continues it.
var ErrSlow = errors.New("the search in the tier has not finished yet")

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
	p     *Partition
	entry *entry
	use   use // of the entry, if the reader takes Bytes
}

// Read returns about maxBytes of batches below upTo: from the one that has offset, whatever its size, at most
// to the one that has last. The offset must be Tiered. Read never waits, but returns Loading.
func (p *Partition) Read(offset, last int64, maxBytes int, upTo int64) (Batches, error) {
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
	last = max(last, offset)
	wanted := min(x.span(i, min(maxBytes, loadBytes)), x.find(last)+1)
	e, all, err := p.acquire(links[0], x, i, wanted)
	if err != nil {
		return Batches{}, err
	}
	p.readAhead(links, e.n+e.more+1, x.size(i, wanted))
	b := Batches{Next: offset, from: offset, index: x, p: p, entry: e, use: tookPiece}
	start := 0
	end := 0
	for end < len(all) && b.Next <= last {
		h, _ := record.ParseHeader(all[end:]) // readBlocks has checked it
		if h.LastOffset() < offset {
			start += h.Size()
		} else if h.LastOffset() >= upTo || end > start && end-start+h.Size() > maxBytes {
			break
		}
		end, b.Next = end+h.Size(), max(offset, h.LastOffset()+1)
	}
	b.Bytes = all[start:end]
	if end == len(all) && b.Next-1 <= last {
		b.use = tookRest
	}
	return b, nil
}

// acquire returns the entry that has block i, and its batches from there on. If there is none, it starts to
// load the blocks below j.
func (p *Partition) acquire(l Link, x *index, i, j int) (*entry, []byte, error) {
	end, _ := p.t.blocks.extent(part{l.ID, i}, j)
	e, err := p.t.blocks.acquire(p.blocks(l, x, i, min(end, j)))
	if err != nil {
		return nil, nil, err
	}
	return e, e.value.([]byte)[x.size(e.n, i):], nil
}

// Aborted returns the aborted transactions that overlap the batches, by first offset.
func (b *Batches) Aborted() []storage.AbortedTxn {
	return storage.AbortedIn(b.index.aborted, b.from, b.Next)
}

// Close ends the use of Bytes. taken is false if the reader will ask for the same batches again.
func (b *Batches) Close(taken bool) {
	switch {
	case b.entry == nil:
	case taken:
		b.p.pace.add(len(b.Bytes), b.Next)
		b.p.t.blocks.release(b.entry, b.use)
	default:
		b.p.t.blocks.release(b.entry, tookNothing)
	}
}

// search is the result of a Search.
type search struct {
	timestampMs int64
	at          storage.TimestampOffset
}

// Search returns the first record below upTo with a timestamp of at least timestampMs. upTo must not
// be above the end of the tier. It waits for the store, and reads only blocks that reach that time.
func (p *Partition) Search(ctx context.Context, timestampMs, upTo int64) (at storage.TimestampOffset, ok bool, err error) {
	// A client may repeat its request for all partitions until the slowest has answered.
	if s := p.searched.Load(); s != nil && s.timestampMs == timestampMs && s.at.Offset >= p.State().Start {
		return s.at, s.at.Offset < upTo, nil
	}
	for {
		s := p.State()
		if at.Offset = max(at.Offset, s.Start); at.Offset >= upTo || timestampMs > s.MaxMs {
			return at, false, nil
		}
		switch ok, err = p.searchOn(&at, timestampMs, upTo); err := err.(type) {
		case nil:
			if ok {
				p.searched.Store(&search{timestampMs, at})
				return at, at.Offset < upTo, nil
			}
		case Loading:
			select {
			case <-err.Done.Done():
			case <-ctx.Done():
				if p.t.store.stalled() {
					return at, false, errSilent
				}
				return at, false, ErrSlow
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
	e, batches, err := p.acquire(l, x, i, i+1)
	if err != nil {
		return false, err
	}
	defer p.t.blocks.release(e, tookRest)
	for rest := batches[:x.size(i, i+1)]; len(rest) > 0; {
		h, _ := record.ParseHeader(rest) // readBlocks has checked it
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
