package meta

import (
	"cmp"
	"fmt"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// GroupConfig sets or removes one config of a group. Configs can be set before
// the group exists, and they outlive it.
type GroupConfig struct {
	Group  string
	Key    string
	Value  string
	Remove bool // revert to the node's default; Value is empty
	Tags   []field.Tag
}

// TypeGroupConfig identifies GroupConfig in the log.
const TypeGroupConfig RecordType = 12

func init() { registerRecord(func() Record { return new(GroupConfig) }) }

// Type implements Record.
func (*GroupConfig) Type() RecordType { return TypeGroupConfig }

func (r *GroupConfig) encode(e *field.Encoder) {
	e.Text(r.Group)
	e.Text(r.Key)
	e.Text(r.Value)
	e.Bool(r.Remove)
	e.Tags(r.Tags)
}

func (r *GroupConfig) decode(d *field.Decoder) {
	r.Group = d.Text()
	r.Key = d.Text()
	r.Value = d.Text()
	r.Remove = d.Bool()
	r.Tags = d.Tags()
}

// The configs that a group can have, by Kafka's names.
const (
	GroupSessionKey   = "consumer.session.timeout.ms"
	GroupHeartbeatKey = "consumer.heartbeat.interval.ms"
)

// groupConfigs defines the group configs, sorted by key. The defaults and bounds of numbers
// come from the nodes.
var groupConfigs = []TopicConfig{
	{Key: GroupHeartbeatKey, Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "the heartbeat interval of a group that uses the consumer protocol"},
	{Key: GroupSessionKey, Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "the session timeout of a group that uses the consumer protocol"},
	{Key: ShareResetKey, Type: ConfigString, Default: "earliest", OneOf: []string{"latest", "earliest", "by_duration:P1DT2H30M"},
		Effect: "where a share group begins in a topic: latest, earliest, or an age such as by_duration:PT1H"},
	{Key: "share.delivery.count.limit", Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "deliveries after which a share group discards a record"},
	{Key: "share.heartbeat.interval.ms", Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "the heartbeat interval of a share group"},
	{Key: ShareIsolationKey, Type: ConfigString, Default: "read_committed", OneOf: []string{"read_uncommitted", "read_committed"},
		Effect: "whether a share group gets the records of open and aborted transactions"},
	{Key: "share.partition.max.record.locks", Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "unfinished records of a share group in one partition"},
	{Key: "share.record.lock.duration.ms", Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "how long a member of a share group has to acknowledge a record"},
	{Key: ShareRenewKey, Type: ConfigBoolean, Default: "true", OneOf: booleans,
		Effect: "whether the members of a share group can renew their locks"},
	{Key: "share.session.timeout.ms", Type: ConfigInt, Min: 1, Max: maxInt,
		Effect: "the session timeout of a share group"},
}

// maxGroupConfigs bounds the configs of all groups, so that a client allowed to alter
// configs cannot fill every node's memory with group names.
const maxGroupConfigs = 20_000

// GroupConfigs returns a copy of all group config definitions, sorted by key.
func GroupConfigs() []TopicConfig { return append([]TopicConfig(nil), groupConfigs...) }

// groupConfigKey orders the configs of groups by group.
type groupConfigKey struct{ group, key string }

func compareGroupConfigKeys(a, b groupConfigKey) int {
	return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.key, b.key))
}

// GroupConfig returns the value of a group's config, and whether it is set.
func (im *Image) GroupConfig(group, key string) (string, bool) {
	r, ok := treeGet(im.groups, groupConfigKey{group, key})
	if !ok {
		return "", false
	}
	return r.Value, true
}

// ConfiguredGroups returns the groups that have a config set, in order.
func (im *Image) ConfiguredGroups() iter.Seq[string] {
	return func(yield func(string) bool) {
		last, any := "", false
		for k := range treeAll(im.groups) {
			if any && k.group == last {
				continue
			}
			last, any = k.group, true
			if !yield(k.group) {
				return
			}
		}
	}
}

func (r *GroupConfig) apply(b *batch) error {
	key := groupConfigKey{r.Group, r.Key}
	if !r.Remove {
		b.groups = treeSet(b.groups, key, r)
		return nil
	}
	if _, ok := treeGet(b.groups, key); !ok {
		return fmt.Errorf("%w: group %q has no config %s to remove", ErrInvalidRecord, r.Group, r.Key)
	}
	b.groups = treeRemove(b.groups, key)
	return nil
}

