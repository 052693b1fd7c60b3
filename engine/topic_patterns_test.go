package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// usageFile returns a pipeline that adds up each topic's values. Its sink's topic matches usage-*.
func usageFile(topic string, workers int) string {
	return fmt.Sprintf(`pipeline: p
options: {workers: %d, state_partitions: 4}
sources:
  usage: {topic: %s, schema: {v: int64}, record: {tenant: topic}}
operators:
  totals: {from: usage, aggregate: {by: [tenant], compute: {total: sum(v)}}}
sinks:
  totals: {from: totals, topic: usage-totals}
`, workers, topic)
}

const allUsage = `"usage-*"`

var tenfoldUsage = strings.Replace(usageFile(allUsage, 1), "sum(v)", "sum(10 * v)", 1)

// sendText writes a record to each of the two partitions of a topic, which it creates if necessary.
func (s *site) sendText(topic, value string) {
	s.t.Helper()
	c := client.New(s.cluster, client.Options{}) // a client remembers the ID of a deleted topic
	s.must(c.EnsureTopics(s.t.Context(), client.TopicSpec{Name: topic, Partitions: 2}))
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for partition := range int32(2) {
		s.must(p.Append(topic, partition, time.Now().UnixMilli(), nil, []byte(value)))
	}
	s.must(p.Flush(s.t.Context()))
}

// use adds twice v to a tenant's total.
func (s *site) use(tenant string, v int) {
	s.t.Helper()
	s.sendText("usage-"+tenant, fmt.Sprintf(`{"v":%d}`, v))
}

// usage returns the totals in a topic as text, such as "a=2 b=4".
func (s *site) usage(topic string) string {
	if _, err := s.client.DescribeTopic(s.t.Context(), topic); err != nil {
		return err.Error()
	}
	totals := map[string]string{}
	eachRecord(s.t, s.cluster, topic, true, func(key, value string, deleted bool) {
		var row struct {
			Tenant string
			Total  int
		}
		if deleted {
			delete(totals, key)
			return
		}
		s.must(json.Unmarshal([]byte(value), &row))
		totals[key] = fmt.Sprintf("%s=%d", strings.TrimPrefix(row.Tenant, "usage-"), row.Total)
	})
	return strings.Join(slices.Sorted(maps.Values(totals)), " ")
}

func (s *site) awaitUsage(topic, want string) {
	s.t.Helper()
	testwait.For(s.t, func() error {
		if got := s.usage(topic); got != want {
			return fmt.Errorf("the totals are %q, want %q", got, want)
		}
		return nil
	})
}

// expectUsage checks the totals once the pipeline has had the virtual time to count something twice.
func (s *site) expectUsage(want string) {
	s.t.Helper()
	time.Sleep(8 * time.Second)
	s.awaitUsage("usage-totals", want)
}

func forWorkers(t *testing.T, test func(s *site, workers int)) {
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			if workers > 1 {
				skipIfShort(t)
			}
			inSite(t, func(_ *testing.T, s *site) { test(s, workers) })
		})
	}
}

func TestAPatternReadsEachTopicOnce(t *testing.T) {
	forWorkers(t, func(s *site, workers int) {
		file := usageFile(allUsage, workers)
		stop := s.startAll(workers, file) // before any topic matches
		s.use("a", 1)
		s.expectUsage("a=2")
		for _, other := range []string{"usage", "usage-q.changelog", "usage-q.pipeline-late", "usage-a.outdated-records"} {
			s.sendText(other, `{"v":100}`)
		}
		s.use("b", 2)
		s.use("a", 1)
		s.expectUsage("a=4 b=4")
		stop()

		s.use("c", 3)
		s.use("b", 1)
		stop = s.startAll(workers, file)
		s.expectUsage("a=4 b=6 c=6")
		stop()
	})
}

