package tier

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

// relistTime is how long a listing that lacks an object is believed.
const relistTime = 2 * time.Second

// Partition is one replica's view of one generation of a partition's objects. It is safe for
// concurrent use.
type Partition struct {
	t      *Tier
	topic  string
	folder folder
	id     uint64 // names its listings in the cache

	state    atomic.Pointer[meta.TierState]
	listing  atomic.Pointer[listing]
	listings atomic.Int64
	searched atomic.Pointer[search] // the last one
	pace     pace
	failures failures
}

type listing struct {
	*Chain
	at time.Time
}

// Partition returns the Partition in state s, which is was if that has the same generation and no claim
// has shortened its chain. It returns nil if s is nil.
func (t *Tier) Partition(was *Partition, topic string, s *meta.TierState) *Partition {
	if s == nil {
		return nil
	}
	p := was
	if p == nil || p.State().Generation != s.Generation || s.End < p.State().End {
		p = &Partition{t: t, topic: topic, folder: newFolder(t.store, t.o.Image().ClusterID(), s), id: rand.Uint64()}
	}
	p.state.Store(s)
	return p
}

// State returns the newest state that the replica knows.
func (p *Partition) State() *meta.TierState { return p.state.Load() }

// Producers returns the producer state at the end of the tier, or nil if the tier is empty. It is also nil
// after an adoption: another owner's state would fence this cluster's producers, or take their batches for duplicates.
func (p *Partition) Producers(ctx context.Context) ([]byte, error) {
	if s := p.State(); s.Start == s.End || s.Adopted() {
		return nil, nil
	}
	chain, _, err := p.list(ctx)
	if err != nil || len(chain.Links) == 0 {
		return nil, err
	}
	last := chain.Links[len(chain.Links)-1]
	if last.Missing {
		return nil, p.lost(last, fs.ErrNotExist)
	}
	x, err := p.folder.readIndex(ctx, last.Object)
	if err != nil {
		return nil, err
	}
	return p.folder.readProducers(ctx, last.Object, x)
}

// list returns the chain and all objects, and keeps the chain for readers.
func (p *Partition) list(ctx context.Context) (*Chain, []Object, error) {
	s := p.State() // first, so that the listing has its objects
	objects, err := p.folder.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	chain := NewChain(s, objects)
	if _, broken := chain.firstMissing(s.Start); broken {
		// In the wrong store nothing is lost, and the advice to trim the topic would be harmful.
		if err := p.t.store.findMarker(ctx, p.t.o.Image()); err != nil {
			return nil, nil, err
		}
	}
	p.keep(&listing{chain, time.Now()})
	return chain, objects, nil
}

func (p *Partition) keep(l *listing) {
	p.listing.Store(l)
	p.listings.Add(1)
	p.failures.end(listingPart, 0)
}

// relist renews the listing l, which may be nil, for a reader of offset. If that lies beyond l, it tries to
// list only the newer objects.
func (p *Partition) relist(ctx context.Context, l *listing, offset int64) error {
	if store, ok := p.t.o.Store.(tailLister); ok && l != nil && offset >= l.State.End {
		s := p.State() // first, so that the listing has its objects
		objects, err := p.folder.listFrom(ctx, store, l.State.End)
		if err == errSilent {
			return err
		}
		if chain := l.extended(s, objects); err == nil && chain != nil {
			p.keep(&listing{chain, l.at})
			return nil
		}
	}
	_, _, err := p.list(ctx)
	return err
}

// links returns the known chain from the object that has offset, which is below the end of the tier.
// Like index, it does not wait but returns Loading.
func (p *Partition) links(offset int64) ([]Link, error) {
	for {
		n, l := p.listings.Load(), p.listing.Load()
		if offset < p.State().Start {
			return nil, ErrDeleted
		}
		if l != nil && offset < l.State.End {
			links := l.From(offset)
			// A restored object may have another size than the damaged one.
			suspect := links[0].Missing || p.failures.lostSince(links[0].ID, l.at)
			switch {
			case suspect && time.Since(l.at) > relistTime:
			case links[0].Missing:
				return nil, p.fail(links[0], indexPart, offset, fs.ErrNotExist)
			default:
				return links, nil
			}
		}
		e, err := p.t.indexes.acquire(load{part{p.id, int(n)}, 0, 0, func(ctx context.Context) (any, int, error) {
			return nil, 0, p.observeListing(offset, p.relist(ctx, l, offset))
		}})
		if err != nil {
			return nil, err
		}
		p.t.indexes.release(e, tookRest)
	}
}

// indexPart is the number of an object's index among its blocks.
const indexPart = -1

func (p *Partition) index(l Link) (*index, error) {
	e, err := p.t.indexes.acquire(load{part{l.ID, indexPart}, 0, tailBytes, func(ctx context.Context) (any, int, error) {
		x, err := p.folder.readIndex(ctx, l.Object)
		if err = p.observe(ctx, l, indexPart, 0, l.From, err); err != nil {
			return nil, 0, err
		}
		return x, 32 * (len(x.blocks) + len(x.aborted)), nil
	}})
	if err != nil {
		return nil, err
	}
	defer p.t.indexes.release(e, tookPiece)
	return e.value.(*index), nil
}

// blocks returns the load of the blocks from i to below j.
func (p *Partition) blocks(l Link, x *index, i, j int) load {
	return load{part{l.ID, i}, j - i - 1, x.size(i, j), func(ctx context.Context) (any, int, error) {
		batches, err := p.folder.readBlocks(ctx, l.Object, x, i, j)
		return batches, cap(batches), p.observe(ctx, l, i, j-i-1, max(l.From, x.before(i).next), err)
	}}
}
