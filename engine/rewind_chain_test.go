package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// These tests run a chain twice over the same orders. The copy "right" never has a bad deploy, and the copy "mended" must
// end with the same tables. In a file, ~ stands for the copy, FACTOR for what a bad deploy changes, and WORKERS for their number.

const (
	chainedRows = "schema: {id: int64, shop: int64, cents: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 2s, idle: 1s, on_silence: wait}"
	chainedSums = "compute: {n: count(), cents: sum(cents)}"
	scaled      = "map: {id: id, shop: shop, cents: cents * FACTOR, at: at}"
	ordersIn    = "orders: {topic: orders, " + chainedRows + "}"
	shopsIn     = "shops: {topic: shops, schema: {shop: int64, city: string, since: timestamp(ms)}, table: {key: shop}%s}"
)

func chainedFile(name, sources, operators, sinks string) string {
	return fmt.Sprintf("pipeline: ~_%s\noptions: {workers: WORKERS, state_partitions: 4}\nsources: {%s}\noperators: {%s}\nsinks: {%s}\n", name, sources, operators, sinks)
}

// streamStep returns a pipeline whose operator out writes a stream.
func streamStep(name, sources, operators, topic string) string {
	return chainedFile(name, sources, operators, "out: {from: out, topic: ~-"+topic+", key: id}")
}

func chainedSource(topic string) string {
	return fmt.Sprintf("%s: {topic: ~-%[1]s, %s}", topic, chainedRows)
}

// reportOf returns the last pipeline of a chain, which has a total and windows.
func reportOf(topics ...string) string {
	var sources []string
	for _, topic := range topics {
		sources = append(sources, chainedSource(topic))
	}
	from := "from: [" + strings.Join(topics, ", ") + "]"
	return chainedFile("report", strings.Join(sources, ", "),
		"total: {"+from+", aggregate: {by: [shop], "+chainedSums+"}}, windows: {"+from+", aggregate: {window: {tumbling: 2s}, "+chainedSums+"}}",
		"total: {from: total, topic: ~-total}, windows: {from: windows, topic: ~-windows, key: window_start}")
}

var (
	statelessPrice = streamStep("price", ordersIn, "out: {from: orders, "+scaled+"}", "priced")
	dedupPrice     = streamStep("price", ordersIn, "once: {from: orders, dedup: {by: [id], within: 1m}}, out: {from: once, "+scaled+"}", "priced")
	passOn         = streamStep("pass", chainedSource("priced"), "out: {from: priced, filter: id % 7 != 0}", "passed")
)

// chainSite runs both copies of a chain, whose first file gets the bad deploy.
type chainSite struct {
	*site
	files   []string
	workers int
	random  *rand.Rand
	nextID  int
	stops   map[string]func() // by pipeline
}

func inChain(t *testing.T, workers int, files []string, test func(*chainSite)) {
	inSite(t, func(t *testing.T, s *site) {
		c := &chainSite{site: s, files: files, workers: workers, random: rand.New(rand.NewPCG(1, 0)), stops: map[string]func(){}}
		s.tune = func(o *Options) { o.Graph.Options.Checkpoint = time.Hour }
		specs := []client.TopicSpec{{Name: "orders", Partitions: 3}, {Name: "shops", Partitions: 1}}
		for _, topic := range []string{"priced", "passed", "other", "total", "windows"} {
			specs = append(specs, client.TopicSpec{Name: "right-" + topic, Partitions: 2}, client.TopicSpec{Name: "mended-" + topic, Partitions: 2})
		}
		s.must(s.client.EnsureTopics(t.Context(), specs...))
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		for shop := range 3 {
			s.must(p.Append("shops", 0, time.Now().UnixMilli(), fmt.Append(nil, shop), fmt.Appendf(nil, `{"shop":%d,"city":"c","since":0}`, shop)))
		}
		s.must(p.Flush(t.Context()))
		for _, file := range files {
			c.deploy(c.text(file, "right", "1"))
			c.deploy(c.text(file, "mended", "1"))
		}
		test(c)
		for _, stop := range c.stops {
			stop()
		}
	})
}

