package meta

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// TopicRecord creates a topic. Its partitions follow in the same batch.
type TopicRecord struct {
	ID       ID
	Name     string
	Internal bool // clients cannot write to an internal topic
	Tags     []field.Tag
}

// TypeTopic identifies TopicRecord in the log.
const TypeTopic RecordType = 4

func init() { registerRecord(func() Record { return new(TopicRecord) }) }

// Type implements Record.
func (*TopicRecord) Type() RecordType { return TypeTopic }

func (r *TopicRecord) encode(e *field.Encoder) {
	e.ID(r.ID)
	e.Text(r.Name)
	e.Bool(r.Internal)
	e.Tags(r.Tags)
}

func (r *TopicRecord) decode(d *field.Decoder) {
	r.ID = d.ID()
	r.Name = d.Text()
	r.Internal = d.Bool()
	r.Tags = d.Tags()
}

func (r *TopicRecord) apply(b *batch) error {
	if _, taken := treeGet(b.names, r.Name); taken {
		return fmt.Errorf("%w: two topics named %q", ErrInvalidRecord, r.Name)
	}
	if b.Topic(r.ID) != nil || b.Removed(r.ID) {
		return fmt.Errorf("%w: two topics with id %s", ErrInvalidRecord, r.ID)
	}
	t := &Topic{ID: r.ID, Name: r.Name, Internal: r.Internal, record: r}
	if !r.Internal {
		t.defaults = b.defaults
	}
	b.put(t)
	b.names = treeSet(b.names, r.Name, r.ID)
	if key, ok := collisionKey(r.Name); ok {
		b.collisions = treeSet(b.collisions, key, r.ID)
	}
	return nil
}

// TopicRemoval deletes a topic, its partitions and its configs.
type TopicRemoval struct {
	ID   ID
	Tags []field.Tag
}

// TypeTopicRemoval identifies TopicRemoval in the log.
const TypeTopicRemoval RecordType = 5

func init() { registerRecord(func() Record { return new(TopicRemoval) }) }

// Type implements Record.
func (*TopicRemoval) Type() RecordType { return TypeTopicRemoval }

func (r *TopicRemoval) encode(e *field.Encoder) { e.ID(r.ID); e.Tags(r.Tags) }
func (r *TopicRemoval) decode(d *field.Decoder) { r.ID = d.ID(); r.Tags = d.Tags() }

// maxRemovals is how many of the most recently deleted topics an image remembers. A
// node may delete an unknown directory only for these; an older one (from a disk that
// missed 16 384 deletions) is quarantined.
const maxRemovals = 1 << 14

// apply accepts an unknown topic, because that is how a snapshot records past removals.
func (r *TopicRemoval) apply(b *batch) error {
	if b.Removed(r.ID) {
		return fmt.Errorf("%w: topic %s removed twice", ErrInvalidRecord, r.ID)
	}
	if t := b.Topic(r.ID); t != nil {
		b.partitions -= len(t.Partitions)
		b.topics = treeRemove(b.topics, r.ID)
		b.names = treeRemove(b.names, t.Name)
		if key, ok := collisionKey(t.Name); ok {
			b.collisions = treeRemove(b.collisions, key)
		}
		delete(b.own, r.ID)
	}
	b.removals = treeSet(b.removals, r.ID, b.removed)
	b.removalAge = treeSet(b.removalAge, b.removed, r)
	b.removed++
	if b.removals.count > maxRemovals {
		oldest := b.removed - maxRemovals - 1
		old, _ := treeGet(b.removalAge, oldest)
		b.removalAge = treeRemove(b.removalAge, oldest)
		b.removals = treeRemove(b.removals, old.ID)
	}
	return nil
}

// InternalPartitions is the partition count of the internal topics, which are created
// at the first start. It never changes: a group or transactional id hashes to its
// coordinator modulo this count.
const InternalPartitions = 16

// maxReplicas bounds the replicas of a partition.
const maxReplicas = 1 << 10

func (req CreateTopics) decide(c *Controller) (any, []Record, error) {
	return each(c, req.ValidateOnly, req.Topics, func(t NewTopic) (ID, []Record, error) {
		if req.Automatic && c.refusedTopics.has(t.Name, c.sessions.now) {
			return ID{}, nil, Errorf(kerr.UnknownTopicOrPartition, "topic %q is not created with defaults, since a request to create it was just refused", t.Name)
		}
		id, records, err := c.createTopic(t, false)
		switch {
		case errors.Is(err, kerr.TopicAlreadyExists) && slices.ContainsFunc(t.Configs, c.image.importsOwn):
			// The operator must delete the topic that is in the way, and its clients would at once create it again.
			c.refusedTopics.add(t.Name, c.sessions.now)
		case !req.Automatic && !req.ValidateOnly:
			c.refusedTopics.note(t.Name, err, c.sessions.now)
		}
		return id, records, err
	})
}

