package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/log/client"
)

// enrichFile gives each click of the topic in the value that its key had in the table users.
const enrichFile = `pipeline: p
sources:
  clicks: {topic: in, schema: {k: int64, at: timestamp(ms)}, event_time: {field: at, on_silence: wait}}
  users: {topic: users, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, %s}, table: {key: k, history: true}}
operators:
  joined: {from: {left: clicks, right: users}, join: {on: k, keep: left, prefix: user_}}
  short: {from: joined, map: {v: user_v}}
sinks: {out: {from: short, topic: out}}`

// addKeyed writes a row whose value is its key, dated now.
func (s *site) addKeyed(topic string, partition int32, k int) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	s.must(p.Append(topic, partition, now, nil, fmt.Appendf(nil, `{"k":%d,"v":%[1]d,"at":%d}`, k, now)))
	s.must(p.Flush(s.t.Context()))
	time.Sleep(10 * time.Millisecond)
}

// While the pipeline that wrote a table was stopped, the join went on after a second, and its rows got null for good.
// When that pipeline caught up, its changes came in no order of time, which did the same.
func TestAJoinWaitsForTheWriterOfItsTable(t *testing.T) {
	const writer = `pipeline: writer
sources: {s: {topic: signups, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, idle: 1s, on_silence: wait}}}
operators: {users: {from: s, table: {key: k}}}
sinks: {out: {from: users, topic: users}}`
	for _, partitions := range []int32{1, 8} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				compacted := map[string]string{"cleanup.policy": "compact"}
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "signups", Partitions: 3}, client.TopicSpec{Name: "users", Partitions: partitions, Configs: compacted}))
				users := s.start(writer, Options{Parallelism: 2})
				w := s.start(fmt.Sprintf(enrichFile, "idle: 1s, on_silence: wait"), Options{})
				s.addKeyed("signups", 0, 0)
				time.Sleep(5 * time.Second)
				s.must(users.stop())
				var want []string
				for k := 1; k <= 30; k++ {
					s.addKeyed("signups", int32(k%3), k)
					s.addKeyed("in", 0, k)
					want = append(want, fmt.Sprintf(`{"v":%d}`, k))
				}
				s.addKeyed("in", 0, 0)
				time.Sleep(time.Minute)
				if delays := w.Stats().Delays; len(delays) != 1 || delays[0].Source != "users" || !strings.Contains(delays[0].Fix, "pipeline writer") {
					t.Errorf("the delays are %+v", delays)
				}
				s.start(writer, Options{Parallelism: 2})
				s.addKeyed("signups", 0, 99)
				time.Sleep(10 * time.Second)
				got := slices.DeleteFunc(s.results(), func(row string) bool { return row == `{"v":0}` })
				if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
					t.Errorf("the results are %q", got)
				}
			})
		})
	}
}

func TestAJoinObeysTheIdleOfItsTable(t *testing.T) {
	for settings, passes := range map[string]time.Duration{
		"out_of_order: 0s": time.Second,
		"idle: 20s":        20 * time.Second,
		"idle: never":      time.Hour,
		"on_silence: wait": time.Hour,
	} {
		t.Run(settings, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "users", Partitions: 1}))
				s.addKeyed("users", 0, 1)
				s.addKeyed("in", 0, 1)
				s.addKeyed("in", 0, 2)
				s.start(fmt.Sprintf(enrichFile, settings), Options{})
				for _, at := range []time.Duration{5 * time.Second, 15 * time.Second, 25 * time.Second, 90 * time.Second} {
					time.Sleep(time.Until(virtualStart.Add(at)))
					if got := s.results(); (len(got) > 0) != (at > passes) {
						t.Fatalf("after %v the results are %q", at, got)
					}
				}
				s.addKeyed("users", 0, 3)
				time.Sleep(3 * time.Second)
				if got := s.results(); !slices.Contains(got, `{"v":1}`) {
					t.Errorf("after the next change the results are %q", got)
				}
			})
		})
	}
}
