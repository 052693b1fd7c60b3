package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// letterSite runs pipelines whose expression BROKEN fails on a v such as "7x", until it is fixed.
type letterSite struct {
	*site
	source, nodes string
	w             *worker
	file          string // that w runs
}

const (
	brokenNumber = `int(v)`
	fixedNumber  = `int(replace(v, "x", ""))`
	plainSource  = `topic: in, schema: {v: string}`
	oneBranch    = `operators: {n: {from: s, map: {n: BROKEN}}}
sinks: {o: {from: n, topic: out}, dead: {from: errors, topic: dead}}`
	summed = `operators: {n: {from: s, map: {n: BROKEN}}, sum: {from: n, aggregate: {compute: {total: sum(n)}}}}
sinks: {o: {from: sum, topic: out}, dead: {from: errors, topic: dead}}`
)

// inLetterSite runs a test on a letterSite in virtual time.
func inLetterSite(t *testing.T, source, nodes string, test func(*testing.T, *letterSite)) {
	inSite(t, func(t *testing.T, s *site) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "dead", Partitions: 1}, client.TopicSpec{Name: "wide", Partitions: 4}))
		test(t, &letterSite{site: s, source: source, nodes: nodes})
	})
}

func (s *letterSite) version(number string) string {
	return fmt.Sprintf("pipeline: p\nsources: {s: {%s}}\n%s\n", s.source, strings.ReplaceAll(s.nodes, "BROKEN", "'"+number+"'"))
}

// deploy replaces the worker by one with another expression.
func (s *letterSite) deploy(number string, o Options) {
	s.t.Helper()
	s.halt()
	s.file = s.version(number)
	s.w = s.start(s.file, o)
	testwait.Until(s.t, "the worker", func() bool {
		if s.w.Status() == StatusFailed {
			s.t.Fatal(s.w.wait())
		}
		return s.w.Status() == StatusRunning
	})
}

func (s *letterSite) halt() {
	if s.w != nil {
		s.must(s.w.stop())
	}
}

// write adds records to a topic's first partition. Each is a value, or key|value, and has the header h.
func (s *letterSite) write(topic string, records ...string) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, r := range records {
		var key, value []byte
		if k, v, keyed := strings.Cut(r, "|"); !keyed {
			value = []byte(r)
		} else if key = []byte(k); v != "" {
			value = []byte(v)
		}
		s.must(p.Append(topic, 0, 1_700_000_000_000, key, value, client.Header{Key: []byte("h"), Value: []byte("kept")}))
	}
	s.must(p.Flush(s.t.Context()))
}

func (s *letterSite) rows(topic string) (rows []string) {
	eachRecord(s.t, s.cluster, topic, true, func(_, value string, _ bool) { rows = append(rows, strings.TrimSpace(value)) })
	return rows
}

func (s *letterSite) awaitLetters(n int) {
	s.t.Helper()
	testwait.Until(s.t, fmt.Sprint(n, " letters"), func() bool { return len(s.rows("dead")) >= n })
}

// fail runs the broken version over some records until they have left that many letters.
func (s *letterSite) fail(letters int, records ...string) {
	s.t.Helper()
	s.write("in", records...)
	s.deploy(brokenNumber, Options{})
	s.awaitLetters(letters)
	testwait.Until(s.t, "the input", func() bool { return s.w.Stats().RowsIn >= int64(len(records)) })
}

func (s *letterSite) preview(f ErrorFilter) *ErrorReplay {
	s.t.Helper()
	r, err := PlanErrorReplay(s.t.Context(), s.options(s.file, Options{}), f)
	s.must(err)
	return r
}

// outcomes waits for all outcomes of a replay that has been started.
func (s *letterSite) outcomes(r *ErrorReplay) (o ErrorOutcomes) {
	s.t.Helper()
	testwait.Until(s.t, "the outcomes", func() bool {
		var err error
		o, err = r.Outcomes(s.t.Context())
		s.must(err)
		return o.Waiting == 0
	})
	return o
}

// replay replays letters, and checks the records that are replayed, late, failed again and not replayable.
func (s *letterSite) replay(f ErrorFilter, want ...int) *ErrorReplay {
	s.t.Helper()
	r := s.preview(f)
	s.must(r.Start(s.t.Context()))
	s.wantOutcomes(r, want...)
	return r
}

