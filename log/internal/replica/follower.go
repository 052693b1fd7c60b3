package replica

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
)

const (
	// refusedPause is the wait after a refusal, in which the leader's metadata can catch up.
	refusedPause = 25 * time.Millisecond
	// rewriters is how many logs are truncated at once, or have their start raised. Each takes
	// several syncs, which the file system merges.
	rewriters = 16
)

// follower runs a replication.Follower for as long as one node leads the partition. It
// implements transport.Sink.
//
// Appends run on the connection's goroutine, out of its buffer. Whatever needs a sync runs
// on a goroutine of its own, so that the other partitions do not wait for it.
type follower struct {
	*View
	m      *Manager
	leader int32
	work   sync.WaitGroup // changes of the log

	// Guarded by mu.
	machine     *replication.Follower
	feed        *transport.Feed
	busy        bool // an Action is under way
	paused      bool // a timer will ask for the next fetch
	leaving     bool // the leader has yet to hear that this replica does not fetch
	trimming    bool // the log start is being raised
	leaderEnd   int64
	recordBytes float64 // bytes per offset in the last answer
}

// newFollower starts copying from the leader in r.state.
func newFollower(m *Manager, r *local) *follower {
	f := &follower{View: newView(m, r), m: m, leader: r.state.Leader,
		machine: replication.NewFollower(replicatedLog{r.log}, m.broker.Epoch, r.log.Replica().HighWatermark())}
	f.mu.Lock()
	defer f.drain()
	f.epoch.Store(r.state.LeaderEpoch)
	f.machine.Follow(r.state.LeaderEpoch, r.state.Epoch, r.state.UncleanEpoch)
	f.publish(f.machine.HighWatermark())
	f.feed = m.transport.Follow(f.leader, transport.Key{Topic: f.topic, Index: f.index}, f)
	r.log.OnDurable(func(int64) { f.feed.Notify() })
	return f
}

// follow takes over the partition's new state.
func (f *follower) follow(state *meta.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.epoch.Store(state.LeaderEpoch)
	f.machine.Follow(state.LeaderEpoch, state.Epoch, state.UncleanEpoch)
	f.feed.Notify()
}

// resign stops fetching without waiting for the disk. state, which may be nil, is the
// partition's newest; a deposed leader learns of it.
func (f *follower) resign(state *meta.Partition, err error) {
	f.mu.Lock()
	defer f.drain()
	if f.closed != nil {
		return
	}
	if state != nil && state.Leader != f.leader {
		f.machine.Follow(state.LeaderEpoch, state.Epoch, state.UncleanEpoch)
	}
	f.close(err)
	f.leaving = true
	f.feed.Close()
}

func (f *follower) Fetch(id uint64) (replication.Fetch, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.leaving:
		f.leaving = false
		f.feed.Notify() // the pause may be over
		return f.machine.Leave(id), true
	case f.closed != nil || f.busy || f.paused:
		return replication.Fetch{}, false
	}
	return f.machine.Fetch(id)
}

func (f *follower) Retry() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine.Retry()
}

func (f *follower) Receive(a replication.Answer, batches []byte) {
	f.mu.Lock()
	defer f.drain()
	if f.closed != nil {
		return
	}
	do, ok := f.machine.Receive(a)
	if !ok {
		return
	}
	if do.Pause {
		f.pause(refusedPause)
		return
	}
	if do.Dispute {
		f.m.reporter.dispute(meta.Dispute{Partition: meta.PartitionRef{Topic: f.topic, Index: f.index}, LeaderEpoch: f.epoch.Load()},
			fmt.Errorf("%s/%d is committed up to offset %d here, but not on node %d", f.name, f.index, f.machine.HighWatermark(), f.leader))
		f.pause(replication.TickInterval(f.m.o.MaxLag))
		return
	}
	f.leaderEnd = a.LogEnd
	if high := f.machine.HighWatermark(); high != f.high.Load() && do.RestartAt < 0 {
		f.log.Replica().SetHighWatermark(high)
		f.publish(high)
	}
	if do.LogStart >= 0 && !f.trimming {
		f.trim(do.LogStart)
	}
	switch {
	case do.Append:
		f.append(batches)
	case do.RestartAt >= 0:
		f.publish(0) // nothing can be read until the next answer
		f.cut(func() error {
			producers, err := f.leadersProducers(do.RestartAt)
			if err != nil {
				return err
			}
			return f.log.Replica().RestartWith(do.RestartAt, storage.Horizon(do.Horizon), producers)
		})
	case do.TruncateTo >= 0:
		f.cut(func() error { return f.log.Truncate(do.TruncateTo) })
	}
}

