package broker

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/share"
)

const (
	// loadWait is how long even the shortest poll waits for the states of partitions that are new to its session.
	loadWait = time.Second
	// minBlockedWait is the shortest poll of a member that waits for its own acknowledgements.
	minBlockedWait = 2 * time.Millisecond
	// maxSkips bounds a partition's reads in one round, over offsets without records for the group.
	// Each read covers four times as many as the last.
	maxSkips = 10
	// unreservedParts is how many partitions a poll can have however short memory is.
	unreservedParts = 16
)

// sharePoll is the long poll of a ShareFetch. It ends with the first round that acquires a record,
// so no lock runs and no memory is reserved while it waits.
type sharePoll struct {
	*shareRequest
	fetching  []*sharePart
	isolation replica.Isolation
	budget    share.Budget
	deadline  time.Time
	wake      chan struct{}
	limit     int  // on record bytes
	bytes     int  // record bytes collected
	available int  // unused bytes of the memory reserved for records
	complete  bool // there is something to report
}

// shareRead is a partition's state in a sharePoll.
type shareRead struct {
	handle  *share.Handle // nil if there is nothing to read
	check   share.Commit
	loading context.Context // if not nil, it ends when the coordinator or the tier has made progress
	waiter  share.Waiter
	watch   partitionWatch

	batches  []byte
	acquired []share.Run
	err      error
}

func newSharePoll(r *shareRequest, req *kmsg.ShareFetchRequest, refs []share.Ref) *sharePoll {
	f := &sharePoll{
		shareRequest: r, isolation: replica.ReadUncommitted, wake: make(chan struct{}, 1),
		budget:   share.Budget{Records: int64(req.MaxRecords), Exact: req.ShareAcquireMode == recordLimitMode},
		deadline: r.c.Received.Add(min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxFetchWait)),
		limit:    min(int(max(req.MaxBytes, 0)), r.c.fetchLimit(maxFetchBytes)),
	}
	if r.settings.ReadCommitted {
		f.isolation = replica.ReadCommitted
	}
	if !r.c.InProcess {
		r.c.buffers = new(fetchBuffers)
	}
	for _, ref := range reserveParts(r.c, refs) {
		p := r.part(ref.Topic, ref.Partition)
		p.watch.wake = f.wake
		p.watch.fired.Store(true)
		f.fetching = append(f.fetching, p)
	}
	return f
}

// reserveParts returns the first of a session's partitions, as many as there is memory for. The
// session rotates them, whereas closing it, as a Fetch does, would cost its records an attempt.
func reserveParts(c *call, refs []share.Ref) []share.Ref {
	for ; len(refs) > unreservedParts; refs = refs[:len(refs)/2] {
		if l, ok := c.server.DecodeMemory.TryReserve(int64(len(refs))*sessionResponseBytes, 0); ok {
			c.Hold(l)
			break
		}
	}
	return refs
}

// collect acquires records, and waits for them if necessary.
func (f *sharePoll) collect(ctx context.Context) {
	defer func() {
		for _, p := range f.fetching {
			p.watch.stop()
			p.waiter.Leave()
		}
	}()
	f.attachAll(ctx)
	for again := true; again; {
		idle := f.round(ctx)
		if f.complete {
			return
		}
		for _, p := range idle {
			f.watch(p)
		}
		f.c.uncharged(func() { again = f.sleep(ctx) })
	}
}

// attachAll attaches the partitions, and gives the new ones a moment to load.
func (f *sharePoll) attachAll(ctx context.Context) {
	var loading []*sharePart
	for _, p := range f.fetching {
		if f.attach(p) {
			loading = append(loading, p)
		}
	}
	if len(loading) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, loadWait)
	defer cancel()
	f.c.uncharged(func() {
		for _, p := range loading {
			if errors.Is(p.check.Wait(ctx), share.ErrStale) && f.attach(p) { // the group was reset
				_ = p.check.Wait(ctx) // acquire reports the outcome
			}
		}
	})
}

// attach gives p its handle, and reports whether that has begun to load or check the state.
func (f *sharePoll) attach(p *sharePart) (began bool) {
	err := f.locate(p)
	if err == nil {
		p.handle, err = f.session.Handle(p.Ref, shareLog{p.leader}, f.settings)
	}
	f.fail(p, err)
	if p.handle != nil {
		p.check, began = p.handle.Check()
	}
	return began
}

// fail sets a partition's error, unless err is nil.
func (f *sharePoll) fail(p *sharePart, err error) {
	if err != nil {
		p.handle = nil
		p.err = err
		f.complete = true
	}
}

