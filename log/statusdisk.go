package log

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/status"
)

const (
	growthInterval = 10 * time.Second
	// fullSoon is the time left that deserves a warning. It covers a weekend.
	fullSoon = 3 * 24 * time.Hour
	// fillingReminder is how often the warning is logged again.
	fillingReminder = time.Hour
	listedTopics    = 3
)

// watchGrowth keeps n.filling current until ctx ends. The log deletes nothing unasked, so somebody must decide in time.
// Only the node's own records count as growth, since other programs' files come and go.
func (n *Node) watchGrowth(ctx context.Context) {
	var growth status.Growth
	var loggedAt time.Time
	for wait.For(ctx, growthInterval) == nil {
		now, disk := time.Now(), n.disk.Health()
		topics, own := n.topicSizes()
		growth.Observe(now, own)
		free := disk.TotalBytes - disk.UsedBytes
		left := growth.TimeLeft(now, own, own+free)
		if left >= fullSoon {
			left = 0
		}
		// A large disk that other programs have filled can still have ample room for this node.
		if scarce := free < disk.TotalBytes/10 && free < own; disk.TotalBytes == 0 || left == 0 && !scarce {
			n.filling.Store(nil)
			continue
		}
		filling := &clusterapi.FillingDisk{FreeBytes: free, FullInMs: left.Milliseconds(), Largest: topics[:min(len(topics), listedTopics)]}
		n.filling.Store(filling)
		if now.Sub(loggedAt) >= fillingReminder {
			loggedAt = now
			n.opts.Logger.Warn("the node needs room, since "+filling.String(), "dir", n.opts.DataDir)
		}
	}
}

// topicSizes returns the topics that a retention could shrink, the largest first, and the size of all replicas.
func (n *Node) topicSizes() (topics []clusterapi.TopicSize, totalBytes int64) {
	im := n.meta.Image()
	for _, r := range n.replicas.Replicas() { // they are ordered by topic
		totalBytes += r.SizeBytes
		if t := im.TopicByName(r.Topic); t == nil || !t.Cleans("delete") || topicname.PipelineOf(t.Name) != "" {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != r.Topic {
			topics = append(topics, clusterapi.TopicSize{Topic: r.Topic})
		}
		topics[len(topics)-1].Bytes += r.SizeBytes
	}
	slices.SortStableFunc(topics, func(a, b clusterapi.TopicSize) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return topics, totalBytes
}
