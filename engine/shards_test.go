package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// spreadFile counts rows by key in windows of ten seconds, and adds up each window under another key. So a
// row takes two hops to topic out, and three to the file.
const spreadFile = `pipeline: p
options: {workers: 3, state_partitions: 6, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s}}}
operators:
  counts: {from: s, aggregate: {by: [k], window: {tumbling: 10s}, compute: {n: count()}}}
  totals: {from: counts, aggregate: {window: {tumbling: 10s}, compute: {keys: count(), rows: sum(n)}}}
  short: {from: totals, map: {keys: keys, rows: rows}}
sinks:
  o: {from: short, topic: out}
  f: {from: short, file: totals.jsonl}
`

const eventPartitions, eventKeys = 4, 20

// spreadSite runs spreadFile.
type spreadSite struct {
	*site
	dir     string
	windows int // that have been filled
	lost    int // closed windows that a test has given up
}

// skipIfShort skips a test of several workers. They commit even when idle, so under the race detector many
// such tests at once starve each other; .ci/race runs some of them apart.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("several workers")
	}
}

func newSpreadSite(t *testing.T, opts ...kfake.Opt) *spreadSite {
	skipIfShort(t)
	return &spreadSite{site: newSite(t, append(opts, kfake.SeedTopics(eventPartitions, "events"))...), dir: t.TempDir()}
}

func (s *spreadSite) join(name string, o Options) *worker {
	o.Worker, o.Dir = name, s.dir
	return s.start(spreadFile, o)
}

// fill writes each key to each partition, in the next window, which closes the one before.
func (s *spreadSite) fill() {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	at := time.Unix(1_700_000_000+10*int64(s.windows), 0).UTC().Format(time.RFC3339)
	for i := range int32(eventPartitions * eventKeys) {
		s.must(p.Append("events", i%eventPartitions, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"k":%d,"t":%q}`, i/eventPartitions, at)))
	}
	s.must(p.Flush(s.t.Context()))
	s.windows++
}

// expectWindows waits until both sinks have every closed window, once and whole.
func (s *spreadSite) expectWindows() {
	s.t.Helper()
	want := slices.Repeat([]string{fmt.Sprintf(`{"keys":%d,"rows":%d}`, eventKeys, eventKeys*eventPartitions)}, s.windows-1-s.lost)
	written := func() []string {
		text, _ := os.ReadFile(filepath.Join(s.dir, "totals.jsonl"))
		return strings.Fields(string(text))
	}
	testwait.Until(s.t, "the windows", func() bool { return len(s.results()) >= len(want) && len(written()) >= len(want) })
	if !slices.Equal(s.results(), want) || !slices.Equal(written(), want) {
		s.t.Fatalf("want %d times %s\ntopic: %v\nfile: %v", len(want), want[0], s.results(), written())
	}
}

// awaitLayout waits until a worker has seen a layout that satisfies holds.
func (s *site) awaitLayout(w *worker, what string, holds func(*layout.Layout) bool) (l *layout.Layout) {
	s.t.Helper()
	testwait.Until(s.t, what, func() bool {
		if w.Status() == StatusFailed {
			s.t.Fatal(w.wait())
		}
		if groupMembership := w.membership.Load(); groupMembership != nil {
			l = groupMembership.group.Layout()
		}
		return holds(l)
	})
	return l
}

func (s *site) awaitShards(w *worker, shards int) *layout.Layout {
	s.t.Helper()
	return s.awaitLayout(w, fmt.Sprint(shards, " shards"), func(l *layout.Layout) bool { return l.Distributed() && l.Shards == shards })
}

func TestWorkersShareAPipeline(t *testing.T) {
	s := newSpreadSite(t)
	a := s.join("a", Options{})
	s.fill()
	s.fill()
	s.expectWindows()
	b, c := s.join("b", Options{}), s.join("c", Options{})
	first := s.awaitShards(a, 3)
	s.fill()
	s.fill()
	s.expectWindows()
	for _, w := range []*worker{b, c} {
		if rows := w.Stats().RowsIn; rows == 0 {
			t.Errorf("worker %s has read nothing", w.options.Worker)
		}
	}

	s.must(a.stop()) // it runs shard 0
	s.awaitLayout(b, "the next layout", func(l *layout.Layout) bool { return l.Distributed() && l.Epoch > first.Epoch })
	s.fill()
	s.expectWindows()

	s.fill() // and these rows may be anywhere
	s.must(errors.Join(b.stop(), c.stop()))
	if l := c.membership.Load().group.Layout(); l.Distributed() {
		t.Fatalf("the stopped pipeline does not rest at a cut: %+v", l)
	}
	alone := s.start(strings.Replace(spreadFile, "workers: 3, ", "", 1), Options{Dir: s.dir})
	s.fill()
	s.expectWindows()
	s.awaitLayout(alone, "one shard", func(l *layout.Layout) bool { return l.Count() == 1 })
}

// One partition of bad rows is a small part of the pipeline's input, but all of one shard's.
func TestTheErrorRateIsThePipelines(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		workers := s.spread(`pipeline: p
options: {workers: 3, state_partitions: 3, epoch_max: 50ms}
on_error: {action: drop, max_rate: 0.4}
sources: {s: {topic: events, schema: {v: int64}}}
sinks: {o: {from: s, topic: out}}
`, 0)
		write := func(partition int32, rows int, value string) {
			p := s.client.NewProducer(client.ProducerOptions{})
			defer p.Close()
			for range rows {
				s.must(p.Append("events", partition, 0, nil, []byte(value)))
			}
			s.must(p.Flush(t.Context()))
		}
		write(0, 3000, `{"v":1}`)
		testwait.Until(t, "the good rows", func() bool { return workers[0].Stats().RowsIn == 3000 })
		s.awaitEpochs(workers, 2)
		write(1, 1500, "bad")
		testwait.Until(t, "the bad rows", func() bool { s.await(workers[1], StatusRunning); return workers[1].Stats().RowsIn == 1500 })
		write(1, 1500, "bad")
		if err := workers[1].wait(); !strings.Contains(fmt.Sprint(err), "more than 40% of the rows fail") {
			t.Fatalf("got %v", err)
		}
	})
}

// A row that makes an operator fail was committed by its sender, so only its receiver can find it again.
func TestAPoisonRowFromAnotherShard(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		s.tune = func(o *Options) {
			counts := o.Graph.Nodes[slices.IndexFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return n.Name == "counts" })]
			plan := *counts.Op
			healthy := plan.New
			plan.Combine, plan.New = nil, func() (operators.Operator, error) {
				op, err := healthy()
				return poisoned{op}, err
			}
			counts.Op = &plan
		}
		workers := s.spread("on_error: drop\n"+spreadFile, 0)
		s.event(poison, 0, 0, 1, 2, 3)
		s.fill()
		s.fill()
		s.expectWindows()
		var failed int64
		for _, w := range workers {
			failed += w.Stats().Nodes[1].Errors
		}
		if failed < eventPartitions {
			t.Errorf("%d rows have failed", failed)
		}
	})
}

const poison = 666

type poisoned struct{ operators.Operator }

func (p poisoned) Process(input int, b *columnar.Batch, out operators.Output) error {
	for row := range b.Selected() {
		if b.Cols[0].ValueStr(int(row)) == fmt.Sprint(poison) {
			panic("poison")
		}
	}
	return p.Operator.Process(input, b, out)
}
