package log

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/broker"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// coordinator is the group or transaction coordinator, as a receiver of leader changes.
type coordinator interface {
	Elected(partition int32, epoch int32, log coord.Log)
	Resigned(partition int32)
}

// leadership follows the metadata and tells the coordinators which partitions of
// their topics this node leads.
//
// Images can be skipped, so it diffs each image against what it last reported.
type leadership struct {
	node     int32
	meta     *meta.Meta
	replicas *replica.Manager
	topics   []coordinatorTopic
	groups   *group.Coordinator
	logger   *slog.Logger
}

// coordinatorTopic is an internal topic and its coordinator.
type coordinatorTopic struct {
	topic       string
	coordinator coordinator
	epochs      map[int32]int32 // last reported leader epoch, by partition
}

// run follows the metadata until ctx ends. The caller has already called update once.
func (l *leadership) run(ctx context.Context) {
	changed, stop := l.meta.Watch()
	defer stop()
	if err := l.deleteOrphanedOffsets(ctx); err != nil && ctx.Err() == nil {
		l.logger.Error("drop offsets of topics that are gone", "error", err)
	}
	for {
		if err := l.update(ctx); err != nil && ctx.Err() == nil {
			l.logger.Error("follow the metadata", "error", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// update tells the coordinators what has changed since the last update.
func (l *leadership) update(ctx context.Context) error {
	im := l.meta.Image()
	if err := l.replicas.Sync(ctx, im.Index()); err != nil {
		return err
	}
	var errs []error
	for i := range l.topics {
		errs = append(errs, l.elect(im, &l.topics[i]))
	}
	return errors.Join(errs...)
}

// elect reports the leader changes of c's partitions to its coordinator.
func (l *leadership) elect(im *meta.Image, c *coordinatorTopic) error {
	t := im.TopicByName(c.topic)
	if t == nil {
		return nil
	}
	var errs []error
	for _, p := range t.Partitions {
		epoch, leads := c.epochs[p.Index]
		if p.Leader != l.node {
			if leads {
				c.coordinator.Resigned(p.Index)
				delete(c.epochs, p.Index)
			}
			continue
		}
		if leads && epoch == p.LeaderEpoch {
			continue
		}
		leader, err := l.replicas.Partition(t.ID, p.Index)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if leads {
			c.coordinator.Resigned(p.Index)
		}
		c.coordinator.Elected(p.Index, p.LeaderEpoch, &coordinatorLog{leader, p.LeaderEpoch})
		c.epochs[p.Index] = p.LeaderEpoch
	}
	return errors.Join(errs...)
}

// deleteOrphanedOffsets drops the committed offsets of deleted topics, so that a recreated
// topic starts without any. DeleteTopics does this too, but a crash can interrupt it.
func (l *leadership) deleteOrphanedOffsets(ctx context.Context) error {
	groups, err := l.listGroups(ctx)
	if err != nil {
		return err
	}
	im := l.meta.Image()
	deleted := map[string]bool{}
	for _, g := range groups {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.Version, req.Group = 7, g // of all topics
		resp, err := l.groups.Handle(ctx, coord.Meta{}, req)
		if err != nil {
			return err
		}
		for _, t := range resp.(*kmsg.OffsetFetchResponse).Topics {
			if im.TopicByName(t.Topic) == nil {
				deleted[t.Topic] = true
			}
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	return l.groups.TopicsDeleted(ctx, slices.Sorted(maps.Keys(deleted)))
}

// listGroups returns this node's groups, waiting until the coordinator has loaded them.
func (l *leadership) listGroups(ctx context.Context) ([]string, error) {
	for {
		req := kmsg.NewPtrListGroupsRequest()
		resp, err := l.groups.Handle(ctx, coord.Meta{}, req)
		if err != nil {
			return nil, err
		}
		list := resp.(*kmsg.ListGroupsResponse)
		if list.ErrorCode == 0 {
			var ids []string
			for _, g := range list.Groups {
				ids = append(ids, g.Group)
			}
			return ids, nil
		}
		select {
		case <-time.After(loadingPause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// loadingPause is the retry interval while a coordinator is loading.
const loadingPause = 20 * time.Millisecond

// coordinatorLog adapts a partition, in one leader epoch, to coord.Log.
type coordinatorLog struct {
	partition *replica.Partition
	epoch     int32
}

var _ coord.Log = (*coordinatorLog)(nil)

// Append fails once the leader epoch has changed.
func (l *coordinatorLog) Append(batch []byte, committed func(baseOffset int64, err error)) {
	l.partition.Enqueue(batch,
		replica.AppendOptions{Origin: replica.FromCoordinator, Acks: replica.AcksAll, LeaderEpoch: l.epoch},
		func(r replica.Result, err error) { committed(r.BaseOffset, err) })
}

// Start returns the log start offset.
func (l *coordinatorLog) Start() int64 { return l.partition.LogStart() }

// End returns the log end offset.
func (l *coordinatorLog) End() int64 { return l.partition.LogEnd() }

// WaitCommitted returns when the high watermark has reached offset.
func (l *coordinatorLog) WaitCommitted(ctx context.Context, offset int64) error {
	return l.partition.WaitCommitted(ctx, offset)
}

// Read returns whole record batches, at least one.
func (l *coordinatorLog) Read(_ context.Context, offset int64, maxBytes int) ([]byte, error) {
	r, err := l.partition.Fetch(offset, maxBytes, replica.ReadUncommitted, true)
	return r.Batches, err
}

// topicsView is the metadata as coordinators see it.
type topicsView struct{ *meta.Image }

var (
	_ coord.Catalog  = topicsView{}
	_ group.Settings = topicsView{}
)

// GroupTimes returns the session timeout and heartbeat interval configured for a group.
func (v topicsView) GroupTimes(id string) group.Times {
	return broker.TimesOf(func(key string) string {
		value, _ := v.Image.GroupConfig(id, key)
		return value
	})
}

// Name resolves a topic id.
func (v topicsView) Name(id [16]byte) (string, bool) {
	if t := v.Image.Topic(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// Topic returns a topic's id and partition count.
func (v topicsView) Topic(name string) (id [16]byte, partitions int32, ok bool) {
	t := v.TopicByName(name)
	if t == nil {
		return id, 0, false
	}
	return t.ID, int32(len(t.Partitions)), true
}

// Names iterates over all topic names.
func (v topicsView) Names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for t := range v.Topics() {
			if !yield(t.Name) {
				return
			}
		}
	}
}

// Version increases with every metadata change.
func (v topicsView) Version() uint64 { return v.Index() + 1 }
