//go:build unix

package connect

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
)

const totalsPipeline = `
pipeline: ads
sources:
  clicks: {topic: clicks, schema: {ad: string}}
operators:
  totals: {from: clicks, aggregate: {by: ad, compute: {clicks: count()}}}
sinks:
  totals: {from: totals, topic: totals}
`

// site is a node with a pipeline, beside a broker of Apache Kafka.
type site struct {
	node         *rig.Node
	kafka        *kafka.Cluster
	ours, theirs *kgo.Client
}

func TestBesideApacheKafka(t *testing.T) {
	s := site{node: rig.StartNode(t, "--tier", t.TempDir())}
	s.kafka = kafka.Start(t, kafka.Options{Brokers: 1, Configs: map[string]string{"auto.create.topics.enable": "true"}})
	s.theirs = s.kafka.Client()
	var err error
	if s.ours, err = kgo.NewClient(kgo.SeedBrokers(s.node.Brokers)); err != nil {
		t.Fatal(err)
	}
	defer s.ours.Close()

	s.create(t, s.node.Brokers, "clicks")
	for _, ad := range []string{"tea", "rum", "tea"} {
		s.produce(t, s.ours, "clicks", "", fmt.Sprintf(`{"ad":%q}`, ad))
	}
	s.node.Run(t, totalsPipeline)
	rig.Until(t, func() error {
		if out, _, _ := rig.Millrace(t, "consume", "totals", "--brokers", s.node.Brokers); !strings.Contains(out, `"clicks":2`) {
			return fmt.Errorf("the totals are %q", out)
		}
		return nil
	})
	s.create(t, s.node.Brokers, "small", "-c", "cleanup.policy=compact", "-c", "segment.bytes=4096", "-c", "compression.gzip.level=0")
	s.create(t, s.node.Brokers, "tiered", "-c", "remote.storage.enable=true", "-c", "retention.ms=-1", "-c", "local.retention.ms=1000")

	t.Run("configs", s.kafkaTakesOurConfigs)
	t.Run("MirrorMaker", s.mirror)
}

func (s *site) create(t *testing.T, brokers, topic string, flags ...string) {
	rig.Until(t, func() error { // a node may still be checking its tier
		if _, said, err := rig.Millrace(t, append([]string{"topic", "create", topic, "--partitions", "1", "--brokers", brokers}, flags...)...); err != nil {
			return errors.New(said)
		}
		return nil
	})
}

func (s *site) produce(t *testing.T, cl *kgo.Client, topic, key, value string) {
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// writable returns the configs of a resource that a tool can copy, including the defaults.
func writable(t *testing.T, cl *kgo.Client, kind kmsg.ConfigResourceType, name string) map[string]string {
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatalf("describe %s: %v", name, err)
	}
	configs := map[string]string{}
	for _, c := range resp.Resources[0].Configs {
		if !c.ReadOnly && c.Value != nil {
			configs[c.Name] = *c.Value
		}
	}
	return configs
}

// kafkaTakesOurConfigs offers Kafka all writable configs of each topic, of the node and of a group.
func (s *site) kafkaTakesOurConfigs(t *testing.T) {
	offer := func(kind kmsg.ConfigResourceType, from, to string) {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: to}
		for key, value := range writable(t, s.ours, kind, from) {
			resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
		}
		req := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
		resp, err := req.RequestWith(t.Context(), s.theirs)
		if err != nil {
			t.Fatal(err)
		}
		if r := resp.Resources[0]; r.ErrorCode != 0 {
			t.Errorf("Kafka refuses the configs of %v %s: %v: %s", kind, from, kerr.ErrorForCode(r.ErrorCode), *r.ErrorMessage)
		}
	}
	s.create(t, s.kafka.Brokers(), "offered")
	topics, err := kadm.NewClient(s.ours).ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range topics.Names() {
		offer(kmsg.ConfigResourceTypeTopic, topic, "offered")
	}
	offer(kmsg.ConfigResourceTypeBroker, "1", "")
	offer(kmsg.ConfigResourceTypeGroupConfig, "readers", "readers")
}

// Kafka refused the copy of a pipeline's table for its isolation.level. MirrorMaker's producer then created a topic that expired in a week.
func (s *site) mirror(t *testing.T) {
	s.node.WriteAborts(t, "results")
	s.produce(t, s.ours, "small", "k", "v")
	s.produce(t, s.ours, "tiered", "k", "v")
	s.create(t, s.kafka.Brokers(), "prices", "-c", "cleanup.policy=compact")
	s.produce(t, s.theirs, "prices", "tea", "3")
	startJava(t, "mirror.MirrorMaker", fmt.Sprintf(`
clusters=millrace,kafka
millrace.bootstrap.servers=%s
kafka.bootstrap.servers=%s
millrace->kafka.enabled=true
millrace->kafka.topics=totals,results,small,tiered
kafka->millrace.enabled=true
kafka->millrace.topics=prices
replication.factor=1
checkpoints.topic.replication.factor=1
heartbeats.topic.replication.factor=1
offset-syncs.topic.replication.factor=1
`, s.node.Brokers, s.kafka.Brokers()))

	type cluster struct {
		name, brokers string
		client        *kgo.Client
	}
	ours, theirs := cluster{"millrace", s.node.Brokers, s.ours}, cluster{"kafka", s.kafka.Brokers(), s.theirs}
	for topic, kept := range map[string][]string{
		"totals":  {"cleanup.policy", "max.message.bytes", "segment.ms", "min.cleanable.dirty.ratio"},
		"results": {"max.message.bytes"}, "small": {"cleanup.policy"}, "tiered": {"retention.ms"}, "prices": {"cleanup.policy"},
	} {
		from, to := ours, theirs
		if topic == "prices" {
			from, to = to, from
		}
		mirrored := from.name + "." + topic
		rows := func(out string) []string { return slices.Sorted(strings.Lines(out)) }
		want := rows(rig.Must(t, "consume", topic, "--keys", "--brokers", from.brokers))
		rig.Until(t, func() error {
			if out, said, _ := rig.Millrace(t, "consume", mirrored, "--keys", "--brokers", to.brokers); !slices.Equal(rows(out), want) {
				return fmt.Errorf("%s has %.200q, want %q\n%s", mirrored, out, want, said)
			}
			return nil
		})
		original, copied := writable(t, from.client, kmsg.ConfigResourceTypeTopic, topic), writable(t, to.client, kmsg.ConfigResourceTypeTopic, mirrored)
		for _, key := range kept {
			if copied[key] != original[key] {
				t.Errorf("%s has %s=%s, want %s", mirrored, key, copied[key], original[key])
			}
		}
	}
}
