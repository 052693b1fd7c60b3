package meta

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// clusterNode is the node id of cluster-wide configs.
const clusterNode = -1

// brokerKeys maps a topic config to the Kafka broker config that holds its default.
// These are set only cluster-wide: a per-broker default would change with the leader.
var brokerKeys = map[string]string{
	"cleanup.policy":                  "log.cleanup.policy",
	"compression.gzip.level":          "compression.gzip.level",
	"compression.lz4.level":           "compression.lz4.level",
	"compression.type":                "compression.type",
	"compression.zstd.level":          "compression.zstd.level",
	"delete.retention.ms":             "log.cleaner.delete.retention.ms",
	"file.delete.delay.ms":            "log.segment.delete.delay.ms",
	"flush.messages":                  "log.flush.interval.messages",
	"flush.ms":                        "log.flush.interval.ms",
	"index.interval.bytes":            "log.index.interval.bytes",
	"local.retention.bytes":           "log.local.retention.bytes",
	"local.retention.ms":              "log.local.retention.ms",
	"max.compaction.lag.ms":           "log.cleaner.max.compaction.lag.ms",
	"max.message.bytes":               "message.max.bytes",
	"message.timestamp.after.max.ms":  "log.message.timestamp.after.max.ms",
	"message.timestamp.before.max.ms": "log.message.timestamp.before.max.ms",
	"message.timestamp.type":          "log.message.timestamp.type",
	"min.cleanable.dirty.ratio":       "log.cleaner.min.cleanable.ratio",
	"min.compaction.lag.ms":           "log.cleaner.min.compaction.lag.ms",
	"min.insync.replicas":             "min.insync.replicas",
	"preallocate":                     "log.preallocate",
	"retention.bytes":                 "log.retention.bytes",
	"retention.ms":                    "log.retention.ms",
	"segment.bytes":                   "log.segment.bytes",
	"segment.index.bytes":             "log.index.size.max.bytes",
	"segment.jitter.ms":               "log.roll.jitter.ms",
	"segment.ms":                      "log.roll.ms",
	"unclean.leader.election.enable":  "unclean.leader.election.enable",
}

// topicKeys is the inverse of brokerKeys.
var topicKeys = func() map[string]string {
	keys := map[string]string{}
	for topic, broker := range brokerKeys {
		keys[broker] = topic
	}
	return keys
}()

// BrokerKey returns the broker config that holds the default of c, or "".
func (c TopicConfig) BrokerKey() string { return brokerKeys[c.Key] }

// Default returns the cluster-wide default of a topic config, and whether one is set.
// Internal topics use only the built-in defaults.
func (t *Topic) Default(key string) (string, bool) {
	v, ok := t.defaults[key]
	return v, ok
}

// Defaults returns the cluster-wide configs in key order.
func (im *Image) Defaults() iter.Seq2[string, string] { return im.NodeConfigs(clusterNode) }

// NodeConfigs returns the dynamic configs of one node in key order.
func (im *Image) NodeConfigs(node int32) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for k, c := range treeAll(im.configs) {
			_, rate := findThrottleRate(k.key)
			_, backup := FindBackupConfig(k.key)
			if k.node == node && (rate || backup || topicKeys[k.key] != "") && !yield(k.key, c.Value) {
				return
			}
		}
	}
}

// applyDefault propagates a cluster-wide config to every topic. It copies the topics,
// so that they show up as changed when images are compared.
func (b *batch) applyDefault(r *Config) {
	key, ok := topicKeys[r.Key]
	if !ok {
		return
	}
	defaults := maps.Clone(b.defaults)
	if r.Remove {
		delete(defaults, key)
	} else {
		if defaults == nil {
			defaults = map[string]string{}
		}
		defaults[key] = r.Value
	}
	b.defaults = defaults
	for t := range values(b.topics) {
		if !t.Internal {
			b.topic(t.ID).defaults = defaults
		}
	}
}

// AlterDefaults atomically changes cluster-wide or per-node configs. The response is
// nil or an *Error.
type AlterDefaults struct {
	// Node is the node whose configs change; 0 means all nodes.
	Node int32
	// Replace removes every config that Changes does not set, except those of backups, which Kafka's tools do not know.
	Replace      bool
	Changes      []ConfigChange
	ValidateOnly bool
}