func (s *letterSite) wantOutcomes(r *ErrorReplay, want ...int) {
	s.t.Helper()
	if o := s.outcomes(r); !slices.Equal([]int{o.Replayed, o.Late, o.FailedAgain, o.NotReplayable}, want) {
		s.t.Fatalf("the outcomes are %+v, want %v, after the preview %+v", o, want, r.Unreplayable)
	}
}

// wantRows waits for rows in any order. The end of the worker then shows that no others follow.
func (s *letterSite) wantRows(topic string, want ...string) {
	s.t.Helper()
	testwait.Until(s.t, "rows in "+topic, func() bool { return len(s.rows(topic)) >= len(want) })
	s.halt()
	want = slices.Sorted(slices.Values(want))
	if got := readTopic(s.t, s.cluster, topic); !slices.Equal(got, want) {
		s.t.Fatalf("%s has %v, want %v", topic, got, want)
	}
}

func (s *letterSite) wantTotal(total int) {
	s.t.Helper()
	want := fmt.Sprintf(`{"total":%d}`, total)
	testwait.Until(s.t, want, func() bool { return slices.Contains(s.results(), want) })
	s.halt()
	if rows := s.results(); rows[len(rows)-1] != want {
		s.t.Fatalf("the totals are %v, want %d at last", rows, total)
	}
}

func (s *letterSite) wantText(got any, want string) {
	s.t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		s.t.Fatalf("got %v, want %q", got, want)
	}
}

func TestReplayDecodesTheOriginalRecord(t *testing.T) {
	inLetterSite(t, plainSource+`, record: {k: key, h: 'headers["h"]', at: time, place: offset}`, strings.Replace(oneBranch, "map:", "set:", 1), func(t *testing.T, s *letterSite) {
		s.fail(3, `a|{"v":"1"}`, `b|{"v":"2x"}`, `c|{"v":"3y"}`, `d|no json`)
		s.deploy(fixedNumber, Options{})
		r := s.replay(ErrorFilter{}, 1, 0, 2, 0)
		if len(r.Letters) != 2 || r.Letters[0].Count != 2 || r.Letters[0].Node != "n" || len(r.Warnings) > 0 {
			t.Errorf("the preview has the causes %v, and warns %v", r.Letters, r.Warnings)
		}
		s.awaitLetters(5)
		s.wantText(s.replay(ErrorFilter{Node: "s"}, 0, 0, 1, 0).Warnings, "this very version")
		s.deploy(`int(replace(v, "y", ""))`, Options{})
		s.replay(ErrorFilter{Source: "other"}, 0, 0, 0, 0)
		s.replay(ErrorFilter{Since: time.Now().Add(time.Hour)}, 0, 0, 0, 0)
		s.replay(ErrorFilter{}, 1, 0, 1, 0)
		const row = `{"v":%q,"k":%q,"h":"kept","at":"2023-11-14T22:13:20Z","place":%d,"n":%d}`
		s.wantRows("out", fmt.Sprintf(row, "1", "a", 0, 1), fmt.Sprintf(row, "2x", "b", 1, 2), fmt.Sprintf(row, "3y", "c", 2, 3))
		if in, dead := len(s.rows("in")), len(s.rows("dead")); in != 4 || dead != 7 {
			t.Errorf("the source has %d records, and there are %d letters", in, dead)
		}
	})
}

