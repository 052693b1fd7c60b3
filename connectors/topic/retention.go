package topic

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/log/client"
)

// retention caches a topic's retention.ms for all tasks of a sink. The log deletes by record
// timestamp, so a record with an old event time could vanish right after it is written.
type retention struct {
	client *client.Client

	mu        sync.Mutex
	keep      time.Duration // guarded by mu; 0 if unlimited or unknown
	refreshed time.Time     // guarded by mu
}

// retentionAge is how long the cached value stays valid.
const retentionAge = time.Minute

// oldest returns the earliest timestamp, in milliseconds, that the topic retains.
func (r *retention) oldest(topic string, now time.Time) int64 {
	if r == nil {
		return math.MinInt64
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.refreshed) >= retentionAge {
		r.refresh(topic)
		r.refreshed = now
	}
	if r.keep == 0 {
		return math.MinInt64
	}
	return now.Add(-r.keep).UnixMilli()
}

// refresh fetches retention.ms, keeping the old value on errors such as a denial. r.mu is held.
func (r *retention) refresh(topic string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	configs, err := r.client.TopicConfigs(ctx, topic)
	if err != nil {
		return
	}
	r.keep = 0
	ms, err := strconv.ParseInt(configs["retention.ms"], 10, 64)
	if err == nil && ms > 0 && ms < math.MaxInt64/int64(time.Millisecond) && strings.Contains(configs["cleanup.policy"], "delete") {
		r.keep = time.Duration(ms) * time.Millisecond
	}
}

func (r *retention) expired(topic string, ms int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return fmt.Errorf("its event time, %s, is older than the retention of topic %s (retention.ms=%d), so it would be deleted: raise that, or leave out `timestamp: event_time`",
		time.UnixMilli(ms).UTC().Format(time.RFC3339), topic, r.keep.Milliseconds())
}