// AlterGroupConfigs changes the configs of each group independently. The response is an
// []error in request order, each nil or an *Error.
type AlterGroupConfigs struct {
	Groups []GroupConfigChanges
	// ValidateOnly checks the request without applying it.
	ValidateOnly bool
}

// GroupConfigChanges is an atomic change to one group's configs. A request must not
// name a group twice.
type GroupConfigChanges struct {
	Group string
	// Replace removes every config that Changes does not set.
	Replace bool
	Changes []ConfigChange
}

func (req AlterGroupConfigs) decide(c *Controller) (any, []Record, error) {
	results := make([]error, len(req.Groups))
	count := c.image.groups.count
	var all []Record
	for i, change := range req.Groups {
		records, err := c.changedGroup(change)
		added := 0
		for _, r := range records {
			if _, exists := c.image.GroupConfig(r.Group, r.Key); !exists {
				added++
			}
		}
		if err == nil && count+added > maxGroupConfigs {
			err = Errorf(kerr.PolicyViolation, "groups have %d configs already, %d is the limit: remove some", count, maxGroupConfigs)
		}
		if err != nil {
			results[i] = err
			continue
		}
		count += added
		for _, r := range records {
			all = append(all, r)
		}
	}
	if req.ValidateOnly {
		all = nil
	}
	return results, all, nil
}

// changedGroup returns the records for one group's changes, omitting no-ops.
func (c *Controller) changedGroup(change GroupConfigChanges) ([]*GroupConfig, error) {
	if change.Group == "" {
		return nil, Errorf(kerr.InvalidRequest, "configs of groups belong to one group: the name is empty")
	}
	if len(change.Group) > field.MaxStringBytes {
		return nil, Errorf(kerr.InvalidRequest, "the group's name has %d bytes", len(change.Group))
	}
	var records []*GroupConfig
	named := map[string]bool{}
	for _, ch := range change.Changes {
		if named[ch.Key] {
			return nil, Errorf(kerr.InvalidRequest, "config %s of group %q is changed twice", ch.Key, change.Group)
		}
		named[ch.Key] = true
		value, err := c.image.GroupConfigValue(ch)
		if err != nil {
			return nil, err
		}
		old, set := c.image.GroupConfig(change.Group, ch.Key)
		switch {
		case ch.Op == ConfigDelete && set:
			records = append(records, &GroupConfig{Group: change.Group, Key: ch.Key, Remove: true})
		case ch.Op == ConfigSet && (!set || old != value):
			records = append(records, &GroupConfig{Group: change.Group, Key: ch.Key, Value: value})
		}
	}
	if change.Replace {
		for _, def := range groupConfigs {
			if _, set := c.image.GroupConfig(change.Group, def.Key); set && !named[def.Key] {
				records = append(records, &GroupConfig{Group: change.Group, Key: def.Key, Remove: true})
			}
		}
	}
	return records, nil
}

// GroupConfigValue returns the value that ch gives a group config, or "" for a removal,
// which accepts any key. An unknown key or invalid value is an *Error. The caller
// checks the node's own bounds.
func (im *Image) GroupConfigValue(ch ConfigChange) (string, error) {
	switch {
	case ch.Op == ConfigDelete:
		return "", nil
	case strings.HasPrefix(ch.Key, "errors.deadletterqueue."):
		return "", Errorf(kerr.InvalidConfig, "%s: share groups have no dead-letter topics here: let the consumer write a failed record to a topic before it rejects it", ch.Key)
	case strings.HasPrefix(ch.Key, "share.") && im.Feature(FeatureVersion) < ShareLevel:
		return "", Errorf(kerr.InvalidConfig, `%s: this feature level has no share groups: run "millrace cluster finalize %d" first`, ch.Key, ShareLevel)
	}
	var known []string
	for _, def := range groupConfigs {
		if def.Key == ch.Key {
			return def.changed(ch, nil) // only lists need the current value
		}
		known = append(known, def.Key)
	}
	return "", Errorf(kerr.InvalidConfig, "groups have no config %q, only %s", ch.Key, strings.Join(known, ", "))
}
