package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// A pair is two workers that share a pipeline over the topics in and names.
type pair struct {
	*world
	t       *testing.T
	workers []*engine.Pipeline
}

func withPair(t *testing.T, eventTime, operator string, do func(*pair)) {
	t.Parallel()
	names := ""
	if strings.Contains(operator, "names") {
		names = "  names: {topic: names, schema: {k: string, v: int64}, table: {key: k}, event_time: {idle: 1s}}\n"
	}
	if strings.Contains(operator, "others") {
		names = "  others: {topic: names, schema: {k: string, v: int64, at: timestamp(ms)}, event_time: " + eventTime + "}\n"
	}
	text := fmt.Sprintf(`pipeline: p
options: {state_partitions: 2, workers: 2, epoch_max: 500ms}
sources:
  in: {topic: in, schema: {k: string, v: int64, at: timestamp(ms)}, event_time: %s}
%soperators:
  op: {%s}
sinks:
  out: {from: op, topic: out}
`, eventTime, names, operator)
	if v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(w *world) {
		check(w.client.CreateTopics(w.ctx, client.TopicSpec{Name: "in", Partitions: 2}, client.TopicSpec{Name: "names", Partitions: 2}))
		p := &pair{world: w, t: t}
		ctx, stop := context.WithCancel(w.ctx)
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		for _, name := range []string{"a", "b"} {
			k := must(engine.Open(engine.Options{
				Graph: must(dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})), Cluster: w.client.Cluster(), Worker: name,
				FS: vfstest.NewMem(), StateDir: "state", Logger: slog.New(slog.DiscardHandler),
			}))
			p.workers = append(p.workers, k)
			running.Go(func() {
				defer k.Close()
				if err := k.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(20 * time.Second)
		do(p)
	}); v != nil {
		t.Fatal(v.detail)
	}
}

// write adds a row of some keys to each partition.
func (p *pair) write(topic string, at time.Time) {
	for i, k := range "abcdef" {
		check(p.producer.Append(topic, int32(i%2), at.UnixMilli(), []byte{byte(k)}, fmt.Appendf(nil, `{"k":"%c","v":1,"at":%d}`, k, at.UnixMilli())))
	}
	check(p.producer.Flush(p.ctx))
}

// wantRows checks the number of results after some virtual time.
func (p *pair) wantRows(after time.Duration, want int) {
	p.t.Helper()
	time.Sleep(after)
	if got := len(p.readTopic("out")); got != want {
		p.t.Errorf("%d results, want %d", got, want)
	}
}

// wantRest checks that each worker has a shard, and commits at most once a minute for that many.
func (p *pair) wantRest(minutes int64) {
	p.t.Helper()
	time.Sleep(10 * time.Second)
	before := []int64{p.workers[0].Stats().Commits, p.workers[1].Stats().Commits}
	time.Sleep(time.Duration(minutes) * time.Minute)
	for i, k := range p.workers {
		if commits := k.Stats().Commits - before[i]; commits > minutes || before[i] == 0 {
			p.t.Errorf("worker %d has committed %d epochs, and %d more in %d minutes", i, before[i], commits, minutes)
		}
	}
}

// Two workers without input committed five epochs a second, for ever, and also while they were paused.
func TestShardsRest(t *testing.T) {
	const ticking = "{field: at, out_of_order: 0s, idle: 1s, on_silence: advance}"
	t.Run("total", func(t *testing.T) {
		withPair(t, "{field: at, idle: never}", "from: in, "+total, func(p *pair) {
			p.wantRest(1)
			p.write("in", origin)
			p.wantRows(200*time.Millisecond, 6) // sooner than epoch_max
			p.wantRest(4)
			check(engine.Pause(p.ctx, p.client.Cluster(), "p", engine.PauseInfo{}))
			p.wantRest(1)
			p.write("in", origin)
			p.wantRows(5*time.Second, 6)
			check(engine.Resume(p.ctx, p.client.Cluster(), "p"))
			p.wantRows(3*time.Second, 12)
		})
	})
	t.Run("a window that the clock closes", func(t *testing.T) {
		testseed.Slow(t)
		withPair(t, ticking, "from: in, aggregate: {by: [k], window: {tumbling: 5m}, compute: {n: sum(v)}}", func(p *pair) {
			p.write("in", origin)
			p.wantRest(4)
			p.wantRows(45*time.Second, 0)
			p.wantRows(10*time.Second, 6)
			p.wantRest(1)
		})
	})
	t.Run("a session that the clock closes", func(t *testing.T) {
		withPair(t, ticking, "from: in, aggregate: {by: [k], window: {session: 10s}, compute: {n: sum(v)}}", func(p *pair) {
			p.write("in", origin)
			p.wantRows(15*time.Second, 6)
			time.Sleep(10 * time.Second)
			p.wantRest(1)
		})
	})
	t.Run("time of arrival", func(t *testing.T) {
		testseed.Slow(t)
		withPair(t, "{arrival: true}", "from: in, aggregate: {by: [k], window: {tumbling: 10s}, compute: {n: sum(v)}}", func(p *pair) {
			p.wantRest(1)
			p.write("in", origin)
			p.wantRows(12*time.Second, 6)
			p.wantRest(1)
		})
	})
	t.Run("a join with a quiet table", func(t *testing.T) {
		testseed.Slow(t)
		withPair(t, ticking, "from: {left: in, right: names}, join: {on: k, prefix: t_}", func(p *pair) {
			p.write("names", origin)
			p.write("in", minute(1))
			p.wantRows(5*time.Second, 6)
			p.wantRest(1)
			p.write("in", minute(10))
			p.wantRows(5*time.Second, 12)
		})
	})
}