func (c *Controller) createTopic(t NewTopic, internal bool) (ID, []Record, error) {
	if err := topicname.Check(t.Name); err != nil {
		return ID{}, nil, Errorf(kerr.InvalidTopicException, "%v", err)
	}
	if t.Name == topicname.ClusterMetadata {
		return ID{}, nil, Errorf(kerr.InvalidRequest, "%s is reserved for the metadata log", t.Name)
	}
	if old := c.image.TopicByName(t.Name); old != nil {
		return ID{}, nil, Errorf(kerr.TopicAlreadyExists, "topic %q exists, with id %s", t.Name, old.ID)
	}
	if key, ok := collisionKey(t.Name); ok {
		if id, taken := treeGet(c.image.collisions, key); taken {
			return ID{}, nil, Errorf(kerr.InvalidTopicException, "topic %q collides with %q: '.' and '_' count as the same", t.Name, c.image.Topic(id).Name)
		}
	}
	configs, err := c.newConfigs(t)
	if err != nil {
		return ID{}, nil, err
	}
	assignments, err := c.assignmentsOf(t)
	if err != nil {
		return ID{}, nil, err
	}
	id := c.newTopicID(configs)
	records := []Record{&TopicRecord{ID: id, Name: t.Name, Internal: internal}}
	for _, v := range configs {
		records = append(records, &Config{Resource: ResourceTopic, Topic: id, NodeID: -1, Key: v.Key, Value: v.Value})
	}
	im, err := c.image.Apply(c.image.Index()+1, records)
	if err == nil {
		err = checkTiering(im, im.Topic(id))
	}
	if err != nil {
		return ID{}, nil, err
	}
	wanted := 0
	if t.ReplicationFactor == -1 && len(t.Assignments) == 0 && !internal {
		wanted = c.opts.DefaultReplicas
	}
	for i, nodes := range assignments {
		records = append(records, growing(newPartition(im, im.Topic(id), int32(i), nodes), wanted))
	}
	return id, append(records, emptyTiers(im.Topic(id), 0, len(assignments), 0)...), nil
}

// newConfigs validates and normalizes the configs of a new topic.
func (c *Controller) newConfigs(t NewTopic) ([]ConfigValue, error) {
	var kept []ConfigValue
	seen := map[string]bool{}
	values := (&Topic{defaults: c.image.defaults}).value
	for _, v := range t.Configs {
		switch {
		case seen[v.Key]:
			return nil, Errorf(kerr.InvalidConfig, "config %s of topic %q is given twice", v.Key, t.Name)
		case v.Null:
			return nil, Errorf(kerr.InvalidConfig, "config %s of topic %q cannot be null", v.Key, t.Name)
		}
		seen[v.Key] = true
		var err error
		if v.Key == clusterapi.ImportSourceKey {
			err = checkImportSource(c.image, v.Value)
		} else {
			v.Value, err = TopicConfigValue(v.Key, v.Value)
		}
		if err != nil {
			return nil, err
		}
		kept, values = append(kept, v), with(values, v.Key, v.Value)
	}
	if seen[minLag] || seen[maxLag] {
		return kept, checkLags(values)
	}
	return kept, nil
}

// collisionKey returns the key shared by names that collide in Kafka's metrics, which
// write both '.' and '_' as '_'. It reports false for a name that contains neither.
func collisionKey(name string) (string, bool) {
	return strings.ReplaceAll(name, ".", "_"), strings.ContainsAny(name, "._")
}

// assignmentsOf returns the replicas of each partition of a new topic.
func (c *Controller) assignmentsOf(t NewTopic) ([][]int32, error) {
	if len(t.Assignments) > 0 {
		if t.Partitions != -1 || t.ReplicationFactor != -1 {
			return nil, Errorf(kerr.InvalidRequest, "topic %q: give assignments, or numbers of partitions and replicas, not both", t.Name)
		}
		return t.Assignments, c.checkAssignments(t.Name, t.Assignments)
	}
	partitions, factor := t.Partitions, int(t.ReplicationFactor)
	if partitions == -1 {
		partitions = c.opts.DefaultPartitions
	}
	nodes := len(hosts(c.image))
	if factor == -1 {
		factor = ReplicationFactor(c.image, c.opts.DefaultReplicas)
	}
	switch {
	case factor < 1:
		return nil, Errorf(kerr.InvalidReplicationFactor, "topic %q: a topic has at least 1 replica, not %d", t.Name, factor)
	case partitions < 1:
		return nil, Errorf(kerr.InvalidPartitions, "topic %q: a topic has at least 1 partition, not %d", t.Name, partitions)
	case factor > nodes:
		return nil, Errorf(kerr.InvalidReplicationFactor, "topic %q: replication factor %d, and there are %d nodes", t.Name, factor, nodes)
	}
	if err := c.checkPartitionCount(t.Name, int(partitions)); err != nil {
		return nil, err
	}
	return c.placer.place(c.image, int(partitions), factor), nil
}