func TestASuccessorReadsTheTopicsOfACrashedWorker(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		file := usageFile(allUsage, 1)
		s.use("a", 1)
		a := s.start(file, Options{Worker: "a"})
		s.expectUsage("a=2")
		frozen := make(chan struct{})
		var done atomic.Bool
		isNew := func(t kmsg.TxnOffsetCommitRequestTopic) bool { return t.Topic == "usage-b" }
		a.asked.Store(new(func(req kmsg.Request) {
			commit, ok := req.(*kmsg.TxnOffsetCommitRequest)
			if ok && slices.ContainsFunc(commit.Topics, isNew) && !done.Swap(true) {
				a.paused.Lock()
				close(frozen)
			}
		}))
		s.use("b", 2)
		testwait.Receive(s.t, "the first commit with the new topic", frozen)
		defer a.paused.Unlock()
		s.expel("a")
		s.start(file, Options{Worker: "b"})
		s.use("b", 1)
		s.expectUsage("a=2 b=6")
	})
}

func TestStartLatestSkipsOnlyWhatTheFirstStartFinds(t *testing.T) {
	for _, had := range []bool{false, true} {
		t.Run(fmt.Sprint("a topic at the first start: ", had), func(t *testing.T) {
			inSite(t, func(_ *testing.T, s *site) {
				file := usageFile(`{name: "usage-*", start: latest}`, 1)
				if had {
					s.use("a", 100)
				}
				stop := s.startAll(1, file)
				time.Sleep(time.Minute)
				stop()
				s.use("a", 1)
				s.use("b", 2)
				s.startAll(1, file)
				s.use("c", 3)
				s.expectUsage("a=2 b=4 c=6")
				s.must(Rewind(s.t.Context(), s.options(file, Options{}), time.Time{}, PauseInfo{}))
				s.use("c", 1)
				s.expectUsage("a=2 b=4 c=8")
			})
		})
	}
}

func TestATopicThatAPatternMatchesCanBeDeleted(t *testing.T) {
	forWorkers(t, func(s *site, workers int) {
		file := usageFile(allUsage, workers)
		s.use("a", 1)
		s.use("b", 2)
		stop := s.startAll(workers, file)
		s.use("b", 2)
		s.expectUsage("a=2 b=8")
		s.must(s.client.DeleteTopics(s.t.Context(), "usage-b"))
		s.use("a", 1)
		s.expectUsage("a=4 b=8")
		s.use("b", 1)
		s.expectUsage("a=4 b=10")
		s.must(s.client.DeleteTopics(s.t.Context(), "usage-b")) // and created again at once
		s.use("b", 5)
		s.expectUsage("a=4 b=20")
		stop()

		s.must(s.client.DeleteTopics(s.t.Context(), "usage-a"))
		s.use("a", 10)
		stop = s.startAll(workers, file)
		s.expectUsage("a=24 b=20")
		stop()

		rebuild := &StatePolicy{Rebuild: []string{"totals"}}
		s.refused(tenfoldUsage, Options{State: rebuild}, "topic usage-b was deleted", "--accept-gap")
		rebuild.AcceptGap = true
		s.start(tenfoldUsage, Options{State: rebuild})
		s.expectUsage("a=200 b=100")
	})
}

func TestATopicOfAListMustNotBeDeleted(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		file := usageFile("[usage-a, usage-b]", 1)
		s.use("a", 1)
		s.use("b", 2)
		s.use("c", 3)
		stop := s.startAll(1, file)
		s.expectUsage("a=2 b=4")
		stop()
		s.must(s.client.DeleteTopics(s.t.Context(), "usage-b"))
		s.refused(file, Options{}, "usage-b was deleted")
	})
}