// While the clock moved the watermarks, any state of these operators kept two workers at five epochs a second: for
// a day with dedup within 1d.
func TestShardsRestUntilAResultIsDue(t *testing.T) {
	const (
		ticking = "{field: at, out_of_order: 0s, idle: 1s, on_silence: advance}"
		arrival = "{arrival: true}"
		join    = "from: {left: in, right: others}, join: {on: k, prefix: r_, within: 5m"
	)
	for name, c := range map[string]struct {
		eventTime, operator string
		before, after       int // results, five minutes after the rows
	}{
		"dedup":             {arrival, "from: in, dedup: {by: [k], within: 1d}", 6, 6},
		"dedup, waiting":    {ticking, "from: in, dedup: {by: [k], within: 1d, lateness: 5m}", 0, 6},
		"session":           {ticking, "from: in, aggregate: {by: [k], window: {session: 5m}, compute: {n: sum(v)}}", 0, 6},
		"session, mid-pane": {arrival, "from: in, aggregate: {by: [k], window: {session: 4m, lateness: 1m}, compute: {n: sum(v)}}", 0, 6},
		"fill":              {ticking, "from: in, aggregate: {by: [k], window: {tumbling: 5m}, fill: {for: 1h}, compute: {n: sum(v)}}", 0, 6},
		"expiring total":    {arrival, "from: in, aggregate: {by: [k], expire: 5m, compute: {n: sum(v)}}", 6, 12},
		"expiring table":    {ticking, "from: in, table: {key: [k], expire: 5m}", 6, 12},
		"trailing":          {ticking, "from: in, aggregate: {by: [k], window: {last: 1d, lateness: 5m}, compute: {n: sum(v)}}", 0, 6},
		"next":              {ticking, "from: in, aggregate: {by: [k], window: {next: 5m}, compute: {n: next(v)}}", 0, 6},
		"match":             {ticking, "from: in, match: {by: [k], within: 5m, steps: {first: v == 1, next: {absent: v == 2}}}", 0, 6},
		"inner join":        {arrival, join + "}", 0, 0},
		"left join":         {ticking, join + ", keep: left}", 0, 6},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "dedup, waiting" {
				testseed.Slow(t)
			}
			withPair(t, c.eventTime, c.operator, func(p *pair) {
				due := time.Now().Add(5 * time.Minute)
				p.write("in", origin)
				p.wantRest(4)
				p.wantRows(time.Until(due)-time.Second, c.before)
				p.wantRows(5*time.Second, c.after) // one worker also needs idle, and a step of the watermark
				if c.after > c.before {            // otherwise a rest ends meanwhile, and deletes old state
					p.wantRest(2)
				}
			})
		})
	}
}

// The changelog of a small pipeline was not compacted before it had reached a gigabyte.
func TestOldChangelogGetsSegmentAge(t *testing.T) {
	for own, want := range map[string]string{"": "14400000", "86400000": "86400000"} {
		t.Run(own, func(t *testing.T) {
			withMeter(t, total, func(m *meter) {
				spec := client.TopicSpec{Name: changelogTopic, Partitions: 2, Configs: map[string]string{"cleanup.policy": "compact"}}
				if own != "" {
					spec.Configs["segment.ms"] = own
				}
				check(m.client.CreateTopics(m.ctx, spec))
				m.run()
				if got := must(m.client.TopicConfigs(m.ctx, changelogTopic))["segment.ms"]; got != want {
					t.Errorf("segment.ms is %s, want %s", got, want)
				}
			})
		})
	}
}
