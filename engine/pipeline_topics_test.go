package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// cappedCluster has a default retention of a week, and a policy for new topics. It claims to have a second broker.
type cappedCluster struct{ client.Cluster }

var clusterCaps = map[string]uint64{"retention.ms": 2592000000, "max.message.bytes": 8388608}

func (c cappedCluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	create, creates := req.(*kmsg.CreateTopicsRequest)
	if creates {
		for _, config := range create.Topics[0].Configs {
			if n, _ := strconv.ParseInt(*config.Value, 10, 64); clusterCaps[config.Name] > 0 && uint64(n) > clusterCaps[config.Name] {
				return &kmsg.CreateTopicsResponse{Topics: []kmsg.CreateTopicsResponseTopic{{Topic: create.Topics[0].Topic, ErrorCode: kerr.PolicyViolation.Code}}}, nil
			}
		}
	}
	resp, err := c.Cluster.Request(ctx, req)
	switch resp := resp.(type) {
	case *kmsg.CreateTopicsResponse:
		resp.Topics[0].Configs = nil // Kafka's defaults are then assumed
	case *kmsg.MetadataResponse:
		if topics := req.(*kmsg.MetadataRequest).Topics; topics != nil && len(topics) == 0 {
			resp.Brokers = append(slices.Clone(resp.Brokers), resp.Brokers[0])
		}
	}
	return resp, err
}

// A cap on retention stopped a pipeline at its first late row, and refused every outbox. A cap on batches left a topic
// with the cluster's default.
func TestCappedTopicsGetTheClosestSettings(t *testing.T) {
	inBadSite(t, func(t *testing.T, s *badSite) {
		usual := s.tune
		s.tune = func(o *Options) { usual(o); o.Cluster = cappedCluster{o.Cluster} }
		survey, err := SurveyTopics(t.Context(), s.options(minutesFile, Options{Worker: "a"}))
		s.must(err)
		s.await(s.start(minutesFile, Options{Worker: "a"}), StatusRunning)
		for _, topic := range []string{lateTopic, "p.exchange"} { // before any late row or second worker
			s.expectConfigs(topic, "retention.ms=2592000000")
		}
		s.expectConfigs(lateTopic, "max.message.bytes=8388608")
		for _, said := range []string{s.warnings(), strings.Join(survey.Warnings, "\n")} {
			for _, text := range []string{"p.pipeline-late (retention.ms=2592000000), p.exchange", "keeps one replica of p.splits"} {
				if strings.Count(said, text) != 1 {
					t.Errorf("want %q once in:\n%s", text, said)
				}
			}
		}
	})
}

func TestDeletionTakesTheTopicsThatWereNeverUsed(t *testing.T) {
	inBadSite(t, func(t *testing.T, s *badSite) {
		w := s.start(minutesFile, Options{Worker: "a"})
		s.await(w, StatusRunning)
		s.must(w.stop())
		d, err := PlanDeletion(t.Context(), s.cluster, "p", "")
		s.must(err)
		if !hasAll(fmt.Sprint(d.Topics), []string{lateTopic, "p.shards", "p.exchange"}) || d.LateRows != "" {
			t.Errorf("the deletion is %+v", d.Holdings)
		}
	})
}

func TestOnlyANewPipelineIsRefusedWithoutATopicForLateRows(t *testing.T) {
	s := newGuardedSite(t, lateRights)
	grant(t, s.cluster, []string{allowAnna + "read --topic in"})
	missing, is := errors.AsType[*access.RightsMissing](s.start(minutesFile, Options{Worker: "a"}).wait())
	if !is || !strings.Contains(missing.Error(), "--topic "+lateTopic) {
		t.Fatalf("a new pipeline asks for: %v", missing)
	}
	s.addAt(0)
	w := s.start(minutesFile+"on_error: drop", Options{Worker: "a"})
	s.await(w, StatusRunning)
	s.addAt(300_000)
	testwait.Until(t, "a result", func() bool { return len(s.results()) > 0 })
	s.must(w.stop())
	s.await(s.start(minutesFile, Options{Worker: "a"}), StatusRunning)
	s.warns("a late row would stop the pipeline", "--topic "+lateTopic)
}

// The unused partitions of an intake would hold back the watermark.
func TestAnIntakeUsesOnePartition(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "p.intake.s", Partitions: 3}))
		w, r := s.run(intakeFile("s", "pulled: {}"), Options{})
		s.sendAndExpect(r, 1, 1)
		splits, err := w.shard.Discover(t.Context())
		s.must(err)
		if all := splits[w.shard.Plan.Intakes()[0]]; len(all) != 1 {
			t.Errorf("the splits are %v", all)
		}
	})
}

func TestAnExpiredCursorIsReported(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		var log badSite
		s.tune = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) }
		for _, expired := range []bool{false, false, true} {
			if expired {
				s.trimBefore("p.intake.s", s.offset(client.HighWatermark))
			}
			w, r := s.run(intakeFile("s", "pulled: {}"), Options{})
			s.send(r, valueRecords(1)...)
			time.Sleep(5 * time.Second)
			s.must(w.stop())
			if said := log.warnings(); strings.Contains(said, "lost the source's position") != expired {
				t.Fatalf("expired is %t, and the log has:\n%s", expired, said)
			}
		}
	})
}
