package tier

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// relistTime is how long a listing that lacks an object is believed.
	relistTime = 2 * time.Second
	// lossTime is how long health checks show a loss after a reader has last met it.
	lossTime = 10 * time.Minute
)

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
	loss     atomic.Pointer[loss]
}

type listing struct {
	*Chain
	at time.Time
}

// loss is a missing or damaged part of an object.
type loss struct {
	error
	part
	to int64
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

// Fault returns the missing or damaged object that a reader has lately met, or nil.
func (p *Partition) Fault() error {
	if l := p.loss.Load(); l != nil && l.to > p.State().Start && time.Since(l.at) < lossTime {
		return l.error
	}
	return nil
}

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
	p.listing.Store(&listing{chain, time.Now()})
	p.listings.Add(1)
	return chain, objects, nil
}

// links returns the known chain from the object that has offset, which is below the end of the tier.
// Like index and block, it does not wait but returns Loading.
func (p *Partition) links(offset int64) ([]Link, error) {
	for {
		n, l := p.listings.Load(), p.listing.Load()
		if offset < p.State().Start {
			return nil, ErrDeleted
		}
		if l != nil && offset < l.State.End {
			links := l.From(offset)
			lost := p.loss.Load()
			// A restored object may have another size than the damaged one.
			suspect := links[0].Missing || lost != nil && lost.owner == links[0].ID && lost.at.After(l.at)
			switch {
			case suspect && time.Since(l.at) > relistTime:
			case links[0].Missing:
				return nil, p.observe(links[0], indexPart, fs.ErrNotExist)
			default:
				return links, nil
			}
		}
		e, err := p.t.indexes.acquire(load{part{p.id, int(n)}, 0, func(ctx context.Context) (any, int, error) {
			_, _, err := p.list(ctx)
			return nil, 0, p.warn(err)
		}})
		if err != nil {
			return nil, err
		}
		p.t.indexes.release(e, 0)
	}
}

// indexPart is the number of an object's index among its blocks.
const indexPart = -1

func (p *Partition) index(l Link) (*index, error) {
	e, err := p.t.indexes.acquire(load{part{l.ID, indexPart}, tailBytes, func(ctx context.Context) (any, int, error) {
		x, err := p.folder.readIndex(ctx, l.Object)
		if err = p.observeRead(ctx, l, indexPart, err); err != nil {
			return nil, 0, err
		}
		return x, 32 * (len(x.blocks) + len(x.aborted)), nil
	}})
	if err != nil {
		return nil, err
	}
	defer p.t.indexes.release(e, nextUseTime)
	return e.value.(*index), nil
}

func (p *Partition) block(l Link, x *index, i int) load {
	return load{part{l.ID, i}, x.size(i), func(ctx context.Context) (any, int, error) {
		batches, err := p.folder.readBlock(ctx, l.Object, x, i)
		return batches, cap(batches), p.observeRead(ctx, l, i, err)
	}}
}

// observeRead is observe for a request, whose failure is the object's only in the right store.
func (p *Partition) observeRead(ctx context.Context, l Link, n int, err error) error {
	if isLoss(err) {
		if err := p.t.store.findMarker(ctx, p.t.o.Image()); err != nil {
			return p.warn(err)
		}
	}
	return p.observe(l, n, err)
}

// observe notes the outcome of reading part n of an object, and returns the error for the reader.
func (p *Partition) observe(l Link, n int, err error) error {
	if isLoss(err) {
		err = p.lost(l, err)
		p.loss.Store(&loss{err, part{l.ID, n}, l.To, time.Now()})
	} else if old := p.loss.Load(); err == nil && old != nil && old.part == (part{l.ID, n}) {
		p.loss.CompareAndSwap(old, nil)
	}
	return p.warn(err)
}

// warn logs a reader's error, since a Fetch response has no text: at most one a minute on the node.
func (p *Partition) warn(err error) error {
	now, last := time.Now().Unix(), p.t.readWarnedAt.Load()
	if err != nil && err != context.Canceled && now-last >= 60 && p.t.readWarnedAt.CompareAndSwap(last, now) {
		p.t.o.Logger.Error("cannot read from the tier", "topic", p.topic, "partition", p.State().Index, "error", err)
	}
	return err
}

func (p *Partition) lost(l Link, cause error) error {
	what, remedy := p.folder.describeLoss(p.topic, p.State().Index, l, cause)
	return fmt.Errorf("%s: %s", what, remedy)
}
