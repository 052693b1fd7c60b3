package dataflow

import (
	"maps"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
)

// QuietTimes carries from one execution to the next how long each split has had no rows. Every new file begins an
// execution, so timers that began with it might never reach event_time.idle.
//
// The time between executions does not count, since no reader looks for rows then. A split gets its time back only at the same
// position, and once it has caught up again; see eventtime's split_idle.go. A worker's shards share one QuietTimes.
type QuietTimes struct {
	mu     sync.Mutex
	splits map[quietKey]quietSplit
	last   map[int]*eventtime.Sources // by shard, the Sources of the last execution
}

type quietKey struct {
	source *dsl.Node
	split  string
}

type quietSplit struct {
	shard    int
	position uint64 // a hash of the split's position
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

// resume lets a shard's silence clocks and watermark histories continue from its last execution. q can be nil.
func (q *QuietTimes) resume(shard int, sources *eventtime.Sources) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if last := q.last[shard]; last != nil {
		sources.ContinueFrom(last)
	}
}

// keep stores the times of a shard's execution that has stopped, in place of the shard's earlier times. q can be nil.
func (q *QuietTimes) keep(shard int, tasks []*splitTask, shared *sharedTime) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.splits == nil {
		q.splits, q.last = map[quietKey]quietSplit{}, map[int]*eventtime.Sources{}
	}
	maps.DeleteFunc(q.splits, func(_ quietKey, was quietSplit) bool { return was.shard == shard })
	for _, t := range tasks {
		t.eachQuiet(func(split string, position []byte, quiet time.Duration) {
			if quiet > 0 {
				q.splits[quietKey{t.node, split}] = quietSplit{shard, xxh3.Hash(position), quiet}
			}
		})
	}
	shared.sources.Clocks(time.Now()) // makes the clocks record their last readings
	q.last[shard] = shared.sources
}

// eachQuiet calls do with the time for which each split of the task has been quiet.
func (s *splitTask) eachQuiet(do func(split string, position []byte, quiet time.Duration)) {
	if s.shared != nil {
		s.shared.eachQuiet(do)
	} else {
		do(s.split.ID, s.position, s.time.Quiet())
	}
}

// eachQuiet is splitTask.eachQuiet, once the task has stopped.
func (t *sharedTask) eachQuiet(do func(split string, position []byte, quiet time.Duration)) {
	if t.ends() {
		return
	}
	if t.current != nil {
		t.save()
	}
	now := time.Now()
	for i := range t.all {
		do(t.all[i].id, t.all[i].position, t.all[i].time.Quiet(now))
	}
}
