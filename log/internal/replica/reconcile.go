package replica

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// openers is the number of partitions opened in parallel, which speeds up recovery's reads.
const openers = 8

// follow applies each new metadata image and runs deferred work.
func (m *Manager) follow(changed <-chan struct{}) {
	var later <-chan time.Time // nil while nothing is left to do
	for {
		// An image may have come before this loop.
		m.reconcile(m.o.Meta.Image())
		if wait := m.deferredDelay(); later == nil && wait > 0 {
			later = time.After(wait)
		}
		select {
		case <-changed:
		case <-later:
			later = nil
			m.openWaiting()
			m.markOpened()
		case <-m.stop:
			return
		}
	}
}

// createUnopened creates the files of partitions that were assigned but never opened
// before the node last stopped. Registration marks them as opened.
func (m *Manager) createUnopened(im *meta.Image) error {
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != m.o.NodeID || p.Opened() {
				continue
			}
			if err := m.o.Disk.MakeLog(t.ID, p.Index); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeOrphans removes the files of deleted topics and quarantines unknown partitions.
// It runs before any partition opens.
func (m *Manager) removeOrphans(im *meta.Image) error {
	held, err := m.o.Disk.Partitions()
	if err != nil {
		return err
	}
	var deleted []storage.DeletedTopic
	for _, tp := range held { // sorted, so a topic's partitions are adjacent
		id := meta.ID(tp.TopicID)
		switch {
		case im.Partition(id, tp.Partition) != nil:
		case im.Removed(id):
			if n := len(deleted); n == 0 || deleted[n-1].ID != tp.TopicID {
				m.o.Logger.Info("removing leftover files of a deleted topic", "topic", id.String())
				deleted = append(deleted, storage.DeletedTopic{ID: tp.TopicID})
			}
		default:
			err = m.o.Disk.QuarantineLog(tp.TopicID, tp.Partition, "the metadata lists the partition neither as existing nor as deleted")
		}
		if err != nil {
			return err
		}
	}
	return m.o.Disk.DeleteTopics(deleted)
}

// reconcile applies the delta between the last image and im to the open partitions.
func (m *Manager) reconcile(im *meta.Image) {
	if im.Index() <= m.applied { // only this goroutine writes applied
		return
	}
	var changes []change
	for was, is := range im.TopicsSince(m.image) {
		if is == nil {
			m.remove(was.ID)
		} else {
			changes = append(changes, m.staleIn(is)...)
		}
	}
	m.lead(changes)
	m.image = im
	m.mu.Lock()
	m.applied = im.Index()
	close(m.advanced)
	m.advanced = make(chan struct{})
	m.mu.Unlock()
}

// remove closes a deleted topic and queues its files for deletion.
func (m *Manager) remove(id meta.ID) {
	m.mu.Lock()
	t := m.open[id]
	delete(m.open, id)
	m.mu.Unlock()
	if t == nil {
		return
	}
	for _, p := range t.partitions {
		p.resign(meta.Errorf(kerr.UnknownTopicID, "topic %q was deleted", t.image.Name))
	}
	m.deleter.add(storage.DeletedTopic{ID: id, Partitions: int32(len(t.image.Partitions))})
	m.o.Logger.Info("topic deleted", "topic", t.image.Name, "id", id.String())
}

// change is a partition to open or update.
type change struct {
	topic *meta.Topic
	state *meta.Partition
	open  *Partition // nil if not open yet
}

// staleIn adopts a topic's new version and returns the partitions led here that need a change.
func (m *Manager) staleIn(t *meta.Topic) []change {
	have := m.open[t.ID]
	if have == nil {
		have = &topic{partitions: map[int32]*Partition{}, failed: map[int32]error{}}
	}
	configured := have.image != nil && have.image.SameConfigs(t)
	var changes []change
	for _, p := range t.Partitions {
		open := have.partitions[p.Index]
		if p.Leader != m.o.NodeID || open != nil && configured && sameLeadership(have.image.Partitions[p.Index], p) {
			continue
		}
		changes = append(changes, change{t, p, open})
	}
	if !configured {
		have.setConfig(t)
	}
	m.mu.Lock()
	have.image = t
	m.open[t.ID] = have
	m.mu.Unlock()
	return changes
}

// sameLeadership reports whether two partition states are equivalent for the leader.
func sameLeadership(a, b *meta.Partition) bool {
	return a == b || a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch && slices.Equal(a.ISR, b.ISR) && slices.Equal(a.Replicas, b.Replicas)
}

// setConfig applies changed topic configs to the open logs.
func (t *topic) setConfig(image *meta.Topic) {
	for _, p := range t.partitions {
		p.log.SetConfig(logConfig(image))
	}
}

// lead applies changes in parallel: it opens partitions or updates their epoch and configs.
func (m *Manager) lead(changes []change) {
	queue := make(chan change)
	var wg sync.WaitGroup
	for range min(openers, len(changes)) {
		wg.Go(func() {
			for c := range queue {
				m.leadOne(c)
			}
		})
	}
	for _, c := range changes {
		queue <- c
	}
	close(queue)
	wg.Wait()
}

func (m *Manager) leadOne(c change) {
	p, err := c.open, error(nil)
	if p == nil {
		var log *storage.Log
		open := m.o.Disk.OpenLog
		if c.state.Opened() {
			open = m.o.Disk.ReopenLog
		}
		if log, err = open(c.topic.ID, c.state.Index, logConfig(c.topic)); err == nil {
			p = newPartition(c.topic, c.state.Index, m.o.NodeID, log)
		}
	}
	if err == nil {
		err = p.lead(context.Background(), c.topic, c.state)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.open[c.topic.ID]
	if err != nil {
		if p != nil {
			p.resign(err)
			err = errors.Join(err, p.log.Close())
		}
		m.markFailed(t, c.state.Index, err)
		return
	}
	delete(t.failed, c.state.Index)
	t.partitions[c.state.Index] = p
	if c.open == nil && !c.state.Opened() { // only on the first open, not on later changes
		m.unmarked = append(m.unmarked, meta.PartitionRef{Topic: c.topic.ID, Index: c.state.Index})
	}
}

// markFailed takes a partition out of service. Requires mu.
func (m *Manager) markFailed(t *topic, index int32, err error) {
	if t.failed[index] == nil {
		m.o.Logger.Error("partition is out of service", "topic", t.image.Name, "partition", index, "error", err)
	}
	delete(t.partitions, index)
	t.failed[index] = err
	if errors.Is(err, storage.ErrFull) || errors.Is(err, storage.ErrShortage) {
		m.waiting[meta.PartitionRef{Topic: t.image.ID, Index: index}] = struct{}{}
	}
}

// logConfig translates a topic's configs into a storage.Config.
func logConfig(t *meta.Topic) storage.Config {
	ms := func(key string) time.Duration {
		// A Duration overflows at 292 years, which is as good as unlimited.
		return time.Duration(min(t.Number(key), int64(1<<63-1)/int64(time.Millisecond))) * time.Millisecond
	}
	c := storage.Config{SegmentBytes: t.Number("segment.bytes"), SegmentAge: ms("segment.ms"),
		MaxBatchBytes: int(t.Number("max.message.bytes")), AppendTime: t.LogAppendTime()}
	if t.Cleans("compact") {
		c.Compact = true
		// Storage reads 0 as the default, so map it to the smallest positive value.
		c.DirtyRatio = max(t.Ratio("min.cleanable.dirty.ratio"), 1e-9)
		c.DeleteRetention = max(ms("delete.retention.ms"), 1)
		c.MinCompactionLag, c.MaxCompactionLag = ms("min.compaction.lag.ms"), ms("max.compaction.lag.ms")
		c.SegmentAge = min(c.SegmentAge, c.MaxCompactionLag) // the last segment is not compacted
	}
	if t.Cleans("delete") {
		// Unlimited is negative in Kafka and 0 in storage.
		switch v := t.Number("retention.bytes"); {
		case v == 0:
			c.RetentionBytes = -1
		case v > 0:
			c.RetentionBytes = v
		}
		if v := ms("retention.ms"); v >= 0 {
			c.RetentionAge = max(v, 1)
		}
	}
	return c
}

// retain periodically enforces retention on all partitions.
func (m *Manager) retain() {
	ticker := time.NewTicker(m.o.RetentionInterval)
	defer ticker.Stop()
	for {
		select {
		case now := <-ticker.C:
			for _, p := range m.all() {
				err := p.log.Retain(now, p.HighWatermark())
				if err != nil && !errors.Is(err, storage.ErrClosed) { // deleted meanwhile
					m.o.Logger.Warn("retention failed", "topic", p.name, "partition", p.index, "error", err)
				}
			}
		case <-m.stop:
			return
		}
	}
}

// all returns the open partitions.
func (m *Manager) all() []*Partition {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var ps []*Partition
	for _, t := range m.open {
		for _, p := range t.partitions {
			ps = append(ps, p)
		}
	}
	return ps
}