func (c *chainSite) text(file, copy, factor string) string {
	return strings.NewReplacer("~", copy, "FACTOR", factor, "WORKERS", fmt.Sprint(c.workers)).Replace(file)
}

func (c *chainSite) deploy(text string) {
	name := c.options(text, Options{}).Graph.Name
	c.stop(name)
	c.stops[name] = c.startAll(c.workers, text)
}

func (c *chainSite) stop(name string) {
	if stop := c.stops[name]; stop != nil {
		stop()
	}
	delete(c.stops, name)
}

// deployWith is deploy for one worker with options.
func (c *chainSite) deployWith(text string, o Options) {
	name := c.options(text, Options{}).Graph.Name
	c.stop(name)
	w := c.start(text, o)
	c.await(w, StatusRunning)
	c.stops[name] = func() { c.must(w.stop()) }
}

// refusal returns the error of a rewind that must be refused with some words.
func (c *chainSite) refusal(to time.Time, want ...string) error {
	c.t.Helper()
	err := RewindDownstream(c.t.Context(), c.mended("price"), to, PauseInfo{}, c.optionsOf)
	for _, text := range want {
		if err == nil || !strings.Contains(err.Error(), text) {
			c.t.Fatalf("the rewind ends with %v, want %q", err, text)
		}
	}
	return err
}

// offered returns the time that a refusal offers.
func (c *chainSite) offered(refusal error) time.Time {
	c.t.Helper()
	_, advice, _ := strings.Cut(refusal.Error(), "the earliest time to which a rewind works is ")
	text, _, _ := strings.Cut(advice, " ")
	earliest, err := time.Parse(time.RFC3339, text)
	if err != nil {
		c.t.Fatalf("no time is offered in: %v", refusal)
	}
	return earliest
}

func (c *chainSite) rewindWithGap(to time.Time) {
	c.t.Helper()
	o := c.mended("price")
	o.State = &StatePolicy{AcceptGap: true}
	c.must(RewindDownstream(c.t.Context(), o, to, PauseInfo{}, c.optionsOf))
}

// sell writes orders for some seconds, a little out of order.
func (c *chainSite) sell(seconds int) {
	p := c.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for range 5 * seconds {
		now := time.Now().UnixMilli()
		for partition := range int32(3) {
			c.nextID++
			row := fmt.Appendf(nil, `{"id":%d,"shop":%d,"cents":%d,"at":%d}`, c.nextID, c.nextID%3, 1+c.random.IntN(9), now-c.random.Int64N(1500))
			c.must(p.Append("orders", partition, now, nil, row))
		}
		c.must(p.Flush(c.t.Context()))
		time.Sleep(200 * time.Millisecond)
	}
}

// deployBadly runs a bad version of the first pipeline for a while, and then the right one. It returns a time before that.
func (c *chainSite) deployBadly(factor string) time.Time {
	c.sell(20) // a point lies within 8 commits, or 2/7 of its age; so a third pipeline goes back at most 17 s further than asked
	before := time.Now()
	c.sell(1)
	c.deploy(c.text(c.files[0], "mended", factor))
	c.sell(6)
	c.deploy(c.text(c.files[0], "mended", "1"))
	c.sell(2)
	return before
}

func (c *chainSite) optionsOf(_ context.Context, pipeline string) (Options, error) {
	for _, file := range c.files {
		if o := c.options(c.text(file, "mended", "1"), Options{}); o.Graph.Name == pipeline {
			return o, nil
		}
	}
	return Options{}, fmt.Errorf("no file for %s", pipeline)
}

func (c *chainSite) mended(name string) Options {
	o, err := c.optionsOf(c.t.Context(), "mended_"+name)
	c.must(err)
	return o
}