func TestLetterIsReplayedOnceByAnyCommands(t *testing.T) {
	inLetterSite(t, plainSource, summed, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"v":"1"}`, `{"v":"10x"}`, `{"v":"100x"}`)
		s.halt()
		s.file = s.version(fixedNumber)
		commands := []*ErrorReplay{s.preview(ErrorFilter{}), s.preview(ErrorFilter{}), s.preview(ErrorFilter{})}
		var starting sync.WaitGroup
		for _, r := range commands[:2] {
			starting.Go(func() { noError(t, r.Start(t.Context())) })
		}
		starting.Wait()
		if r := s.preview(ErrorFilter{}); r.Records != 0 || r.Earlier.Waiting != 2 {
			t.Fatalf("without workers, %d records are new and %d wait", r.Records, r.Earlier.Waiting)
		}
		s.deploy(fixedNumber, Options{})
		s.wantOutcomes(commands[0], 2, 0, 0, 0)
		s.must(commands[2].Start(t.Context())) // it was frozen after its preview
		s.wantOutcomes(commands[2], 2, 0, 0, 0)
		s.deploy(fixedNumber, Options{})
		s.write("in", `{"v":"1000"}`)
		s.wantTotal(1111)
	})
}

func TestReplaySurvivesTheLossOfItsEpochs(t *testing.T) {
	inLetterSite(t, plainSource, summed, func(t *testing.T, s *letterSite) {
		s.fail(50, slices.Repeat([]string{`{"v":"1x"}`}, 50)...)
		s.deploy(fixedNumber, Options{})
		var losses atomic.Int32
		s.w.asked.Store(new(func(req kmsg.Request) {
			if _, commits := req.(*kmsg.EndTxnRequest); commits && losses.Add(1) <= 2 {
				p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "p/0"})
				_ = errors.Join(p.Init(t.Context()), p.Close()) // the total shows a failure
			}
		}))
		s.replay(ErrorFilter{}, 50, 0, 0, 0)
		if s.wantTotal(50); losses.Load() < 3 {
			t.Errorf("there were only %d commits", losses.Load())
		}
	})
}

func TestReplayTakesOnlyTheBranchesThatFailed(t *testing.T) {
	inLetterSite(t, plainSource, `operators:
  all: {from: s, map: {v: v}}
  a: {from: all, map: {a: BROKEN}}
  b: {from: all, map: {b: BROKEN}}
sinks: {a_out: {from: a, topic: out}, b_out: {from: b, topic: out}, copy: {from: all, topic: out}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"v":"1x"}`)
		s.nodes = strings.Replace(s.nodes, "{v: v}", "{v: v, stricter: 'int(v)'}", 1)
		s.nodes = strings.Replace(s.nodes, "{a: BROKEN}", "{a: BROKEN, stricter: stricter}", 1)
		working := strings.NewReplacer(", stricter: 'int(v)'", "", ", stricter: stricter", "").Replace(s.nodes)
		s.deploy(fixedNumber, Options{})
		r := s.replay(ErrorFilter{}, 0, 0, 1, 0) // it fails before the branches, and copy still must not get it again
		s.wantText(r.Effects, "{copy true 0 is unchanged")
		s.awaitLetters(3)
		s.nodes = working
		s.deploy(fixedNumber, Options{})
		s.replay(ErrorFilter{}, 1, 0, 0, 0)
		s.wantRows("out", `{"v":"1x"}`, `{"a":1}`, `{"b":1}`)
	})
}

func TestOnlyTheFailedRowsOfARecordEnter(t *testing.T) {
	for name, test := range map[string]struct {
		list, reasons string
		total         int
	}{
		"fixed where they failed": {`split(v, ",")`, "[]", 111},
		"changed on their way":    {`split(replace(v, "x", ""), ",")`, "it got all rows of the record", 112},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := strings.Replace(summed, "n: {from: s,", `list: {from: s, set: {v: 'LIST'}}, each: {from: list, unnest: v}, n: {from: each,`, 1)
			inLetterSite(t, plainSource, strings.Replace(nodes, "LIST", `split(v, ",")`, 1), func(t *testing.T, s *letterSite) {
				s.fail(2, `{"v":"1,10x,100x"}`)
				s.nodes = strings.Replace(nodes, "LIST", test.list, 1)
				s.deploy(fixedNumber, Options{})
				r := s.replay(ErrorFilter{}, 1, 0, 0, 0)
				s.wantText(r.Warnings, "each can make several rows")
				s.wantText(s.outcomes(r).Reasons, test.reasons)
				s.wantTotal(test.total)
			})
		})
	}
}

func TestRowsOfAnEnvelopeEnterAlone(t *testing.T) {
	inLetterSite(t, `topic: in, format: {json: {rows: all}}, schema: {v: string}`, summed, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"all":[{"v":"1"},{"v":"10x"},{}]}`)
		s.source = strings.Replace(s.source, "string", "string|null", 1)
		s.deploy(`int(replace(v ?? "100", "x", ""))`, Options{})
		s.replay(ErrorFilter{}, 2, 0, 0, 0)
		s.wantTotal(111)
	})
}

