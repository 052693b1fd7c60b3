package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// trim deletes all records of a topic's first partition, as retention does.
func (s *site) trim(topic string) { s.trimPartition(topic, 0) }

func (s *site) trimPartition(topic string, partition int32) {
	s.t.Helper()
	s.setPolicy(topic, "delete")
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: -1}}}}
	resp, err := req.RequestWith(s.t.Context(), s.client.Cluster())
	s.must(err)
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		s.t.Fatalf("trim %s: error %d", topic, code)
	}
}

func (s *site) setPolicy(topic, policy string) { s.setConfig(topic, "cleanup.policy", policy) }

func (s *site) setConfig(topic, name, value string) {
	s.t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}
	_, err := req.RequestWith(s.t.Context(), s.client.Cluster())
	s.must(err)
}

func (s *site) seek(offset int64) {
	s.t.Helper()
	s.must(s.client.CommitOffsets(s.t.Context(), client.GroupMeta{Group: "p", Generation: -1}, map[client.TopicPartition]client.Committed{{Topic: "in"}: {Offset: offset, LeaderEpoch: -1, Metadata: client.SeekMetadata}}))
}

// stopAt11 runs the pipeline until it has read 1 and 10.
func (s *site) stopAt11(o Options) {
	s.t.Helper()
	w := s.start(totalsFile, o)
	s.addAndExpect(1, 1)
	s.addAndExpect(10, 11)
	s.must(w.stop())
}

// resumes starts the pipeline and waits for a total. A later run must then need no permission.
func (s *site) resumes(o Options, total int) {
	s.t.Helper()
	before := len(s.results())
	w := s.start(totalsFile, o)
	s.await(w, StatusRunning)
	testwait.Until(s.t, "the end of the input", func() bool {
		ends, err := s.client.ListOffsets(s.t.Context(), client.HighWatermark, client.TopicPartition{Topic: "in"})
		offsets, ferr := s.client.FetchOffsets(s.t.Context(), "p", true)
		s.must(errors.Join(err, ferr))
		in := offsets[client.TopicPartition{Topic: "in"}]
		return in.Offset == ends[client.TopicPartition{Topic: "in"}] && in.Metadata != "" && in.Metadata != client.SeekMetadata && len(s.results()) > before
	})
	s.must(w.stop())
	s.expect(len(s.results())-1, total)
	s.start(totalsFile, Options{})
	s.addAndExpect(1_000_000, total+1_000_000)
}

// After retention had removed unread records, plan passed, and no flag let the pipeline go on.
func TestGapInTheInput(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.add(100)
		s.trim("in")
		s.add(1000)
		if err := s.refused(totalsFile, Options{}, "offsets 2 to 2 of in/0", "--accept-gap"); !errors.Is(err, connectors.ErrOutOfRange) {
			t.Error(err)
		}
		s.resumes(Options{State: &StatePolicy{AcceptGap: true}}, 1011)
	})
}

// A partition that was added, written and trimmed while the pipeline was stopped began at its log start.
func TestGapInAnAddedPartition(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		grow := kmsg.NewPtrCreatePartitionsRequest()
		grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "in", Count: 2}}
		_, err := grow.RequestWith(t.Context(), s.client.Cluster())
		s.must(err)
		s.addTo(1, 100)
		s.trimPartition("in", 1)
		s.refused(totalsFile, Options{}, "offsets 0 to 0 of in/1", "--accept-gap")
		s.addTo(1, 1000)
		s.resumes(Options{State: &StatePolicy{AcceptGap: true}}, 1011)
	})
}

