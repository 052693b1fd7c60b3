package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// expectLosses waits until the pipeline's status has exactly these losses, each as "NODE KIND ROWS".
func (s *site) expectLosses(want ...string) {
	s.t.Helper()
	observer := Observe("p")
	testwait.For(s.t, func() error {
		o := s.overviewOnceKnown(observer)
		var got []string
		for _, l := range o.Losses {
			got = append(got, fmt.Sprint(l.Node, " ", l.Kind, " ", l.Rows))
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("the losses are %q, want %q", got, want)
		}
		return nil
	})
}

// addLate writes a row to each partition that is older than all windows.
func (s *spreadSite) addLate() {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for partition := range int32(eventPartitions) {
		s.must(p.Append("events", partition, time.Now().UnixMilli(), nil, []byte(`{"k":0,"t":"2020-01-01T00:00:00Z"}`)))
	}
	s.must(p.Flush(s.t.Context()))
}

// Each worker counts the late rows of its own partitions. One that is frozen for good writes no more than a killed one.
func TestLossesAddUpOverWorkersAndKills(t *testing.T) {
	inBadSite(t, func(t *testing.T, s *badSite) {
		late := 0
		loseMore := func() {
			t.Helper()
			s.addLate()
			s.continues()
			late += eventPartitions
			s.expectLosses(fmt.Sprint("s late ", late))
		}
		a, b := s.spread(Options{})
		s.continues()
		loseMore()
		if len(a.Stats().Losses) != 1 || len(b.Stats().Losses) != 1 {
			t.Fatalf("the workers have lost %v and %v", a.Stats().Losses, b.Stats().Losses)
		}

		s.freeze(b) // a takes over its partitions, and whatever it reads from now on
		loseMore()

		s.dirs["b"] = t.TempDir()
		b = s.join("b", Options{}) // which continues the totals of its name
		s.awaitShares(a, b)
		loseMore()

		s.must(a.stop())
		s.must(b.stop())
		s.expectLosses(fmt.Sprint("s late ", late))
	})
}