// rewind rewinds the chain, and checks that each pipeline has a rewind point to go to.
func (c *chainSite) rewind(to time.Time) {
	c.t.Helper()
	plans, err := PlanRewindDownstream(c.t.Context(), c.mended("price"), to, c.optionsOf)
	c.must(err)
	if len(plans) != len(c.files) {
		c.t.Fatalf("%d of %d pipelines are planned", len(plans), len(c.files))
	}
	for _, plan := range plans {
		if plan.To.IsZero() != to.IsZero() || plan.To.After(to) {
			c.t.Errorf("%s goes back to %v for %v", plan.Pipeline, plan.To, to)
		}
	}
	c.rewindFar(to)
}

// rewindFar is rewind for the earliest time that works, before which a reader may have no point left.
func (c *chainSite) rewindFar(to time.Time) {
	c.t.Helper()
	c.must(RewindDownstream(c.t.Context(), c.mended("price"), to, PauseInfo{}, c.optionsOf))
}

// table returns the last value of each key in a sink of a copy's report. Like a query, it leaves out outdated offsets.
func (c *chainSite) table(copy, topic string) map[string]string {
	described, err := outputs.Read(c.t.Context(), c.cluster, copy+"_report")
	c.must(err)
	sink := described.Sinks[slices.IndexFunc(described.Sinks, func(s outputs.Sink) bool { return s.Topic == copy+"-"+topic })]
	starts, ends, err := logrange.Bounds(c.t.Context(), c.client, client.LastStable, logrange.Partitions(sink.Topic, 2)...)
	c.must(err)
	rows := map[string]string{}
	reader := logrange.Reader{Client: c.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted}}
	c.must(reader.Read(c.t.Context(), starts, ends, func(tp client.TopicPartition, r *client.Records) error {
		outdates := func(m outputs.Mark) bool {
			return r.Offset < m.Offsets[tp.Partition] && (m.From == nil || m.Starts != nil && r.Offset >= m.Starts[tp.Partition])
		}
		switch {
		case slices.ContainsFunc(sink.Rewinds, outdates):
		case r.Value == nil:
			delete(rows, string(r.Key))
		default:
			rows[string(r.Key)] = string(r.Value)
		}
		return nil
	}))
	return rows
}

// differences returns the rows in which the copies' results differ, once both have caught up.
func (c *chainSite) differences() (found []string) {
	time.Sleep(10 * time.Second)
	c.sell(1) // so that all partitions have a late watermark, however they have followed each other
	time.Sleep(10 * time.Second)
	for _, topic := range []string{"total", "windows"} {
		want, got := c.table("right", topic), c.table("mended", topic)
		if len(want) == 0 {
			c.t.Fatalf("the right %s is empty", topic)
		}
		keys := slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(got)))
		slices.Sort(keys)
		for _, key := range slices.Compact(keys) {
			if got[key] != want[key] {
				found = append(found, fmt.Sprintf("%s has %q, want %q", topic, got[key], want[key]))
			}
		}
	}
	return found
}

func (c *chainSite) expectMended() {
	c.t.Helper()
	if found := c.differences(); found != nil {
		c.t.Fatal(strings.Join(found, "\n"))
	}
}

