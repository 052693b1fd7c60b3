package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

const heldFile = `
pipeline: p
options: {state_partitions: 3, workers: 3}
sources: {rows: {topic: ticks, schema: {at: timestamp(s)}, event_time: {field: at, out_of_order: 0s, SETTINGS}}}
operators: {counts: {from: rows, aggregate: {window: {tumbling: 20s}, compute: {n: count()}}}}
sinks: {out: {from: counts, topic: out}}`

// At one event a second on 12 partitions, results came many seconds late, and nothing said why.
func TestDelaysNameTheirCause(t *testing.T) {
	// The first window ends at second 20.
	cases := map[string]struct {
		settings         string
		partitions, rows int // a row each second, to one partition after the other
		brake            int64
		at, seconds      int
		want, fix        string
	}{
		"sparse":      {"", 12, 28, 0, 28, 8, "quiet ticks/", "is 30s: lower"},
		"empty":       {"idle: never", 11, 40, 0, 40, 20, "quiet ticks/11", "is never"},
		"trailing":    {"idle: 15s, on_silence: wait", 1, 30, 0, 30, 10, "idle ticks/", "is 15s: lower"},
		"backlog":     {"idle: 1s", 12, 30, 100, 30, 0, "backlog ticks/1", "as it is read"},
		"clock off":   {"idle: 1s, on_silence: wait", 12, 15, 0, 50, 30, "silent ", "on_silence: advance"},
		"clock":       {"on_silence: advance", 12, 15, 0, 40, 20, "silent ", "is 30s: lower"},
		"before idle": {"on_silence: wait", 12, 15, 0, 40, 20, "silent ", "advance`; `event_time.idle` is 30s"},
		"prompt":      {"idle: 1s, on_silence: wait", 12, 45, 0, 45, 0, "", ""},
		"all emitted": {"idle: 1s, on_silence: advance", 12, 15, 0, 60, 0, "", ""},
	}
	for name, c := range cases {
		for _, workers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", workers), func(t *testing.T) {
				inSpreadSite(t, func(t *testing.T, s *spreadSite) {
					s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "ticks", Partitions: 12}))
					if c.brake > 0 {
						s.addBrake().until.Store(c.brake)
					}
					if file := strings.Replace(heldFile, "SETTINGS", c.settings, 1); workers > 1 {
						s.spread(file, 0)
					} else {
						s.await(s.start(file, Options{}), StatusRunning)
					}
					p, observer := s.client.NewProducer(client.ProducerOptions{}), Observe("p")
					defer p.Close()
					var delays []Delay
					for second := range c.at {
						if second < c.rows {
							row := fmt.Appendf(nil, `{"at":%d}`, virtualStart.Unix()+int64(second))
							s.must(p.Append("ticks", int32(second%c.partitions), time.Now().UnixMilli(), nil, row))
							s.must(p.Flush(t.Context()))
						}
						time.Sleep(time.Second)
						delays = s.awaitOverview(observer, "counters", func(o Overview) bool { return o.Stats != nil }).Stats.Delays
						if len(delays) > 0 && (c.want == "" || c.brake == 0 && second < 20) {
							t.Fatalf("after %d s: %+v", second, delays)
						}
					}
					if c.want == "" {
						return
					}
					if len(delays) != 1 {
						t.Fatalf("delays: %+v", delays)
					}
					d := delays[0]
					wrongTime := c.seconds > 0 && (d.For-time.Duration(c.seconds)*time.Second).Abs() > time.Second
					if !strings.HasPrefix(d.Cause+" "+d.Partition, c.want) || !strings.Contains(d.Fix, c.fix) || wrongTime {
						t.Errorf("got %+v, want %s for %d s, and %q", d, c.want, c.seconds, c.fix)
					}
				})
			})
		}
	}
}

