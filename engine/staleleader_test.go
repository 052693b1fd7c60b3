package engine

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// answerStale says three times that a topic's partitions are empty, like a leader that has been replaced
// and does not know it yet. It returns the number of times that it was asked.
func (s *site) answerStale(topic string) *atomic.Int32 {
	var asked atomic.Int32
	s.broker.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.broker.KeepControl()
		req := r.(*kmsg.ListOffsetsRequest)
		if of := req.Topics[0]; of.Topic != topic || of.Partitions[0].Timestamp != -1 || req.IsolationLevel != 0 || asked.Add(1) > 3 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: topic}}
		for _, p := range req.Topics[0].Partitions {
			resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition})
		}
		return resp, nil, true
	})
	return &asked
}

// A broker that had been cut off still answered as the leader, and its old offsets looked like lost state or positions.
func TestAReplacedLeadersOffsetsAreNoLoss(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"p.changelog", "p.splits"} {
		t.Run(topic, func(t *testing.T) {
			s := newSite(t, kfake.NumBrokers(3))
			w := s.start(totalsFile, Options{})
			s.addAndExpect(1, 1)
			s.must(w.stop())
			s.answerStale(topic)
			s.await(s.start(totalsFile, Options{}), StatusRunning)
			s.addAndExpect(2, 3)
		})
	}
}

// In the same way a shard's successor missed its last record, and broke a layout that was whole.
func TestAReplacedLeaderBreaksNoLayout(t *testing.T) {
	testseed.Slow(t)
	s := newSpreadSite(t, kfake.NumBrokers(3))
	workers := s.spread(spreadFile, 0)
	before := s.awaitShards(workers[0], 3)
	s.fill()
	s.fill()
	s.expectWindows()

	asked := s.answerStale("p.shards")
	s.freeze(workers[1])
	testwait.Until(t, "a successor to ask again", func() bool { return asked.Load() > 3 || workers[0].Status() == StatusFailed })
	s.fill()
	s.expectWindows()
	if now := s.awaitShards(workers[0], 3); now.Epoch != before.Epoch || now.Broken != "" {
		t.Errorf("the layout of epoch %d has become %+v", before.Epoch, now)
	}
}

// unwritable is a writer for a call that must write nothing.
type unwritable struct{ committed.Writer }

func (unwritable) Append(topic string, _ int32, _ int64, key, value []byte, _ ...client.Header) error {
	return errors.New("wrote " + string(key) + " to " + topic + ": " + string(value))
}

// A worker that woke up in a layout that had ended wrote it over the one that followed.
func TestAReplacedLeaderRevivesNoLayout(t *testing.T) {
	testseed.Slow(t)
	s := newSpreadSite(t, kfake.NumBrokers(3))
	workers := s.spread(spreadFile, 0)
	ended := s.awaitShards(workers[0], 3)
	s.must(errors.Join(workers[0].stop(), workers[1].stop(), workers[2].stop()))

	s.answerStale("p.splits")
	o := workers[0].options
	log := committed.NewLog(s.client, plan.New(o.Graph), false, o.Logger)
	s.must(log.MarkBroken(t.Context(), unwritable{}, &committed.BrokenLayout{Layout: ended, Cause: "a topic is gone"}))
}
