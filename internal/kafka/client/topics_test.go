package client

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestTopics(t *testing.T) {
	eachCluster(t, nil, testTopics)
}

func testTopics(t *testing.T, cluster Cluster) {
	c, ctx := newTestClient(cluster), testwait.Context(t)
	spec := TopicSpec{Name: "orders", Partitions: 3, Configs: map[string]string{"cleanup.policy": "compact"}}
	for range 2 { // the second time it is there
		if err := c.EnsureTopics(ctx, spec, TopicSpec{Name: "any"}); err != nil {
			t.Fatal(err)
		}
	}
	got, err := c.DescribeTopic(ctx, "orders")
	if err != nil || len(got.Partitions) != 3 || got.ID == ([16]byte{}) || !got.hasLeaders() {
		t.Fatalf("described %+v, %v", got, err)
	}
	if configs, err := c.TopicConfigs(ctx, "orders"); err != nil || configs["cleanup.policy"] != "compact" {
		t.Fatalf("configs %v, %v", configs, err)
	}
	err = c.EnsureTopics(ctx, TopicSpec{Name: "orders", Partitions: 4})
	if err == nil || !strings.Contains(err.Error(), "has 3 partitions, but 4 are needed") {
		t.Fatalf("another partition count was accepted: %v", err)
	}
	if err := c.CreateTopics(ctx, spec); !errors.Is(err, ErrTopicExists) {
		t.Fatalf("create again: %v", err)
	}
	all, err := c.ListTopics(ctx)
	all = slices.DeleteFunc(all, func(t *Topic) bool { return t.Internal })
	if err != nil || len(all) != 2 || all[0].Name != "any" || all[1].Name != "orders" {
		t.Fatalf("listed %v, %v", all, err)
	}
	if err := c.DeleteTopics(ctx, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := c.DeleteTopics(ctx, "orders"); !errors.Is(err, ErrUnknownTopic) {
		t.Fatalf("delete again: %v", err)
	}
	if _, err := c.Partitions(ctx, "orders"); !errors.Is(err, ErrUnknownTopic) {
		t.Fatalf("a deleted topic has partitions: %v", err)
	}
}

// A pipeline ended at its first start, because the broker that it asked for the topic it
// had just created had not heard of it yet.
func TestEveryBrokerKnowsANewTopic(t *testing.T) {
	t.Parallel()
	fake, cluster := fakeKafka(t)
	var late atomic.Int32 // how often the second broker does not know the topic
	late.Store(8)
	fake.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req := r.(*kmsg.MetadataRequest)
		if len(req.Topics) == 0 || fake.CurrentNode() != 1 || late.Add(-1) < 0 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for id, addr := range fake.ListenAddrs() {
			host, port, _ := net.SplitHostPort(addr)
			broker := kmsg.NewMetadataResponseBroker()
			broker.NodeID, broker.Host = int32(id), host
			_, _ = fmt.Sscan(port, &broker.Port)
			resp.Brokers = append(resp.Brokers, broker)
		}
		for _, asked := range req.Topics {
			topic := kmsg.NewMetadataResponseTopic()
			topic.Topic, topic.ErrorCode = asked.Topic, kerr.UnknownTopicOrPartition.Code
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, nil, true
	})
	if err := newTestClient(cluster).EnsureTopics(testwait.Context(t), TopicSpec{Name: "new"}); err != nil {
		t.Fatal(err)
	}
	if late.Load() >= 0 {
		t.Errorf("a broker would still say %d times that there is no such topic", late.Load())
	}
}

func TestClusterID(t *testing.T) {
	eachCluster(t, nil, func(t *testing.T, cluster Cluster) {
		if id, err := newTestClient(cluster).ClusterID(testwait.Context(t)); err != nil || id == "" {
			t.Fatalf("the id is %q, %v", id, err)
		}
	})
}

// A refused retention of -1 became the default of a week, although the policy allowed a month.
func TestRefusedTuningGetsTheClosestValue(t *testing.T) {
	fake, cluster := fakeKafka(t)
	allowed := map[string][2]int64{"retention.ms": {0, 2592000000}, "max.message.bytes": {0, 8388608}, "segment.ms": {14400000, 1 << 62}, "retention.bytes": {0, 1 << 30}}
	fake.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req := r.(*kmsg.CreateTopicsRequest)
		resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.Topics = []kmsg.CreateTopicsResponseTopic{{Topic: req.Topics[0].Topic, ErrorCode: kerr.PolicyViolation.Code}}
		return resp, nil, slices.ContainsFunc(req.Topics[0].Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool {
			n, _ := strconv.ParseInt(*c.Value, 10, 64)
			return n < allowed[c.Name][0] || n > allowed[c.Name][1]
		})
	})
	spec := TopicSpec{Name: "t", Tuning: map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "max.message.bytes": "33554432", "segment.ms": "3600000"}}
	want := map[string]string{"retention.ms": "2592000000", "max.message.bytes": "8388608", "segment.ms": "14400000"} // retention.bytes has no limit by default
	fit, err := newTestClient(cluster).FitTopic(testwait.Context(t), spec)
	if err != nil || !maps.Equal(fit.Spec.Tuning, want) || !slices.Equal(fit.Expiry, []string{"retention.ms=2592000000"}) {
		t.Errorf("the fit is %+v, %v", fit, err)
	}
}

// TestRefusedTuning: managed clusters refuse settings that they decide themselves, and
// lower bounds of others. What only tunes a topic must not keep it from being created.
func TestRefusedTuning(t *testing.T) {
	for _, cause := range []*kerr.Error{kerr.InvalidConfig, kerr.PolicyViolation} {
		fake, cluster := fakeKafka(t)
		fake.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			req := r.(*kmsg.CreateTopicsRequest)
			if !slices.ContainsFunc(req.Topics[0].Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool { return c.Name == "segment.bytes" }) {
				return nil, nil, false
			}
			resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic, topic.ErrorCode = req.Topics[0].Topic, cause.Code
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})
		c, ctx := newTestClient(cluster), testwait.Context(t)
		compact := map[string]string{"cleanup.policy": "compact"}
		if err := c.EnsureTopics(ctx, TopicSpec{Name: "tuned", Configs: compact, Tuning: map[string]string{"segment.bytes": "16777216", "delete.retention.ms": "5000"}}); err != nil {
			t.Fatalf("%v: %v", cause.Message, err)
		}
		if configs, err := c.TopicConfigs(ctx, "tuned"); err != nil || configs["cleanup.policy"] != "compact" || configs["delete.retention.ms"] != "5000" {
			t.Errorf("%v: configs %v, %v", cause.Message, configs, err)
		}
		err := c.EnsureTopics(ctx, TopicSpec{Name: "needed", Configs: map[string]string{"segment.bytes": "16777216"}})
		if !rejectsConfig(err) {
			t.Errorf("%v: a topic without a setting that it needs: %v", cause.Message, err)
		}
	}
}
