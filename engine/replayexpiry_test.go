package engine

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

const replaysTopic = "p.pipeline-replays"

// book returns the live records of the redrive topic that have a prefix.
func (s *letterSite) book(prefix string) map[string]string {
	live := map[string]string{}
	eachRecord(s.t, s.cluster, replaysTopic, true, func(key, value string, _ bool) { live[key] = value })
	maps.DeleteFunc(live, func(key, value string) bool { return value == "" || !strings.HasPrefix(key, prefix) })
	return live
}

// backdateOutcomes makes all outcomes eight days old, which would take too many timers in virtual time.
func (s *letterSite) backdateOutcomes() {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for key, value := range s.book("outcome/") {
		s.must(p.Append(replaysTopic, 0, time.Now().AddDate(0, 0, -8).UnixMilli(), []byte(key), []byte(value)))
	}
	s.must(p.Flush(s.t.Context()))
}

// mend has a record worth 1 fail, and reprocesses it.
func (s *letterSite) mend(wantOutcomes int) {
	s.t.Helper()
	s.halt()
	since := time.Now().Truncate(time.Millisecond)
	s.fail(len(s.rows("dead"))+1, `{"v":"1x"}`)
	s.deploy(fixedNumber, Options{})
	s.replay(ErrorFilter{Since: since}, 1, 0, 0, 0)
	if got := s.book("outcome/"); len(got) != wantOutcomes {
		s.t.Fatalf("the topic has %d outcomes, want %d: %v", len(got), wantOutcomes, got)
	}
}

// Every start of a worker read the outcome of each letter that was ever reprocessed.
func TestOutcomesGoAfterTheirLetters(t *testing.T) {
	inLetterSite(t, plainSource, summed, func(t *testing.T, s *letterSite) {
		s.mend(1)
		s.backdateOutcomes()
		s.mend(2) // the first letter exists, though the filter leaves it out
		s.trim("dead")
		s.mend(2) // the second outcome is too young
		for range 4 {
			s.backdateOutcomes()
			s.trim("dead")
			s.mend(1)
		}
		if got := s.book(""); len(got) > 3 {
			t.Errorf("the topic has more than an outcome and two horizons: %v", got)
		}
		s.wantTotal(7)
	})
}

func TestLetterCountsOnceAfterItsOutcomeHasGone(t *testing.T) {
	former := strings.Replace(summed, "topic: dead", "topic: wide", 1)
	inLetterSite(t, plainSource, former, func(t *testing.T, s *letterSite) {
		s.fail(0, `{"v":"10x"}`)
		s.deploy(fixedNumber, Options{})
		waitsForConsent := s.preview(ErrorFilter{})
		s.replay(ErrorFilter{}, 1, 0, 0, 0)
		s.backdateOutcomes()
		s.nodes = summed
		s.mend(1)

		s.must(waitsForConsent.Start(t.Context()))
		s.wantOutcomes(waitsForConsent, 0, 0, 0, 1)
		s.nodes = former
		s.deploy(fixedNumber, Options{})
		s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "no longer known")
		s.wantTotal(11)
	})
}
