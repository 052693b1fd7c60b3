package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Producers used a new partition at once, but the pipeline found it up to half a minute later. Its first rows were late.
func TestANewPartitionMakesNoRowLate(t *testing.T) {
	const source = `sources: {s: {topic: %s, schema: {v: int64}, event_time: {expr: 'from_unix(v, "s")', out_of_order: 0s, idle: 1s, on_silence: wait}}}
options: {workers: %d}
`
	const counter = "pipeline: p\n" + source + `operators: {o: {from: s, aggregate: {window: {tumbling: 1s}, compute: {total: count()}}}}
sinks: {out: {from: o, topic: out}}`
	const writer = "pipeline: writer\n" + source + "sinks: {out: {from: s, topic: middle, key: v}}"
	for name, test := range map[string]struct {
		workers int
		topic   string // that grows
	}{
		"one worker":                     {1, "in"},
		"two workers":                    {2, "in"},
		"behind a pipeline":              {1, "middle"},
		"two workers, behind a pipeline": {2, "middle"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.GrowTopic(t.Context(), "in", 2))
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "middle", Partitions: 2}))
				startWriter := func() *worker { return s.start(fmt.Sprintf(writer, "in", 1), Options{}) }
				w := startWriter()
				defer s.startAll(test.workers, fmt.Sprintf(counter, test.topic, test.workers))()
				const before, rows = 4, 16
				partitions := 2
				for v := range rows + 8 { // the last ones only move the watermark
					if v == before {
						s.must(w.stop()) // a new run writes to all partitions at once
						s.must(s.client.GrowTopic(t.Context(), test.topic, 4))
						startWriter()
					}
					if v == before && test.topic == "in" {
						partitions = 4
					}
					s.addTo(int32(v%partitions), v)
					time.Sleep(time.Second)
				}
				time.Sleep(time.Minute)
				s.expectLosses()
				if got := s.results(); len(got) < rows {
					t.Errorf("%d windows have a result, want at least %d", len(got), rows)
				}
			})
		})
	}
}
