package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/txn"
)

// configEntry is a config as clients see it.
type configEntry struct {
	meta.TopicConfig
	value    string
	source   kmsg.ConfigSource
	readOnly bool
	synonyms []synonym // nil for a static config that is its own only source
}

// staticConfig returns a read-only config set at startup, shown as default if value is def.
func staticConfig(key string, t meta.ConfigType, value, def, effect string) configEntry {
	e := configEntry{
		TopicConfig: meta.TopicConfig{Key: key, Type: t, Effect: effect},
		value:       value, source: kmsg.ConfigSourceDefaultConfig, readOnly: true,
	}
	if value != def {
		e.source = kmsg.ConfigSourceStaticBrokerConfig
		e.synonyms = []synonym{{key, value, e.source}, {key, def, kmsg.ConfigSourceDefaultConfig}}
	}
	return e
}

// brokerConfigs returns this node's configs under Kafka's names, sorted by key. Clients can
// change only the topic defaults and throttle rates.
func (b *Broker) brokerConfigs() []configEntry {
	o := &b.opts
	var d server.Limits
	d.SetDefaults()
	number := strconv.Itoa
	id := number(int(o.NodeID))
	entries := []configEntry{
		staticConfig("auto.create.topics.enable", meta.ConfigBoolean, strconv.FormatBool(o.AutoCreate), "true", "whether Metadata requests create topics"),
		staticConfig("connections.max.idle.ms", meta.ConfigLong, milliseconds(o.Limits.Idle), milliseconds(d.Idle), "when a silent connection is closed"),
		b.replicationFactor(),
		staticConfig("fetch.max.bytes", meta.ConfigInt, number(maxFetchBytes), number(maxFetchBytes), "the largest Fetch response"),
		staticConfig("log.cleaner.backoff.ms", meta.ConfigLong, strconv.FormatInt(o.CompactionInterval.Milliseconds(), 10), "15000", "how often to look for partitions to compact"),
		staticConfig("log.cleaner.dedupe.buffer.size", meta.ConfigLong, strconv.FormatInt(o.CompactionMemory, 10), "134217728", "bytes for compaction's key map"),
		staticConfig("log.retention.check.interval.ms", meta.ConfigLong, strconv.FormatInt(o.RetentionInterval.Milliseconds(), 10), "60000", "how often to look for segments to delete"),
		staticConfig("max.connections", meta.ConfigInt, number(o.Limits.Connections), number(d.Connections), "open connections of all listeners"),
		perAddress(o.Limits),
		staticConfig("max.connections.per.ip.overrides", meta.ConfigString, overrides(o.Limits), "", "addresses with another bound"),
		{TopicConfig: meta.TopicConfig{Key: "node.id", Type: meta.ConfigInt, Effect: "this node"}, value: id, source: kmsg.ConfigSourceStaticBrokerConfig, readOnly: true},
		staticConfig("num.partitions", meta.ConfigInt, number(int(o.DefaultPartitions)), "1", "default partition count of new topics"),
		staticConfig("offsets.topic.num.partitions", meta.ConfigInt, number(meta.InternalPartitions), number(meta.InternalPartitions), "partitions of "+topicname.ConsumerOffsets),
		staticConfig("queued.max.request.bytes", meta.ConfigLong, strconv.FormatInt(o.Limits.RequestBytes, 10), strconv.FormatInt(d.RequestBytes, 10), "frames of all connections that are being read or handled"),
		staticConfig("socket.request.max.bytes", meta.ConfigInt, number(o.Limits.ProduceBytes), number(d.ProduceBytes), "the largest request"),
		staticConfig("transaction.state.log.num.partitions", meta.ConfigInt, number(meta.InternalPartitions), number(meta.InternalPartitions), "partitions of "+topicname.TransactionState),
	}
	if self := b.image().Broker(o.NodeID); self != nil {
		entries = append(entries, staticConfig("broker.rack", meta.ConfigString, self.Rack, "", "rack or zone of this node"))
	}
	if o.Replicas != nil {
		entries = append(entries, staticConfig("replica.lag.time.max.ms", meta.ConfigLong, milliseconds(o.Replicas.MaxLag()), "10000", "how long a follower may be behind and stay in the ISR"))
		rate, interval := o.Replicas.Scrubbing()
		entries = append(entries,
			staticConfig("remote.log.cache.bytes", meta.ConfigInt, strconv.Itoa(o.Replicas.TierCacheBytes()), "67108864", "memory for records that are read from the tier"),
			staticConfig("log.scrub.bytes.per.second", meta.ConfigLong, strconv.FormatInt(rate, 10), number(replica.DefaultScrubRate), "how fast the node reads its partitions in search of damage"),
			staticConfig("log.scrub.interval.ms", meta.ConfigLong, milliseconds(interval), milliseconds(replica.DefaultScrubInterval), "how often that search begins"))
	}
	if o.Groups != nil {
		entries = append(entries, groupConfigs(o.Groups.Config())...)
	}
	if o.Transactions != nil {
		entries = append(entries, transactionConfigs(o.Transactions.Config())...)
	}
	entries = append(entries, defaultConfigs(b.image())...)
	entries = append(entries, throttleRates(b.image(), o.NodeID)...)
	slices.SortFunc(entries, func(a, b configEntry) int { return cmp.Compare(a.Key, b.Key) })
	return entries
}

