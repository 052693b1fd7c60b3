package meta

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// ResourceType is the kind of resource a config belongs to, numbered as in Kafka's protocol.
type ResourceType int8

// The resources that have configs.
const (
	ResourceTopic  ResourceType = 2
	ResourceBroker ResourceType = 4
)

// Config sets or removes one config of a topic or broker.
type Config struct {
	Resource ResourceType
	Topic    ID    // for ResourceTopic
	NodeID   int32 // for ResourceBroker; -1 means cluster-wide
	Key      string
	Value    string
	Remove   bool // back to the default; Value is empty
	Tags     []field.Tag
}

// TypeConfig identifies Config in the log.
const TypeConfig RecordType = 7

func init() { registerRecord(func() Record { return new(Config) }) }

// Type implements Record.
func (*Config) Type() RecordType { return TypeConfig }

func (r *Config) encode(e *field.Encoder) {
	e.Varint(int64(r.Resource))
	e.ID(r.Topic)
	e.Varint(int64(r.NodeID))
	e.Text(r.Key)
	e.Text(r.Value)
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *Config) decode(d *field.Decoder) {
	r.Resource = ResourceType(d.Ranged(0, 127))
	r.Topic = d.ID()
	r.NodeID = d.Int32()
	r.Key = d.Text()
	r.Value = d.Text()
	r.Remove = d.Bool()
	r.Tags = d.Tags()
}

func (r *Config) apply(b *batch) error {
	switch r.Resource {
	case ResourceTopic:
		t := b.topic(r.Topic)
		if t == nil {
			return fmt.Errorf("%w: config %s of unknown topic %s", ErrInvalidRecord, r.Key, r.Topic)
		}
		if r.Remove {
			delete(t.configs, r.Key)
			return nil
		}
		if t.configs == nil {
			t.configs = map[string]*Config{}
		}
		t.configs[r.Key] = r
	case ResourceBroker:
		key := configKey{r.NodeID, r.Key}
		if r.Remove {
			b.configs = treeRemove(b.configs, key)
		} else {
			b.configs = treeSet(b.configs, key, r)
		}
		if r.NodeID == clusterNode {
			b.applyDefault(r)
		}
	default:
		return fmt.Errorf("%w: config of resource type %d", ErrInvalidRecord, r.Resource)
	}
	return nil
}

// ConfigType is the type of a config's value, numbered as in DescribeConfigs.
type ConfigType int8

// The types of config values.
const (
	ConfigBoolean ConfigType = 1
	ConfigString  ConfigType = 2
	ConfigInt     ConfigType = 3
	ConfigLong    ConfigType = 5
	ConfigDouble  ConfigType = 6
	ConfigList    ConfigType = 7
)

// TopicConfig defines a topic config.
type TopicConfig struct {
	Key     string
	Type    ConfigType
	Default string
	// Effect documents the config. "" means that it has no effect and is only stored and
	// described, for compatibility with tools.
	Effect string
	// Min and Max bound a number, OneOf lists the allowed values or list elements, and
	// Form is a pattern that the value must match.
	Min, Max float64
	OneOf    []string
	Form     *regexp.Regexp
}

const (
	maxInt  = math.MaxInt32
	maxLong = math.MaxInt64
	minLong = math.MinInt64
)

var (
	booleans = []string{"true", "false"}
	codecs   = []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"}
	// throttled matches a list of PARTITION:NODE replicas, or * for all.
	throttled = regexp.MustCompile(`^(\*|([0-9]+:[0-9]+(,[0-9]+:[0-9]+)*)?)$`)
)

