package importer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// perRequest bounds the topics or groups of a request that describes or creates them.
const perRequest = 200

const minInSync = "min.insync.replicas"

// configs holds the effective configs of a topic or group.
type configs map[string]config

type config struct {
	value  string
	source kmsg.ConfigSource
}

// overrides reports whether the topic or group itself has the value.
func (c config) overrides() bool {
	return c.source == kmsg.ConfigSourceDynamicTopicConfig || c.source == kmsg.ConfigSourceGroupConfig
}

// equals ignores what brokers change when they store a value.
func (c config) equals(other config) bool {
	return strings.EqualFold(strings.ReplaceAll(c.value, " ", ""), strings.ReplaceAll(other.value, " ", ""))
}

// stays reports whether a config describes a cluster's own nodes or import, and so does not move.
func stays(key string) bool {
	return key == minInSync || key == clusterapi.ImportSourceKey || strings.HasSuffix(key, ".replication.throttled.replicas")
}

// lookUp returns a config of the target, and whether the target has such a key. It describes isolation.level only if that is set.
func (c configs) lookUp(key string) (_ config, known bool) {
	has, known := c[key]
	return has, known || key == clusterapi.IsolationKey
}

// missingFrom returns, in order, the keys that the target must set to behave like c: overrides, and values that differ.
func (c configs) missingFrom(target configs) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		has, known := target.lookUp(key)
		if known && !stays(key) && (!has.equals(c[key]) || c[key].overrides() && !has.overrides()) {
			keys = append(keys, key)
		}
	}
	return keys
}

// missingConfigs returns the keys that the target's topic must set. One that returns gets the overrides that it had:
// a drill's defaults come from its own command line, and could shorten the retention.
func (t *topic) missingConfigs() []string {
	keys := t.sourceConfigs.missingFrom(t.targetConfigs)
	if !t.returns {
		return keys
	}
	if t.sourceConfigs[minInSync] != t.targetConfigs[minInSync] {
		keys = append(keys, minInSync)
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !t.sourceConfigs[key].overrides() })
}

// set returns the changes that set keys to c's values.
func (c configs) set(keys ...string) (changes []kmsg.IncrementalAlterConfigsRequestResourceConfig) {
	for _, key := range keys {
		changes = append(changes, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: new(c[key].value)})
	}
	return changes
}

// notifyUnknown names the configs that were set at the source, and that the target does not have.
func (im *Importer) notifyUnknown(owner string, source, target configs) {
	for _, key := range slices.Sorted(maps.Keys(source)) {
		switch _, known := target.lookUp(key); {
		case known || stays(key):
		case source[key].overrides():
			im.notify("left out: %s=%s of %s, a config that Millrace does not have", key, source[key].value, owner)
		case source[key].source != kmsg.ConfigSourceDefaultConfig:
			im.notify("left out: the brokers' %s=%s, a config that Millrace does not have", key, source[key].value)
		}
	}
}

// describeConfigs returns the given configs, or all, of each topic or group.
func (s *side) describeConfigs(ctx context.Context, kind kmsg.ConfigResourceType, names []string, keys ...string) (map[string]configs, error) {
	all := map[string]configs{}
	for some := range slices.Chunk(names, perRequest) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
		}
		resp, err := req.RequestWith(ctx, s)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			if err := s.failure(r.ErrorCode, r.ErrorMessage, "describe the configs of %s", r.ResourceName); err != nil {
				return nil, err
			}
			all[r.ResourceName] = configs{}
			for _, c := range r.Configs {
				if c.Value != nil {
					all[r.ResourceName][c.Name] = config{*c.Value, c.Source}
				}
			}
		}
	}
	return all, nil
}

// alterConfigs changes a topic or group at the target.
func (im *Importer) alterConfigs(ctx context.Context, kind kmsg.ConfigResourceType, name string, dry bool, changes ...kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	if len(changes) == 0 {
		return nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dry
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name, Configs: changes}}
	resp, err := req.RequestWith(ctx, im.target)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		err = cmp.Or(err, im.target.failure(r.ErrorCode, r.ErrorMessage, "change the configs of %s", name))
	}
	return err
}
