package engine

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

func (s *site) expectConfigs(topic string, want ...string) {
	s.t.Helper()
	configs, err := s.client.TopicConfigs(s.t.Context(), topic)
	s.must(err)
	for _, pair := range want {
		if key, value, _ := strings.Cut(pair, "="); configs[key] != value {
			s.t.Errorf("topic %s has %s=%s, want %s", topic, key, configs[key], value)
		}
	}
}

func (s *site) createWith(topic string, configs map[string]string) {
	s.t.Helper()
	s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: topic, Partitions: 1, Configs: configs}))
}

func (s *site) trimBefore(topic string, offset int64) {
	s.t.Helper()
	s.must(s.client.DeleteRecords(s.t.Context(), client.TopicPartition{Topic: topic}, offset))
}

// A router stopped at a record of 2 MB that its input held, and its copy of a compacted topic forgot deletes sooner.
func TestAForwardedTopicIsAsGenerousAsItsInputs(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createWith("a", map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "2592000000", "max.message.bytes": "50000000"})
		s.createWith("b", map[string]string{"retention.ms": "60000", "message.timestamp.after.max.ms": "864000000"})
		large := s.sendWhole("a", wholeRecord("k", strings.Repeat("x", 2<<20)))
		w := s.start(`pipeline: p
sources: {a: {topic: a}, b: {topic: b}}
sinks:
  a2: {from: a, topic: {name: a2, forward: true}}
  b2: {from: b, topic: {name: b2, forward: true}}
  both: {from: [a, b], topic: {name: both, forward: true}}`, Options{})
		s.await(w, StatusRunning)
		s.expectConfigs("a2", "cleanup.policy=compact", "delete.retention.ms=2592000000", "max.message.bytes=50000000", "isolation.level=read_committed")
		s.expectConfigs("b2", "cleanup.policy=delete", "retention.ms=60000", "max.message.bytes=33554432")
		s.expectConfigs("both", "cleanup.policy=delete", "retention.ms=-1", "message.timestamp.after.max.ms=864000000")
		if got := s.readWhole("both"); len(got) != 1 || got[0] != wholeText(large[0]) {
			t.Errorf("the copy has %d records", len(got))
		}
	})
}

// hiddenConfigs denies DescribeConfigs for one topic, as Kafka does to a user who may only read it.
type hiddenConfigs struct {
	client.Cluster
	topic string
}

func (h hiddenConfigs) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if r, ok := req.(*kmsg.DescribeConfigsRequest); ok && r.Resources[0].ResourceName == h.topic {
		return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}, nil
	}
	return h.Cluster.Request(ctx, req)
}

// Settings that could not be read were taken for a week's retention, which deleted forwarded records and times of arrival.
// The second pipeline also never started on a topic that did not exist yet.
func TestHiddenSettingsLoseNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createWith("a", map[string]string{"retention.ms": "60000"})
		s.tune = func(o *Options) { o.Cluster = hiddenConfigs{o.Cluster, "a"} }
		w := s.start(`pipeline: p
sources:
  a: {topic: a, schema: {v: int64}, event_time: {arrival: true, field: seen}}
sinks: {copy: {from: a, topic: {name: copy, forward: true}}}`, Options{})
		s.await(w, StatusRunning)
		s.expectConfigs("copy", "cleanup.policy=delete", "retention.ms=-1", "retention.bytes=-1")
		s.expectConfigs("p.pipeline-arrivals", "retention.ms=-1")

		s.await(s.start(`pipeline: q
sources: {a: {topic: missing, schema: {v: int64}, event_time: {arrival: true, field: seen}}}
sinks: {o: {from: a, topic: stamped}}`, Options{}), StatusRunning)
	})
}

// A table's sink on a topic with a retention lost the rows that did not change, with only a warning.
func TestATableRefusesATopicThatExpires(t *testing.T) {
	const file = `pipeline: p
sources: {s: {topic: in, schema: {v: int64}}}
operators: {n: {from: s, aggregate: {compute: {n: count()}}}}
sinks: {o: {from: n, topic: totals}}`
	inSite(t, func(t *testing.T, s *site) {
		s.createWith("totals", map[string]string{"retention.ms": "60000"})
		_ = s.refused(file, Options{}, "millrace config set topic/totals cleanup.policy=compact")
		s.setConfig("totals", "cleanup.policy", "compact")
		s.await(s.start(file, Options{}), StatusRunning)
	})
}

// A new pipeline took a topic whose first records were deleted for the whole table.
func TestATableSourceThatHasLostRecords(t *testing.T) {
	const file = `pipeline: p
sources: {s: {topic: in, table: v, schema: {v: int64}}}
operators: {n: {from: s, aggregate: {compute: {n: count()}}}}
sinks: {o: {from: n, topic: out}}`
	inSite(t, func(t *testing.T, s *site) {
		s.sendWhole("in", wholeRecord("1", `{"v":1}`), wholeRecord("2", `{"v":2}`), wholeRecord("3", `{"v":3}`))
		s.trimBefore("in", 1)
		s.expectFailure(s.start(file, Options{}), "the first 1 records of in/0 have been deleted", "--accept-gap")
		s.runUntil(file, &StatePolicy{AcceptGap: true}, `{"n":2}`)
		s.runUntil(file, nil, `{"n":2}`)
	})
}
