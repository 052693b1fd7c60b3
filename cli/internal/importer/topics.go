package importer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

// State says how far a topic has moved.
type State string

// The states of a topic.
const (
	Absent    State = "new"       // the target lacks it
	Importing State = "importing" // it takes only the source's batches
	Done      State = "cut over"
	Refused   State = "refused"
)

// topic is a selected topic of the source.
type topic struct {
	name     string
	origin   clusterapi.ImportSource
	from, to *topicLayout // to is nil if the target lacks it
	state    State
	refusal  error
	newID    bool // the target's ID is, or will be, another
	returns  bool // the source is a drill
	// Set by describeTopics.
	sourceConfigs, targetConfigs configs
}

func (t *topic) compacted() bool {
	return strings.Contains(t.sourceConfigs["cleanup.policy"].value, "compact")
}

// refuse takes a permanent error as the reason to leave the topic alone, and returns a transient one.
func (t *topic) refuse(err error) error {
	if err == nil || transient(err) {
		return err
	}
	t.state, t.refusal = Refused, err
	return nil
}

// partition is one partition on both sides.
type partition struct {
	topic    *topic
	from, to replica
}

// survey matches the topics of both sides.
func (im *Importer) survey(ctx context.Context) error {
	source, err := im.source.refresh(ctx)
	if err != nil {
		return err
	}
	target, origins, err := im.imports(ctx)
	if err != nil {
		return err
	}
	if source.clusterID == target.clusterID && slices.Equal(source.addresses, target.addresses) { // a restored cluster shares only the ID
		return errors.New("the source and the target are the same cluster: name the old one with --source, and the new one with --brokers")
	}
	im.topics = nil
	for _, name := range slices.Sorted(maps.Keys(source.topics)) {
		if from := source.topics[name]; !from.internal && im.selects(name) {
			t := &topic{name: name, origin: clusterapi.ImportSource{Cluster: source.clusterID, Topic: from.id}, from: from, to: target.topics[name]}
			t.returns = im.FromDrill()
			t.classify(origins[name])
			im.topics = append(im.topics, t)
		}
	}
	for name, origin := range origins {
		if origin.Cluster == source.clusterID && source.topics[name] == nil {
			im.notify("left out: topic %s, which the source no longer has; delete it at the target, or keep it with --cut-over --accept-data-loss --topic %[1]s", name)
		}
	}
	return nil
}

// imports returns the target's layout, and the sources of its selected topics that are being imported.
func (im *Importer) imports(ctx context.Context) (*layout, map[string]clusterapi.ImportSource, error) {
	target, err := im.target.refresh(ctx)
	if err != nil {
		return nil, nil, err
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(target.topics)), func(name string) bool { return target.topics[name].internal || !im.selects(name) })
	described, err := im.target.describeConfigs(ctx, kmsg.ConfigResourceTypeTopic, names, clusterapi.ImportSourceKey)
	origins := map[string]clusterapi.ImportSource{}
	for name, c := range described {
		if origin, ok := clusterapi.ParseImportSource(c[clusterapi.ImportSourceKey].value); ok {
			origins[name] = origin
		}
	}
	return target, origins, err
}

// classify sets the state, given the import.source of the target's topic.
func (t *topic) classify(origin clusterapi.ImportSource) {
	if t.origin.Topic == [16]byte{} { // the name must stand in for the ID
		sum := sha256.Sum256([]byte(t.origin.Cluster + "/" + t.name))
		t.origin.Topic = [16]byte(sum[:])
	}
	switch {
	case t.to == nil:
		t.state = Absent
	case origin == t.origin && len(t.to.leaders) > len(t.from.leaders):
		t.state = Refused
		t.refusal = fmt.Errorf("topic %s has more partitions at the target than at the source: %s", t.name, importAgain)
	case origin == t.origin:
		t.state = Importing
		t.newID = t.to.id != t.origin.Topic
	case origin == clusterapi.ImportSource{} && bytes.HasPrefix(t.to.id[:], t.origin.Topic[:clusterapi.KeptIDBytes]):
		t.state = Done
	case origin != clusterapi.ImportSource{} && origin.Cluster == t.origin.Cluster:
		t.state = Refused
		t.refusal = fmt.Errorf("topic %s was deleted and recreated at the source since its import began: %s, or leave it out with --topic '!%[1]s'", t.name, importAgain)
	case t.returns:
		t.state = Refused
		t.refusal = nameTakenError(t.name)
	default:
		t.state = Refused
		t.refusal = fmt.Errorf("topic %s exists at the target, and is no import of the source's topic: delete it there, or leave it out with --topic '!%[1]s'", t.name)
	}
}

// inState returns the topics that have one of the states.
func (im *Importer) inState(states ...State) []*topic {
	return slices.DeleteFunc(slices.Clone(im.topics), func(t *topic) bool { return !slices.Contains(states, t.state) })
}

// refusals returns the reasons of all refused topics, or nil.
func (im *Importer) refusals() error {
	var errs []error
	for _, t := range im.topics {
		errs = append(errs, t.refusal)
	}
	return errors.Join(errs...)
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names
}

