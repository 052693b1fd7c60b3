package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

const (
	// failureTime is how long health checks show a failed read after its last attempt.
	failureTime = 10 * time.Minute
	// maxFailures is how many objects a partition remembers. It keeps those with the lowest offsets.
	maxFailures = 16
)

// listingPart stands for a partition's listing. No object has its ID.
var listingPart part

// failure is the last failed read of an object.
type failure struct {
	part
	err        error
	offset, to int64 // where the read began, and where the object ends
	at         time.Time
	lost       bool // the object is missing or damaged
	repeated   bool
}

// failures holds a partition's reads that have not succeeded since they failed. It is safe for concurrent use.
type failures struct {
	mu  sync.Mutex
	all []failure // by offset
}

func (s *failures) add(f failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := slices.DeleteFunc(s.all, func(old failure) bool { return old.owner == f.owner })
	f.at, f.repeated = time.Now(), len(others) < len(s.all)
	s.all = append(others, f)
	slices.SortFunc(s.all, func(a, b failure) int { return cmp.Compare(a.offset, b.offset) })
	s.all = s.all[:min(len(s.all), maxFailures)]
}

// end notes that a part has been read, with that many more.
func (s *failures) end(p part, more int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(f failure) bool { return f.owner == p.owner && p.n <= f.n && f.n <= p.n+more })
}

// current drops the failures that are old or below the log start, and returns a copy of the others.
func (s *failures) current(start int64) []failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(f failure) bool { return f.to <= start || time.Since(f.at) >= failureTime })
	return slices.Clone(s.all)
}

func (s *failures) lostSince(object uint64, t time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, func(f failure) bool { return f.owner == object && f.lost && f.at.After(t) })
}

// Fault returns the first object that is lost, or whose reads keep failing for any other reason, or nil.
// A single failure is routine for an object store.
func (p *Partition) Fault() error {
	lasting := slices.DeleteFunc(p.failures.current(p.State().Start), func(f failure) bool { return !f.lost && !f.repeated })
	switch len(lasting) {
	case 0:
		return nil
	case 1:
		return lasting[0].err
	}
	return fmt.Errorf("%w; reads of later objects fail too, up to offset %d", lasting[0].err, lasting[len(lasting)-1].to-1)
}

// retryFailures repeats the failed reads in the background, so that a fault lasts as long as its cause, also
// if its reader has left. It does not download damaged objects again.
func (p *Partition) retryFailures() {
	start := p.State().Start
	for _, f := range p.failures.current(start) {
		if !f.lost {
			p.probe(max(f.offset, start))
		}
	}
}

// probe starts the next load that a read of offset needs.
func (p *Partition) probe(offset int64) {
	if offset < p.State().End {
		b, _ := p.Read(offset, offset, 0, math.MaxInt64) // the load notes its outcome
		b.Close(false)
	}
}

// observe notes the outcome of reading part n of an object, which begins at offset, and that many more. It
// returns the error for the reader.
func (p *Partition) observe(ctx context.Context, l Link, n, more int, offset int64, err error) error {
	switch {
	case err == nil:
		p.failures.end(part{l.ID, n}, more)
		return nil
	case ctx.Err() != nil:
		return err
	case isLoss(err): // but only in the right store
		if wrong := p.t.store.findMarker(ctx, p.t.o.Image()); wrong != nil {
			err = errors.New(wrong.Error())
		}
	}
	return p.fail(l, n, offset, err)
}

func (p *Partition) fail(l Link, n int, offset int64, cause error) error {
	err := p.lost(l, cause)
	if !isLoss(cause) { // the cause has the remedy, and no record need be given up
		what, _ := p.folder.describeLoss(p.topic, p.State().Index, l, cause)
		err = errors.New(what)
	}
	p.failures.add(failure{part: part{l.ID, n}, err: err, offset: offset, to: l.To, lost: isLoss(cause)})
	return p.warn(err)
}

// observeListing is observe for the listing that a reader of offset needs.
func (p *Partition) observeListing(offset int64, err error) error {
	if err != nil && err != context.Canceled && err != errNoStore {
		s := p.State()
		err = fmt.Errorf("offset %d of %s/%d needs a listing of %s: %w", offset, p.topic, s.Index, p.t.store.name(p.folder.prefix), err)
		p.failures.add(failure{part: listingPart, err: err, offset: offset, to: s.End})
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