func TestEditsOfTheTopicsKeepThePositions(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for _, edit := range []struct{ topic, want string }{
			{"usage-a", "a=2"},
			{allUsage, "a=4 b=4"},
			{`["usage-*", "!usage-b"]`, "a=6 b=4"},
			{"[usage-a, usage-b]", "a=8 b=8"},
			{"usage-b", "a=8 b=10"},
			{allUsage, "a=12 b=12"},
		} {
			s.use("a", 1)
			s.use("b", 1)
			stop := s.startAll(1, usageFile(edit.topic, 1))
			s.expectUsage(edit.want)
			stop()
			s.must(s.client.DeleteGroup(t.Context(), "p")) // as if its offsets had expired
		}
		// Both topics are inputs again, so the rebuild lacks nothing.
		s.start(tenfoldUsage, Options{State: &StatePolicy{Rebuild: []string{"totals"}}})
		s.use("a", 1)
		s.expectUsage("a=140 b=120")
	})
}

func TestAPatternNeverReadsTheTopicOfAFormerSink(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		file := strings.Replace(usageFile(allUsage, 1), "sum(v)", "count()", 1)
		s.use("a", 1)
		stop := s.startAll(1, file)
		s.expectUsage("a=2")
		stop()
		s.startAll(1, strings.Replace(file, "usage-totals", "totals", 1))
		s.use("a", 1)
		time.Sleep(time.Minute)
		s.awaitUsage("totals", "a=4")
	})
}

func TestAPatternIsRewoundAndRebuilt(t *testing.T) {
	forWorkers(t, func(s *site, workers int) {
		file := usageFile(allUsage, workers)
		s.use("a", 1)
		stop := s.startAll(workers, file)
		s.expectUsage("a=2")
		before := time.Now()
		s.use("b", 2)
		s.expectUsage("a=2 b=4")
		for i, to := range []time.Time{before, {}} {
			s.must(Rewind(s.t.Context(), s.options(file, Options{}), to, PauseInfo{}))
			s.use("a", 1)
			s.expectUsage(fmt.Sprintf("a=%d b=4", 4+2*i))
		}
		stop()
		s.use("c", 1)
		s.start(tenfoldUsage, Options{State: &StatePolicy{Rebuild: []string{"totals"}}})
		s.expectUsage("a=60 b=40 c=20")
	})
}

func TestAPatternOverTwoWritersIsRewoundWithThem(t *testing.T) {
	report := strings.Replace(reportOf("priced"), "topic: ~-priced", `topic: "~-p*"`, 1)
	inChain(t, 1, []string{statelessPrice, passOn, report}, func(c *chainSite) {
		c.rewind(c.deployBadly("100"))
		c.expectMended()
	})
}

// The second pipeline reads two topics by a pattern, and writes what the third reads by another.
func TestTwoWorkersOfAPatternAreRewoundDownstream(t *testing.T) {
	skipIfShort(t)
	router := chainedFile("price", ordersIn, "out: {from: orders, "+scaled+"}", `out: {from: out, topic: {name: ~-p, suffix: 'id % 2 == 0 ? "riced" : "assed"'}}`)
	report := strings.Replace(reportOf("priced"), "topic: ~-priced", `topic: "~-p*"`, 1)
	for name, files := range map[string][]string{
		"the reader": {statelessPrice, passOn, report},
		"the writer": {router, streamStep("pass", strings.Replace(chainedSource("priced"), "~-priced", `"~-p*"`, 1), "out: {from: priced, dedup: {by: [id], within: 1m}}", "other"), reportOf("other")},
		"the first":  {strings.Replace(dedupPrice, "topic: orders", `topic: "order*"`, 1), reportOf("priced")},
	} {
		t.Run(name, func(t *testing.T) {
			inChain(t, 2, files, func(c *chainSite) {
				c.rewind(c.deployBadly("100"))
				c.sell(2)
				c.expectMended()
			})
		})
	}
}