// topicConfigs lists Kafka's topic configs and defaults, sorted by key. Mirroring tools
// set all of them, so all are accepted, except values that enable a missing feature. The default
// of retention.ms differs, and Kafka has no isolation.level.
var topicConfigs = []TopicConfig{
	{Key: "cleanup.policy", Type: ConfigList, Default: "delete", OneOf: []string{"delete", "compact"},
		Effect: "with delete, old segments are deleted by retention.ms and retention.bytes; with compact, only the latest record of each key is kept; both may be given"},
	{Key: "compression.gzip.level", Type: ConfigInt, Default: "-1", Min: -1, Max: 9},
	{Key: "compression.lz4.level", Type: ConfigInt, Default: "9", Min: 1, Max: 17},
	{Key: "compression.type", Type: ConfigString, Default: "producer", OneOf: codecs,
		Effect: "with gzip, snappy, lz4 or zstd, pipelines compress what they write to the topic; the batches of other clients are stored as they came"},
	{Key: "compression.zstd.level", Type: ConfigInt, Default: "3", Min: -131072, Max: 22},
	{Key: "delete.retention.ms", Type: ConfigLong, Default: "86400000", Max: maxLong,
		Effect: "how long compaction keeps tombstones, and the markers of transactions with no records left, after it first sees them"},
	{Key: "file.delete.delay.ms", Type: ConfigLong, Default: "60000", Max: maxLong},
	{Key: "flush.messages", Type: ConfigLong, Default: "9223372036854775807", Min: 1, Max: maxLong},
	{Key: "flush.ms", Type: ConfigLong, Default: "9223372036854775807", Max: maxLong},
	{Key: "follower.replication.throttled.replicas", Type: ConfigList, Form: throttled},
	{Key: "index.interval.bytes", Type: ConfigInt, Default: "4096", Max: maxInt},
	{Key: clusterapi.IsolationKey, Type: ConfigString, Default: "read_uncommitted", OneOf: []string{"read_uncommitted", clusterapi.ReadCommitted},
		Effect: "with read_committed, no consumer gets the records of open or aborted transactions; pipelines set it on the topics that they create"},
	{Key: "leader.replication.throttled.replicas", Type: ConfigList, Form: throttled},
	{Key: "local.retention.bytes", Type: ConfigLong, Default: "-2", Min: -2, Max: maxLong,
		Effect: "how much of a tiered partition stays on the disks once it is uploaded; -1 is no limit, -2 means retention.bytes"},
	{Key: "local.retention.ms", Type: ConfigLong, Default: "-2", Min: -2, Max: maxLong,
		Effect: "how old a tiered segment's newest record gets before the segment leaves the disks; -1 is no limit, -2 means retention.ms"},
	{Key: "max.compaction.lag.ms", Type: ConfigLong, Default: "9223372036854775807", Min: 1, Max: maxLong,
		Effect: "the longest a record stays uncompacted, regardless of min.cleanable.dirty.ratio; also rolls a segment of a compacted topic at that age"},
	{Key: "max.message.bytes", Type: ConfigInt, Default: "1048588", Max: maxInt,
		Effect: "the largest record batch that the topic accepts, as sent"},
	{Key: "message.timestamp.after.max.ms", Type: ConfigLong, Default: "3600000", Max: maxLong,
		Effect: "how far a producer's timestamp may be ahead of the node's clock"},
	{Key: "message.timestamp.before.max.ms", Type: ConfigLong, Default: "9223372036854775807", Max: maxLong,
		Effect: "how far a producer's timestamp may be behind the node's clock"},
	{Key: "message.timestamp.type", Type: ConfigString, Default: "CreateTime", OneOf: []string{"CreateTime", "LogAppendTime"},
		Effect: "whether records keep their producer's time or get the append time"},
	{Key: "min.cleanable.dirty.ratio", Type: ConfigDouble, Default: "0.5", Max: 1,
		Effect: "the fraction of compactable bytes that must be new to trigger compaction"},
	{Key: "min.compaction.lag.ms", Type: ConfigLong, Default: "0", Max: maxLong,
		Effect: "segments with a record younger than that are not compacted"},
	{Key: "min.insync.replicas", Type: ConfigInt, Default: "2", Min: 1, Max: maxInt,
		Effect: "with fewer replicas in sync nothing becomes visible, and acks=all is refused; a partition that has fewer replicas needs all of them"},
	{Key: "preallocate", Type: ConfigBoolean, Default: "false", OneOf: booleans},
	{Key: "remote.copy.lag.bytes", Type: ConfigLong, Default: "0", Min: -1, Max: maxLong},
	{Key: "remote.copy.lag.ms", Type: ConfigLong, Default: "0", Min: -1, Max: maxLong},
	{Key: "remote.log.copy.disable", Type: ConfigBoolean, Default: "false", OneOf: booleans,
		Effect: "uploads cannot be paused, so a tiered topic refuses true"},
	{Key: "remote.log.delete.on.disable", Type: ConfigBoolean, Default: "false", OneOf: booleans,
		Effect: "whether remote.storage.enable may be switched off, which deletes the records that are only in the tier"},
	{Key: "remote.storage.enable", Type: ConfigBoolean, Default: "false", OneOf: booleans,
		Effect: "whether records are uploaded to the nodes' --tier, and read from there once they have left the disks"},
	{Key: "retention.bytes", Type: ConfigLong, Default: "-1", Min: minLong, Max: maxLong,
		Effect: "how large a partition grows before its oldest segments are deleted; 0 keeps nothing, below 0 is no limit"},
	{Key: "retention.ms", Type: ConfigLong, Default: "-1", Min: -1, Max: maxLong,
		Effect: "how old a segment's newest record gets before the segment is deleted; -1 is no limit"},
	{Key: "segment.bytes", Type: ConfigInt, Default: "1073741824", Min: 1 << 10, Max: maxInt,
		Effect: "the size at which a segment is rolled; for a tiered topic 128 MiB by default, and also the size of its objects, up to 128 MiB"},
	{Key: "segment.index.bytes", Type: ConfigInt, Default: "10485760", Min: 4, Max: maxInt},
	{Key: "segment.jitter.ms", Type: ConfigLong, Default: "0", Max: maxLong},
	{Key: "segment.ms", Type: ConfigLong, Default: "604800000", Min: 1, Max: maxLong,
		Effect: "the age at which a segment is rolled"},
	{Key: "unclean.leader.election.enable", Type: ConfigBoolean, Default: "false", OneOf: booleans,
		Effect: "whether a replica that may lack acknowledged records is elected when no other is up"},
}