// cut runs a truncation, and voids the reads that overlap it. Requires mu.
func (f *follower) cut(truncate func() error) {
	f.busy = true
	f.cuts.Add(1)
	f.rewrite(truncate, func(err error) {
		if errors.Is(err, errNoProducers) {
			f.machine.RestartFailed(f.log.Replica().HighWatermark())
		}
		f.publish(min(f.high.Load(), f.log.LogEnd())) // a transaction that lost its marker is open again
		f.cuts.Add(1)
		f.finish(err)
	})
}

// append writes the leader's batches. It requires mu, and releases it meanwhile.
func (f *follower) append(batches []byte) {
	f.busy = true
	f.work.Add(1)
	defer f.work.Done()
	f.mu.Unlock()
	t, err := f.log.Append(batches, storage.AppendOptions{Origin: storage.Replication})
	if errors.Is(err, storage.ErrStaleEpoch) {
		// A truncation on a full disk leaves an epoch without records. Drop it for the next attempt.
		err = cmp.Or(f.log.Truncate(f.log.LogEnd()), err)
	}
	f.mu.Lock()
	if err == nil {
		f.recordBytes = float64(len(batches)) / float64(t.LastOffset-t.BaseOffset+1)
	}
	f.finish(err)
}

// trim raises the log start while fetching continues. Requires mu.
func (f *follower) trim(start int64) {
	f.trimming = true
	f.rewrite(func() error {
		_, err := f.log.DeleteRecords(min(start, f.HighWatermark()))
		return err
	}, func(err error) {
		f.trimming = false
		f.machine.Retry() // the leader repeats its log start if that is still higher
		if err != nil {
			f.pause(refusedPause)
		}
		f.feed.Notify()
	})
}

// rewrite runs change in the background, and then done under mu, unless the follower
// resigns first. Requires mu.
func (f *follower) rewrite(change func() error, done func(error)) {
	f.work.Go(func() {
		select {
		case f.m.rewriting <- struct{}{}:
		case <-f.resigned:
			return
		}
		err := change()
		<-f.m.rewriting
		f.mu.Lock()
		defer f.drain()
		done(err)
	})
}

// finish ends an Action. After an error the replica leaves the ISR at once, so that
// producers do not wait for it, and tries again later. Requires mu.
func (f *follower) finish(err error) {
	f.busy = false
	if err != nil && f.closed == nil {
		f.leaving = true
		f.pause(replication.TickInterval(f.m.o.MaxLag))
		if !isTransient(err) && !errors.Is(err, storage.ErrFailed) { // storage logs these
			f.m.copyErrors.add(fmt.Errorf("%s/%d from node %d: %w", f.name, f.index, f.leader, err))
		}
	}
	if f.leaving || f.log.Durable() >= f.log.LogEnd() {
		f.feed.Notify()
	}
}

// pause delays the next fetch. Requires mu.
func (f *follower) pause(d time.Duration) {
	f.paused = true
	time.AfterFunc(d, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.paused = false
		f.feed.Notify()
	})
}

// lag returns how far the log is behind the leader's last answer. bytes is an estimate.
func (f *follower) lag() (records, bytes int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	records = max(f.leaderEnd-f.log.LogEnd(), 0)
	return records, int64(float64(records) * f.recordBytes)
}