func TestOnlyWaitingResultsAreDelayed(t *testing.T) {
	for operator, c := range map[string]struct {
		idle string
		want int
	}{
		"sql: 'SELECT at, count(*) OVER (ORDER BY at) AS n FROM ticks'":          {"never", 1},
		"from: ticks, aggregate: {window: {session: 5s}, compute: {n: count()}}": {"never", 1},
		"from: ticks, dedup: {by: [at], within: 5s}":                             {"never", 1},
		"from: ticks, dedup: {by: [at], within: 10s}":                            {"1s, on_silence: advance", 0},
		"from: ticks, aggregate: {compute: {n: count()}}":                        {"never", 0},
	} {
		t.Run(operator, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				w := s.start(fmt.Sprintf(`
pipeline: p
sources: {ticks: {topic: in, schema: {at: timestamp(s)}, event_time: {field: at, out_of_order: 2s, max_ahead: unlimited, idle: %s}}}
operators: {o: {%s}}
sinks: {out: {from: o, topic: out}}`, c.idle, operator), Options{})
				for second := range int64(10) {
					s.addText(fmt.Sprintf(`{"at":%d}`, virtualStart.Unix()+second))
					time.Sleep(time.Second)
				}
				time.Sleep(time.Minute)
				if got := w.Stats().Delays; len(got) != c.want {
					t.Errorf("delays: %+v, want %d", got, c.want)
				}
			})
		})
	}
}

func TestDelayNamesTheWriter(t *testing.T) {
	for idle, want := range map[string]string{"never": "first", "1s, on_silence: wait": ""} {
		t.Run(idle, func(t *testing.T) {
			inSpreadSite(t, func(t *testing.T, s *spreadSite) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "ticks", Partitions: 3}))
				s.start(fmt.Sprintf(`
pipeline: first
sources: {rows: {topic: events, schema: {at: timestamp(s)}, event_time: {field: at, out_of_order: 0s, idle: %s}}}
sinks: {out: {from: rows, topic: ticks}}`, idle), Options{})
				w := s.start(strings.Replace(heldFile, "SETTINGS", "idle: 1s, on_silence: wait", 1), Options{})
				p := s.client.NewProducer(client.ProducerOptions{})
				defer p.Close()
				for second := range int32(35) { // all partitions but the last fall quiet
					row := fmt.Appendf(nil, `{"at":%d}`, virtualStart.Unix()+int64(second))
					s.must(p.Append("events", min(second, eventPartitions-1), time.Now().UnixMilli(), nil, row))
					s.must(p.Flush(t.Context()))
					time.Sleep(time.Second)
					if got := w.Stats().Delays; want == "" && len(got) > 0 {
						t.Fatalf("after %d s: %+v", second, got)
					}
				}
				if got := w.Stats().Delays; want != "" && (len(got) != 1 || got[0].Cause != "writer" || got[0].Writer != want) {
					t.Errorf("delays: %+v", got)
				}
			})
		})
	}
}

// Behind a paused writer the status advised on_silence: advance, which loses the rows that the writer still has.
func TestASilentSourceNamesItsWriter(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "ticks", Partitions: 1}))
		const writer = `
pipeline: first
sources: {rows: {topic: events, schema: {at: timestamp(s)}, event_time: {field: at, idle: 1s, on_silence: wait, max_ahead: unlimited}}}
sinks: {out: {from: rows, topic: ticks}}`
		first := s.start(writer, Options{})
		w := s.start(strings.Replace(heldFile, "SETTINGS", "idle: 1s, on_silence: wait", 1), Options{})
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		tick := func(second int64) {
			s.must(p.Append("events", 0, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"at":%d}`, virtualStart.Unix()+second)))
			s.must(p.Flush(t.Context()))
			time.Sleep(40 * time.Second)
		}
		tick(1)
		s.must(first.stop())
		tick(21)
		if got := w.Stats().Delays; len(got) != 1 || got[0].Writer != "first" || !strings.HasPrefix(got[0].Fix, "pipeline first writes its topic: resume or start") {
			t.Errorf("delays: %+v", got)
		}
		s.start(writer, Options{})
		time.Sleep(10 * time.Second)
		s.expectNow(`{"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-01T00:00:20Z","n":1}`)
	})
}