// After a bad deploy, a rewind made the next pipeline count the bad rows and the right ones.
func TestARewindDownstreamUndoesABadDeploy(t *testing.T) {
	joined := "j: {from: {left: orders, right: shops}, join: {on: shop}}, out: {from: j, " + scaled + "}"
	chains := map[string][]string{
		"stateless": {statelessPrice, passOn, reportOf("passed")},
		"dedup":     {dedupPrice, streamStep("pass", chainedSource("priced"), "out: {from: priced, dedup: {by: [id], within: 1m}}", "passed"), reportOf("passed")},
		"windows": {streamStep("price", ordersIn, "w: {from: orders, aggregate: {by: [shop], window: {tumbling: 1s}, "+chainedSums+"}}, "+
			"out: {from: w, map: {id: shop, shop: shop, cents: cents * FACTOR, at: window_start}}", "priced"), reportOf("priced")},
		"lookup": {streamStep("price", "orders: {topic: orders, "+chainedRows+"}, "+fmt.Sprintf(shopsIn, ", event_time: {idle: 1s}"),
			strings.Replace(joined, "on: shop", "on: shop, lookup: true", 1), "priced"), reportOf("priced")},
		"join by time": {streamStep("price", ordersIn+", "+fmt.Sprintf(shopsIn, ", event_time: {field: since, idle: 1s}"),
			"once: {from: orders, dedup: {by: [id], within: 1m}}, "+strings.Replace(joined, "left: orders", "left: once", 1), "priced"), reportOf("priced")},
		"join of streams": {streamStep("price", ordersIn, "next: {from: orders, map: {id: id + 4, bonus: cents}}, "+
			"j: {from: {left: orders, right: next}, join: {on: id, within: 3s}}, out: {from: j, "+scaled+"}", "priced"), reportOf("priced")},
		"table of versions": {dedupPrice, streamStep("pass", ordersIn+", "+strings.Replace(chainedSource("priced"), "out_of_order: 2s, idle: 1s, on_silence: wait}", "on_silence: wait}, table: {key: id}", 1),
			"j: {from: {left: orders, right: priced}, join: {on: id, prefix: p_}}, out: {from: j, map: {id: id, shop: shop, cents: p_cents, at: at}}", "passed"), reportOf("passed")},
		"diamond": {statelessPrice, passOn, streamStep("other", chainedSource("priced"), "out: {from: priced, dedup: {by: [id], within: 1m}}", "other"), reportOf("passed", "other")},
		"router":  {chainedFile("price", ordersIn, "out: {from: orders, "+scaled+"}", `out: {from: out, topic: {name: ~-p, suffix: 'id % 2 == 0 ? "riced" : "assed"'}}`), reportOf("priced", "passed")},
	}
	for name, files := range chains {
		for workers := 1; workers <= 2; workers++ {
			t.Run(fmt.Sprint(name, " ", workers), func(t *testing.T) {
				if name != "stateless" {
					testseed.Slow(t)
				}
				inChain(t, workers, files, func(c *chainSite) {
					c.rewind(c.deployBadly("100"))
					c.sell(2)
					c.expectMended()
				})
			})
		}
	}
}

// The outdated records stay in the topic, so every later reading must skip them too. Those of this bad deploy are an hour
// ahead, as are the watermarks in their headers.
func TestOutdatedRecordsStaySkipped(t *testing.T) {
	ahead := strings.Replace(dedupPrice, "event_time: {field: at,", `event_time: {expr: 'at + duration("1h") * (FACTOR - 1)',`, 1)
	ahead = strings.Replace(ahead, "at: at}", `at: 'at + duration("1h") * (FACTOR - 1)'}`, 1)
	inChain(t, 1, []string{ahead, reportOf("priced")}, func(c *chainSite) {
		before := c.deployBadly("2")
		c.rewind(before)
		c.expectMended()
		for _, to := range []time.Time{before.Add(3 * time.Second), {}} {
			c.must(Rewind(c.t.Context(), c.mended("report"), to, PauseInfo{}))
			c.expectMended()
		}

		c.stops["mended_report"]()
		edited := strings.Replace(c.files[1], "by: [shop], compute: {n: count()", "by: [shop], compute: {n: count(id)", 1)
		w := c.start(c.text(edited, "mended", "1"), Options{State: &StatePolicy{Rebuild: []string{AllOperators}}})
		c.expectMended()
		c.must(w.stop())
		c.stops["mended_report"] = func() {}
	})
}

func TestAChainIsRewoundSeveralTimes(t *testing.T) {
	testseed.Slow(t)
	inChain(t, 1, []string{statelessPrice, passOn, reportOf("passed")}, func(c *chainSite) {
		c.sell(30)
		first := c.deployBadly("100")
		c.rewind(first)
		c.rewind(c.deployBadly("0"))
		c.expectMended()
		c.rewind(first.Add(-2 * time.Second))
		c.expectMended()
		c.rewind(time.Time{})
		c.expectMended()
	})
}

