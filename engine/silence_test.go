package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// trickleStart is the event time of addAt(0), at the start of a minute.
var trickleStart = time.UnixMilli(1_700_000_040_000)

// silentFile is a trickleFile whose source is idle after a second, and then follows the clock.
func silentFile(operators string) string {
	return strings.Replace(trickleFile("", "", operators), "out_of_order: 0s", "out_of_order: 0s, idle: 1s, on_silence: advance", 1)
}

// After five minutes' pause upstream, 412 of 571 ordered rows were late: the watermark had followed the clock throughout.
func TestTheClockClosesOnlyWhatWaits(t *testing.T) {
	const second, tick = time.Second, time.Microsecond
	count := func(settings string) string {
		return "o: {from: s, aggregate: {by: [k], " + settings + ", compute: {n: count()}}}"
	}
	join := func(keep string) string {
		return "r: {from: s, filter: v < 0}, o: {from: {left: s, right: r}, join: {on: k, within: 10s, prefix: r_" + keep + "}}"
	}
	match := func(last string) string {
		return "o: {from: s, match: {by: [k], within: 10s, steps: {a: v > 1000, b: " + last + "}}}"
	}
	for name, test := range map[string]struct {
		operators    string
		early, final time.Duration // the watermark when the clock is at 13 s, and in the end; the rows are at 1 s and 6 s
	}{
		"filter":     {"o: {from: s, filter: v > 0}", 6 * second, 6 * second},
		"tumbling":   {count("window: {tumbling: 10s, lateness: 5s}"), 6 * second, 15 * second},
		"hopping":    {count("window: {hopping: {size: 20s, slide: 5s}}"), 10 * second, 25 * second},
		"cumulative": {count("window: {cumulative: {size: 20s, step: 5s}}"), 10 * second, 20 * second},
		"session":    {count("window: {session: 10s}"), 6 * second, 16 * second},
		"fill":       {count("window: {tumbling: 10s}, fill: {for: 20s}"), 10 * second, 30 * second},
		"expire":     {count("expire: 10s"), 6 * second, 16 * second},
		"dedup":      {"o: {from: s, dedup: {by: [v], within: 10s}}", 6*second + tick, 6*second + tick},
		"inner join": {join(""), 6 * second, 6 * second},
		"outer join": {join(", keep: left"), 11*second + tick, 16*second + tick},
		"funnel":     {match("v < 0"), 6*second + tick, 6*second + tick},
		"absence":    {match("{absent: v < 0}"), 6*second + tick, 16 * second},
		"two stages": {"d: {from: s, dedup: {by: [v], within: 1h, lateness: 3s}}, o: {from: d, aggregate: {window: {tumbling: 20s}, compute: {n: count()}}}", 9*second + tick, 23 * second},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				w := s.start(silentFile(test.operators), Options{})
				s.await(w, StatusRunning)
				s.addAt(1000)
				time.Sleep(second / 2)
				s.addAt(6000)
				time.Sleep(8 * second)
				early := w.Stats().Watermark.Sub(trickleStart)
				time.Sleep(40 * second)
				if final := w.Stats().Watermark.Sub(trickleStart); early != test.early || final != test.final {
					t.Errorf("the watermark is at %v and then at %v, want %v and %v", early, final, test.early, test.final)
				}
			})
		})
	}
}

// The watermark does not show how long a source has been silent, so each restart would begin the wait anew.
func TestTheClockSurvivesRestarts(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addAt(0)
		for run, want := range []int{0, 0, 1} {
			w := s.start(silentFile("o: {from: s, "+perMinute+"}"), Options{})
			s.await(w, StatusRunning)
			time.Sleep(25 * time.Second)
			s.must(w.stop())
			if got := s.results(); len(got) != want {
				t.Fatalf("after run %d the results are %q, want %d", run, got, want)
			}
			time.Sleep(time.Minute) // which does not count
		}
	})
}

// The warning advised out_of_order and max_ahead for rows that were in order.
func TestLateRowsNameAPause(t *testing.T) {
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart ", restart), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				file := silentFile("o: {from: s, " + perMinute + "}")
				w := s.start(file, Options{})
				s.addAt(50_000)
				time.Sleep(30 * time.Second)
				if restart {
					s.must(w.stop())
					w = s.start(file, Options{})
				}
				expect := func(ms int, want string) {
					s.addAt(ms)
					time.Sleep(10 * time.Second)
					if losses := w.Stats().Losses; len(losses) != 1 || !strings.Contains(losses[0].Text, want) {
						t.Errorf("the losses are %v, want %q", losses, want)
					}
				}
				expect(20_000, "raise out_of_order")
				expect(55_000, "the input has paused: in/0 had no rows for 1s")
				expect(56_000, "--to 2023-11-14T22:14:50Z")
			})
		})
	}
}

// The status went on advising the rewind that had counted the rows.
func TestARewindEndsTheLossOfAPause(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := silentFile("o: {from: s, " + perMinute + "}")
		s.start(file, Options{})
		s.addAt(50_000)
		time.Sleep(30 * time.Second)
		s.addAt(55_000)
		s.expectLosses("s late 1")
		s.must(Rewind(t.Context(), s.options(file, Options{}), trickleStart.Add(time.Hour), PauseInfo{}))
		s.expectLosses("s late 1")
		s.must(Rewind(t.Context(), s.options(file, Options{}), trickleStart.Add(50*time.Second), PauseInfo{}))
		s.expectLosses()
		time.Sleep(30 * time.Second)
		if got := s.results(); len(got) != 2 || !strings.Contains(got[1], `"n":2`) {
			t.Errorf("the results are %q", got)
		}
	})
}

// With event times ahead of the clock, the warning advised a rewind to the future, which is refused.
func TestLateRowsAheadOfTheClockAdviseAFullRewind(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(strings.Replace(silentFile("o: {from: s, "+perMinute+"}"), "idle:", "max_ahead: unlimited, idle:", 1), Options{})
		s.click("in", 0, 1, time.Hour)
		time.Sleep(90 * time.Second)
		s.click("in", 0, 2, time.Hour-89*time.Second)
		time.Sleep(10 * time.Second)
		if losses := w.Stats().Losses; len(losses) != 1 || !strings.Contains(losses[0].Text, "--to earliest") {
			t.Errorf("the losses are %v", losses)
		}
	})
}