func (req AlterDefaults) decide(c *Controller) (any, []Record, error) {
	node := cmp.Or(req.Node, clusterNode)
	var records []Record
	named := map[string]bool{}
	for _, ch := range req.Changes {
		if named[ch.Key] {
			return nil, nil, Errorf(kerr.InvalidRequest, "config %s is changed twice", ch.Key)
		}
		named[ch.Key] = true
		r, err := c.changedDefault(node, ch)
		if err != nil {
			return nil, nil, err
		}
		if r != nil {
			records = append(records, r)
		}
	}
	if req.Replace {
		for key := range c.image.NodeConfigs(node) {
			if _, backup := FindBackupConfig(key); !named[key] && !backup {
				records = append(records, removedConfig(node, key))
			}
		}
	}
	records, err := reviseConfigured(c.image, records)
	if req.ValidateOnly {
		records = nil
	}
	return nil, records, err
}

// changedDefault returns the record for a change, or nil if it removes an unset key. It
// returns INVALID_REQUEST where Kafka does (KAFKA-13609).
func (c *Controller) changedDefault(node int32, ch ConfigChange) (*Config, error) {
	r := removedConfig(node, ch.Key)
	if ch.Op == ConfigDelete {
		for key := range c.image.NodeConfigs(node) {
			if key == ch.Key {
				return r, nil
			}
		}
		return nil, nil
	}
	if def, ok := FindBackupConfig(ch.Key); ok {
		return changedBackupConfig(c.image, node, def, ch)
	}
	def, rate := findThrottleRate(ch.Key)
	key, ok := topicKeys[ch.Key]
	switch {
	case rate:
	case ok && node != clusterNode:
		return nil, Errorf(kerr.InvalidRequest, "%s of one node cannot be changed while it runs: set it at startup (--config), or omit the node to change a topic default for all nodes", ch.Key)
	case !ok:
		return nil, Errorf(kerr.InvalidRequest, "%s cannot be changed while nodes run: only the defaults of topics can, and the rest is set at startup (--config)", ch.Key)
	default:
		def, _ = findTopicConfig(key)
		def.Key = ch.Key // for messages
	}
	var err error
	r.Remove = false
	r.Value, err = def.changed(ch, func() string { return (&Topic{defaults: c.image.defaults}).value(key) })
	if err != nil && (ch.Op == ConfigSet || def.Type == ConfigList) { // else the operation is wrong, not the value
		err = Errorf(kerr.InvalidRequest, "%v", err)
	}
	return r, err
}

// removedConfig returns the record that removes a per-node or cluster-wide config.
func removedConfig(node int32, key string) *Config {
	return &Config{Resource: ResourceBroker, NodeID: node, Key: key, Remove: true}
}

// The configs that limit the bytes per second which a node sends to, and receives as, replicas
// that are catching up.
const (
	LeaderThrottle   = "leader.replication.throttled.rate"
	FollowerThrottle = "follower.replication.throttled.rate"
)

// throttleRates are the per-node configs that kafka-reassign-partitions and Cruise Control set.
// The last has no effect, since a node has one directory.
var throttleRates = []TopicConfig{
	{Key: FollowerThrottle, Type: ConfigLong, Max: maxLong},
	{Key: LeaderThrottle, Type: ConfigLong, Max: maxLong},
	{Key: "replica.alter.log.dirs.io.max.bytes.per.second", Type: ConfigLong, Max: maxLong},
}

// ThrottleRates returns a copy of the dynamic per-node config definitions, sorted by key.
func ThrottleRates() []TopicConfig { return slices.Clone(throttleRates) }

// ThrottleRate returns a node's own value of a throttle, else the cluster-wide one, and whether
// either is set.
func ThrottleRate(im *Image, node int32, key string) (bytesPerSecond int64, ok bool) {
	for _, n := range []int32{node, clusterNode} {
		if c, ok := treeGet(im.configs, configKey{n, key}); ok {
			rate, err := strconv.ParseInt(c.Value, 10, 64)
			return rate, err == nil
		}
	}
	return 0, false
}

func findThrottleRate(key string) (TopicConfig, bool) {
	i := slices.IndexFunc(throttleRates, func(c TopicConfig) bool { return c.Key == key })
	if i < 0 {
		return TopicConfig{}, false
	}
	return throttleRates[i], true
}