// TopicConfigs returns a copy of all topic config definitions, sorted by key.
func TopicConfigs() []TopicConfig { return slices.Clone(topicConfigs) }

func findTopicConfig(key string) (TopicConfig, bool) {
	i, ok := slices.BinarySearchFunc(topicConfigs, key, func(c TopicConfig, key string) int { return strings.Compare(c.Key, key) })
	if !ok {
		return TopicConfig{}, false
	}
	return topicConfigs[i], true
}

// TopicConfigValue returns the normalized value of a topic config: trimmed, with
// numbers and booleans in canonical form. An unknown key or invalid value is an *Error.
func TopicConfigValue(key, value string) (string, error) {
	c, ok := findTopicConfig(key)
	if !ok {
		return "", Errorf(kerr.InvalidConfig, "topics have no config %q", key)
	}
	return c.parse(value)
}

// parse returns the normalized value or an *Error.
func (c TopicConfig) parse(value string) (string, error) {
	if len(value) > field.MaxStringBytes {
		return "", Errorf(kerr.InvalidConfig, "%s: %d bytes are too long", c.Key, len(value))
	}
	kept, err := c.clean(strings.TrimSpace(value))
	if err != nil {
		return "", Errorf(kerr.InvalidConfig, "%s=%q: %v", c.Key, value, err)
	}
	return kept, nil
}

func (c TopicConfig) clean(value string) (string, error) {
	switch c.Type {
	case ConfigInt, ConfigLong:
		v, err := strconv.ParseInt(value, 10, 64)
		if err != nil {
			return "", errors.New("not a whole number")
		}
		return strconv.FormatInt(v, 10), c.checkRange(float64(v))
	case ConfigDouble:
		v, err := strconv.ParseFloat(value, 64)
		if err != nil {
			return "", errors.New("not a number")
		}
		return value, c.checkRange(v)
	case ConfigList:
		parts := splitList(value)
		for _, part := range parts {
			if c.OneOf != nil && !slices.Contains(c.OneOf, part) {
				return "", fmt.Errorf("%q is not one of %s", part, strings.Join(c.OneOf, ", "))
			}
		}
		value = strings.Join(parts, ",")
		if c.Form != nil && !c.Form.MatchString(value) {
			return "", errors.New("not *, nor a list of PARTITION:NODE")
		}
		return value, nil
	case ConfigBoolean:
		value = strings.ToLower(value)
	case ConfigString:
		if _, ok := Lookback(value); ok && c.Key == ShareResetKey {
			return value, nil
		}
	}
	if slices.Contains(c.OneOf, value) {
		return value, nil
	}
	return "", fmt.Errorf("not one of %s", strings.Join(c.OneOf, ", "))
}

