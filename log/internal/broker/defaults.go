package broker

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
)

// synonym is one of the places that a value may come from, the first that has one
// being the one that counts.
type synonym struct {
	key, value string
	source     kmsg.ConfigSource
}

// topicConfigs are all configs of a topic, set or default, by key.
func topicConfigs(t *meta.Topic) []configEntry {
	var entries []configEntry
	for _, def := range meta.TopicConfigs() {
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
		entries = append(entries, entryOf(def, synonyms, t.Fixed(def.Key)))
	}
	return entries
}

// defaultConfigs are the configs of nodes that are the defaults of topics'.
func defaultConfigs(im *meta.Image) []configEntry {
	set := map[string]string{}
	for key, value := range im.Defaults() {
		set[key] = value
	}
	var entries []configEntry
	for _, def := range meta.TopicConfigs() {
		key := def.BrokerKey()
		if key == "" {
			continue
		}
		var synonyms []synonym
		if v, ok := set[key]; ok {
			synonyms = append(synonyms, synonym{key, v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
		}
		synonyms = append(synonyms, synonym{key, def.Default, kmsg.ConfigSourceDefaultConfig})
		e := entryOf(def, synonyms, false)
		e.Key, e.Effect = key, "default of the topic config "+def.Key
		entries = append(entries, e)
	}
	return entries
}

// throttleRates are the rates of replication throttles that were set on a node or on all
// nodes; of node 0, only the latter. As in Kafka, the others are not listed: Cruise
// Control waits until a rate that it removed has gone.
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
		e.value, e.source, e.synonyms = synonyms[0].value, synonyms[0].source, synonyms
	}
	return e
}

// clusterDefaults are the configs that were set for all nodes.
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

// alterBroker changes the configs of all nodes, which have no name, or of this one.
func (c *call) alterBroker(ctx context.Context, a *alterResource, validateOnly bool) error {
	change := meta.AlterDefaults{Replace: a.replace, Changes: a.changes, ValidateOnly: validateOnly}
	if a.name != "" {
		id, err := strconv.Atoi(a.name)
		switch {
		case err != nil:
			return newError(kerr.InvalidRequest, fmt.Sprintf("%q is no node id", a.name))
		case int32(id) != c.opts.NodeID:
			return newError(kerr.InvalidRequest, fmt.Sprintf("this is node %d, not %d", c.opts.NodeID, id))
		}
		change.Node = c.opts.NodeID
	}
	return c.opts.Meta.AlterDefaults(ctx, change)
}
