package broker

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/metrics"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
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