func TestPreviewWarnsOfWhatMayCountTwice(t *testing.T) {
	for want, nodes := range map[string][2]string{
		"reach n on several ways": {`a: {from: s, map: {v: v}}, b: {from: s, map: {v: '"1"'}}, n: {from: [a, b], map: {n: BROKEN}}`},
		"a, where they failed":    {`a: {from: s, map: {n: BROKEN}}, n: {from: a, map: {n: n}}`, `n: {from: s, map: {n: BROKEN}}`},
	} {
		t.Run(want, func(t *testing.T) {
			const rest = "operators: {%s}\nsinks: {o: {from: n, topic: out}, dead: {from: errors, topic: dead}}"
			inLetterSite(t, plainSource, fmt.Sprintf(rest, nodes[0]), func(t *testing.T, s *letterSite) {
				if s.fail(1, `{"v":"1,2x"}`); nodes[1] != "" {
					s.nodes = fmt.Sprintf(rest, nodes[1])
				}
				s.file = s.version(fixedNumber)
				s.wantText(s.preview(ErrorFilter{}).Warnings, want)
			})
		})
	}
}

func TestReplayedRowIsLateByItsPartitionsWatermark(t *testing.T) {
	const window = `w: {from: %s, aggregate: {window: {tumbling: 10s}, compute: {total: sum(n)}}}, t: {from: w, map: {total: total}}}
sinks: {o: {from: t, topic: out}, dead: {from: errors, topic: dead}}`
	inLetterSite(t, `topic: in, schema: {v: int64, at: timestamp(s)}, event_time: {field: at, out_of_order: 0s, idle: never}`,
		`operators: {n: {from: s, set: {n: BROKEN}}, `+fmt.Sprintf(window, "n"), func(t *testing.T, s *letterSite) {
			row := func(v string, second int) string { return fmt.Sprintf(`{"v":%s,"at":%d}`, v, 1_600_000_000+second) }
			s.fail(3, row("1", 1), row(`"10x"`, 2), row(`"100x"`, 11), row(`"10000x"`, 45), row("1000", 12))
			s.source, s.nodes = strings.Replace(s.source, "int64", "json", 1), strings.Replace(s.nodes, "BROKEN", `'int(replace(replace(string(v), "x", ""), "\"", "")) ?? 0'`, 1)
			s.deploy("", Options{})
			s.wantText(s.outcomes(s.replay(ErrorFilter{}, 2, 1, 0, 0)).Reasons, "its window in w has closed")
			s.write("in", row("2000", 13), row("0", 60)) // the row of second 45 has not made the first late
			s.wantRows("out", `{"total":1}`, `{"total":3100}`, `{"total":10000}`)
		})
}

// A row that the floor of an operator behind another refused was reported as replayed.
func TestReplayedRowOfAFinalResultIsLate(t *testing.T) {
	const nodes = `operators: {n: {from: s, set: {n: BROKEN}}, %s, aggregate: {window: {tumbling: 10s%s}, compute: {total: sum(n)}}}, t: {from: w, map: {total: total}}}
sinks: {o: {from: t, topic: out}, dead: {from: errors, topic: dead}}`
	for name, edited := range map[string]string{
		"raised lateness":   fmt.Sprintf(nodes, "w: {from: n", ", lateness: 1h"),
		"operator in front": fmt.Sprintf(nodes, "d: {from: n, dedup: {by: v, within: 1m, lateness: 1h}}, w: {from: d", ""),
	} {
		t.Run(name, func(t *testing.T) {
			inLetterSite(t, `topic: in, schema: {v: string, at: timestamp(s)}, event_time: {field: at, out_of_order: 0s, idle: never}`, fmt.Sprintf(nodes, "w: {from: n", ""), func(t *testing.T, s *letterSite) {
				row := func(v string, second int) string { return fmt.Sprintf(`{"v":%q,"at":%d}`, v, 1_600_000_000+second) }
				s.fail(2, row("1", 1), row("10x", 2), row("100x", 11), row("1000", 12))
				testwait.Until(t, "the first window", func() bool { return len(s.rows("out")) > 0 })
				s.nodes = edited
				s.deploy(fixedNumber, Options{})
				s.wantText(s.outcomes(s.replay(ErrorFilter{}, 1, 1, 0, 0)).Reasons, "its window in w has closed")
				s.write("in", row("0", 7200))
				s.wantRows("out", `{"total":1}`, `{"total":1100}`)
			})
		})
	}
}