func TestFailedRowsOfAPatternAreReplayedWithTheirTopics(t *testing.T) {
	const nodes = `operators: {n: {from: s, map: {tenant: tenant, n: BROKEN}}}
sinks: {o: {from: n, topic: out}, dead: {from: errors, topic: dead}}`
	inLetterSite(t, `topic: "usage-*", schema: {v: string}, record: {tenant: topic}`, nodes, func(_ *testing.T, s *letterSite) {
		s.sendText("usage-a", `{"v":"1x"}`) // both topics have the same partitions and offsets
		s.sendText("usage-b", `{"v":"2x"}`)
		s.deploy(brokenNumber, Options{})
		s.awaitLetters(4)
		s.deploy(fixedNumber, Options{})
		s.replay(ErrorFilter{}, 4, 0, 0, 0)
		s.replay(ErrorFilter{}, 0, 0, 0, 0)
		const a, b = `{"tenant":"usage-a","n":1}`, `{"tenant":"usage-b","n":2}`
		s.wantRows("out", a, a, b, b)
	})
}

// hoursFile returns a pipeline that counts each topic's rows by hour.
func hoursFile(topic, idle string, workers int) string {
	return fmt.Sprintf(`pipeline: p
options: {workers: %d, state_partitions: 4}
sources:
  usage: {topic: %s, schema: {at: timestamp(ms)}, record: {tenant: topic}, event_time: {field: at, out_of_order: 3h, idle: %s, on_silence: wait}}
operators:
  hours: {from: usage, aggregate: {by: [tenant], window: {tumbling: 1h}, compute: {total: count()}}}
sinks:
  hours: {from: hours, topic: usage-totals, key: [tenant, window_start]}
`, workers, topic, idle)
}

// useAgo writes two rows of some age, and lets the pipeline read them.
func (s *site) useAgo(tenant string, age time.Duration) {
	s.t.Helper()
	s.sendText("usage-"+tenant, fmt.Sprintf(`{"at":%d}`, time.Now().Add(-age).UnixMilli()))
	time.Sleep(15 * time.Second)
}

// awaitLoss waits until the first loss in the status contains one of some texts. It returns the whole message.
func (s *site) awaitLoss(want ...string) (text string) {
	s.t.Helper()
	observer := Observe("p")
	testwait.For(s.t, func() error {
		o := s.overviewOnceKnown(observer)
		if len(o.Losses) == 0 || !slices.ContainsFunc(want, func(part string) bool { return strings.Contains(o.Losses[0].String(), part) }) {
			return fmt.Errorf("the losses are %v, want %q", o.Losses, want)
		}
		text = o.Losses[0].String()
		return nil
	})
	return text
}

// The warning said that the input had paused, and advised to raise idle.
func TestLateRowsOfAPatternNameTheNewTopic(t *testing.T) {
	for _, idle := range []string{"1s", "never"} {
		t.Run(idle, func(t *testing.T) {
			forWorkers(t, func(s *site, workers int) {
				file := hoursFile(allUsage, idle, workers)
				s.useAgo("a", time.Minute)
				stop := s.startAll(workers, file)
				time.Sleep(5 * time.Second)
				s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "usage-z", Partitions: 2}))
				time.Sleep(15 * time.Second)
				s.useAgo("a", 0) // which an idle topic follows
				stop()
				s.startAll(workers, file)
				s.useAgo("z", 9*time.Hour)
				text := s.awaitLoss("a new topic or partition begins at the watermark of the others: usage-z/")

				_, remedy, _ := strings.Cut(text, "--to ")
				remedy, _, _ = strings.Cut(remedy, "`")
				to, err := time.Parse(time.RFC3339, remedy)
				s.must(err)
				s.must(Rewind(s.t.Context(), s.options(file, Options{}), to, PauseInfo{}))
				s.useAgo("z", 0)
				s.expectUsage("z=2")
				s.expectLosses()
			})
		})
	}
}

