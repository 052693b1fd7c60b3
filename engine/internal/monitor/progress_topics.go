package monitor

import (
	"maps"
	"slices"
	"sync"
)

// topicSet is a set of names that is safe for concurrent use. It is no sync.Map; see ADR 30.
type topicSet struct {
	mu    sync.Mutex
	names map[string]bool
}

// AddMatchedTopics remembers topics that a pattern has matched, before any of their rows is read.
func (p *Progress) AddMatchedTopics(topics []string) {
	set := &p.Shard(0).matched
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.names == nil {
		set.names = map[string]bool{}
	}
	for _, topic := range topics {
		set.names[topic] = true
	}
}

// MatchedTopics returns, sorted, all topics that AddMatchedTopics has been given in any shard of this worker.
func (p *Progress) MatchedTopics() []string {
	set := &p.Shard(0).matched
	set.mu.Lock()
	defer set.mu.Unlock()
	return slices.Sorted(maps.Keys(set.names))
}
