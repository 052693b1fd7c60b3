// Package tablecache keeps compacted copies of the topics of tables, so that a query costs what a table holds, and not
// what has happened to it. It decodes no value: a query reads a copy as it would read the log.
package tablecache

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

const (
	// maxTables bounds the goroutines.
	maxTables = 1024
	// idleAfter is how long a table outlives its last query.
	idleAfter = 10 * time.Minute
	// retryAfter is how long a table that could not be copied is left to the log.
	retryAfter = 10 * time.Minute
	// reloadAfter bounds the life of a difference that no offset shows, such as a record that the log's disk has lost.
	reloadAfter = time.Hour
	// updateTimeout is enough for tens of millions of records.
	updateTimeout = time.Minute
)

// Cache holds the copies. It is safe for concurrent use.
//
// A consumer that follows each topic would need rights of its own, and would wake at every commit. So a copy
// moves only when it is asked for:
//
//  1. A snapshot is no older than the call that returns it, and its caller has the right to read the topic.
//  2. It has the last committed record of each key, unless that is a tombstone, as the log has after compaction.
//  3. A copy continues only if it gets every offset since its end, from the same leaders. Otherwise it may
//     have missed a tombstone or a truncation, and is loaded again.
type Cache struct {
	memory  memory
	logger  *slog.Logger
	loading wait.Lock // one table at a time is read from its start

	closed    context.Context
	cancel    context.CancelFunc
	following sync.WaitGroup

	mu        sync.Mutex
	followers map[string]*follower // by topic
}

// follower is the goroutine that owns the copy of a topic.
type follower struct {
	topic    string
	requests chan request
	ended    chan struct{}

	table   *table // nil while there is no copy
	retryAt time.Time
}

type request struct {
	cluster client.Cluster
	reply   chan *Snapshot
}

// New returns a cache whose copies take at most limitBytes, and each at most half of that.
func New(limitBytes int64, logger *slog.Logger) *Cache {
	c := &Cache{memory: memory{limit: limitBytes}, logger: logger, loading: wait.NewLock(), followers: map[string]*follower{}}
	c.closed, c.cancel = context.WithCancel(context.Background())
	return c
}

// Snapshot brings the copy of a topic up to date through cluster. It returns nil if the caller has to read the log itself.
// If ctx ends first, the update continues for the next caller.
func (c *Cache) Snapshot(ctx context.Context, cluster client.Cluster, topic string) *Snapshot {
	if !CanRead(ctx, cluster, topic) {
		return nil
	}
	f := c.follower(topic)
	if f == nil {
		return nil
	}
	reply := make(chan *Snapshot, 1)
	select {
	case f.requests <- request{cluster, reply}:
	case <-f.ended:
		return nil
	case <-ctx.Done():
		return nil
	}
	select {
	case s := <-reply:
		return s
	case <-ctx.Done():
		return nil
	}
}

// Close drops all copies. It can be called twice.
func (c *Cache) Close() {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.following.Wait()
}

// follower returns that of a topic, or nil if none can be started.
func (c *Cache) follower(topic string) *follower {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.followers[topic] == nil && len(c.followers) < maxTables && c.closed.Err() == nil {
		f := &follower{topic: topic, requests: make(chan request), ended: make(chan struct{})}
		c.followers[topic] = f
		c.following.Go(func() { c.follow(f) })
	}
	return c.followers[topic]
}

func (c *Cache) follow(f *follower) {
	defer c.remove(f)
	for {
		select {
		case r := <-f.requests:
			r.reply <- c.serve(f, r.cluster)
		case <-time.After(idleAfter):
			return
		case <-c.closed.Done():
			return
		}
	}
}

func (c *Cache) remove(f *follower) {
	f.drop()
	close(f.ended)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.followers, f.topic)
}

// serve returns a current snapshot, or nil.
func (c *Cache) serve(f *follower, cluster client.Cluster) *Snapshot {
	if time.Now().Before(f.retryAt) {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(c.closed, updateTimeout, fmt.Errorf("reading it takes more than %v", updateTimeout))
	defer cancel()
	now, err := ReadState(ctx, cluster, f.topic, client.LastStable)
	if err != nil {
		return nil // the query reports it
	}
	if err = c.update(ctx, f, cluster, now); err == nil {
		return f.table.snapshot()
	}
	f.drop()
	if c.closed.Err() == nil && !changedMeanwhile(err) {
		f.retryAt = time.Now().Add(retryAfter)
		c.logger.Info("the console keeps no copy of a table, so each query reads its topic", "topic", f.topic, "reason", err)
	}
	return nil
}

// update continues a copy if that is safe, and otherwise replaces it.
func (c *Cache) update(ctx context.Context, f *follower, cluster client.Cluster, now State) error {
	if t := f.table; t != nil && now.continues(t.state) && time.Since(t.loadedAt) < reloadAfter {
		watched := &gapWatch{Cluster: cluster}
		if err := t.read(ctx, watched, now); err != nil || !watched.found.Load() {
			return err
		}
	}
	f.drop()
	if !c.loading.Acquire(ctx) {
		return context.Cause(ctx)
	}
	defer c.loading.Release()
	f.table = newTable(now, &c.memory)
	return f.table.read(ctx, cluster, now)
}

func (f *follower) drop() {
	if f.table != nil {
		f.table.count(-f.table.bytes)
		f.table = nil
	}
}

// changedMeanwhile reports whether a read has failed for a reason that the next one will not meet.
func changedMeanwhile(err error) bool {
	_, trimmed := errors.AsType[*client.OffsetOutOfRangeError](err)
	return trimmed || errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, client.ErrTopicRecreated) || errors.Is(err, client.ErrUnknownTopic)
}