// After a rewind, the status said that the results lacked twice as many rows as were late.
func TestLateRowsOfAPatternOrATopicCountOnceAfterARewind(t *testing.T) {
	for topic, tenant := range map[string]string{allUsage: "z", "usage-a": "a"} {
		t.Run(topic, func(t *testing.T) {
			forWorkers(t, func(s *site, workers int) {
				file := hoursFile(topic, "1s", workers)
				s.useAgo("a", 0)
				s.startAll(workers, file)
				s.useAgo("a", 0)
				second := []string{"the results lack at most 6 rows"} // that rewind rereads only 2 of 4
				if workers > 1 {
					// Each worker has its own count, which the rewind ends if that worker had none of the first rows.
					second = append(second, "the results lack at most 5 rows", "the results lack 4 rows")
				}
				for _, want := range [][]string{{"the results lack 2 rows"}, second} {
					s.useAgo("a", 0)
					before := time.Now()
					time.Sleep(time.Second)
					s.useAgo(tenant, 9*time.Hour)
					s.must(RewindDownstream(s.t.Context(), s.options(file, Options{}), before, PauseInfo{}, nil))
					time.Sleep(30 * time.Second)
					s.awaitLoss(want...)
				}
			})
		})
	}
}

// The note said that the totals counted only rows since the deletion, although they had older rows of other topics.
func TestALossOfAPatternNamesTheDeletedTopics(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := strings.Replace(hoursFile(allUsage, "1s", 1), "out_of_order: 3h, idle: 1s, on_silence: wait", "", 1)
		for _, tenant := range []string{"a", "b", "c"} {
			s.useAgo(tenant, 0)
		}
		s.startAll(1, file)
		s.expectUsage("a=2 b=2 c=2")
		s.must(s.client.DeleteTopics(t.Context(), "usage-b", "usage-c"))
		s.useAgo("b", 0)
		s.must(RewindDownstream(t.Context(), s.options(file, Options{State: &StatePolicy{AcceptGap: true}}), time.Time{}, PauseInfo{}, nil))
		s.awaitLoss("operator hours is incomplete: it lacks some rows of usage-b, usage-c from before ")
	})
}

func TestWorkersShareTheTopicsOfAPattern(t *testing.T) {
	skipIfShort(t)
	inSite(t, func(_ *testing.T, s *site) {
		file := usageFile(allUsage, 2)
		s.use("a", 1)
		a := s.start(file, Options{Worker: "a"})
		s.start(file, Options{Worker: "b"})
		s.awaitShards(a, 2)
		s.use("b", 1)
		s.awaitLayout(a, "both topics in both shards", func(l *layout.Layout) bool {
			return l.Distributed() && maps.EqualFunc(l.Input, map[string][]int32{"usage-a": {0, 1}, "usage-b": {0, 1}}, slices.Equal)
		})
		s.expectUsage("a=2 b=2")
	})
}

// The first rows of a new topic must not be late because the other topics have moved on before it was found.
func TestANewTopicIsNotLateAndAQuietOneHoldsNobody(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		useAt := func(tenant string, hour int) {
			s.sendText("usage-"+tenant, fmt.Sprintf(`{"at":"2025-03-02T%02d:30:00Z"}`, hour))
		}
		useAt("a", 0)
		useAt("quiet", 0)
		s.startAll(1, `pipeline: p
sources:
  usage: {topic: "usage-*", schema: {at: timestamp}, record: {tenant: topic}, event_time: {field: at, out_of_order: 0s, idle: 2s, on_silence: wait}}
operators:
  hours: {from: usage, aggregate: {by: [tenant], window: {tumbling: 1h}, compute: {total: count()}}}
sinks:
  hours: {from: hours, topic: usage-totals, key: tenant}
`)
		time.Sleep(5 * time.Second)
		useAt("a", 1)
		s.expectUsage("a=2 quiet=2")
		useAt("new", 2)
		useAt("a", 9)
		s.expectUsage("a=2 new=2 quiet=2")
	})
}

func TestAPatternAsksForNoSingleTopicInAnEpoch(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.use("a", 1)
		s.use("b", 1)
		w := s.start(strings.Replace(usageFile(allUsage, 1), "record:", "event_time: {arrival: true}, record:", 1), Options{})
		s.expectUsage("a=2 b=2")
		w.asked.Store(new(func(req kmsg.Request) {
			if r, ok := req.(*kmsg.MetadataRequest); ok && len(r.Topics) > 0 && slices.Contains([]string{"usage-a", "usage-b"}, *r.Topics[0].Topic) {
				t.Errorf("the pipeline asks for %s", *r.Topics[0].Topic)
			}
		}))
		s.use("a", 1)
		s.expectUsage("a=4 b=2")
	})
}

