package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

const clicksSource = `{topic: %s, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 1s, idle: 1s, %s}}`

// clicksFile sums v by second.
func clicksFile(topic, settings string) string {
	return "pipeline: p\nsources: {s: " + fmt.Sprintf(clicksSource, topic, settings) + `}
operators:
  seconds: {from: s, aggregate: {window: {tumbling: 1s}, compute: {v: sum(v)}}}
  short: {from: seconds, map: {v: v}}
sinks: {out: {from: short, topic: out}}`
}

// click writes a record now, whose event time is ahead by some time.
func (s *site) click(topic string, partition int32, v int, ahead time.Duration) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	value := fmt.Appendf(nil, `{"k":1,"v":%d,"at":%d}`, v, time.Now().Add(ahead).UnixMilli())
	s.must(p.Append(topic, partition, time.Now().UnixMilli(), nil, value))
	s.must(p.Flush(s.t.Context()))
}

// expectSum checks the sum of v in the output, and that no row was late.
func (s *site) expectSum(w *worker, want int) {
	s.t.Helper()
	sum := 0
	eachRecord(s.t, s.cluster, "out", false, func(_, value string, _ bool) {
		var v int
		_, err := fmt.Sscanf(value, `{"v":%d}`, &v)
		s.must(err)
		sum += v
	})
	if late := w.Stats().Late; sum != want || late > 0 {
		s.t.Fatalf("the sum is %d with %d late rows, want %d", sum, late, want)
	}
}

// One phone was ten minutes ahead, which max_ahead allowed. All later clicks were late, also in the other partitions.
func TestAFastClockMakesNoRowLate(t *testing.T) {
	const waits = "on_silence: wait, max_ahead: 1h"
	for name, c := range map[string]struct {
		partitions int32
		delay      time.Duration // of the other phones' records
		writer     bool          // another pipeline has max_ahead, and passes the rows on
	}{
		"three partitions":   {3, 0, false},
		"delayed records":    {1, time.Minute, false},
		"behind a copy":      {1, 0, true},
		"behind a wide copy": {3, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "clicks", Partitions: c.partitions}))
				file := clicksFile("clicks", waits)
				if c.writer {
					file = clicksFile("in", "on_silence: wait")
					s.start("pipeline: writer\noptions: {epoch_min: 3s, epoch_max: 3s}\nsources: {s: "+fmt.Sprintf(clicksSource, "clicks", waits)+"}\nsinks: {o: {from: s, topic: in}}", Options{})
				}
				w := s.start(file, Options{})
				for i := range int32(40) {
					if i == 10 {
						s.click("clicks", 0, 1000, 10*time.Minute)
					}
					s.click("clicks", i%c.partitions, min(1, int(20/(i+1))), -c.delay)
					time.Sleep(600 * time.Millisecond)
				}
				s.expectSum(w, 20)
				time.Sleep(11*time.Minute + c.delay)
				for partition := range c.partitions {
					s.click("clicks", partition, 0, -c.delay)
				}
				time.Sleep(10 * time.Second)
				s.expectSum(w, 1020)
			})
		})
	}
}

// A producer with a fast clock dates its record too. Only the present, or in a replay the following rows, can tell.
func TestAFastProducerMakesNoRowLate(t *testing.T) {
	for _, live := range []bool{true, false} {
		t.Run(fmt.Sprint("live=", live), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				file := clicksFile("in", "on_silence: wait, max_ahead: 1h")
				var w *worker
				if live {
					w = s.start(file, Options{})
				}
				for i := range 20 {
					if i == 10 {
						at := time.Now().Add(10 * time.Minute).UnixMilli()
						s.sendWhole("in", client.Message{TimestampMs: at, Value: fmt.Appendf(nil, `{"k":1,"v":1000,"at":%d}`, at)})
					}
					time.Sleep(time.Second)
					s.click("in", 0, 1, 0)
				}
				time.Sleep(11 * time.Minute)
				s.click("in", 0, 0, 0)
				if !live {
					w = s.start(file, Options{})
				}
				time.Sleep(5 * time.Second)
				s.expectSum(w, 1020)
			})
		})
	}
}

