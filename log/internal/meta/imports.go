package meta

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// ImportConfig defines the config of a topic that is being imported. Other topics do not show it.
func ImportConfig() TopicConfig {
	return TopicConfig{Key: clusterapi.ImportSourceKey, Type: ConfigString,
		Effect: "the cluster and topic that millrace cluster import copies; until its cut-over the topic refuses producers and applies no retention"}
}

// Importing reports whether the topic takes only the batches of an import.
func (t *Topic) Importing() bool {
	_, ok := t.Config(clusterapi.ImportSourceKey)
	return ok
}

// Returning reports whether a topic is being imported from a copy of this cluster, such as a drill.
func (im *Image) Returning(t *Topic) bool {
	value, ok := t.Config(clusterapi.ImportSourceKey)
	return ok && im.importsOwn(ConfigValue{Key: clusterapi.ImportSourceKey, Value: value})
}

// importsOwn reports whether a config makes a topic a returning one.
func (im *Image) importsOwn(v ConfigValue) bool {
	source, ok := clusterapi.ParseImportSource(v.Value)
	return ok && v.Key == clusterapi.ImportSourceKey && source.Cluster == im.ClusterID().String()
}

// checkImportSource validates the config of a new topic.
func checkImportSource(im *Image, value string) error {
	const maxBytes = 255
	if im.Feature(FeatureVersion) < RecoveryLevel {
		return Errorf(kerr.InvalidConfig, `an import needs a higher feature level: run "millrace cluster finalize %d" first`, RecoveryLevel)
	}
	if _, ok := clusterapi.ParseImportSource(value); !ok || len(value) > maxBytes {
		return Errorf(kerr.InvalidConfig, `%s is not CLUSTER/TOPIC, by their IDs: let "millrace cluster import" set it`, clusterapi.ImportSourceKey)
	}
	return nil
}

// newTopicID returns the ID of a topic with these valid configs. An imported topic keeps its source's if it can,
// since pipelines know their topics by ID.
func (c *Controller) newTopicID(configs []ConfigValue) ID {
	i := slices.IndexFunc(configs, func(v ConfigValue) bool { return v.Key == clusterapi.ImportSourceKey })
	if i < 0 {
		return NewID(c.opts.Source)
	}
	source, _ := clusterapi.ParseImportSource(configs[i].Value)
	id := ID(source.Topic)
	for c.image.Topic(id) != nil || c.image.Removed(id) {
		id = clusterapi.SuccessorID(source.Topic, NewID(c.opts.Source))
	}
	return id
}
