package engine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// wideFile writes a padded row for each value, and does so only at the barrier. It has one task, since a second
// would wait for a mutex of the full producer, which stops virtual time.
const wideFile = `pipeline: p
options: {state_partitions: 1}
sources: {s: {topic: in, schema: {v: int64}}}
operators:
  t: {from: s, aggregate: {by: [v], compute: {n: count()}}}
  wide: {from: t, set: {pad: 'repeat("x", %d)'}}
sinks: {o: {from: wide, topic: out}}
`

func (s *site) setProducerQuota(bytesPerSecond float64) {
	req := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
	}}}
	resp, err := req.RequestWith(s.t.Context(), s.cluster)
	s.must(err)
	if code := resp.Entries[0].ErrorCode; code != 0 {
		s.t.Fatalf("set the quota: error %d", code)
	}
}

func (s *site) addDistinct(rows int) {
	values := make([]int, rows)
	for i := range values {
		values[i] = i
	}
	s.add(values...)
}

// Under a producer quota, the first epoch of a backlog outlasted its transaction. The pipeline wrote its rows twice
// or never committed, and nothing named the quota.
func TestBacklogCommitsSteadilyUnderAQuota(t *testing.T) {
	for _, c := range []struct{ rate, rows, pad int }{{60_000, 40_000, 150}, {1 << 20, 50_000, 2000}} {
		t.Run(fmt.Sprint(c.rate), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.addDistinct(c.rows)
				s.setProducerQuota(float64(c.rate))
				w := s.start(fmt.Sprintf(wideFile, c.pad), Options{})
				named, observer := false, Observe("p")
				for w.Stats().RowsIn < int64(c.rows) {
					time.Sleep(2 * time.Second)
					if stats := w.Stats(); stats.Aborts > 0 || stats.Status != StatusRunning {
						t.Fatalf("after %d rows: %d aborts, %s: %s", stats.RowsIn, stats.Aborts, stats.Status, stats.Cause)
					}
					o, err := observer.Overview(t.Context(), s.cluster)
					s.must(err)
					named = named || o.Stats != nil && slices.ContainsFunc(o.Stats.Delays, func(d Delay) bool { return d.Cause == "quota" })
				}
				out, commits := client.TopicPartition{Topic: "out"}, w.Stats().Commits
				ends, err := s.client.ListOffsets(t.Context(), client.HighWatermark, out)
				s.must(err)
				if written := ends[out]; written > int64(c.rows)+commits || commits < 5 || !named {
					t.Errorf("%d records and markers in %d commits; the status names the quota: %t", written, commits, named)
				}
				time.Sleep(2 * time.Minute)
				if delays := w.Stats().Delays; len(delays) > 0 {
					t.Errorf("after the backlog: %+v", delays)
				}
			})
		})
	}
}

func TestEpochsGrowQuicklyWithoutAQuota(t *testing.T) {
	for rows, most := range map[int]int64{8000: 1, 150_000: 3} {
		t.Run(fmt.Sprint(rows), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.addDistinct(rows)
				w := s.start(`{pipeline: p, sources: {s: {topic: in, schema: {v: int64}}},
  operators: {t: {from: s, aggregate: {compute: {n: count()}}}}, sinks: {o: {from: t, topic: out}}}`, Options{})
				for w.Stats().RowsIn < int64(rows) {
					time.Sleep(time.Second)
				}
				if results := s.results(); int64(len(results)) > most {
					t.Errorf("the total was committed as %v", results)
				}
			})
		})
	}
}
