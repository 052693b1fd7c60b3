package client

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/wait"
)

// pollWithWaiters is the maximum wait while one of the broker's cursors lacks buffer
// space. It is short because that cursor cannot be fetched until the poll returns.
const pollWithWaiters = 5 * time.Millisecond

// A loop that has had idleAfter empty responses in a row asks less often. Records still end its fetch at once, but
// a new cursor waits for it, so a new one, or a change in their number, starts the count again.
const (
	idleAfter   = 30
	idleMaxWait = time.Second // less than staleAfter
)

// fetchLoop keeps one Fetch in flight at one broker.
type fetchLoop struct {
	f      *Fetcher
	broker int32
	wake   wait.Signal
	turn   int  // rotates the partitions, so that MaxBytes starves none
	quiet  int  // responses in a row without records
	asked  int  // partitions in the last request
	full   bool // it left out a cursor that lacks buffer space

	input fetchpace.Input
	round *fetchpace.Round // that the next fetch, or the one in flight, belongs to; or nil
}

// fetching is a cursor's state at the time a fetch was sent.
type fetching struct {
	c       *Cursor
	seeks   int
	offset  int64
	suspect bool

	// The response sets these.
	answer *kmsg.FetchResponseTopicPartition // nil if it omits the partition
	got    *Fetched
	err    error
}

func (l *fetchLoop) run() {
	defer l.enterRound(nil)
	for b := (backoff{}); ; {
		if !l.awaitRound() {
			return
		}
		req, parts := l.build()
		if len(parts) == 0 {
			l.enterRound(nil)
			select {
			case <-l.wake:
				continue
			case <-l.f.ctx.Done():
				return
			}
		}
		resp, memory, err := fetch(l.f.ctx, l.f.c.cluster.Broker(l.broker), req)
		if err == nil {
			err = l.deliver(resp, parts, memory)
			memory.Recycle(nil)
		}
		if err == nil {
			b = backoff{}
			continue
		}
		l.failed(parts)
		l.enterRound(nil)
		if b.wait(l.f.ctx) != nil {
			return
		}
	}
}

// awaitRound waits while the next fetch is held. It returns false if the fetcher closes.
func (l *fetchLoop) awaitRound() bool {
	if l.round == nil {
		return true
	}
	select {
	case <-l.round.Begun():
		return true
	case <-l.f.ctx.Done():
		return false
	}
}

// enterRound ends the loop's part in its round. next can be nil.
func (l *fetchLoop) enterRound(next *fetchpace.Round) {
	l.round.Done()
	l.round = next
}

// build returns a request for all fetchable cursors of this broker.
func (l *fetchLoop) build() (*kmsg.FetchRequest, []fetching) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	mine := make([]*Cursor, 0, l.asked)
	l.full = false
	for _, c := range l.f.cursors {
		if c.leader != l.broker || c.paused || c.err != nil || c.next >= c.until {
			continue
		}
		if c.fetchable() {
			mine = append(mine, c)
		} else {
			l.full = true
		}
	}
	if len(mine) == 0 {
		return nil, nil
	}
	slices.SortFunc(mine, func(a, b *Cursor) int { return comparePartitions(a.Partition, b.Partition) })
	l.turn = (l.turn + 1) % len(mine)
	mine = append(mine[l.turn:len(mine):len(mine)], mine[:l.turn]...)

	if len(mine) != l.asked || slices.ContainsFunc(mine, func(c *Cursor) bool { return c.seenAt.IsZero() }) {
		l.quiet, l.asked = min(l.quiet, 1), len(mine)
	}
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis = int32(l.maxWait().Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = l.f.o.MaxBytes
	l.f.o.Isolation.Apply(&req.IsolationLevel, &req.UnknownTags)
	req.SessionEpoch = -1 // no fetch session
	parts := make([]fetching, 0, len(mine))
	for _, c := range mine {
		c.inFlight = true
		parts = append(parts, fetching{c: c, seeks: c.seeks, offset: c.next, suspect: c.suspect})
		appendPartition(req, c)
	}
	return req, parts
}

// maxWait returns how long the broker may hold the next fetch.
func (l *fetchLoop) maxWait() time.Duration {
	longest := l.f.o.MaxWait
	switch {
	case l.round != nil: // an epoch waits for the answer
		return 0
	case l.full || longest < 0:
		return min(longest, pollWithWaiters)
	case l.quiet == 0:
		return longest
	case l.quiet >= idleAfter && longest == defaultMaxWait:
		longest = idleMaxWait
	}
	return min(longest, wait.ToTick(longest)+time.Millisecond) // rounded up, or the fetch would end just before its tick
}

func comparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

func appendPartition(req *kmsg.FetchRequest, c *Cursor) {
	n := len(req.Topics)
	if n == 0 || req.Topics[n-1].Topic != c.Partition.Topic {
		t := kmsg.NewFetchRequestTopic()
		t.Topic, t.TopicID = c.Partition.Topic, c.topicID
		req.Topics = append(req.Topics, t)
		n++
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = c.Partition.Partition
	p.CurrentLeaderEpoch = c.epoch
	p.FetchOffset = c.next
	p.PartitionMaxBytes = c.fetchBytes()
	p.LogStartOffset = -1
	req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, p)
}

// failed hands the cursors of a failed fetch back to the locator.
func (l *fetchLoop) failed(parts []fetching) {
	l.f.mu.Lock()
	defer l.f.mu.Unlock()
	for _, p := range parts {
		p.c.inFlight = false
		p.c.forgetLeader()
	}
}