// checkPartitionCount enforces the cluster's partition limit.
func (c *Controller) checkPartitionCount(name string, more int) error {
	if have := c.image.PartitionCount(); have+more > c.opts.MaxPartitions {
		return Errorf(kerr.PolicyViolation, "topic %q: with %d more partitions there would be %d, and the limit is %d (--max-partitions of millrace server)",
			name, more, have+more, c.opts.MaxPartitions)
	}
	return nil
}

// checkAssignments rejects uneven or empty assignments and duplicate or unregistered nodes.
func (c *Controller) checkAssignments(name string, assignments [][]int32) error {
	if err := c.checkPartitionCount(name, len(assignments)); err != nil {
		return err
	}
	for i, nodes := range assignments {
		if len(nodes) == 0 || len(nodes) > maxReplicas || len(nodes) != len(assignments[0]) {
			return Errorf(kerr.InvalidReplicaAssignment, "topic %q partition %d: %d replicas; all partitions need the same number, at least 1", name, i, len(nodes))
		}
		for j, n := range nodes {
			if c.image.Broker(n) == nil || slices.Contains(nodes[:j], n) {
				return Errorf(kerr.InvalidReplicaAssignment, "topic %q partition %d: node %d is unknown or given twice", name, i, n)
			}
			if c.image.Broker(n).Retiring {
				return Errorf(kerr.InvalidReplicaAssignment, "topic %q partition %d: node %d is being retired", name, i, n)
			}
		}
		if !slices.ContainsFunc(nodes, func(n int32) bool { return c.image.Broker(n).up() }) {
			return Errorf(kerr.InvalidReplicaAssignment, "topic %q partition %d: the nodes %v are all down", name, i, nodes)
		}
	}
	return nil
}

// find resolves a topic reference.
func (c *Controller) find(ref TopicRef) (*Topic, error) {
	if !ref.ID.IsZero() {
		if t := c.image.Topic(ref.ID); t != nil {
			return t, nil
		}
		return nil, Errorf(kerr.UnknownTopicID, "no topic has the id %s", ref.ID)
	}
	if t := c.image.TopicByName(ref.Name); t != nil {
		return t, nil
	}
	return nil, Errorf(kerr.UnknownTopicOrPartition, "no topic is named %q", ref.Name)
}

func (req DeleteTopics) decide(c *Controller) (any, []Record, error) {
	return each(c, false, req.Topics, func(ref TopicRef) (ID, []Record, error) {
		t, err := c.find(ref)
		if err != nil {
			return ID{}, nil, err
		}
		if t.Internal {
			return ID{}, nil, Errorf(kerr.InvalidRequest, "topic %q is internal and cannot be deleted", t.Name)
		}
		return t.ID, append(purgeOf(t), &TopicRemoval{ID: t.ID}), nil
	})
}

func (req CreatePartitions) decide(c *Controller) (any, []Record, error) {
	return each(c, req.ValidateOnly, req.Topics, func(more MorePartitions) (ID, []Record, error) {
		t, err := c.find(TopicRef{Name: more.Name})
		if err != nil {
			return ID{}, nil, err
		}
		assignments, err := c.moreAssignments(t, more)
		if err != nil {
			return ID{}, nil, err
		}
		var records []Record
		for i, nodes := range assignments {
			records = append(records, growing(newPartition(c.image, t, int32(len(t.Partitions)+i), nodes), t.Partitions[0].growsTo()))
		}
		if s := t.Tier(0); s != nil {
			records = append(records, emptyTiers(t, s.Generation, int(more.Count), 0)...)
		}
		return t.ID, records, nil
	})
}

func (c *Controller) moreAssignments(t *Topic, more MorePartitions) ([][]int32, error) {
	have := len(t.Partitions)
	add := int(more.Count) - have
	switch {
	case t.Internal:
		return nil, Errorf(kerr.InvalidPartitions, "topic %q is internal: its number of partitions is fixed", t.Name)
	case add <= 0:
		return nil, Errorf(kerr.InvalidPartitions, "topic %q has %d partitions: it can only grow, not become %d", t.Name, have, more.Count)
	case more.Assignments != nil && len(more.Assignments) != add:
		return nil, Errorf(kerr.InvalidReplicaAssignment, "topic %q: %d assignments for %d new partitions", t.Name, len(more.Assignments), add)
	case more.Assignments != nil:
		return more.Assignments, c.checkAssignments(t.Name, more.Assignments)
	}
	if err := c.checkPartitionCount(t.Name, add); err != nil {
		return nil, err
	}
	factor := min(len(t.Partitions[0].wanted()), len(hosts(c.image)))
	return c.placer.place(c.image, add, factor), nil
}