// round tries the partitions whose watch has fired, and returns them.
func (f *sharePoll) round(ctx context.Context) (tried []*sharePart) {
	l, err := f.c.server.ResponseMemory.ReserveUpTo(ctx, int64(max(f.limit, server.ChunkBytes)))
	if err != nil {
		f.complete = true
		return nil
	}
	f.available = int(l.Size())
	for _, p := range f.fetching {
		if p.handle != nil && f.budget.Records > 0 && p.watch.fired.Swap(false) {
			f.fail(p, f.acquire(ctx, p))
			tried = append(tried, p)
		}
	}
	if f.bytes == 0 {
		l.Release()
	} else {
		l.Shrink(l.Size() - int64(max(f.available, 0)))
		f.c.Hold(l)
	}
	return tried
}

// watch arranges for a partition without records to wake the poll.
func (f *sharePoll) watch(p *sharePart) {
	p.watch.stop()
	if p.handle == nil || p.loading != nil {
		p.waiter.Leave()
		if p.loading != nil {
			p.watch.cancel = context.AfterFunc(p.loading, p.watch.Wake)
		}
		return
	}
	p.watch.watch.Start(p.leader.View, p.waiter.Join(p.handle, &p.watch), f.isolation, &p.watch)

	// A client that fetches ahead cannot send the acknowledgements that would free the partition
	// before this poll ends. Its polls start short, and double.
	if since, blocked := p.handle.SelfBlocked(); blocked {
		if soon := time.Now().Add(max(since, minBlockedWait)); soon.Before(f.deadline) {
			f.deadline = soon
		}
	}
}

// sleep reports whether a partition has woken the poll before its end.
func (f *sharePoll) sleep(ctx context.Context) bool {
	if left := time.Until(f.deadline); left > 0 {
		select {
		case <-f.wake:
			return true
		case <-time.After(left):
		case <-f.session.Closed():
		case <-ctx.Done():
		}
	}
	return false
}

// acquire adds a partition's records to the response.
func (f *sharePoll) acquire(ctx context.Context, p *sharePart) (err error) {
	if p.loading, err = p.check.Pending(); p.loading != nil || err != nil {
		return err
	}
	for skips, skipped := 0, true; skipped && skips < maxSkips && err == nil; skips++ {
		skipped = false
		var batches []byte
		p.acquired, err = p.handle.Acquire(ctx, f.settings, &f.budget, func(want share.Span) (s share.Stretch, err error) {
			want.To = want.From + (want.To-want.From)<<(2*skips)
			batches, s, err = f.read(p, want)
			skipped = s.To > s.From && len(s.Batches) == 0
			return s, err
		})
		if len(p.acquired) == 0 {
			buffers.Put(batches, f.c.opts.Strict)
			continue
		}
		p.batches = keepAcquired(batches, p.acquired)
		f.bytes += len(p.batches)
		f.available -= cap(batches)
		f.complete = true
		if out := f.c.buffers; out != nil {
			out.shared = append(out.shared, batches)
		}
	}
	return err
}

// read reads the batches of want that fit the response, into a pooled buffer. An empty response has room for one.
func (f *sharePoll) read(p *sharePart, want share.Span) ([]byte, share.Stretch, error) {
	first, room := f.bytes == 0, max(min(f.limit-f.bytes, f.available), 0)
	alloc := &fetchBuffers{limit: room, streamFrom: math.MaxInt}
	if first {
		alloc.limit = f.available
	}
	r, err := p.leader.FetchThrough(alloc, want.From, want.To-1, room, f.isolation, first)
	if err == nil && r.Unread != nil {
		r.NeedsBytes = r.Unread.Size
		r.Unread.Close()
	}
	if err == nil && r.NeedsBytes > 0 {
		if r, err = f.c.fetchLarge(p.leader.View, want.From, f.isolation, r); r.NeedsBytes > 0 {
			p.handle = nil // memory is short: the next request tries again
		} else {
			f.complete = true // even if the batch is skipped, since its memory is held until the response
		}
	}
	p.loading = r.Loading
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange) && want.From < p.leader.LogStart(): // retention has overtaken the read
		return nil, share.Stretch{}, nil
	case err != nil:
		return nil, share.Stretch{}, err
	case len(r.Batches) > 0:
		return r.Batches, stretchOf(want.From, r.Batches, r.Aborted), nil
	case first && r.Loading == nil && r.NeedsBytes == 0: // compaction has removed everything up to the end
		return nil, share.Stretch{Span: share.Span{From: want.From, To: visibleEnd(&r, f.isolation)}}, nil
	}
	return nil, share.Stretch{}, nil
}