func TestOldChangeOverwritesNoNewerRow(t *testing.T) {
	for name, test := range map[string]struct {
		source, from string
		outcomes     []int
	}{
		"table source": {`, table: {key: k}`, "s", []int{1, 0, 0, 2}},
		"verb table":   {"", "latest", []int{3, 0, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			inLetterSite(t, "", fmt.Sprintf("sinks: {o: {from: %s, topic: out}, dead: {from: errors, topic: dead}}", test.from), func(t *testing.T, s *letterSite) {
				records, want := []string{`a|{"v":0}`, `a|{"v":1}`, `b|{"v":2}`, `b|{"v":3}`, `c|{"v":4}`, `c|`}, map[string]string{"a": `{"v":1,"k":"a","n":1}`, "b": `{"v":3,"k":"b","n":1}`}
				if test.from != "s" {
					s.nodes += "\noperators: {latest: {from: s, table: {key: k}}}"
					records[5], want["c"] = `c|{"v":5}`, `{"v":5,"k":"c","n":1}`
				}
				s.source = `topic: in, schema: {v: int64}, record: {k: key, n: 'int(offset in [0, 3, 4] ? "x" : "1")'}` + test.source
				s.fail(3, records...)
				s.source = strings.Replace(s.source, `"x"`, `"1"`, 1)
				s.deploy("", Options{})
				s.replay(ErrorFilter{}, test.outcomes...)
				if s.halt(); fmt.Sprint(compacted(t, s.cluster, "out")) != fmt.Sprint(want) {
					t.Errorf("the table is %v, want %v", compacted(t, s.cluster, "out"), want)
				}
			})
		})
	}
}

func TestRebuildAndReplayCountARecordOnce(t *testing.T) {
	rebuild := Options{State: &StatePolicy{Rebuild: []string{"sum"}}}
	for name, steps := range map[string]func(*letterSite){
		"replay, then rebuild": func(s *letterSite) {
			s.deploy(fixedNumber, Options{})
			s.replay(ErrorFilter{}, 1, 0, 0, 0)
			s.deploy(fixedNumber, rebuild)
		},
		"rebuild, then replay": func(s *letterSite) {
			s.deploy(fixedNumber, rebuild)
			s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "sum was rebuilt since")
		},
		"rebuild while it waits": func(s *letterSite) {
			s.halt()
			r := s.preview(ErrorFilter{})
			s.must(r.Start(s.t.Context()))
			s.deploy(fixedNumber, rebuild)
			s.wantOutcomes(r, 0, 0, 0, 1)
		},
		"rebuild before the fix": func(s *letterSite) {
			s.deploy(brokenNumber, rebuild)
			s.deploy(fixedNumber, Options{})
			s.replay(ErrorFilter{}, 1, 0, 0, 0)
		},
		"rebuild by an edit that is no fix": func(s *letterSite) {
			s.deploy(brokenNumber+" + 0", rebuild)
			s.deploy(fixedNumber, Options{})
			s.replay(ErrorFilter{}, 1, 0, 0, 0)
		},
		"rebuild by no fix, then by the fix": func(s *letterSite) {
			s.deploy(brokenNumber+" + 0", rebuild)
			s.deploy(fixedNumber, rebuild)
			s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "sum was rebuilt since")
		},
		"replay, then rewind": func(s *letterSite) {
			s.deploy(fixedNumber, Options{})
			s.replay(ErrorFilter{}, 1, 0, 0, 0)
			s.must(Rewind(s.t.Context(), s.options(s.file, Options{}), time.Time{}, PauseInfo{}))
		},
		"rewind, then replay": func(s *letterSite) {
			s.deploy(fixedNumber, Options{})
			s.must(Rewind(s.t.Context(), s.options(s.file, Options{}), time.Time{}, PauseInfo{}))
			s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "was rewound since")
		},
		"rewind before the fix": func(s *letterSite) {
			s.must(Rewind(s.t.Context(), s.options(s.file, Options{}), time.Time{}, PauseInfo{}))
			s.awaitLetters(2)
			s.deploy(fixedNumber, Options{})
			if r := s.replay(ErrorFilter{}, 1, 0, 0, 0); len(r.Unreplayable) > 0 {
				s.t.Errorf("the record enters, and is also listed as %+v", r.Unreplayable)
			}
		},
		"seek, then replay": func(s *letterSite) {
			s.halt()
			s.must(s.client.CommitOffsets(s.t.Context(), client.GroupMeta{Group: "p", Generation: -1}, map[client.TopicPartition]client.Committed{{Topic: "in"}: {Offset: 1}}))
			s.deploy(fixedNumber, Options{State: &StatePolicy{MovedOffsets: AcceptOffsets}})
			testwait.Until(t, "the record", func() bool { return s.w.Stats().RowsIn > 0 && slices.Contains(s.results(), `{"total":11}`) })
			s.wantText(s.replay(ErrorFilter{}, 0, 0, 0, 0).Unreplayable, "was rewound since")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLetterSite(t, plainSource, summed, func(t *testing.T, s *letterSite) {
				s.fail(1, `{"v":"1"}`, `{"v":"10x"}`)
				steps(s)
				s.write("in", `{"v":"100"}`)
				s.wantTotal(111)
			})
		})
	}
}

