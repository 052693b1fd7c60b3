package broker

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/share"
)

// groupConfigs returns the group coordinator's static configs under Kafka's names.
func groupConfigs(c group.Config) []configEntry {
	d := group.Config{}.WithDefaults()
	number, ms := strconv.Itoa, milliseconds
	entries := []configEntry{
		staticConfig("group.consumer.assignors", meta.ConfigList, group.Assignors(), group.Assignors(), "server-side assignors of consumer groups, the default first"),
		staticConfig("group.consumer.heartbeat.interval.ms", meta.ConfigInt, ms(c.ConsumerHeartbeat), ms(d.ConsumerHeartbeat), "heartbeat interval of consumer group members"),
		staticConfig("group.consumer.max.heartbeat.interval.ms", meta.ConfigInt, ms(c.ConsumerMaxHeartbeat), ms(d.ConsumerMaxHeartbeat), "the longest interval that a single consumer group can be given"),
		staticConfig("group.consumer.max.session.timeout.ms", meta.ConfigInt, ms(c.ConsumerMaxSession), ms(d.ConsumerMaxSession), "the longest session that a single consumer group can be given"),
		staticConfig("group.consumer.min.heartbeat.interval.ms", meta.ConfigInt, ms(c.ConsumerMinHeartbeat), ms(d.ConsumerMinHeartbeat), "the shortest interval that a single consumer group can be given"),
		staticConfig("group.consumer.min.session.timeout.ms", meta.ConfigInt, ms(c.ConsumerMinSession), ms(d.ConsumerMinSession), "the shortest session that a single consumer group can be given"),
		staticConfig("group.consumer.max.size", meta.ConfigInt, number(c.MaxSize), number(d.MaxSize), "members of a consumer group; the same as group.max.size"),
		staticConfig("group.consumer.migration.policy", meta.ConfigString, "bidirectional", "bidirectional", "groups with members move between the classic and the consumer protocol"),
		staticConfig("group.consumer.session.timeout.ms", meta.ConfigInt, ms(c.ConsumerSession), ms(d.ConsumerSession), "silence after which a member of a consumer group is removed"),
		staticConfig("group.coordinator.rebalance.protocols", meta.ConfigList, "classic,consumer,share", "classic,consumer,share", "protocols of groups that are served"),
		staticConfig("group.initial.rebalance.delay.ms", meta.ConfigInt, ms(max(c.InitialDelay, 0)), ms(d.InitialDelay), "quiet time before the first rebalance of a classic group; it waits "+c.InitialDelayMax.String()+" at most"),
		staticConfig("group.max.session.timeout.ms", meta.ConfigInt, ms(c.MaxSession), ms(d.MaxSession), "longest session of a member of a classic group"),
		staticConfig("group.max.size", meta.ConfigInt, number(c.MaxSize), number(d.MaxSize), "members of a group"),
		staticConfig("group.min.session.timeout.ms", meta.ConfigInt, ms(c.MinSession), ms(d.MinSession), "shortest session of a member of a classic group"),
		staticConfig("offset.metadata.max.bytes", meta.ConfigInt, number(c.MaxMetadataBytes), number(d.MaxMetadataBytes), "metadata of a committed offset"),
		staticConfig("offsets.retention.check.interval.ms", meta.ConfigLong, ms(c.OffsetsCheck), ms(d.OffsetsCheck), "how often to look for expired offsets"),
		staticConfig("offsets.retention.minutes", meta.ConfigInt, minutes(c.OffsetsRetention), minutes(d.OffsetsRetention), "how long unused offsets are kept; -1 for no expiry"),
	}
	defaults := d.Share.Fields()
	for i, f := range c.Share.Fields() {
		entries = append(entries, staticConfig(f.Key, meta.ConfigInt, number(*f.Value), number(*defaults[i].Value), f.Effect))
	}
	return entries
}

// minutes formats d in minutes; -1 means unlimited.
func minutes(d time.Duration) string {
	if d < 0 {
		return "-1"
	}
	return strconv.FormatInt(int64(d/time.Minute), 10)
}