// After a seek a pipeline refused to start, whatever its state and flags.
func TestMovedOffsets(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		to     int64
		policy StatePolicy
		total  int
	}{
		"forward":          {3, StatePolicy{}, 1011},
		"forward, undone":  {3, StatePolicy{MovedOffsets: UndoOffsets}, 1111},
		"back, undone":     {1, StatePolicy{MovedOffsets: UndoOffsets}, 1111},
		"back, accepted":   {1, StatePolicy{MovedOffsets: AcceptOffsets}, 1121},
		"back, state lost": {1, StatePolicy{Drop: []string{AllOperators}}, 1110},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.stopAt11(Options{})
				s.add(100, 1000)
				s.seek(test.to)
				if test.to < 2 {
					err := s.refused(totalsFile, Options{}, "in/0 is at 1, the last epoch committed 2", "--moved-offsets undo", "--drop-state t")
					if !errors.As(err, new(*OffsetsMoved)) {
						t.Error(err)
					}
				}
				s.resumes(Options{State: &test.policy}, test.total)
			})
		})
	}
}

func TestRewindWithoutState(t *testing.T) {
	const file = "pipeline: p\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {o: {from: s, topic: out}}\n"
	inSite(t, func(t *testing.T, s *site) {
		s.add(1, 2)
		w := s.start(file, Options{})
		testwait.Until(t, "the copy", func() bool { return len(s.results()) == 2 })
		s.must(w.stop())
		s.seek(1)
		s.start(file, Options{})
		testwait.Until(t, "the second copy", func() bool { return len(s.results()) > 2 })
		if got := s.results(); !slices.Equal(got, []string{`{"v":1}`, `{"v":2}`, `{"v":2}`}) {
			t.Error(got)
		}
	})
}

// After retention had emptied a changelog, the pipeline went on without its state and without a word.
func TestChangelogLosesRecords(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		policy StatePolicy
		total  int
	}{
		"rebuilt": {StatePolicy{Rebuild: []string{"t"}}, 111},
		"dropped": {StatePolicy{Drop: []string{"t"}}, 100},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.stopAt11(Options{})
				s.trim("p.changelog")
				s.add(100)
				s.refused(totalsFile, Options{}, "of p.changelog/0", "--rebuild-state t", "--drop-state t")
				s.resumes(Options{State: &test.policy}, test.total)
			})
		})
	}
	t.Run("written again from a checkpoint", func(t *testing.T) {
		o := Options{StateDir: t.TempDir()}
		inSite(t, func(t *testing.T, s *site) {
			s.stopAt11(o)
			s.trim("p.changelog")
			s.add(100)
			s.resumes(o, 111)
		})
	})
}

func TestNewPipelineNeedsCompactedTopics(t *testing.T) {
	for _, topic := range []string{"p.splits", "p.changelog"} {
		t.Run(topic, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: topic, Partitions: 1, Configs: map[string]string{"retention.ms": "604800000"}}))
				s.refused(totalsFile, Options{}, "millrace config set topic/"+topic+" cleanup.policy=compact")
				s.setPolicy(topic, "compact")
				s.add(1)
				s.resumes(Options{}, 1)
			})
		})
	}
}

func TestSplitsTopicLosesRecords(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.trim("p.splits")
		s.refused(totalsFile, Options{}, "p.splits", "millrace pipeline delete p")
	})
}

// shortChangelog is a cluster whose changelog lacks its last record and commit marker.
type shortChangelog struct{ client.Cluster }

func (c shortChangelog) Broker(id int32) kmsg.Requestor { return shortBroker{c.Cluster.Broker(id)} }

type shortBroker struct{ kmsg.Requestor }

func (b shortBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.Requestor.Request(ctx, req)
	if offsets, ok := resp.(*kmsg.ListOffsetsResponse); ok && err == nil {
		for _, topic := range offsets.Topics {
			for i := range topic.Partitions {
				if topic.Topic == "p.changelog" {
					topic.Partitions[i].Offset = max(topic.Partitions[i].Offset-2, 0)
				}
			}
		}
	}
	return resp, err
}

// An unclean election that took only the last epoch's records went unnoticed, and the total fell back.
func TestChangelogLosesItsLastEpoch(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		o := s.options(totalsFile, Options{})
		o.Cluster = shortChangelog{o.Cluster}
		states, err := PlanState(t.Context(), o)
		if err != nil || len(states) == 0 || !states[0].Refused || !strings.Contains(states[0].Reason, "the changelog has lost records") {
			t.Errorf("planned %+v, %v; want a refusal", states, err)
		}
	})
}
