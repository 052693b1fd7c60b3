package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
)

// ErrUnknownSetting is returned by Options.Set for an unknown key.
var ErrUnknownSetting = errors.New("unknown setting")

// Setting describes a static broker config that Options.Set accepts under Kafka's name.
// DescribeConfigs shows the effective values.
type Setting struct {
	Key string
	// Default is "" if the default is empty or is derived as Effect describes.
	Default string
	// Effect is a short description.
	Effect string

	set func(o *Options, value string) error
}

// Settings returns the settings that Options.Set accepts, sorted by key. Topic defaults
// such as log.retention.ms are not among them: they are dynamic, cluster-wide configs.
func Settings() []Setting { return slices.Clone(settings) }

// Set parses value into the field that corresponds to a Kafka broker config, such as
// group.max.session.timeout.ms.
func (o *Options) Set(key, value string) error {
	i, found := slices.BinarySearchFunc(settings, key, func(s Setting, key string) int { return strings.Compare(s.Key, key) })
	if !found {
		for _, c := range meta.TopicConfigs() {
			if c.BrokerKey() == key {
				return fmt.Errorf("%s: defaults of topics are kept by the cluster: start the node, then millrace config set broker %[1]s=%s", key, value)
			}
		}
		return fmt.Errorf("%s: %w", key, ErrUnknownSetting)
	}
	if err := settings[i].set(o, strings.TrimSpace(value)); err != nil {
		return fmt.Errorf("%s=%s: %w", key, value, err)
	}
	return nil
}

// settings is sorted by key.
var settings = withShareSettings([]Setting{
	backupSetting(meta.BackupInterval, func(o *Options) *string { return &o.backupInterval }),
	backupSetting(meta.BackupRetention, func(o *Options) *string { return &o.backupRetention }),
	{"auto.create.topics.enable", "true", "topics that clients ask for are created", func(o *Options, v string) error {
		on, err := parseBool(v)
		o.NoAutoCreate = !on
		return err
	}},
	{"broker.rack", "", "rack or zone of this node", func(o *Options, v string) error {
		o.Cluster.Rack = v
		return nil
	}},
	{"connections.max.idle.ms", "600000", "idle time after which a connection is closed", durationSetting(1, func(o *Options) *time.Duration { return &o.MaxIdle })},
	{"default.replication.factor", "", "replicas of a topic that asks for no number; by default 3. With fewer nodes it has one on each until they have joined", func(o *Options, v string) error {
		n, err := parseInt(v, 1, 1<<10)
		o.defaultReplicas = int(n)
		return err
	}},
	{"group.consumer.heartbeat.interval.ms", "5000", "heartbeat interval of consumer group members", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerHeartbeat })},
	{"group.consumer.max.heartbeat.interval.ms", "15000", "the longest interval that a single consumer group can be given", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerMaxHeartbeat })},
	{"group.consumer.max.session.timeout.ms", "60000", "the longest session that a single consumer group can be given", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerMaxSession })},
	{"group.consumer.min.heartbeat.interval.ms", "5000", "the shortest interval that a single consumer group can be given", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerMinHeartbeat })},
	{"group.consumer.min.session.timeout.ms", "45000", "the shortest session that a single consumer group can be given", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerMinSession })},
	{"group.consumer.session.timeout.ms", "45000", "silence after which a member of a consumer group is removed", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.ConsumerSession })},
	{"group.initial.rebalance.delay.ms", "100", "quiet time before the first rebalance of an empty classic group; 0 for none", func(o *Options, v string) error {
		err := durationSetting(0, func(o *Options) *time.Duration { return &o.Groups.InitialDelay })(o, v)
		if err == nil && o.Groups.InitialDelay == 0 {
			o.Groups.InitialDelay = -1
		}
		return err
	}},
	{"group.max.session.timeout.ms", "1800000", "longest session of a member of a classic group", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.MaxSession })},
	{"group.max.size", "10000", "members of a classic or consumer group", intSetting(1, func(o *Options) *int { return &o.Groups.MaxSize })},
	{"group.min.session.timeout.ms", "6000", "shortest session of a member of a classic group", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.MinSession })},
	{"log.cleaner.backoff.ms", "15000", "how often to look for partitions to compact", durationSetting(1, func(o *Options) *time.Duration { return &o.CompactionInterval })},
	{"log.cleaner.dedupe.buffer.size", "134217728", "bytes for compaction's key map, 24 a key", func(o *Options, v string) error {
		n, err := parseInt(v, 1<<20, 1<<40)
		o.CompactionMemory = n
		return err
	}},
	{"log.retention.check.interval.ms", "60000", "how often to look for segments to delete", durationSetting(1, func(o *Options) *time.Duration { return &o.RetentionInterval })},
	{"log.scrub.bytes.per.second", "8388608", "how fast the node reads its partitions in search of damage; 0 for not at all", func(o *Options, v string) error {
		n, err := parseInt(v, 0, 1<<40)
		o.scrubRate = cmp.Or(n, -1)
		return err
	}},
	{"log.scrub.interval.ms", "86400000", "how often that search begins", durationSetting(100, func(o *Options) *time.Duration { return &o.scrubInterval })},
	{"max.connections", "4096", "connections of all listeners together", intSetting(1, func(o *Options) *int { return &o.MaxConnections })},
	{"max.connections.per.ip", "", "connections from one address; by default a quarter of all, and no limit for loopback", intSetting(1, func(o *Options) *int { return &o.MaxConnectionsPerAddress })},
	{"max.connections.per.ip.overrides", "", "limits for specific addresses, ADDRESS:N,...; 0 means no per-address limit", setOverrides},
	{"num.partitions", "1", "default partition count of new topics", func(o *Options, v string) error {
		n := 0
		err := intSetting(1, func(*Options) *int { return &n })(o, v)
		o.DefaultPartitions = int32(n)
		return err
	}},
	{"offset.metadata.max.bytes", "4096", "metadata of a committed offset", intSetting(1, func(o *Options) *int { return &o.Groups.MaxMetadataBytes })},
	{"offsets.retention.check.interval.ms", "600000", "how often to look for expired offsets", durationSetting(1, func(o *Options) *time.Duration { return &o.Groups.OffsetsCheck })},
	{"offsets.retention.minutes", "10080", "how long unused offsets are kept; -1 for no expiry", func(o *Options, v string) error {
		if v == "-1" {
			o.OffsetsRetention = -1
			return nil
		}
		n, err := parseInt(v, 1, 100*366*24*60)
		o.OffsetsRetention = time.Duration(n) * time.Minute
		return err
	}},
	{"remote.log.cache.bytes", "67108864", "memory for records that are read from the tier", intSetting(8<<20, func(o *Options) *int { return &o.tierCacheBytes })},
	{"replica.lag.time.max.ms", "10000", "how long a follower may be behind and stay in the ISR", durationSetting(100, func(o *Options) *time.Duration { return &o.Cluster.maxLag })},
	{"transaction.max.timeout.ms", "900000", "the longest timeout that a transactional producer may ask for", durationSetting(1, func(o *Options) *time.Duration { return &o.Transactions.MaxTimeout })},
	{"transactional.id.expiration.ms", "604800000", "how long an unused transactional id is kept", durationSetting(1, func(o *Options) *time.Duration { return &o.Transactions.Expiry })},
})