// If all clocks are fast, the records' timestamps close the windows, whenever the worker restarts.
func TestOnlyFastClocksStillCloseWindows(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := clicksFile("in", "on_silence: wait, max_ahead: 1h")
		var w *worker
		for range 10 {
			w = s.start(file, Options{})
			s.click("in", 0, 1, 20*time.Second)
			time.Sleep(4 * time.Second)
			s.must(w.stop())
		}
		s.expectSum(w, 4) // the last record is 36 s later than the first
	})
}

func TestTheClockStartsBehindAFastClock(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(clicksFile("in", "on_silence: advance, max_ahead: 1h"), Options{})
		s.click("in", 0, 7, 20*time.Second)
		time.Sleep(40 * time.Second)
		s.expectSum(w, 7)
	})
}

// One row was dated a day ahead, and all rows after it were late. The source had a bound, and no max_ahead.
func TestAWrongDateMakesNoRowLate(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		age, dated, stamped time.Duration // of the other rows; how far the row and its record are ahead of the present
		waits               time.Duration // before the pipeline starts
	}{
		"ahead of its record":        {dated: day},
		"with its record":            {dated: 50 * time.Minute, stamped: 50 * time.Minute},
		"with its record, read late": {dated: 50 * time.Minute, stamped: 50 * time.Minute, waits: 2 * time.Hour},
		"in old data":                {age: 30 * day, dated: -29 * day},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				for i := range 30 {
					if i == 10 {
						value := fmt.Appendf(nil, `{"k":1,"v":1000,"at":%d}`, time.Now().Add(c.dated).UnixMilli())
						s.sendWhole("in", client.Message{TimestampMs: time.Now().Add(c.stamped).UnixMilli(), Value: value})
					}
					s.click("in", 0, 1, -c.age)
					time.Sleep(time.Second)
				}
				time.Sleep(time.Minute)
				s.click("in", 0, 0, -c.age)
				time.Sleep(c.waits)
				w := s.start(clicksFile("in", ""), Options{})
				time.Sleep(5 * time.Second)
				s.expectSum(w, 30)
			})
		})
	}
}

// After an outage of the producer, the clock had closed the window, and the rest of its rows were late.
func TestAnOutageMakesNoRowLate(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(clicksFile("in", ""), Options{})
		s.click("in", 0, 1, 0)
		for range 4 { // a device with a wrong clock is not cut off
			time.Sleep(15 * time.Second)
			s.click("in", 0, 1000, time.Hour)
		}
		s.click("in", 0, 2, -time.Minute)
		s.click("in", 0, 0, 0)
		time.Sleep(5 * time.Second)
		s.expectSum(w, 3)
	})
}

func TestRowsThatAreAllAheadNameTheRemedy(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const remedy = "max_ahead: unlimited"
		var said strings.Builder
		s.tune = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&said, nil)) }
		w := s.start(clicksFile("in", ""), Options{})
		s.tune = nil
		for range 20 {
			s.click("in", 0, 1, time.Hour)
			time.Sleep(time.Second)
		}
		s.expectSum(w, 0)
		if d := w.Stats().Delays; len(d) != 1 || d[0].Cause != "ahead" || d[0].Partition != "in/0" || !strings.Contains(d[0].Fix, remedy) {
			t.Errorf("the delays are %+v", d)
		}
		s.must(w.stop())
		if strings.Count(said.String(), remedy) != 1 {
			t.Errorf("the log is %q", said.String())
		}
		w = s.start(clicksFile("in", remedy), Options{})
		s.click("in", 0, 0, 2*time.Hour)
		time.Sleep(5 * time.Second)
		s.expectSum(w, 20)
	})
}

// A table compares the rows' own times, although the watermark does not show the one that is dated ahead.
func TestARowFromAFastClockStaysTheNewest(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				file := "pipeline: p\nsources: {s: " + fmt.Sprintf(clicksSource, "in", "max_ahead: 1h") + `}
operators: {last: {from: s, table: {key: k}}, short: {from: last, map: {k: k, v: v}}}
sinks: {out: {from: short, topic: out}}`
				w := s.start(file, Options{})
				s.click("in", 0, 1, 10*time.Minute)
				time.Sleep(2 * time.Second)
				if restarts {
					s.must(w.stop())
					s.start(file, Options{})
				}
				s.click("in", 0, 2, 0)
				time.Sleep(3 * time.Second)
				if got := s.results(); !slices.Equal(got, []string{`{"k":1,"v":1}`}) {
					t.Errorf("the table has had %q", got)
				}
			})
		})
	}
}
