package client

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
)

// topicRules holds the limits that a topic's configs put on records. A broker rejects the whole
// batch for one violation, so the producer checks each record before batching it.
type topicRules struct {
	maxBytes  int          // per batch; 0 if unknown
	codec     record.Codec // compression.type
	compacted bool         // every record needs a key
	// before and after are how far a timestamp may lie on either side of the broker's
	// clock, in milliseconds; MaxInt64 is no limit.
	before, after int64
	fetchedAt     time.Time
}

// topicLimits holds a producer's limits for one topic. Without permission to describe
// configs, it has no rules and learns the batch size from rejections.
type topicLimits struct {
	rules atomic.Pointer[topicRules] // nil: not known
	bytes atomic.Int64               // size at which a batch is full
	// rejected is the smallest single-record batch size that was too large, or 0. renew
	// clears it.
	rejected atomic.Int64

	renewedAt time.Time // see renewRules; guarded by accumulator.mu
}

func (l *topicLimits) noteTooLarge(batchBytes int) {
	if n := l.rejected.Load(); n == 0 || int64(batchBytes) < n {
		l.rejected.Store(int64(batchBytes))
	}
	l.bytes.Store(min(l.bytes.Load(), int64(batchBytes)-1))
}

// rulesAge is the maximum age of rules that reject a record; the configs may have changed.
const rulesAge = time.Second

// topicRules asks for a topic's rules. It makes one attempt.
func (c *Client) topicRules(ctx context.Context, topic string) (*topicRules, error) {
	configs, err := c.TopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	r := &topicRules{
		compacted: strings.Contains(configs["cleanup.policy"], "compact"),
		before:    configLimit(configs, "message.timestamp.before.max.ms"),
		after:     configLimit(configs, "message.timestamp.after.max.ms"),
		fetchedAt: time.Now(),
	}
	r.codec, _ = record.ParseCodec(configs["compression.type"]) // None for "producer", "uncompressed" and unknown codecs
	if configs["message.timestamp.type"] == "LogAppendTime" {
		r.before, r.after = math.MaxInt64, math.MaxInt64
	}
	// A batch must fit in a segment.
	if limit := min(configLimit(configs, "max.message.bytes"), configLimit(configs, "segment.bytes")); limit < math.MaxInt32 {
		r.maxBytes = int(limit)
	}
	return r, nil
}

// configLimit parses a limit; a missing one is unlimited.
func configLimit(configs map[string]string, name string) int64 {
	if n, err := strconv.ParseInt(configs[name], 10, 64); err == nil && n >= 0 {
		return n
	}
	return math.MaxInt64
}

// check validates a record's timestamp and key. It reads the clock only if necessary.
func (r *topicRules) check(timestampMs int64, key []byte) error {
	if key == nil && r.compacted {
		return fmt.Errorf("%w: it has no key, and the topic is compacted (cleanup.policy)", ErrRecordRefused)
	}
	fetchedAt := r.fetchedAt.UnixMilli()
	if r.before == math.MaxInt64 && (r.after >= math.MaxInt64-fetchedAt || timestampMs <= fetchedAt+r.after) {
		return nil
	}
	now := time.Now().UnixMilli()
	switch {
	case timestampMs < 0: // no timestamp
		return nil
	case r.after < math.MaxInt64-now && timestampMs > now+r.after:
		return fmt.Errorf("%w: its time, %s, is further ahead than the topic allows (message.timestamp.after.max.ms=%d)", ErrRecordRefused, timeText(timestampMs), r.after)
	case timestampMs < now-r.before:
		return fmt.Errorf("%w: its time, %s, is older than the topic allows (message.timestamp.before.max.ms=%d)", ErrRecordRefused, timeText(timestampMs), r.before)
	}
	return nil
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// learnRules fetches a topic's rules and derives its batch size from them.
func (a *accumulator) learnRules(ctx context.Context, topic string, l *topicLimits) {
	r, err := a.c.topicRules(ctx, topic)
	if err != nil {
		return // unauthorized or unreachable; rely on Produce responses
	}
	l.rules.Store(r)
	l.rejected.Store(0)
	l.bytes.Store(int64(min(a.o.BatchBytes, cmp.Or(r.maxBytes, math.MaxInt))))
}

// renewRules refetches the rules of a topic that is being written, every metadataAge; a.mu is held.
// The request outlives the transaction, which may be shorter than a round trip.
func (a *accumulator) renewRules(t *topicQueues, now time.Time) {
	if now.Sub(t.limits.renewedAt) >= metadataAge {
		t.limits.renewedAt = now
		a.wg.Go(func() { a.learnRules(a.lifetime, t.name, t.limits) })
	}
}

// codecFor returns the codec that the options name, or else the topic's.
func (a *accumulator) codecFor(l *topicLimits) record.Codec {
	if r := l.rules.Load(); r != nil && a.o.Compression == "" {
		return r.codec
	}
	return a.codec
}

// freshRules returns the topic's rules, refetched if older than rulesAge, or nil if unknown.
func (a *accumulator) freshRules(q *queue) *topicRules {
	if r := q.limits.rules.Load(); r == nil || time.Since(r.fetchedAt) < rulesAge {
		return r
	}
	a.learnRules(a.lifetime, q.tp.Topic, q.limits)
	return q.limits.rules.Load()
}

// admit rejects a record whose key or timestamp breaks the topic's rules.
func (a *accumulator) admit(q *queue, timestampMs int64, key []byte) error {
	r := q.limits.rules.Load()
	if r == nil || r.check(timestampMs, key) == nil {
		return nil
	}
	if err := a.freshRules(q).check(timestampMs, key); err != nil {
		return fmt.Errorf("%s: %w", q.tp, err)
	}
	return nil
}

// appendAlone adds an oversized record as its own batch; q.mu is held and q.open is
// empty. If the batch is compressed, the size check is left to the broker.
func (a *accumulator) appendAlone(q *queue, timestampMs int64, key, value []byte, headers []Header) error {
	limit := a.singleRecordLimit(q.limits)
	if q.open.AppendWithin(limit, timestampMs, key, value, headers) {
		return a.close(q)
	}
	a.freshRules(q)
	limit = a.singleRecordLimit(q.limits)
	if q.open.AppendWithin(limit, timestampMs, key, value, headers) {
		return a.close(q)
	}
	size := len(key) + len(value)
	for _, h := range headers {
		size += len(h.Key) + len(h.Value)
	}
	return fmt.Errorf("%s: %w: it has %d bytes, and the topic takes batches of up to %d; %s", q.tp, ErrRecordTooLarge, size, limit, raiseLimit(q.tp.Topic, size))
}

// raiseLimit returns the advice that lets a topic take a record of that size, with room for its successors.
func raiseLimit(topic string, sizeBytes int) string {
	return fmt.Sprintf("to take it, run `millrace config set topic/%s max.message.bytes=%d`", topic, (sizeBytes>>20+2)<<20)
}

// singleRecordLimit returns the known size limit of a single-record batch.
func (a *accumulator) singleRecordLimit(l *topicLimits) int {
	limit := maxRecordBytes
	if a.codecFor(l) != record.None {
		return limit
	}
	if r := l.rules.Load(); r != nil && r.maxBytes > 0 {
		limit = r.maxBytes
	}
	if n := l.rejected.Load(); n > 0 {
		limit = min(limit, int(n)-1)
	}
	return limit
}