// withShareSettings adds group.share.* to list, and sorts it.
func withShareSettings(list []Setting) []Setting {
	defaults := group.ShareConfig{}.WithDefaults()
	for i, f := range defaults.Fields() {
		list = append(list, Setting{f.Key, strconv.Itoa(*f.Value), f.Effect, func(o *Options, v string) error {
			n, err := parseInt(v, 1, int64(f.Ceiling))
			*o.groups.Share.Fields()[i].Value = int(n)
			return err
		}})
	}
	slices.SortFunc(list, func(a, b Setting) int { return strings.Compare(a.Key, b.Key) })
	return list
}

// maxDuration is the largest duration that fits Kafka's int configs in milliseconds.
const maxDuration = (1<<31 - 1) * time.Millisecond

// durationSetting returns a setter that parses milliseconds, with minimum least.
func durationSetting(least int64, field func(*Options) *time.Duration) func(*Options, string) error {
	return func(o *Options, v string) error {
		n, err := parseInt(v, least, int64(maxDuration/time.Millisecond))
		if err == nil {
			*field(o) = time.Duration(n) * time.Millisecond
		}
		return err
	}
}

// intSetting returns a setter that parses an integer, with minimum least.
func intSetting(least int64, field func(*Options) *int) func(*Options, string) error {
	return func(o *Options, v string) error {
		n, err := parseInt(v, least, 1<<31-1)
		if err == nil {
			*field(o) = int(n)
		}
		return err
	}
}

func parseInt(v string, least, most int64) (int64, error) {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("write a whole number from %d to %d", least, most)
	}
	return n, nil
}

func parseBool(v string) (bool, error) {
	switch strings.ToLower(v) {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, fmt.Errorf("write true or false")
}

// setOverrides parses ADDRESS:N,..., splitting at the last colon because of IPv6.
func setOverrides(o *Options, v string) error {
	bounds := map[string]int{}
	for part := range strings.SplitSeq(v, ",") {
		part = strings.TrimSpace(part)
		if part == "" {
			continue
		}
		at := strings.LastIndexByte(part, ':')
		if at < 0 {
			return fmt.Errorf("write ADDRESS:N,..., not %q", part)
		}
		n, err := parseInt(part[at+1:], 0, 1<<31-1)
		if err != nil {
			return fmt.Errorf("%q: %w", part, err)
		}
		bounds[strings.Trim(part[:at], "[]")] = int(n)
	}
	o.MaxConnectionsOfAddress = bounds
	return nil
}