// describeTopics is survey that also reads the configs.
func (im *Importer) describeTopics(ctx context.Context) error {
	if err := im.survey(ctx); err != nil {
		return err
	}
	source, err := im.source.describeConfigs(ctx, kmsg.ConfigResourceTypeTopic, namesOf(im.topics))
	if err != nil {
		return err
	}
	target, err := im.target.describeConfigs(ctx, kmsg.ConfigResourceTypeTopic, namesOf(im.inState(Importing, Done)))
	for _, t := range im.topics {
		t.sourceConfigs, t.targetConfigs = source[t.name], target[t.name]
	}
	return err
}

// syncTopics gives the target the source's topics, configs and partitions, or refuses a topic. If dry, the target
// only validates that.
func (im *Importer) syncTopics(ctx context.Context, dry bool) error {
	if err := im.describeTopics(ctx); err != nil {
		return err
	}
	// The first request learns the target's defaults.
	for _, validate := range []bool{true, dry} {
		for some := range slices.Chunk(im.inState(Absent), perRequest) {
			if err := im.createTopics(ctx, some, validate); err != nil {
				return err
			}
		}
	}
	for _, t := range im.inState(Absent, Importing) {
		im.notifyUnknown("topic "+t.name, t.sourceConfigs, t.targetConfigs)
	}
	for _, t := range im.inState(Importing) {
		changes := t.sourceConfigs.set(t.missingConfigs()...)
		if err := t.refuse(cmp.Or(im.alterConfigs(ctx, kmsg.ConfigResourceTypeTopic, t.name, dry, changes...), im.addPartitions(ctx, t, dry))); err != nil {
			return err
		}
	}
	return nil
}

func createRequest(topics []*topic, dry bool) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: changeTimeoutMs, ValidateOnly: dry}
	for _, t := range topics {
		rt := kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: int32(len(t.from.leaders)), ReplicationFactor: -1}
		rt.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: clusterapi.ImportSourceKey, Value: new(t.origin.String())}}
		for _, key := range t.missingConfigs() {
			rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.sourceConfigs[key].value)})
		}
		req.Topics = append(req.Topics, rt)
	}
	return req
}

// createTopics creates topics with the configs that their targetConfigs lack, and then updates those.
func (im *Importer) createTopics(ctx context.Context, topics []*topic, dry bool) error {
	resp, err := createRequest(topics, dry).RequestWith(ctx, im.target)
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		t := topics[slices.IndexFunc(topics, func(t *topic) bool { return t.name == rt.Topic })]
		err := im.target.failure(cmp.Or(rt.ErrorCode, rt.ConfigErrorCode), rt.ErrorMessage, "create topic %s", t.name)
		if err := t.refuse(retryOn(err, kerr.TopicAlreadyExists)); err != nil {
			return err
		}
		if t.state == Refused {
			continue
		}
		t.newID = rt.TopicID != t.origin.Topic
		t.targetConfigs = configs{}
		for _, c := range rt.Configs {
			t.targetConfigs[c.Name] = config{*cmp.Or(c.Value, new("")), kmsg.ConfigSource(c.Source)}
		}
		if !dry {
			t.state = Importing
			t.to = &topicLayout{id: rt.TopicID, leaders: make([]int32, rt.NumPartitions)}
		}
	}
	return nil
}

func (im *Importer) addPartitions(ctx context.Context, t *topic, dry bool) error {
	if len(t.to.leaders) == len(t.from.leaders) {
		return nil
	}
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: changeTimeoutMs, ValidateOnly: dry}
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: t.name, Count: int32(len(t.from.leaders))}}
	resp, err := req.RequestWith(ctx, im.target)
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		err = cmp.Or(err, im.target.failure(rt.ErrorCode, rt.ErrorMessage, "add partitions to %s", t.name))
	}
	return retryOn(err, kerr.InvalidPartitions)
}

// retryOn makes err transient if it has one of the codes, which mean that a cluster has changed since the survey.
func retryOn(err error, codes ...error) error {
	if slices.ContainsFunc(codes, func(code error) bool { return errors.Is(err, code) }) {
		return fmt.Errorf("%w (%w)", err, client.ErrRetriable)
	}
	return err
}

// partitions returns the source's partitions of topics, with their bounds on both sides. One that the target lacks is
// empty there. The error is the first of a partition.
func (im *Importer) partitions(ctx context.Context, topics []*topic) (all []*partition, err error) {
	var from, to []*replica
	for _, t := range topics {
		for i := range t.from.leaders {
			p := &partition{topic: t}
			p.from = replica{TopicPartition: client.TopicPartition{Topic: t.name, Partition: int32(i)}, topicID: t.from.id}
			p.to.TopicPartition = p.from.TopicPartition
			if t.to != nil {
				p.to.topicID = t.to.id
			}
			if t.to != nil && i < len(t.to.leaders) {
				to = append(to, &p.to)
			}
			all, from = append(all, p), append(from, &p.from)
		}
	}
	im.target.listBounds(ctx, to...) // first, or beside another import it would seem to be ahead
	im.source.listBounds(ctx, from...)
	for _, p := range all {
		err = cmp.Or(err, p.from.err, p.to.err)
	}
	return all, err
}
