package meta

import (
	"cmp"
	"hash/fnv"
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/log/internal/quota"
)

// Image is an immutable view of the metadata at one log index, the same on every node.
// It is safe for concurrent use. Callers must not modify the values it returns.
type Image struct {
	index      uint64
	cluster    *Cluster
	features   tree[string, *Feature]
	brokers    tree[int32, *Broker]
	topics     tree[ID, *Topic]
	names      tree[string, ID] // derived from topics
	collisions tree[string, ID] // derived from topics, by collisionKey
	configs    tree[configKey, *Config]
	groups     tree[groupConfigKey, *GroupConfig]
	blocks     *ProducerIDBlock
	quotas     *quota.Table
	acls       *aclSet
	roster     Roster

	credentials tree[credentialKey, *ScramCredential]
	users       tree[string, uint64] // derived from credentials: the entry that created each user

	authority   *Authority
	invitations tree[string, *Invitation] // by hash

	tier   *Tier
	purges []*TierPurge // sorted; replaced, never edited
	backup *Backup

	// The latest maxRemovals removals, by topic and by sequence; removed is the next sequence.
	removals   tree[ID, uint64]
	removalAge tree[uint64, *TopicRemoval]
	removed    uint64

	partitions int
	defaults   map[string]string // topic config defaults, derived from configs; immutable
}

// Topic is a topic of an Image.
type Topic struct {
	ID       ID
	Name     string
	Internal bool
	// Partitions by number.
	Partitions []*Partition
	tiers      []*TierState // by partition; nil unless it is tiered
	configs    map[string]*Config
	defaults   map[string]string // shared with the image; nil for an internal topic
	record     *TopicRecord
}

// Config returns the topic's override of a config, and whether it has one.
func (t *Topic) Config(key string) (string, bool) {
	if c, ok := t.configs[key]; ok {
		return c.Value, true
	}
	return "", false
}

// SameConfigs reports whether two versions of a topic have the same configs and defaults.
func (t *Topic) SameConfigs(other *Topic) bool {
	return maps.Equal(t.configs, other.configs) && maps.Equal(t.defaults, other.defaults)
}

// Configs returns the topic's overrides in key order.
func (t *Topic) Configs() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, key := range slices.Sorted(maps.Keys(t.configs)) {
			if !yield(key, t.configs[key].Value) {
				return
			}
		}
	}
}

// configKey orders the configs of brokers.
type configKey struct {
	node int32
	key  string
}

func compareConfigKeys(a, b configKey) int {
	return cmp.Or(cmp.Compare(a.node, b.node), cmp.Compare(a.key, b.key))
}

// NewImage returns an empty image.
func NewImage() *Image {
	return &Image{
		features:    newTree[string, *Feature](cmp.Compare),
		brokers:     newTree[int32, *Broker](cmp.Compare),
		topics:      newTree[ID, *Topic](compareIDs),
		names:       newTree[string, ID](cmp.Compare),
		collisions:  newTree[string, ID](cmp.Compare),
		configs:     newTree[configKey, *Config](compareConfigKeys),
		groups:      newTree[groupConfigKey, *GroupConfig](compareGroupConfigKeys),
		acls:        newACLSet(),
		roster:      newRoster(),
		credentials: newTree[credentialKey, *ScramCredential](compareCredentialKeys),
		users:       newTree[string, uint64](cmp.Compare),
		invitations: newTree[string, *Invitation](cmp.Compare),
		removals:    newTree[ID, uint64](compareIDs),
		removalAge:  newTree[uint64, *TopicRemoval](cmp.Compare),
	}
}

// Index returns the index of the last log entry applied to the image.
func (im *Image) Index() uint64 { return im.index }

// ClusterID returns the cluster's id, or zero before bootstrap.
func (im *Image) ClusterID() ID {
	if im.cluster == nil {
		return ID{}
	}
	return im.cluster.ID
}

// Feature returns the finalized level of a feature, or 0.
func (im *Image) Feature(name string) int16 {
	if f, ok := treeGet(im.features, name); ok {
		return f.Level
	}
	return 0
}