func TestAFirstStartTakesAPatternForTheTopicsThatItMatches(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		copyOf := func(name, topic string) string {
			return fmt.Sprintf("pipeline: %s\nsources: {s: {topic: %s, schema: {v: int64}}}\nsinks: {s: {from: s, topic: out}}\n", name, topic)
		}
		s.use("a", 1)
		stop := s.startAll(1, copyOf("p", allUsage))
		testwait.Until(s.t, "the copies", func() bool { return len(s.results()) == 2 })
		stop()
		for _, topic := range []string{"usage-a", `"*-a"`} {
			s.expectFailure(s.start(copyOf("q", topic), Options{}), "topic out")
		}
		s.startAll(1, copyOf("r", `"other-*"`))
	})
}

func TestAPatternWithTheACLsOfTheGuide(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := siteOn(t, func() client.Cluster { return admin })
	s.connect = func() client.Cluster { return anna }
	const allow = "millrace acl create --allow User:anna --operation "
	grant(t, admin, []string{
		allow + "create,read,write,describe_configs --topic usage-totals --topic p.splits --topic p.changelog --topic p.pipeline-status",
		allow + "read --group p", allow + "write --transactional-id p/0", allow + "describe --topic usage-a",
	})
	s.use("a", 1)
	file := usageFile(allUsage, 1)
	err := s.start(file, Options{Principal: "User:anna"}).wait()
	if missing, ok := errors.AsType[*access.RightsMissing](err); !ok || !slices.Contains(missing.Commands(), allow+"read --topic usage-a") {
		t.Fatalf("a topic that may not be read ends the run with: %v", err)
	}
	grant(t, admin, []string{allow + "read,describe_configs --topic usage- --pattern prefixed"})
	s.start(file, Options{})
	s.use("b", 2)
	s.awaitUsage("usage-totals", "a=2 b=4")

	// Without its ACLs, a topic looks deleted.
	revoke, filter := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType, filter.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypePrefixed
	filter.Operation, filter.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	revoke.Filters = append(revoke.Filters, filter)
	grant(t, admin, []string{allow + "read --topic usage-a"})
	_, err = revoke.RequestWith(t.Context(), admin)
	s.must(err)
	s.use("a", 1)
	testwait.Until(t, "an epoch without usage-b", func() bool { return s.usage("usage-totals") == "a=4 b=4" && s.lastRecord().Reads["usage-b"] == "" })
	s.use("b", 1)
	grant(t, admin, []string{allow + "read --topic usage-b"})
	s.awaitUsage("usage-totals", "a=4 b=6")
}

func TestWhatSeveralTopicsCannotDo(t *testing.T) {
	const row = "schema: {n: int64}"
	for want, c := range map[string][2]string{
		"can read the same topic":            {`s: {topic: "usage-*", ` + row + `}, eu: {topic: "*-eu", ` + row + "}", "out"},
		"neither the name of a topic nor":    {`s: {topic: [a, "b c"], ` + row + "}", "out"},
		"selects no topic":                   {`s: {topic: ["!a"], ` + row + "}", "out"},
		"a table is read from one topic":     {"s: {topic: [a, b], " + row + ", table: {key: n}}", "out"},
		"cannot keep times of arrival":       {"s: {topic: [a, b], " + row + ", event_time: {arrival: true, field: at}}", "out"},
		"whose records have no common order": {"s: {topic: [a, b], " + row + "}", "{name: out, forward: true}"},
	} {
		_, err := dsl.Parse("p.yaml", fmt.Appendf(nil, "pipeline: p\nsources: {%s}\nsinks: {out: {from: s, topic: %s}}\n", c[0], c[1]), dsl.Catalog{})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
