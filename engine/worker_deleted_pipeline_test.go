package engine

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

func (s *site) deletePipeline() *Deletion {
	s.t.Helper()
	d, err := PlanDeletion(s.t.Context(), s.cluster, "p", "")
	s.must(err)
	s.must(d.Run(s.t.Context(), func() error { return nil }))
	return d
}

// A frozen worker woke after its pipeline was deleted, created the topics again, and repeated all output.
func TestADeletedPipelineStaysDeleted(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		s.awaitOverview(Observe("p"), "its report", func(o Overview) bool { return o.Status == StatusRunning && o.Workers[0].Status == StatusRunning })
		thaw := s.holdUp(w)
		s.expel("a")
		s.awaitState(StatusLost)
		if !s.deletePipeline().Lost {
			t.Error("the deletion does not know that the worker is lost")
		}
		thaw()
		s.must(w.wait())
		if _, err := s.client.DescribeTopic(t.Context(), "p.splits"); !errors.Is(err, client.ErrUnknownTopic) || len(s.results()) != 1 {
			t.Errorf("the splits topic: %v; the results are %v", err, s.results())
		}
	})
}

func TestDeleteMakesRoomForAFreshStart(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.must(s.client.DeleteTopics(t.Context(), "in"))
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
		if err := s.start(totalsFile, Options{}).wait(); err == nil || !strings.Contains(err.Error(), "`millrace pipeline delete p`") {
			t.Fatal(err)
		}
		s.deletePipeline()
		s.must(s.client.DeleteTopics(t.Context(), "out"))
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "out", Partitions: 1}))
		s.start(totalsFile, Options{})
		s.addAndExpect(5, 5)
	})
}

// The new topic got only the keys that changed later, and the pipeline showed no error.
func TestATablesTopicIsRecreatedWhileItRuns(t *testing.T) {
	for name, workers := range map[string]string{"alone": "1", "spread": "2"} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				file := strings.Replace(totalsFile, "state_partitions: 1", "state_partitions: 2, workers: "+workers, 1)
				s.tune = func(o *Options) { o.Graph.Nodes[0].Source.SplitsEvery = 50 * time.Millisecond }
				s.start(file, Options{Worker: "a"})
				s.start(file, Options{Worker: "b"})
				s.addAndExpect(1, 1)
				s.awaitOverview(Observe("p"), "the shards", func(o Overview) bool { return o.Status == StatusRunning && (len(o.Shards) == 2) == (workers == "2") })
				s.must(s.client.DeleteTopics(t.Context(), "out"))
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "out", Partitions: 1}))
				s.expect(0, 1)
				s.addAndExpect(2, 3)
			})
		})
	}
}

// Kafka lets the offset of a quiet partition expire. The status then showed no lag.
func TestLagOutlastsTheGroupsOffsets(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.add(1, 2, 3)
		req := kmsg.NewPtrDeleteGroupsRequest()
		req.Groups = []string{"p"}
		_, err := req.RequestWith(t.Context(), s.cluster)
		s.must(err)
		if o := s.expectState(StatusStopped); !o.Lag.Known || o.Lag.Rows != 3 || o.Epoch == 0 {
			t.Errorf("%+v", o)
		}
	})
}

// The fenced one of two rewinds printed a broker's error code, and said that the pipeline stayed paused.
func TestARewindThatAnotherHasReplacedSaysSo(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		first, replaced := s.options(totalsFile, Options{}), false
		first.Cluster = spying{first.Cluster, func(req kmsg.Request) {
			if req.Key() == kmsg.EndTxn.Int16() && !replaced {
				replaced = true
				if err := Rewind(t.Context(), s.options(totalsFile, Options{}), time.Time{}, PauseInfo{}); err != nil {
					t.Error(err)
				}
			}
		}}
		if err := Rewind(t.Context(), first, time.Time{}, PauseInfo{}); err == nil || !strings.Contains(err.Error(), "another rewind") {
			t.Errorf("the first rewind has returned %v", err)
		}
		if o := s.expectState(StatusStopped); o.Pause != nil {
			t.Errorf("%+v", o.Pause)
		}
	})
}

// A writer was restarted after its topic had been deleted, and created it again, with one partition for four. The
// import of the topic's backup was then refused.
func TestAStreamsDeletedTopicIsNotCreatedAgain(t *testing.T) {
	const writer = "pipeline: p\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {out: {from: s, topic: out}}"
	for name, test := range map[string]struct {
		remedy func(*site)
		file   string
		want   []string
	}{
		"created": {func(s *site) {
			s.must(s.client.CreateTopics(s.t.Context(), client.TopicSpec{Name: "out", Partitions: 4}))
		}, writer, []string{`{"v":2}`}},
		"pipeline deleted": {func(s *site) { s.deletePipeline() }, writer, []string{`{"v":1}`, `{"v":2}`}},
		"sink moved, and back": {func(s *site) {
			w := s.start(strings.Replace(writer, "topic: out", "topic: other", 1), Options{})
			s.await(w, StatusRunning)
			s.must(w.stop())
		}, writer, []string{`{"v":2}`}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				w := s.start(writer, Options{})
				s.add(1)
				time.Sleep(5 * time.Second)
				s.must(w.stop())
				s.must(s.client.DeleteTopics(t.Context(), "out"))
				if err := s.start(writer, Options{}).wait(); err == nil || !strings.Contains(err.Error(), "`millrace topic create out`") {
					t.Fatal(err)
				}
				if _, err := s.client.DescribeTopic(t.Context(), "out"); !errors.Is(err, client.ErrUnknownTopic) {
					t.Fatalf("the topic is back: %v", err)
				}
				test.remedy(s)
				s.start(test.file, Options{})
				s.add(2)
				time.Sleep(5 * time.Second)
				s.expectNow(test.want...)
			})
		})
	}
}

func TestATopicDeletedUnderItsWriterAndReaderStaysDeleted(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const file = "pipeline: %s\nsources: {s: {topic: %s, schema: {v: int64}}}\nsinks: {out: {from: s, topic: %s}}"
		files := []string{fmt.Sprintf(file, "p", "in", "middle"), fmt.Sprintf(file, "reader", "middle", "out")}
		workers := []*worker{s.start(files[0], Options{}), s.start(files[1], Options{})}
		s.add(1)
		time.Sleep(5 * time.Second)
		s.must(s.client.DeleteTopics(t.Context(), "middle"))
		s.add(2)
		time.Sleep(5 * time.Minute)
		for i, w := range workers {
			if first, again := w.wait(), s.start(files[i], Options{}).wait(); first == nil || again == nil {
				t.Errorf("%s\nhas ended with %v, and then with %v", files[i], first, again)
			}
		}
		if _, err := s.client.DescribeTopic(t.Context(), "middle"); !errors.Is(err, client.ErrUnknownTopic) {
			t.Errorf("the topic is back: %v", err)
		}
	})
}
