package meta

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/log/internal/quota"
)

// ErrInvalidRecord means that a record is inconsistent with the image, such as a partition of
// an unknown topic. It rejects a proposal; in the committed log it is corruption.
var ErrInvalidRecord = errors.New("invalid metadata record")

// Apply returns a new image with the records of the log entry at index applied
// atomically. An error wraps ErrInvalidRecord. im is not modified.
func (im *Image) Apply(index uint64, records []Record) (*Image, error) {
	b := batch{Image: *im, own: map[ID]*Topic{}}
	b.index = index
	for i, r := range records {
		if err := r.apply(&b); err != nil {
			return nil, fmt.Errorf("record %d of entry %d: %w", i, index, err)
		}
	}
	next := b.Image
	if len(b.quotas) > 0 {
		next.quotas = im.quotas.With(b.quotas...)
	}
	return &next, nil
}

// withBrokerEpoch returns a copy of im with a broker's epoch replaced.
func (im *Image) withBrokerEpoch(node int32, epoch int64) *Image {
	next := *im
	registered := *im.Broker(node)
	registered.Epoch = epoch
	next.brokers = treeSet(im.brokers, node, &registered)
	return &next
}

// batch is an image under construction. Topics in own are private copies, so bumping
// ten thousand leader epochs copies each topic once, not once per partition.
type batch struct {
	Image
	own    map[ID]*Topic
	quotas []quota.Change
}

// topic returns the batch's private copy of a topic, or nil.
func (b *batch) topic(id ID) *Topic {
	if t := b.own[id]; t != nil {
		return t
	}
	t := b.Topic(id)
	if t == nil {
		return nil
	}
	own := *t
	own.Partitions = slices.Clone(t.Partitions)
	own.tiers = slices.Clone(t.tiers)
	own.configs = maps.Clone(t.configs)
	b.put(&own)
	return &own
}

func (b *batch) put(t *Topic) {
	b.own[t.ID] = t
	b.topics = treeSet(b.topics, t.ID, t)
}
