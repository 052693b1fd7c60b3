package dataflow

import (
	"maps"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/dsl"
)

// QuietTimes carries from one execution to the next how long each split has had no rows. Every new file begins an
// execution, so timers that began with it might never reach event_time.idle.
//
// The time between executions does not count, since nobody looks for rows then. A split gets its time back only at the
// same position, and once it has found again that it has caught up. A worker's shards share one QuietTimes.
type QuietTimes struct {
	mu     sync.Mutex
	splits map[quietKey]quietSplit
	clocks map[int][]int64 // by shard, what the quietClock of each timeGroup showed
}

type quietKey struct {
	source *dsl.Node
	split  string
}

type quietSplit struct {
	shard    int
	position uint64 // a hash
	quiet    time.Duration
}

// of returns how long a split has been quiet. q can be nil.
func (q *QuietTimes) of(source *dsl.Node, at Split) time.Duration {
	if q == nil {
		return 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if was := q.splits[quietKey{source, at.ID}]; was.position == xxh3.Hash(at.Position) {
		return was.quiet
	}
	return 0
}

// resume lets the clocks of a shard's groups continue.
func (q *QuietTimes) resume(shard int, groups []*timeGroup) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, shown := range q.clocks[shard] {
		groups[i].shown = shown
	}
}

// keep replaces a shard's times with those of an execution that has stopped.
func (q *QuietTimes) keep(shard int, tasks []*splitTask, groups []*timeGroup) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.splits == nil {
		q.splits, q.clocks = map[quietKey]quietSplit{}, map[int][]int64{}
	}
	maps.DeleteFunc(q.splits, func(_ quietKey, was quietSplit) bool { return was.shard == shard })
	for _, t := range tasks {
		t.eachQuiet(func(split string, position []byte, quiet time.Duration) {
			if quiet > 0 {
				q.splits[quietKey{t.node, split}] = quietSplit{shard, xxh3.Hash(position), quiet}
			}
		})
	}
	clocks := make([]int64, len(groups))
	for i, g := range groups {
		clocks[i] = g.shown
	}
	q.clocks[shard] = clocks
}

// eachQuiet calls do with the time for which each split of the task has been quiet.
func (s *splitTask) eachQuiet(do func(split string, position []byte, quiet time.Duration)) {
	if s.shared != nil {
		s.shared.eachQuiet(do)
	} else {
		do(s.split.ID, s.position, s.clock.quiet)
	}
}