// Results from before the time stay as the old file has written them.
func TestARewindDownstreamBeginsAtAPause(t *testing.T) {
	inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
		c.sell(3)
		time.Sleep(3 * time.Second)
		before := time.Now()
		time.Sleep(time.Second)
		c.deploy(c.text(statelessPrice, "right", "2"))
		c.deploy(c.text(statelessPrice, "mended", "100"))
		c.sell(3)
		c.files = []string{strings.ReplaceAll(statelessPrice, "FACTOR", "2"), c.files[1]}
		c.deploy(c.text(c.files[0], "mended", ""))
		c.rewind(before)
		c.expectMended()
	})
}

// The warning about the late rows behind a writer that was rewound alone advises this.
func TestARewindDownstreamMendsOneOfTheWriterAlone(t *testing.T) {
	inChain(t, 1, []string{dedupPrice, reportOf("priced")}, func(c *chainSite) {
		before := c.deployBadly("100")
		plan, err := PlanRewind(c.t.Context(), c.mended("price"), before)
		if c.must(err); !slices.Equal(plan.Readers, []string{"mended_report"}) {
			c.t.Errorf("the readers are %q", plan.Readers)
		}
		c.must(Rewind(c.t.Context(), c.mended("price"), before, PauseInfo{}))
		if c.differences() == nil {
			c.t.Error("nothing counts twice")
		}
		c.rewind(before)
		c.expectMended()
	})
}

// Only the records of the pipeline that is rewound are outdated.
func TestARewindDownstreamKeepsTheRecordsOfOtherWriters(t *testing.T) {
	other := streamStep("other", ordersIn, "out: {from: orders, set: {cents: cents + 1000}}", "priced")
	report := strings.Replace(reportOf("priced"), "out_of_order: 2s", "out_of_order: 15s", 1)
	inChain(t, 1, []string{statelessPrice, other, report}, func(c *chainSite) {
		before := c.deployBadly("100")
		o := c.mended("price")
		err := RewindDownstream(c.t.Context(), o, before, PauseInfo{}, c.optionsOf)
		if err == nil || !strings.Contains(err.Error(), "is also written by mended_other") || !strings.Contains(err.Error(), "add --accept-gap") {
			c.t.Fatalf("the rewind ends with %v", err)
		}
		o.State = &StatePolicy{AcceptGap: true}
		c.must(RewindDownstream(c.t.Context(), o, before, PauseInfo{}, c.optionsOf))
		c.expectMended()
	})
}

// dying fails all requests once some number of transactions have been asked to end.
type dying struct {
	client.Cluster
	left *atomic.Int32
	kill context.CancelFunc
}

func (d dying) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.EndTxn.Int16() {
		d.left.Add(-1)
	}
	if d.left.Load() <= 0 {
		d.kill()
		return nil, errors.New("killed")
	}
	return d.Cluster.Request(ctx, req)
}

func (d dying) Broker(id int32) kmsg.Requestor {
	return dying{oneBroker{d.Cluster, id}, d.left, d.kill}
}

func TestAnInterruptedRewindDownstreamIsCompleted(t *testing.T) {
	for commits := range int32(testseed.Size(1, 3)) {
		for _, resumes := range []bool{false, true} {
			t.Run(fmt.Sprint(commits, " ", resumes), func(t *testing.T) {
				inChain(t, 1, []string{statelessPrice, passOn, reportOf("passed")}, func(c *chainSite) {
					before := c.deployBadly("100")
					ctx, kill := context.WithCancel(c.t.Context())
					defer kill()
					o, left := c.mended("price"), new(atomic.Int32)
					left.Store(2 + commits)
					o.Cluster = dying{o.Cluster, left, kill}
					if err := RewindDownstream(ctx, o, before, PauseInfo{}, c.optionsOf); err == nil || !strings.Contains(err.Error(), "until you repeat the rewind") {
						c.t.Fatalf("the rewind ends with %v", err)
					}
					for _, name := range []string{"mended_price", "mended_pass", "mended_report"} {
						if now, err := Observe(name).Overview(c.t.Context(), c.cluster); err != nil || !now.Held {
							c.t.Errorf("%s is not held: %v", name, err)
						}
						if resumes {
							c.must(Resume(c.t.Context(), c.cluster, name))
						}
					}
					c.sell(4)
					c.must(RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf))
					c.expectMended()
				})
			})
		}
	}
}

