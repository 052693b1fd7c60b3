package broker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/wire"
)

// stats holds the broker's counters. They are atomic, and allocated at most on first use.
type stats struct {
	keys   map[int16]*keyStats // by API key; never changed
	topics topicTable
}

// keyStats holds the counters of one API key.
type keyStats struct {
	took                      metrics.Histogram
	bytesIn, bytesOut         atomic.Int64
	throttled, throttledNanos atomic.Int64
	errors                    atomic.Pointer[errorCounts]
}

// errorCounts is indexed by error code + 1. Codes out of range count as -1.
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

// Observe counts a completed request and logs the errors in resp, which may be nil.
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

// Stats is a snapshot of a broker's counters and gauges.
type Stats struct {
	// Keys are the API keys that had requests, in order.
	Keys []KeyStats
	// Listeners are the listeners that had connections, ordered by name.
	Listeners []server.ListenerStats
	// Topics are the first maxTopicStats topics used, and one entry for the rest.
	Topics []TopicStats
	// Budgets are the shared memory budgets.
	Budgets []server.Budget
	// QuotaEntities is how many entities have quotas.
	QuotaEntities int
}

// KeyStats holds the counters of one API key.
type KeyStats struct {
	Key               int16
	Took              metrics.Durations
	BytesIn, BytesOut int64
	// Throttled counts throttled responses; ThrottledFor sums their throttle times.
	Throttled    int64
	ThrottledFor time.Duration
	// Errors are the codes in responses.
	Errors []ErrorCount
}

// ErrorCount counts an error code in responses, under Kafka's name.
type ErrorCount struct {
	Name  string
	Count int64
}

// Stats returns a snapshot. It takes only locks that are held briefly.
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

// maxTopicStats bounds the topics counted by name, since clients can create any number.
const maxTopicStats = 1000

// topicTable counts records and bytes by topic. The zero value is ready for concurrent use.
//
//  1. The first maxTopicStats topics used are counted by name, the rest together.
//  2. The next read after a topic's deletion frees its entry.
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

// of returns a topic's counters.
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

// TopicStats counts a topic's produced and fetched data.
type TopicStats struct {
	// Name is "" for the sum of the topics not counted by name.
	Name                                                   string
	BytesProduced, RecordsProduced, BytesRead, RecordsRead int64
}

// read returns the counters sorted by name, and drops those of topics not in im.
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

// countFetched counts batches as stored, including records that read_committed clients
// drop.
func (c *call) countFetched(t *meta.Topic, batches []byte, unread *storage.Stored) {
	if len(batches) == 0 {
		return
	}
	s := c.stats.topics.of(t)
	if unread != nil {
		c.fetched += int64(unread.Size)
		s.bytesRead.Add(int64(unread.Size))
		s.recordsRead.Add(unread.Records)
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
