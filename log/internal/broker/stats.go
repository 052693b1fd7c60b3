package broker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/record"
)

// stats is what the broker has counted since it was made. Nothing of it is allocated
// per request: all counters are there from the start or from the first use, and
// adding to one is an atomic addition.
type stats struct {
	keys   map[int16]*keyStats // by API key; never changed
	topics topicTable
}

// keyStats is what was counted of one API key.
type keyStats struct {
	took                      metrics.Histogram
	bytesIn, bytesOut         atomic.Int64
	throttled, throttledNanos atomic.Int64
	errors                    atomic.Pointer[errorCounts]
}

// errorCounts are counters by error code, from -1 on. Codes beyond are counted as -1.
type errorCounts [256]atomic.Int64

func newStats(handlers map[int16]*handler) *stats {
	s := &stats{keys: map[int16]*keyStats{}}
	for key := range handlers {
		s.keys[key] = &keyStats{}
	}
	return s
}

func (k *keyStats) countError(f wire.ResponseError) {
	counts := k.errors.Load()
	if counts == nil {
		k.errors.CompareAndSwap(nil, new(errorCounts))
		counts = k.errors.Load()
	}
	i := int(f.Code) + 1
	if i < 0 || i >= len(counts) {
		i = 0
	}
	counts[i].Add(int64(f.Count))
}

// Observe counts a request that was answered, with a response of so many bytes or
// with none, and writes down what it was refused.
func (c *call) Observe(resp kmsg.Response, bytesOut int) {
	k := c.stats.keys[c.key]
	k.took.Observe(time.Since(c.Received))
	k.bytesIn.Add(int64(c.Size))
	k.bytesOut.Add(int64(bytesOut))
	if c.Throttle > 0 {
		k.throttled.Add(1)
		k.throttledNanos.Add(int64(c.Throttle))
	}
	if resp == nil {
		return
	}
	for _, f := range wire.ResponseErrors(resp) {
		k.countError(f)
		c.logError(resp, f)
	}
}

// Stats is what a broker has counted since it was made, and what it holds now.
type Stats struct {
	// Keys are the API keys that were asked, by number.
	Keys []KeyStats
	// Listeners are those that connections came to, by name.
	Listeners []server.ListenerStats
	// Topics are the topics that were written or read, the busiest that there was room
	// for by name, and the rest as one.
	Topics []TopicStats
	// Budgets are the memories that requests share.
	Budgets []server.Budget
	// QuotaEntities is how many entities have quotas.
	QuotaEntities int
}

// KeyStats is what was counted of one API key.
type KeyStats struct {
	Key               int16
	Took              metrics.Durations
	BytesIn, BytesOut int64
	// Throttled is how many requests were answered with a throttle time, and
	// ThrottledFor how long those times were together.
	Throttled    int64
	ThrottledFor time.Duration
	// Errors are the codes in responses.
	Errors []ErrorCount
}

// ErrorCount is how often an error was answered, by Kafka's name.
type ErrorCount struct {
	Name  string
	Count int64
}

// Stats reads what was counted. It takes no lock that requests hold for longer than
// an addition.
func (b *Broker) Stats() Stats {
	s := Stats{Topics: b.stats.topics.read(b.image()), QuotaEntities: b.image().Quotas().Len()}
	for _, key := range slices.Sorted(maps.Keys(b.stats.keys)) {
		if k := b.stats.keys[key].read(key); k.Took.Count > 0 {
			s.Keys = append(s.Keys, k)
		}
	}
	s.Listeners, s.Budgets = b.server.ListenerStats(), b.server.Budgets()
	return s
}

func (k *keyStats) read(key int16) KeyStats {
	s := KeyStats{
		Key: key, Took: k.took.Read(), BytesIn: k.bytesIn.Load(), BytesOut: k.bytesOut.Load(),
		Throttled: k.throttled.Load(), ThrottledFor: time.Duration(k.throttledNanos.Load()),
	}
	if counts := k.errors.Load(); counts != nil {
		for i := range counts {
			if n := counts[i].Load(); n > 0 {
				s.Errors = append(s.Errors, ErrorCount{errorName(int16(i - 1)), n})
			}
		}
	}
	return s
}

// maxTopicStats bounds the topics that are counted by name. What a dashboard cannot
// show is not worth the memory, and clients make topics.
const maxTopicStats = 1000

// topicTable counts records and bytes by topic. The zero value is ready; it may be
// used concurrently.
//
//  1. At most maxTopicStats topics are counted by name, those that were used first;
//     the others together.
//  2. A topic's counters go when the topic is gone, at the next read, and make room.
type topicTable struct {
	byID  sync.Map // meta.ID -> *topicStats
	other topicStats

	mu    sync.Mutex
	count int // of byID; guarded by mu
}

type topicStats struct {
	name                                                   string
	bytesProduced, recordsProduced, bytesRead, recordsRead atomic.Int64
}

// of is the counters of a topic.
func (t *topicTable) of(topic *meta.Topic) *topicStats {
	if s, ok := t.byID.Load(topic.ID); ok {
		return s.(*topicStats)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if s, ok := t.byID.Load(topic.ID); ok {
		return s.(*topicStats)
	}
	if t.count >= maxTopicStats {
		return &t.other
	}
	s := &topicStats{name: topic.Name}
	t.byID.Store(topic.ID, s)
	t.count++
	return s
}

// TopicStats is what was written to and read from a topic.
type TopicStats struct {
	// Name is "" for all topics together that are not counted by name.
	Name                                                   string
	BytesProduced, RecordsProduced, BytesRead, RecordsRead int64
}

// read is what was counted of the topics of im, by name, and forgets the others.
func (t *topicTable) read(im *meta.Image) []TopicStats {
	var all []TopicStats
	for id, v := range t.byID.Range {
		if im.Topic(id.(meta.ID)) != nil {
			all = append(all, v.(*topicStats).read())
			continue
		}
		t.mu.Lock()
		t.byID.Delete(id)
		t.count--
		t.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b TopicStats) int { return cmp.Compare(a.Name, b.Name) })
	if other := t.other.read(); other != (TopicStats{}) {
		all = append(all, other)
	}
	return all
}

func (s *topicStats) read() TopicStats {
	return TopicStats{s.name, s.bytesProduced.Load(), s.recordsProduced.Load(), s.bytesRead.Load(), s.recordsRead.Load()}
}

// countProduced counts a batch that was appended.
func (c *call) countProduced(t *meta.Topic, h record.Header, bytes int) {
	c.produced += int64(bytes)
	s := c.stats.topics.of(t)
	s.bytesProduced.Add(int64(bytes))
	s.recordsProduced.Add(int64(h.Count))
}

// countFetched counts batches that are sent, as they are stored: readers of committed
// data drop some of the records.
func (c *call) countFetched(t *meta.Topic, batches []byte) {
	if len(batches) == 0 {
		return
	}
	s := c.stats.topics.of(t)
	if c.Streamed.IsHead(batches) {
		h := &c.buffers.large.Header
		c.fetched += int64(h.Size())
		s.bytesRead.Add(int64(h.Size()))
		s.recordsRead.Add(int64(h.Count))
		return
	}
	c.fetched += int64(len(batches))
	s.bytesRead.Add(int64(len(batches)))
	var records int64
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break
		}
		if h, err := record.ParseHeader(batch); err == nil {
			records += int64(h.Count)
		}
		batches = rest
	}
	s.recordsRead.Add(records)
}
