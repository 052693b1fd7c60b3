package topic

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// topicConfig caches a topic's configuration for all tasks of a sink or a source. A nil topicConfig is that of a topic which keeps all records.
type topicConfig struct {
	client *client.Client

	mu        sync.Mutex    // guards the fields below
	keep      time.Duration // retention.ms; 0 if unlimited or unknown
	compacted bool
	deletes   *time.Duration // delete.retention.ms; nil if unknown
	refreshed time.Time
}

// configAge is how long the cached values stay valid.
const configAge = time.Minute

// oldest returns the earliest timestamp, in milliseconds, that the topic retains. The log deletes by record
// timestamp, so a record with an old event time could vanish right after it is written.
func (c *topicConfig) oldest(topic string, now time.Time) int64 {
	if c == nil {
		return math.MinInt64
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(topic, now)
	if c.keep == 0 {
		return math.MinInt64
	}
	return now.Add(-c.keep).UnixMilli()
}

// isCompacted reports whether the log may remove single records of a batch.
func (c *topicConfig) isCompacted(topic string, now time.Time) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(topic, now)
	return c.compacted
}

// unknownTombstoneRetention stands for a delete.retention.ms that the user may not see. It is far below the default
// of a day, since too low a value only costs a sweep.
const unknownTombstoneRetention = 10 * time.Minute

// tombstoneRetention returns delete.retention.ms.
func (c *topicConfig) tombstoneRetention(topic string, now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh(topic, now)
	if c.deletes == nil {
		return unknownTombstoneRetention
	}
	return *c.deletes
}

// refresh fetches the values if they are old; c.mu is held. An error, such as a denial, keeps the old values.
func (c *topicConfig) refresh(topic string, now time.Time) {
	if now.Sub(c.refreshed) < configAge {
		return
	}
	c.refreshed = now
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	configs, err := c.client.TopicConfigs(ctx, topic)
	if err != nil {
		return
	}
	if ms, err := strconv.ParseInt(configs["delete.retention.ms"], 10, 64); err == nil {
		c.deletes = new(time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond)
	}
	policy := configs["cleanup.policy"]
	c.keep, c.compacted = 0, strings.Contains(policy, "compact")
	ms, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	if err == nil && ms > 0 && ms < math.MaxInt64/int64(time.Millisecond) && strings.Contains(policy, "delete") {
		c.keep = time.Duration(ms) * time.Millisecond
	}
}

func (c *topicConfig) expired(topic string, ms int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Errorf("its event time, %s, is older than the retention of topic %s (retention.ms=%d), so it would be deleted: raise that, or leave out `timestamp: event_time`",
		time.UnixMilli(ms).UTC().Format(time.RFC3339), topic, c.keep.Milliseconds())
}