// The last pipeline cannot compute its total again, so none may go back.
func TestARefusedRewindDownstreamChangesNothing(t *testing.T) {
	inChain(t, 1, []string{statelessPrice, passOn, reportOf("passed")}, func(c *chainSite) {
		c.sell(3)
		time.Sleep(3 * time.Second)
		c.trimPartition("mended-passed", 0)
		before := time.Now()
		c.sell(3)
		err := RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf)
		if err == nil || !strings.Contains(err.Error(), "pipeline mended_report is downstream of mended_price: pipeline mended_report cannot be rewound") {
			c.t.Fatalf("the rewind ends with %v", err)
		}
		c.expectMended()
		if got, want := len(c.readWhole("mended-priced")), len(c.readWhole("right-priced")); got != want {
			c.t.Errorf("the first pipeline has written %d records for %d", got, want)
		}
	})
}

const (
	shopTotalsSink = "sums: {from: orders, aggregate: {by: [shop], compute: {cents: sum(cents * FACTOR)}}}"
	shopTotalsIn   = "sums: {topic: ~-priced, schema: {shop: int64, cents: int64}%s}"
)

// A table's sink replaces its rows, so only a reader of its records as a stream counts any twice.
func TestReadersOfATable(t *testing.T) {
	writer := chainedFile("price", ordersIn, shopTotalsSink, "out: {from: sums, topic: ~-priced}")
	asTable := chainedFile("report", fmt.Sprintf(shopTotalsIn, ", table: {key: shop}"), "n: {from: sums, aggregate: {by: [cents], compute: {n: count()}}}",
		"total: {from: sums, topic: ~-total}, n: {from: n, topic: ~-windows}")
	asStream := chainedFile("pass", "sums: {topic: {name: ~-priced, changes: true}, schema: {shop: int64, cents: int64}}", "out: {from: sums, filter: cents > 0}", "out: {from: out, topic: ~-passed}")
	inChain(t, 1, []string{writer, asTable}, func(c *chainSite) {
		c.sell(4)
		before := time.Now()
		c.sell(2)
		readers := func() []string {
			plan, err := PlanRewind(c.t.Context(), c.mended("price"), before)
			c.must(err)
			return plan.Readers
		}
		if got := readers(); len(got) > 0 {
			c.t.Errorf("%q would count rows twice", got)
		}
		c.rewind(before)
		c.expectMended()

		c.files = append(c.files, asStream)
		c.deploy(c.text(asStream, "mended", ""))
		c.sell(1)
		if got := readers(); !slices.Equal(got, []string{"mended_pass"}) {
			c.t.Errorf("%q would count rows twice", got)
		}
		c.must(RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf))
		c.expectMended()
	})
}