func (c TopicConfig) checkRange(v float64) error {
	if !(v >= c.Min && v <= c.Max) {
		return fmt.Errorf("not between %.0f and %.0f", c.Min, c.Max)
	}
	return nil
}

func splitList(value string) []string {
	var parts []string
	for part := range strings.SplitSeq(value, ",") {
		if part = strings.TrimSpace(part); part != "" {
			parts = append(parts, part)
		}
	}
	return parts
}

// value returns the effective value of a config: the topic's override or the default.
func (t *Topic) value(key string) string {
	if v, ok := t.Config(key); ok {
		return v
	}
	if v, ok := t.Default(key); ok {
		return v
	}
	c, ok := findTopicConfig(key)
	if !ok {
		panic("meta: no topic config " + key)
	}
	return t.BuiltIn(c)
}

// Number returns the effective value of an integer config.
func (t *Topic) Number(key string) int64 {
	v, err := strconv.ParseInt(t.value(key), 10, 64)
	if err != nil {
		panic(fmt.Sprintf("meta: config %s of topic %s passed the check: %v", key, t.Name, err))
	}
	return v
}

// Ratio returns the effective value of a floating-point config.
func (t *Topic) Ratio(key string) float64 {
	v, err := strconv.ParseFloat(t.value(key), 64)
	if err != nil {
		panic(fmt.Sprintf("meta: config %s of topic %s passed the check: %v", key, t.Name, err))
	}
	return v
}

// MinInSync returns how many replicas must have a record before it is committed. As in
// Kafka, min.insync.replicas is capped at the partition's replica count; otherwise
// nothing could ever commit. Replicas that a move is adding do not raise the cap, so
// writes continue while they are copied.
func (t *Topic) MinInSync(p *Partition) int { return t.minInSyncOf(len(p.Replicas) - len(p.Adding)) }

// BuiltInMinInSync returns the min.insync.replicas that is in effect if neither the topic nor the cluster sets one.
func (t *Topic) BuiltInMinInSync() int {
	unset := Topic{Internal: t.Internal}
	return unset.MinInSync(t.Partitions[0])
}

func (t *Topic) minInSyncOf(replicas int) int {
	if t.Internal && replicas < DefaultReplicas {
		return 1 // a second node must not make groups and transactions less available
	}
	return min(int(t.Number("min.insync.replicas")), replicas)
}

// Cleans reports whether cleanup.policy includes policy: delete or compact.
func (t *Topic) Cleans(policy string) bool {
	return slices.Contains(splitList(t.value("cleanup.policy")), policy)
}

// ServesOnlyCommitted reports whether every consumer reads the topic as with read_committed.
func (t *Topic) ServesOnlyCommitted() bool {
	v, _ := t.Config(clusterapi.IsolationKey)
	return v == clusterapi.ReadCommitted
}

// LogAppendTime reports whether the broker stamps records with the append time.
func (t *Topic) LogAppendTime() bool { return t.value("message.timestamp.type") == "LogAppendTime" }

// decide reports an invalid change in preference to an unknown topic, as Kafka does.
func (req AlterConfigs) decide(c *Controller) (any, []Record, error) {
	return each(c, req.ValidateOnly, req.Topics, func(change ConfigChanges) (ID, []Record, error) {
		t, unknown := c.find(change.Topic)
		if unknown != nil {
			t = &Topic{Name: change.Topic.Name}
		}
		records, err := changedConfigs(t, change)
		if err == nil {
			err = unknown
		}
		if err == nil {
			records, err = reviseConfigured(c.image, records)
		}
		return t.ID, records, err
	})
}