// groupEntries returns a group's configs, including defaults. The group need not exist.
func groupEntries(c *call, name string) []configEntry {
	node := map[string]configEntry{}
	for _, e := range groupConfigs(c.opts.Groups.Config()) {
		node[e.Key] = e
	}
	var entries []configEntry
	for _, def := range meta.GroupConfigs() {
		var synonyms []synonym
		if v, ok := c.image().GroupConfig(name, def.Key); ok {
			synonyms = append(synonyms, synonym{def.Key, v, kmsg.ConfigSourceGroupConfig})
		}
		if inherited, ok := node["group."+def.Key]; ok {
			synonyms = append(synonyms, inherited.sources()...)
		} else {
			synonyms = append(synonyms, synonym{def.Key, def.Default, kmsg.ConfigSourceDefaultConfig})
		}
		entries = append(entries, entryOf(def, synonyms, false))
	}
	return entries
}

// alterGroups validates and applies changes of group configs, and sets each resource's err.
func alterGroups(ctx context.Context, c *call, alters []*alterResource, validateOnly bool) {
	req := meta.AlterGroupConfigs{ValidateOnly: validateOnly}
	var pending []*alterResource
	for _, a := range alters {
		if a.err = checkGroup(c, a); a.err == nil {
			req.Groups = append(req.Groups, meta.GroupConfigChanges{Group: a.name, Replace: a.replace, Changes: a.changes})
			pending = append(pending, a)
		}
	}
	if len(pending) == 0 {
		return
	}
	results, err := host.Ask[[]error](ctx, c.opts.Meta, req)
	for i, a := range pending {
		a.err = err
		if err == nil {
			a.err = results[i]
		}
	}
}

// checkGroup checks the resulting configs against this node's limits; meta does the rest.
func checkGroup(c *call, a *alterResource) error {
	if a.name == "" {
		return meta.Errorf(kerr.InvalidRequest, "configs belong to one group: name it; the default for all groups is a static broker config (group.consumer.session.timeout.ms)")
	}
	values := map[string]string{}
	if !a.replace {
		for _, def := range meta.GroupConfigs() {
			values[def.Key], _ = c.image().GroupConfig(a.name, def.Key)
		}
	}
	sets := false
	for _, ch := range a.changes {
		value, err := c.image().GroupConfigValue(ch)
		if err != nil {
			return err
		}
		values[ch.Key], sets = value, sets || ch.Op == meta.ConfigSet
	}
	if !sets {
		return nil // reverting to defaults is always allowed
	}
	node, set := c.opts.Groups.Config(), func(key string) string { return values[key] }
	if err := cmp.Or(node.Check(TimesOf(set)), node.Share.Check(set)); err != nil {
		return meta.Errorf(kerr.InvalidConfig, "group %s: %v", a.name, err)
	}
	return nil
}

// TimesOf parses a group's session and heartbeat configs. Each value is valid or "".
func TimesOf(value func(key string) string) group.Times {
	ms := func(key string) time.Duration {
		n, _ := strconv.ParseInt(value(key), 10, 32)
		return time.Duration(n) * time.Millisecond
	}
	return group.Times{Session: ms(meta.GroupSessionKey), Heartbeat: ms(meta.GroupHeartbeatKey)}
}

// shareSettings returns a share group's effective configs.
func (b *Broker) shareSettings(id string) share.Settings {
	im := b.image()
	set := func(key string) string {
		value, _ := im.GroupConfig(id, key)
		return value
	}
	s, reset := b.opts.Groups.Config().Share.Limits(set), set(meta.ShareResetKey)
	s.Earliest = reset == "" || reset == "earliest"
	s.Lookback, _ = meta.Lookback(reset)
	s.ReadCommitted = set(meta.ShareIsolationKey) != "read_uncommitted"
	s.Renew = set(meta.ShareRenewKey) != "false"
	return s
}