// replicationFactor returns default.replication.factor. Its default is what the nodes allow, since
// clients ask for that number.
func (b *Broker) replicationFactor() configEntry {
	follows := meta.ReplicationFactor(b.image(), meta.DefaultReplicas)
	value := follows
	if set := b.opts.Meta.DefaultReplicas(); set != meta.DefaultReplicas {
		value = set
	}
	return staticConfig("default.replication.factor", meta.ConfigInt, strconv.Itoa(value), strconv.Itoa(follows), "default replication factor of new topics")
}

// perAddress returns max.connections.per.ip, whose default depends on max.connections.
func perAddress(l server.Limits) configEntry {
	follows := strconv.Itoa(max(l.Connections/4, 1))
	value := follows
	if l.ConnectionsPerAddress != 0 {
		value = strconv.Itoa(l.ConnectionsPerAddress)
	}
	return staticConfig("max.connections.per.ip", meta.ConfigInt, value, follows, "open connections from one address; loopback has no limit unless this is set")
}

func transactionConfigs(c txn.Config) []configEntry {
	d := txn.Config{}.WithDefaults()
	return []configEntry{
		staticConfig("transaction.max.timeout.ms", meta.ConfigInt, milliseconds(c.MaxTimeout), milliseconds(d.MaxTimeout), "the longest timeout that a transactional producer may ask for"),
		staticConfig("transactional.id.expiration.ms", meta.ConfigInt, milliseconds(c.Expiry), milliseconds(d.Expiry), "how long an unused transactional id is kept"),
	}
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// overrides formats max.connections.per.ip.overrides.
func overrides(l server.Limits) string {
	var parts []string
	for _, ip := range slices.Sorted(maps.Keys(l.ConnectionsOfAddress)) {
		parts = append(parts, fmt.Sprintf("%s:%d", ip, l.ConnectionsOfAddress[ip]))
	}
	return strings.Join(parts, ",")
}

// synonym is one source of a config value. The first in a list takes precedence.
type synonym struct {
	key, value string
	source     kmsg.ConfigSource
}

// topicConfigs returns all configs of a topic, including defaults, sorted by key.
func topicConfigs(t *meta.Topic) []configEntry {
	var entries []configEntry
	defs := meta.TopicConfigs()
	if t.Importing() {
		defs = append(defs, meta.ImportConfig())
		slices.SortFunc(defs, func(a, b meta.TopicConfig) int { return cmp.Compare(a.Key, b.Key) })
	}
	for _, def := range defs {
		if _, set := t.Config(def.Key); def.Key == clusterapi.IsolationKey && !set {
			continue // a tool that copies all configs to Kafka would fail on it
		}
		def.Default = t.BuiltIn(def)
		if def.Key == "min.insync.replicas" { // tools compare it with the ISR
			def.Default = strconv.Itoa(t.BuiltInMinInSync())
		}
		var synonyms []synonym
		if v, ok := t.Config(def.Key); ok {
			synonyms = append(synonyms, synonym{def.Key, v, kmsg.ConfigSourceDynamicTopicConfig})
		}
		if v, ok := t.Default(def.Key); ok {
			synonyms = append(synonyms, synonym{def.BrokerKey(), v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
		}
		if def.BrokerKey() != "" {
			synonyms = append(synonyms, synonym{def.BrokerKey(), def.Default, kmsg.ConfigSourceDefaultConfig})
		}
		entries = append(entries, entryOf(def, synonyms, t.Fixed(def.Key) || t.StaysHere(def.Key)))
	}
	return entries
}

// defaultConfigs returns the broker configs that are set only cluster-wide: the defaults for topic
// configs, and those of backups.
func defaultConfigs(im *meta.Image) []configEntry {
	set := maps.Collect(im.Defaults())
	var entries []configEntry
	defs := meta.BackupConfigs()
	for _, def := range meta.TopicConfigs() {
		if key := def.BrokerKey(); key != "" {
			def.Key, def.Effect = key, "default of the topic config "+def.Key
			defs = append(defs, def)
		}
	}
	for _, def := range defs {
		key := def.Key
		var synonyms []synonym
		if v, ok := set[key]; ok {
			synonyms = append(synonyms, synonym{key, v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
		}
		if v := im.StartupValue(key); v != "" {
			synonyms = append(synonyms, synonym{key, v, kmsg.ConfigSourceStaticBrokerConfig})
		}
		synonyms = append(synonyms, synonym{key, def.Default, kmsg.ConfigSourceDefaultConfig})
		entries = append(entries, entryOf(def, synonyms, false))
	}
	return entries
}

// throttleRates returns the replication throttle rates set on a node or cluster-wide; for
// node 0, only the latter. As in Kafka, unset rates are omitted: Cruise Control waits until
// a rate that it removed disappears.
func throttleRates(im *meta.Image, node int32) []configEntry {
	one, all := maps.Collect(im.NodeConfigs(node)), maps.Collect(im.Defaults())
	var entries []configEntry
	for _, def := range meta.ThrottleRates() {
		var synonyms []synonym
		if v, ok := one[def.Key]; ok {
			synonyms = append(synonyms, synonym{def.Key, v, kmsg.ConfigSourceDynamicBrokerConfig})
		}
		if v, ok := all[def.Key]; ok {
			synonyms = append(synonyms, synonym{def.Key, v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
		}
		if synonyms != nil {
			entries = append(entries, entryOf(def, synonyms, false))
		}
	}
	return entries
}

func entryOf(def meta.TopicConfig, synonyms []synonym, readOnly bool) configEntry {
	e := configEntry{TopicConfig: def, value: def.Default, source: kmsg.ConfigSourceDefaultConfig, synonyms: []synonym{}, readOnly: readOnly}
	if len(synonyms) > 0 {
		e.value = synonyms[0].value
		e.source = synonyms[0].source
		e.synonyms = synonyms
	}
	return e
}

// clusterDefaults returns the broker configs that were set cluster-wide.
func clusterDefaults(im *meta.Image) []configEntry {
	var set []configEntry
	for _, e := range append(defaultConfigs(im), throttleRates(im, 0)...) {
		if e.source == kmsg.ConfigSourceDynamicDefaultBrokerConfig {
			e.synonyms = e.synonyms[:1]
			set = append(set, e)
		}
	}
	return set
}

// alterBroker changes this node's configs or, for an empty name, the cluster-wide ones.
func alterBroker(ctx context.Context, c *call, a *alterResource, validateOnly bool) error {
	change := meta.AlterDefaults{Replace: a.replace, Changes: a.changes, ValidateOnly: validateOnly}
	if a.name != "" {
		id, err := strconv.Atoi(a.name)
		switch {
		case err != nil:
			return meta.Errorf(kerr.InvalidRequest, "%q is not a node id", a.name)
		case int32(id) != c.opts.NodeID:
			return meta.Errorf(kerr.InvalidRequest, "this is node %d, not %d", c.opts.NodeID, id)
		}
		change.Node = c.opts.NodeID
	}
	_, err := host.Ask[any](ctx, c.opts.Meta, change)
	return err
}

type configResource struct {
	kind kmsg.ConfigResourceType
	name string
}
