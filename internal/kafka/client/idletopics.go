package client

import (
	"slices"
	"time"
)

// Every append, flush and commit scans the topics that a producer has written. A sink with a topic for each hour would
// get slower all year, so a producer with more than fewTopics forgets those that have been idle for topicIdleTime.
const (
	fewTopics     = 128
	topicIdleTime = 24 * time.Hour
)

// forgetIdleTopics is a part of reset, since a topic that returns begins at sequence 0.
func (a *accumulator) forgetIdleTopics() {
	all := *a.topics.Load()
	if len(all) <= fewTopics {
		return
	}
	now, idle := time.Now(), map[string]bool{}
	for _, t := range all {
		if now.Sub(t.noteUse(now)) >= topicIdleTime {
			idle[t.name] = true
			a.c.meta.forget(t.name)
		}
	}
	if len(idle) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.topics.Store(new(slices.DeleteFunc(slices.Clone(*a.topics.Load()), func(t *topicQueues) bool { return idle[t.name] })))
}

// noteUse dates the queues that are new or were written since the last reset, and returns the latest date.
func (t *topicQueues) noteUse(now time.Time) (latest time.Time) {
	for _, q := range t.queues {
		q.mu.Lock()
		if q.seq != 0 || q.used.IsZero() {
			q.used = now
		}
		if q.used.After(latest) {
			latest = q.used
		}
		q.mu.Unlock()
	}
	return latest
}
