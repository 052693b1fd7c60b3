package replica

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
)

// Fetched implements transport.Source.
func (p *Partition) Fetched(s *transport.Subscription, f replication.Fetch) bool {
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

// Answer implements transport.Source.
func (p *Partition) Answer(s *transport.Subscription, u replication.Urgency, frame *transport.Frame, maxBytes int) (a replication.Answer, batches []byte, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine.Due(s.Node()) != u || !slices.Contains(p.followers, s) {
		return a, nil, false
	}
	read := p.machine.Wanted(s.Node())
	damaged := false
	if read.From < read.To {
		p.mu.Unlock()
		// After an error the follower is refused and asks again. The repairer finds a hole,
		// and the next tick any other damage.
		batches, _, _ = p.log.ReadInto(frame, read.From, maxBytes, read.To)
		if damaged = u == replication.Throttled && !intact(batches); damaged {
			p.log.Suspect(read.From, endOf(batches))
		}
		p.mu.Lock()
	}
	if a, ok = p.machine.Answer(p.m.now(), s.Node(), read, len(batches) > 0); a.Verdict != replication.Records {
		batches = nil
	}
	if ok && damaged {
		return read.Fetch.Refusal(), nil, true
	}
	cuts := a.Verdict == replication.Diverged || a.Verdict == replication.Restart
	if from, high := max(a.DivergingEnd, a.LogStart), read.Fetch.HighWatermark; cuts && from < high {
		p.mu.Unlock()
		a.Compacted = p.skipGap(from) >= high
		p.mu.Lock()
	}
	return a, batches, ok
}

// intact checks the checksums of batches. Storage skips that for what this process has
// written, and a follower that rejects such a batch would otherwise ask for it forever.
func intact(batches []byte) bool {
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil || record.Checksum(batches[:h.Size()]) != h.CRC {
			return false
		}
		batches = batches[h.Size():]
	}
	return true
}

// Unsubscribe implements transport.Source.
func (p *Partition) Unsubscribe(s *transport.Subscription) {
	p.step(func(l *replication.Leader) {
		p.followers = slices.DeleteFunc(p.followers, func(other *transport.Subscription) bool { return other == s })
		l.Disconnected(s.Node())
	})
}

// Produced implements transport.Source.
func (p *Partition) Produced() int64 { return p.produced.Load() }