// A lookup takes its table as it is, so it must not read its orders again while the writer has set that table back.
func TestALookupWaitsForItsRewoundTable(t *testing.T) {
	writer := chainedFile("price", "shops: {topic: shops, schema: {shop: int64}}", "sums: {from: shops, aggregate: {by: [shop], compute: {cents: count() * FACTOR}}}", "out: {from: sums, topic: ~-priced}")
	reader := chainedFile("report", "orders: {topic: orders, schema: {shop: int64}}, "+fmt.Sprintf(shopTotalsIn, ", table: {key: shop}"),
		"j: {from: {left: orders, right: sums}, join: {on: shop, lookup: true}}, total: {from: j, aggregate: {by: [shop], "+chainedSums+"}}",
		"total: {from: total, topic: ~-total}, sums: {from: sums, topic: ~-windows}")
	inChain(t, 1, []string{writer, reader}, func(c *chainSite) {
		time.Sleep(5 * time.Second)
		c.deployBadly("100")
		c.rewind(time.Time{})
		c.expectMended()

		var said strings.Builder
		warning := func(ctx context.Context, pipeline string) (Options, error) {
			o, err := c.optionsOf(ctx, pipeline)
			o.Logger = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelWarn}))
			return o, err
		}
		c.must(Pause(c.t.Context(), c.cluster, "mended_price", PauseInfo{}))
		c.must(RewindDownstream(c.t.Context(), c.mended("price"), time.Time{}, PauseInfo{}, warning))
		if !strings.Contains(said.String(), "rewind mended_report when mended_price has caught up") {
			c.t.Errorf("the rewind says %q", said.String())
		}
		time.Sleep(5 * time.Second)
		c.must(Resume(c.t.Context(), c.cluster, "mended_price"))
		time.Sleep(5 * time.Second)
		c.must(Rewind(c.t.Context(), c.mended("report"), time.Time{}, PauseInfo{}))
		c.expectMended()
	})
}

// A rewind writes a table's sink again as a whole, and a record's timestamp is the time of its writing.
func TestAJoinByTimeCannotGetAllVersionsAgain(t *testing.T) {
	for _, test := range []struct{ operator, dating, want string }{
		{"table: {key: shop}", ", event_time: {field: at, idle: 1s}", "is set back without the times of its changes"},
		{"filter: id > 0", ", event_time: {idle: 1s}", "dates its table by the timestamps of records"},
	} {
		t.Run(test.operator, func(t *testing.T) {
			writer := chainedFile("price", ordersIn, "out: {from: orders, "+test.operator+"}", "out: {from: out, topic: ~-priced, key: shop}")
			reader := streamStep("pass", ordersIn+", last: {topic: ~-priced, schema: {shop: int64, at: timestamp(ms)}, table: {key: shop}"+test.dating+"}",
				"out: {from: {left: orders, right: last}, join: {on: shop, prefix: last_}}", "passed")
			inChain(t, 1, []string{writer, reader}, func(c *chainSite) {
				c.sell(2)
				o := c.mended("price")
				err := RewindDownstream(c.t.Context(), o, time.Time{}, PauseInfo{}, c.optionsOf)
				if err == nil || !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), "add --accept-gap") {
					c.t.Fatalf("the rewind ends with %v", err)
				}
				o.State = &StatePolicy{AcceptGap: true}
				c.must(RewindDownstream(c.t.Context(), o, time.Time{}, PauseInfo{}, c.optionsOf))
			})
		})
	}
}

// The readers would lose the results of deleted records, which the writer cannot write again.
func TestARewindDownstreamNamesATimeThatWorks(t *testing.T) {
	inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
		c.sell(3)
		time.Sleep(3 * time.Second)
		c.trimPartition("orders", 0)
		c.deployBadly("100")
		c.rewindFar(c.offered(c.refusal(time.Time{}, "the pipelines that read its results would lose")))
		c.expectMended()
	})
}

// The number of workers changes between the rewind point and the rewind.
func TestARewindDownstreamAfterARescale(t *testing.T) {
	testseed.Slow(t)
	for _, workers := range [][2]int{{1, 3}, {3, 1}} {
		t.Run(fmt.Sprint(workers), func(t *testing.T) {
			inChain(t, workers[0], []string{dedupPrice, passOn, reportOf("passed")}, func(c *chainSite) {
				c.sell(40) // the commits of the rescale thin out the earlier points
				before := c.deployBadly("100")
				c.workers = workers[1]
				for _, file := range c.files {
					c.deploy(c.text(file, "right", "1"))
					c.deploy(c.text(file, "mended", "1"))
					c.sell(1)
				}
				c.rewind(before)
				c.expectMended()
			})
		})
	}
}

