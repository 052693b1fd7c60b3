package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// A writer has stopped with the rows of one partition far ahead. Its reader must neither pass the other partition's
// rows while they can still come, nor wait for a writer that has gone.
func TestAReaderBehindAStoppedWriter(t *testing.T) {
	const writer = `pipeline: p
sources: {s: {topic: raw, schema: {v: int64}, event_time: {expr: 'from_unix(v, "s")', idle: never}}}
sinks: {out: {from: s, topic: in}}
`
	const reader = `pipeline: reader
sources: {s: {topic: in, schema: {v: int64}, event_time: {expr: 'from_unix(v + 3600, "s")', idle: 1s, on_silence: %s}}}
operators: {o: {from: s, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}}
sinks: {out: {from: o, topic: out}}
`
	add := func(s *site, partition int32, hours ...int) {
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		for _, hour := range hours {
			s.must(p.Append("raw", partition, 1, nil, fmt.Appendf(nil, `{"v":%d}`, 1_699_999_200+3600*hour)))
		}
		s.must(p.Flush(s.t.Context()))
	}
	for name, test := range map[string]struct {
		onSilence string
		then      func(*site)
		windows   int
	}{
		"waits":    {"wait", func(*site) {}, 1},
		"gives up": {"advance", func(*site) {}, 3},
		"deleted":  {"wait", func(s *site) { s.deletePipeline() }, 3},
		"resumed": {"wait", func(s *site) {
			add(s, 1, 1, 2)
			s.start(writer, Options{})
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "raw", Partitions: 2}))
				add(s, 0, 0, 1, 2, 3)
				add(s, 1, 0, 1)
				w := s.start(writer, Options{})
				time.Sleep(5 * time.Second)
				s.must(w.stop())
				read := func(d time.Duration, windows int) {
					r := s.start(fmt.Sprintf(reader, test.onSilence), Options{})
					time.Sleep(d)
					if got, losses := s.results(), r.Stats().Losses; len(got) != windows || len(losses) > 0 {
						t.Fatalf("the results are %q with the losses %v, want %d", got, losses, windows)
					}
					s.must(r.stop())
				}
				read(30*time.Second, 1)
				test.then(s)
				read(90*time.Second, test.windows)
			})
		})
	}
}

// A bounded reader ends before it would poll. Its windows must become final all the same.
func TestABoundedReaderAsksItsWriter(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const source = "{schema: {v: timestamp(s)}, event_time: {field: v, out_of_order: 0s}, topic: {end: latest, name: %s}}"
		s.add(1_700_000_040, 1_700_000_400)
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "empty", Partitions: 1}, client.TopicSpec{Name: "copy", Partitions: 1}))
		writer := "pipeline: writer\nsources: {a: " + source + ", b: " + source + "}\nsinks: {out: {from: [a, b], topic: copy}}"
		s.must(s.start(fmt.Sprintf(writer, "in", "empty"), Options{}).wait())
		reader := "pipeline: p\nsources: {s: " + source + "}\noperators: {o: {from: s, " + perMinute + "}}\nsinks: {out: {from: o, topic: out}}"
		s.must(s.start(fmt.Sprintf(reader, "copy"), Options{}).wait())
		if got := s.lastRecord().Watermarks["copy/0"]; got != 1_700_000_400e6 {
			t.Errorf("the watermark is %d", got)
		}
	})
}

// The reader of a rewound writer blamed a pause, and advised a rewind that doubled its totals.
func TestLateRowsNameARewoundWriter(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const source = "sources: {s: {topic: %s, schema: {v: int64, at: timestamp(ms)}, event_time: {field: at, idle: 1s, on_silence: wait}}}\n"
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "copy", Partitions: 1}))
		writer := fmt.Sprintf("pipeline: writer\n"+source+"operators: {o: {from: s, dedup: {by: [v], within: 1m}}}\nsinks: {out: {from: o, topic: copy}}", "in")
		for minute := range 5 {
			s.addAt(minute * 60_000)
		}
		s.start(writer, Options{})
		r := s.start(fmt.Sprintf("pipeline: p\n"+source+"operators: {o: {from: s, "+perMinute+"}}\nsinks: {out: {from: o, topic: out}}", "copy"), Options{})
		time.Sleep(10 * time.Second)
		s.must(Rewind(t.Context(), s.options(writer, Options{}), time.Time{}, PauseInfo{}))
		s.expectLosses("s late 4")
		if text := r.Stats().Losses[0].Text; !strings.Contains(text, "pipeline writer, which writes the topic, has gone back") {
			t.Error(text)
		}
	})
}

// A reader follows its writer beyond its own rows, unless the rows that the writer drops say nothing of those that it keeps.
func TestAReaderFollowsTheRowsThatItsWriterDrops(t *testing.T) {
	writer := "pipeline: writer\nsources: {s: " + fmt.Sprintf(clicksSource, "clicks", "on_silence: wait") +
		"}\noperators: {kept: {from: s, filter: v > 0}}\nsinks: {o: {from: kept, topic: in}}"
	for name, c := range map[string]struct {
		kept, dropped time.Duration // how far those rows are ahead
		closed        int
	}{
		"in step":             {0, 0, 5},
		"always delayed":      {-time.Hour, 0, 4},
		"dropped as misdated": {0, 24 * time.Hour, 4},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "clicks", Partitions: 1}))
				s.start(writer, Options{})
				w := s.start(clicksFile("in", "on_silence: wait"), Options{})
				s.click("clicks", 0, 0, 0)
				for range 5 {
					s.click("clicks", 0, 1, c.kept)
					time.Sleep(5 * time.Second)
					s.click("clicks", 0, 0, c.dropped)
					time.Sleep(5 * time.Second)
				}
				s.expectSum(w, c.closed)
			})
		})
	}
}

// A reader's out_of_order still covers what its writer cannot know.
func TestAReaderKeepsItsOutOfOrder(t *testing.T) {
	const writer = `pipeline: %s
sources: {s: {topic: %[1]s, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, on_silence: wait}}}
operators:
  once: {from: s, dedup: {by: [at], within: 1m}}
  both: {from: once, set: {seen: 'at - duration("1s") * (v %% 2) * 20'}}
sinks: {o: {from: both, topic: in}}`
	for name, c := range map[string]struct {
		column string
		second bool // a second pipeline writes the topic, 20 s behind
		waits  bool
	}{
		"nothing":          {"at", false, false},
		"another column":   {"seen", false, true},
		"another pipeline": {"at", true, true},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				for _, name := range []string{"first", "second"} {
					s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: name, Partitions: 1}))
					s.start(fmt.Sprintf(writer, name), Options{})
				}
				if c.second {
					s.click("second", 0, 0, -21*time.Second)
					s.click("second", 0, 0, -20*time.Second)
					time.Sleep(time.Second)
				}
				file := strings.NewReplacer("at: timestamp(ms)", c.column+": timestamp(ms)", "field: at", "field: "+c.column, "out_of_order: 1s", "out_of_order: 30s")
				w := s.start(file.Replace(clicksFile("in", "on_silence: wait")), Options{})
				for i := range 40 {
					s.click("first", 0, i%2, 0)
					if c.second {
						s.click("second", 0, 0, -20*time.Second)
					}
					time.Sleep(time.Second)
				}
				time.Sleep(5 * time.Second)
				if closed, late := len(s.results()), w.Stats().Late; late > 0 || (closed < 38) != c.waits {
					t.Errorf("%d windows have closed, with %d late rows", closed, late)
				}
			})
		})
	}
}
