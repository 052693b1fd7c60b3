package replica

import (
	"slices"

	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
)

// source is the side of a Partition that serves followers. It implements transport.Source.
type source struct{ *Partition }

func (p source) Fetched(s *transport.Subscription, f replication.Fetch) bool {
	p.mu.Lock()
	defer p.drain()
	if !slices.Contains(p.followers, s) {
		p.followers = append(p.followers, s)
	}
	ok := p.machine.Fetched(p.m.now(), s.Node(), f)
	if _, leading := p.machine.Leading(); !leading {
		p.resignLocked(errNewEpoch)
	}
	p.perform()
	return ok
}

func (p source) Answer(s *transport.Subscription, u replication.Urgency, frame *transport.Frame, maxBytes int) (a replication.Answer, batches []byte, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine.Due(s.Node()) != u || !slices.Contains(p.followers, s) {
		return a, nil, false
	}
	read := p.machine.Wanted(s.Node())
	if read.From < read.To {
		p.mu.Unlock()
		// After an error the follower is refused and asks again. Storage logs the cause, and
		// the next tick finds a damaged log.
		batches, _, _ = p.log.ReadInto(frame, read.From, maxBytes, read.To)
		p.mu.Lock()
	}
	if a, ok = p.machine.Answer(p.m.now(), s.Node(), read, len(batches) > 0); a.Verdict != replication.Records {
		batches = nil
	}
	return a, batches, ok
}

func (p source) Unsubscribe(s *transport.Subscription) {
	p.step(func(l *replication.Leader) {
		p.followers = slices.DeleteFunc(p.followers, func(other *transport.Subscription) bool { return other == s })
		l.Disconnected(s.Node())
	})
}

func (p source) Produced() int64 { return p.produced.Load() }