func TestACycleIsRewoundOnlyAlone(t *testing.T) {
	loop := streamStep("pass", chainedSource("priced"), "out: {from: priced, filter: id < 0}", "other")
	first := streamStep("price", "orders: {topic: orders, schema: {id: int64}}, other: {topic: ~-other, schema: {id: int64}}", "out: {from: [orders, other], filter: id < 0}", "priced")
	inChain(t, 1, []string{first, loop}, func(c *chainSite) {
		c.sell(1)
		err := RewindDownstream(c.t.Context(), c.mended("price"), time.Time{}, PauseInfo{}, c.optionsOf)
		if err == nil || !strings.Contains(err.Error(), "(mended_price -> mended_pass -> mended_price), so nothing was changed; rewind it with --only") {
			c.t.Fatalf("the rewind ends with %v", err)
		}
		c.must(Rewind(c.t.Context(), c.mended("price"), time.Time{}, PauseInfo{}))
	})
}

// Without transactions, nothing tells the records of two writers apart.
func TestASharedTopicWithoutProducerIDsIsDivided(t *testing.T) {
	other := streamStep("other", ordersIn, "out: {from: orders, set: {cents: cents + 1000}}", "priced")
	patient := func(file string) string { return strings.ReplaceAll(file, "out_of_order: 2s", "out_of_order: 15s") }
	inChain(t, 1, []string{statelessPrice, other, patient(reportOf("priced"))}, func(c *chainSite) {
		c.deployWith(c.text(statelessPrice, "mended", "100"), Options{AtLeastOnce: true})
		c.sell(20)
		c.stop("mended_price")
		c.refusal(time.Time{}, "also has the records of mended_other",
			"stop the writers, give each a new topic, and rewind each to earliest; then delete the readers and their results, and run them on those topics")

		c.files = []string{strings.Replace(statelessPrice, "~-priced", "~-passed", 1), strings.Replace(other, "~-priced", "~-other", 1), patient(reportOf("passed", "other"))}
		for i, name := range []string{"price", "other"} {
			c.stop("mended_" + name)
			c.must(Rewind(c.t.Context(), c.mended(name), time.Time{}, PauseInfo{}))
			c.deploy(c.text(c.files[i], "mended", "1"))
		}
		c.remove("mended_report")
		c.deploy(c.text(c.files[2], "mended", ""))
		c.expectMended()
	})
}

// unskippingSource is the source of a topic in a program's own connector.
type unskippingSource struct {
	connectors.Source
	connectors.Replayer
}

func TestASourceThatCannotSkipIsReplaced(t *testing.T) {
	own := strings.Replace(reportOf("priced"), "{topic: ~-priced", "{plain: ~-priced", 1)
	inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
		plain := *topic.SourceSpec
		plain.Name, plain.Example = "plain", ""
		plain.Plan = func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			p, err := topic.SourceSpec.Plan(in)
			if err != nil {
				return nil, err
			}
			create := p.New
			p.New = func(env connectors.Env, want []string) (connectors.Source, error) {
				src, err := create(env, want)
				replayer, _ := src.(connectors.Replayer)
				return unskippingSource{src, replayer}, err
			}
			return p, nil
		}
		c.verbs = &connectors.Registry{}
		c.must(errors.Join(c.verbs.AddSource(&plain), c.verbs.AddSource(topic.SourceSpec), c.verbs.AddSink(topic.SinkSpec)))
		c.edit(1, own)
		before := c.deployBadly("100")
		c.refusal(before, "it cannot skip the outdated records of topic mended-priced; use the connector topic")
		c.edit(1, reportOf("priced"))
		c.rewind(before)
		c.expectMended()
	})
}

// edit replaces a file, and deploys it in the copy "mended".
func (c *chainSite) edit(i int, file string) {
	c.files = slices.Clone(c.files)
	c.files[i] = file
	c.deploy(c.text(file, "mended", "1"))
}
