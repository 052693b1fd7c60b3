package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// partitionBatch turns the partitions that a request names into one request to the controller,
// and returns their outcomes in the order in which they were added.
type partitionBatch struct {
	refs     []meta.PartitionRef // the partitions that go to the controller
	answers  []error             // one for each of refs
	refusals []error             // one for each partition; nil for those in refs
}

// add resolves a partition, and reports whether it exists.
func (b *partitionBatch) add(im *meta.Image, topic string, index int32) (meta.PartitionRef, bool) {
	t := im.TopicByName(topic)
	if t == nil || im.Partition(t.ID, index) == nil {
		b.refuse(errNoSuchPartition)
		return meta.PartitionRef{}, false
	}
	ref := meta.PartitionRef{Topic: t.ID, Index: index}
	b.refs, b.refusals = append(b.refs, ref), append(b.refusals, nil)
	return ref, true
}

var errNoSuchPartition = meta.Errorf(kerr.UnknownTopicOrPartition, "unknown topic or partition")

// refuse adds a partition whose outcome is already known.
func (b *partitionBatch) refuse(err error) { b.refusals = append(b.refusals, err) }

// send asks the controller. req must have one part for each of refs.
func (b *partitionBatch) send(ctx context.Context, c *call, req meta.RequestBody) (err error) {
	if len(b.refs) > 0 {
		c.uncharged(func() { b.answers, err = host.Ask[[]error](ctx, c.opts.Meta, req) })
	}
	return err
}

// next returns the outcome of the next partition, after send has succeeded.
func (b *partitionBatch) next() (err error) {
	err, b.refusals = b.refusals[0], b.refusals[1:]
	if err == nil {
		err, b.answers = b.answers[0], b.answers[1:]
	}
	return err
}

// indexesOf returns the numbers of all partitions of a topic.
func indexesOf(t *meta.Topic) []int32 {
	indexes := make([]int32, len(t.Partitions))
	for i := range indexes {
		indexes[i] = int32(i)
	}
	return indexes
}