func TestLettersThatCannotBeReplayed(t *testing.T) {
	inLetterSite(t, plainSource, `operators:
  n: {from: s, map: {n: BROKEN}}
  by: {from: s, aggregate: {by: [v], compute: {rows: count()}}}
  behind: {from: by, set: {n: 'int(v)'}}
sinks: {o: {from: n, topic: out}, b: {from: behind, topic: wide}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.fail(2, `{"v":"1x"}`, `{"v":"2"}`)
		other := s.start(strings.NewReplacer("pipeline: p", "pipeline: q", "topic: out", "topic: wide").Replace(s.file), Options{State: &StatePolicy{Drop: []string{"o", "b", "dead"}}})
		s.awaitLetters(4)
		s.must(other.stop())
		const old = `{"node":"n","cause":"old","source":"s","split":"in/0","offset":%d,"time":null,"key":null,"raw":%s,"row":null}`
		s.write("dead", "no letter", fmt.Sprintf(old, 7, "null"), fmt.Sprintf(old, 8, `"eyJ2IjoiM3gifQ=="`)) // {"v":"3x"}
		s.trim("in")
		s.deploy(fixedNumber, Options{})
		r := s.replay(ErrorFilter{}, 2, 0, 0, 0)
		s.wantText(r.Unreplayable, "[{ behind the row failed in or downstream of an operator with state, which has had its record and would get it twice; `millrace pipeline rewind p --to TIME` with the run's --data or --brokers computes it again 1} "+
			"{s n the record is gone from its topic, and the letter does not hold the record 1}]")
		s.wantText(r.Warnings, "1 of the records have letters of an earlier release")
		s.wantRows("out", `{"n":1}`, `{"n":2}`, `{"n":3}`)
	})
}

// A replayed row that stopped the pipeline would do so again at every start.
func TestReplayedRowNeverStopsThePipeline(t *testing.T) {
	for _, policy := range []string{"fail", "{action: route, max_rate: 0.5}"}[:testseed.Size(1, 2)] {
		t.Run(policy, func(t *testing.T) {
			inLetterSite(t, plainSource, `operators: {sum: {from: s, aggregate: {compute: {total: 'sum(int(v))'}}}}
sinks: {o: {from: sum, topic: out}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
				s.fail(1001, slices.Repeat([]string{`{"v":"x"}`}, 1001)...)
				s.nodes += "\non_error: " + policy
				s.deploy("", Options{})
				s.replay(ErrorFilter{}, 0, 0, 1001, 0)
				s.write("in", `{"v":"1"}`)
				s.wantTotal(1)
			})
		})
	}
}

