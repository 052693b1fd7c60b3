package client

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/record"
)

// topicRules is what a topic takes, as its configuration says. A broker refuses a
// record that breaks a rule however often it is sent, and the batch around it too. So
// a producer refuses such a record before it joins a batch.
type topicRules struct {
	maxBytes  int  // of a batch; 0: not known
	compacted bool // every record needs a key
	// before and after are how far a timestamp may lie on either side of the broker's
	// clock, in milliseconds; MaxInt64 is no limit.
	before, after int64
	fetchedAt     time.Time
}

// topicLimits is what a producer knows of one topic. Without the right to read the
// configuration it knows no rules and learns the size of a batch from refusals.
type topicLimits struct {
	rules atomic.Pointer[topicRules] // nil: not known
	bytes atomic.Int64               // at which a batch is full
	// refused is the size of the smallest batch of one record that was too large, 0 if
	// none was; renew forgets it.
	rejected atomic.Int64
}

func (l *topicLimits) noteTooLarge(batchBytes int) {
	if n := l.rejected.Load(); n == 0 || int64(batchBytes) < n {
		l.rejected.Store(int64(batchBytes))
	}
	l.bytes.Store(min(l.bytes.Load(), int64(batchBytes)-1))
}

// rulesAge is how old rules may be when a record is refused by them: somebody may have
// changed the topic so that it takes the record.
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
	if configs["message.timestamp.type"] == "LogAppendTime" {
		r.before, r.after = math.MaxInt64, math.MaxInt64
	}
	// A segment holds at least a batch.
	if limit := min(configLimit(configs, "max.message.bytes"), configLimit(configs, "segment.bytes")); limit < math.MaxInt32 {
		r.maxBytes = int(limit)
	}
	return r, nil
}

// number reads a limit; one that is absent is none.
func configLimit(configs map[string]string, name string) int64 {
	if n, err := strconv.ParseInt(configs[name], 10, 64); err == nil && n >= 0 {
		return n
	}
	return math.MaxInt64
}

// check is nil if the topic takes a record with this timestamp and key. It looks at the
// clock only if it has to.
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
	case timestampMs < 0: // none
		return nil
	case r.after < math.MaxInt64-now && timestampMs > now+r.after:
		return fmt.Errorf("%w: its time, %s, is further ahead than the topic allows (message.timestamp.after.max.ms=%d)", ErrRecordRefused, timeText(timestampMs), r.after)
	case timestampMs < now-r.before:
		return fmt.Errorf("%w: its time, %s, is older than the topic allows (message.timestamp.before.max.ms=%d)", ErrRecordRefused, timeText(timestampMs), r.before)
	}
	return nil
}

func timeText(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }

// learnRules asks for the rules of a topic and sets the size of its batches by them.
func (a *accumulator) learnRules(ctx context.Context, topic string, l *topicLimits) {
	r, err := a.c.topicRules(ctx, topic)
	if err != nil {
		return // no right to ask, or no broker; the answers to what is written will tell
	}
	l.rules.Store(r)
	l.rejected.Store(0)
	l.bytes.Store(int64(a.o.BatchBytes))
	if r.maxBytes > 0 {
		l.bytes.Store(int64(min(a.o.BatchBytes, r.maxBytes)))
	}
}

// freshRules are the topic's rules, asked for again if they are old; nil if they are
// not known.
func (a *accumulator) freshRules(q *queue) *topicRules {
	if r := q.limits.rules.Load(); r == nil || time.Since(r.fetchedAt) < rulesAge {
		return r
	}
	a.learnRules(a.lifetime, q.tp.Topic, q.limits)
	return q.limits.rules.Load()
}

// admit refuses a record whose key or timestamp the topic does not take.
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

// appendAlone adds a record that is larger than a batch should be, as a batch of its
// own; q.mu is held and q.open is empty. The broker judges the size of what is
// compressed.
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
	return fmt.Errorf("%s: %w: it has %d bytes, and the topic takes batches of up to %d (max.message.bytes)", q.tp, ErrRecordTooLarge, len(key)+len(value), limit)
}

// singleRecordLimit is the most that a batch of one record can have, as far as is known.
func (a *accumulator) singleRecordLimit(l *topicLimits) int {
	limit := maxRecordBytes
	if a.codec != record.None {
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
