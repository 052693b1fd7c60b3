package pipelines

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// peersWait is how long a request waits for news of the other workers. It then shows what is known.
	peersWait = 2 * time.Second
	// pointReadings is how many readings a point of a spread pipeline's history spans. Shards report once a
	// second too, so between two readings some report twice and some not at all.
	pointReadings = 3
)

// peers follows all workers of the local pipeline. It reads the log at most once a second and only when
// asked, so a worker that nobody watches does no work for it.
type peers struct {
	observer *engine.Observer
	cluster  func() client.Cluster
	wanted   wait.Signal
	trail    trail // of all shards' counters; belongs to serve

	mu      sync.Mutex
	latest  sighting
	updated chan struct{} // closed when latest changes; nil once serve has returned
}

// sighting is the result of one look at the log. Requests share it.
type sighting struct {
	at      time.Time
	err     error
	sharing pipeview.Sharing
	totals  engine.Totals
	whole   interval // zero unless the pipeline is spread
	history []pipeview.Point
}

func newPeers(o *engine.Observer, cluster func() client.Cluster) *peers {
	return &peers{observer: o, cluster: cluster, wanted: wait.NewSignal(), updated: make(chan struct{})}
}

// get returns a recent sighting, or the zero one. It does not wait for a log that has just failed.
func (p *peers) get(ctx context.Context) sighting {
	seen, updated := p.current()
	if updated == nil || time.Since(seen.at) < statsInterval*9/10 {
		return seen
	}
	p.wanted.Notify()
	if seen.err != nil && time.Since(seen.at) < 2*lookupTimeout {
		return seen
	}
	select {
	case <-updated:
		seen, _ = p.current()
		return seen
	case <-ctx.Done():
	case <-time.After(peersWait):
	}
	return sighting{err: context.DeadlineExceeded}
}

func (p *peers) current() (sighting, chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.latest, p.updated
}

func (p *peers) publish(s sighting, next chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.updated)
	p.latest, p.updated = s, next
}

// serve answers get until ctx ends.
func (p *peers) serve(ctx context.Context) {
	defer p.publish(sighting{}, nil)
	for {
		select {
		case <-p.wanted:
			if seen, _ := p.current(); time.Since(seen.at) >= statsInterval*9/10 {
				p.publish(p.look(ctx), make(chan struct{}))
			}
		case <-ctx.Done():
			return
		}
	}
}

func (p *peers) look(ctx context.Context) sighting {
	s, cluster := sighting{at: time.Now()}, p.cluster()
	if cluster == nil {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	o, err := p.observer.Overview(ctx, cluster)
	s.sharing, s.err = pipeview.SharingOf(o), err
	s.totals = o.Totals
	if o.Stats == nil {
		return s
	}
	now := &reading{*o.Stats, time.Now()}
	now.Lag = o.Lag // the reported one stands still with the pipeline
	if n := len(p.trail.recent); n > 0 && now.at.Sub(p.trail.recent[n-1].at) > rateReadings*statsInterval {
		p.trail.recent = nil // nobody has watched
	}
	p.trail.add(now, pointReadings)
	s.whole.to = now
	s.whole.from, s.history = p.trail.past()
	return s
}