// changedConfigs returns the records for one topic's changes. Removing an unset key is
// a no-op even if the key is unknown: tools remove configs of other Kafka versions.
func changedConfigs(t *Topic, change ConfigChanges) ([]Record, error) {
	var records []Record
	named := map[string]bool{}
	after := func(key string) string { return t.value(key) }
	for _, ch := range change.Changes {
		if named[ch.Key] {
			return nil, Errorf(kerr.InvalidRequest, "config %s of topic %q is changed twice", ch.Key, t.Name)
		}
		named[ch.Key] = true
		r := &Config{Resource: ResourceTopic, Topic: t.ID, NodeID: -1, Key: ch.Key}
		if ch.Op == ConfigDelete {
			r.Remove = true
			if _, set := t.Config(ch.Key); set {
				records = append(records, r)
			}
			continue
		}
		if ch.Key == clusterapi.ImportSourceKey {
			return nil, Errorf(kerr.InvalidConfig, "%s can be set only when a topic is created", ch.Key)
		}
		def, ok := findTopicConfig(ch.Key)
		if !ok {
			return nil, Errorf(kerr.InvalidConfig, "topics have no config %q", ch.Key)
		}
		var err error
		if r.Value, err = def.changed(ch, func() string { return t.value(ch.Key) }); err != nil {
			return nil, err
		}
		records = append(records, r)
		after = with(after, ch.Key, r.Value)
	}
	if change.Replace {
		for key := range t.Configs() {
			if !named[key] && !t.StaysHere(key) { // tools leave out what is read-only
				records = append(records, &Config{Resource: ResourceTopic, Topic: t.ID, NodeID: -1, Key: key, Remove: true})
			}
		}
	}
	if slices.ContainsFunc(records, func(r Record) bool { return t.Fixed(r.(*Config).Key) }) {
		return nil, Errorf(kerr.InvalidRequest, "topic %q is internal: its configs are fixed", t.Name)
	}
	if named[minLag] || named[maxLag] {
		return records, checkLags(after)
	}
	return records, nil
}

// Fixed reports whether a config is read-only for clients. All configs of internal topics are,
// except the throttled replicas, which reassignment tools set on every topic.
func (t *Topic) Fixed(key string) bool {
	return t.Internal && !strings.HasSuffix(key, ".replication.throttled.replicas")
}

// StaysHere reports whether the topic has a setting that Apache Kafka refuses, always or without tiered storage. A tool that
// copied it would lose all settings with it, so it is described as read-only, which such tools leave out.
func (t *Topic) StaysHere(key string) bool {
	value, set := t.Config(key)
	switch key {
	case clusterapi.IsolationKey, clusterapi.ImportSourceKey:
		return set
	case tieringKey:
		return value == "true"
	case "compression.gzip.level":
		return value == "0"
	case "segment.bytes":
		return t.Number(key) < 1<<20
	}
	return false
}

const (
	minLag = "min.compaction.lag.ms"
	maxLag = "max.compaction.lag.ms"
)

// checkLags rejects a minimum compaction lag above the maximum.
func checkLags(value func(key string) string) error {
	least, _ := strconv.ParseInt(value(minLag), 10, 64)
	if most, _ := strconv.ParseInt(value(maxLag), 10, 64); least > most {
		return Errorf(kerr.InvalidConfig, "%s=%d is more than %s=%d", minLag, least, maxLag, most)
	}
	return nil
}

// with returns the lookup function values with one key overridden.
func with(values func(string) string, key, value string) func(string) string {
	return func(k string) string {
		if k == key {
			return value
		}
		return values(k)
	}
}

// changed returns the value after a set, append or subtract operation, or an *Error.
func (c TopicConfig) changed(ch ConfigChange, now func() string) (string, error) {
	switch ch.Op {
	case ConfigSet:
		return c.parse(ch.Value)
	case ConfigAppend, ConfigSubtract:
		if c.Type != ConfigList {
			return "", Errorf(kerr.InvalidConfig, "%s is not a list: it can only be set or deleted", ch.Key)
		}
		return c.parse(strings.Join(changedList(splitList(now()), ch), ","))
	}
	return "", Errorf(kerr.InvalidRequest, "no config operation %d", ch.Op)
}

func changedList(list []string, ch ConfigChange) []string {
	for _, part := range splitList(ch.Value) {
		switch {
		case ch.Op == ConfigSubtract:
			list = slices.DeleteFunc(list, func(s string) bool { return s == part })
		case !slices.Contains(list, part):
			list = append(list, part)
		}
	}
	return list
}