func TestWorkersShareAReplay(t *testing.T) {
	skipIfShort(t)
	inLetterSite(t, `topic: wide, schema: {v: string}`, `options: {workers: 2, state_partitions: 4, epoch_max: 50ms}
operators: {n: {from: s, map: {v: v, n: BROKEN}}, sum: {from: n, aggregate: {compute: {total: 'sum(n + int(replace(v, "1x", "0")))'}}}}
sinks: {o: {from: sum, topic: out}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		for i := range int32(8) {
			s.must(p.Append("wide", i%4, 1, nil, fmt.Appendf(nil, `{"v":"%dx"}`, 1+i/4)))
		}
		s.must(p.Flush(t.Context()))
		s.deploy(brokenNumber, Options{})
		s.awaitLetters(8)
		s.deploy(fixedNumber, Options{})
		b := s.start(s.file, Options{Worker: "b"})
		s.awaitShards(s.w, 2)
		s.replay(ErrorFilter{}, 4, 0, 4, 0) // "2x" fails again behind the exchange
		if r := s.preview(ErrorFilter{}); r.Records != 4 {
			t.Errorf("%d records can be reprocessed again; not %v", r.Records, r.Unreplayable)
		}
		s.must(b.stop())
		s.wantTotal(4)
	})
}

func TestWorkerNeedsRightsOnlyForAReplay(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := &letterSite{site: &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}, source: plainSource, nodes: oneBranch}
	const allow = "millrace acl create --allow User:anna --operation create,read,write "
	grant(t, admin, []string{allow + "--topic in --topic out --topic dead --topic p.splits --topic p.pipeline-status --group p --transactional-id p/0"})
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "out", Partitions: 1}, client.TopicSpec{Name: "dead", Partitions: 1}))
	g, err := dsl.Parse("p.yaml", []byte(s.version(brokenNumber)), dsl.Catalog{})
	s.must(err)
	warnings := &collector{}
	p, err := open(Options{Graph: g, Cluster: anna, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.NewTextHandler(linesOf{warnings}, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	s.must(err)
	defer startRun(t, p)()
	s.write("in", `{"v":"1x"}`)
	if s.awaitLetters(1); strings.Contains(fmt.Sprint(warnings.sorted()), "replay") {
		t.Errorf("before any replay, the worker warns: %v", warnings.sorted())
	}
	r, err := PlanErrorReplay(t.Context(), Options{Graph: g, Cluster: admin}, ErrorFilter{})
	s.must(err)
	s.must(r.Start(t.Context()))
	testwait.Until(t, "a warning", func() bool {
		return strings.Contains(fmt.Sprint(warnings.sorted()), "read,write --topic p.pipeline-replays")
	})
	grant(t, admin, []string{allow + "--topic p.pipeline-replays"})
	s.must(r.Start(t.Context()))
	s.wantOutcomes(r, 0, 0, 1, 0)
}

// linesOf gives what is written to a collector.
type linesOf struct{ *collector }

func (l linesOf) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rows = append(l.rows, string(line))
	return len(line), nil
}

func TestReplayNamesTheRightsThatItLacks(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	noError(t, client.New(admin, client.Options{}).CreateTopics(t.Context(), client.TopicSpec{Name: "p.splits"}, client.TopicSpec{Name: "dead"}, client.TopicSpec{Name: "in"}))
	g, err := dsl.Parse("p.yaml", []byte((&letterSite{source: plainSource, nodes: oneBranch}).version(fixedNumber)), dsl.Catalog{})
	noError(t, err)
	o := Options{Graph: g, Cluster: anna, Principal: "User:anna"}
	_, err = PlanErrorReplay(t.Context(), o, ErrorFilter{})
	missing, ok := errors.AsType[*access.RightsMissing](err)
	if !ok {
		t.Fatal(err)
	}
	grant(t, admin, missing.Commands())
	r, err := PlanErrorReplay(t.Context(), o, ErrorFilter{})
	noError(t, err)
	noError(t, r.Start(t.Context()))
}