// Broker returns a node's registration, or nil.
func (im *Image) Broker(node int32) *Broker {
	b, _ := treeGet(im.brokers, node)
	return b
}

// Brokers returns all registrations in node id order.
func (im *Image) Brokers() iter.Seq[*Broker] { return values(im.brokers) }

// Topic returns the topic with the given id, or nil.
func (im *Image) Topic(id ID) *Topic {
	t, _ := treeGet(im.topics, id)
	return t
}

// TopicByName returns the topic that currently has the name, or nil.
func (im *Image) TopicByName(name string) *Topic {
	id, ok := treeGet(im.names, name)
	if !ok {
		return nil
	}
	return im.Topic(id)
}

// Topics returns all topics in name order.
func (im *Image) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for _, id := range treeAll(im.names) {
			if !yield(im.Topic(id)) {
				return
			}
		}
	}
}

// TopicsSince yields the old and new version of each topic that changed since older, in
// id order. The old one is nil for a created topic, the new one for a deleted topic.
// The cost is proportional to the changes. A nil older is the empty image.
func (im *Image) TopicsSince(older *Image) iter.Seq2[*Topic, *Topic] {
	if older == nil {
		older = NewImage()
	}
	return func(yield func(was, is *Topic) bool) {
		for _, c := range difference(older.topics, im.topics) {
			if !yield(c.old, c.new) {
				return
			}
		}
	}
}

// TopicCount returns the number of topics.
func (im *Image) TopicCount() int { return im.topics.count }

// PartitionCount returns the number of partitions of all topics.
func (im *Image) PartitionCount() int { return im.partitions }

// Partition returns a partition's state, or nil.
func (im *Image) Partition(topic ID, index int32) *Partition {
	t := im.Topic(topic)
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[index]
}

// Removed reports whether the topic is known to be deleted, so its files can be removed.
func (im *Image) Removed(topic ID) bool {
	_, ok := treeGet(im.removals, topic)
	return ok
}

// NextProducerID returns the first id of the next block.
func (im *Image) NextProducerID() int64 {
	if im.blocks == nil {
		return 0
	}
	return im.blocks.Next
}

func values[K, V any](t tree[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range treeAll(t) {
			if !yield(v) {
				return
			}
		}
	}
}

// Records returns a snapshot: the records that rebuild this image from an empty one, in
// the same order on every node.
func (im *Image) Records() []Record {
	var rs []Record
	if im.cluster != nil {
		rs = append(rs, im.cluster)
	}
	rs = appendValues(rs, im.features)
	rs = im.roster.appendRecords(rs)
	rs = appendValues(rs, im.brokers)
	rs = appendValues(rs, im.configs)
	rs = appendValues(rs, im.groups)
	if im.blocks != nil {
		rs = append(rs, im.blocks)
	}
	rs = append(rs, im.quotaRecords()...)
	rs = appendValues(rs, im.credentials)
	rs = appendValues(rs, im.acls.entries)
	if im.authority != nil {
		rs = append(rs, im.authority)
	}
	rs = appendValues(rs, im.invitations)
	rs = appendValues(rs, im.removalAge)
	if im.tier != nil {
		rs = append(rs, im.tier)
	}
	if im.backup != nil {
		rs = append(rs, im.backup)
	}
	for _, p := range im.purges { // before the topics, whose states a purge would end
		rs = append(rs, p)
	}
	for _, t := range treeAll(im.topics) {
		rs = append(rs, t.record)
		for _, p := range t.Partitions {
			rs = append(rs, p)
		}
		for _, s := range t.tiers {
			rs = append(rs, s)
		}
		for _, key := range slices.Sorted(maps.Keys(t.configs)) {
			rs = append(rs, t.configs[key])
		}
	}
	return rs
}

func appendValues[K any, R Record](rs []Record, t tree[K, R]) []Record {
	for _, r := range treeAll(t) {
		rs = append(rs, r)
	}
	return rs
}

// Fingerprint returns a checksum of all records, to detect diverging images.
func (im *Image) Fingerprint() uint64 {
	h := fnv.New64a()
	for _, r := range im.Records() {
		h.Write(AppendRecord(nil, r))
	}
	return h.Sum64()
}
