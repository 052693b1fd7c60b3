package engine

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// hotFile has results of several kinds of state, rows that are late, and rows that fail.
const hotFile = `pipeline: p
options: {workers: %d, state_partitions: 4, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64, v: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s}}}
operators:
  w:
    from: s
    on_error: drop
    aggregate:
      by: [k]
      window: {tumbling: 10s, lateness: 1s}
      compute: {n: count(), mean: avg(v / 7), high: p90(v %% 200), about: approx_count_distinct(v %% 150), final: last(v), share: 'sum(idiv(1000, v))',
        kinds: count_distinct(v %% 90), early_kinds: count_distinct(v %% 90) where v < 50}
sinks:
  o: {from: w, topic: out}
  l: {from: w.late, topic: out}
`

const hotRows = 20_000

// hotRun is what hotFile did with rows of which nearly all have one key.
type hotRun struct {
	results          []string
	in, late, failed int64 // of the aggregate
	exchangeBytes    int64
}

func runHotKey(t *testing.T, workers int, change func(*operators.Plan)) (run hotRun) {
	s := newSite(t, kfake.SeedTopics(2, "events"))
	s.tune = func(o *Options) { change(o.Graph.Nodes[slices.IndexFunc(o.Graph.Nodes, isHotAggregate)].Op) }
	var exchanged atomic.Int64
	var all []*worker
	for i := range workers {
		w := s.start(fmt.Sprintf(hotFile, workers), Options{Worker: fmt.Sprint(i)})
		w.asked.Store(new(func(req kmsg.Request) { exchanged.Add(producedBytes(req, "p.exchange")) }))
		all = append(all, w)
	}
	if workers > 1 {
		s.awaitShards(all[0], workers)
	}
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	add := func(partition, k, v, second int) {
		s.must(p.Append("events", int32(partition), time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"k":%d,"v":%d,"t":%d}`, k, v, 1000*second)))
	}
	for v := range hotRows { // the first row fails
		add(v%2, max(0, v%1000-996), v, 5)
	}
	add(0, 0, 1, 10)
	add(0, 0, 2, 9) // within the lateness
	add(0, 0, 3, 30)
	add(0, 0, 4, 9) // late
	add(1, 0, 5, 30)
	s.must(p.Flush(t.Context()))
	testwait.Until(t, "five results and a late row", func() bool { return len(s.results()) >= 6 })
	for _, w := range all {
		for _, n := range w.Stats().Nodes {
			if n.Name == "w" {
				run.in, run.late, run.failed = run.in+n.In, run.late+n.Late, run.failed+n.Errors
			}
		}
	}
	run.results, run.exchangeBytes = slices.Sorted(slices.Values(s.results())), exchanged.Load()
	return run
}

func isHotAggregate(n *dsl.Node) bool { return n.Name == "w" }

// producedBytes returns the size of a request's batches for a topic, without those that hold only a barrier.
func producedBytes(req kmsg.Request, topic string) (bytes int64) {
	const barrierBytes = 200
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		for _, t := range produce.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic && len(p.Records) > barrierBytes {
					bytes += int64(len(p.Records))
				}
			}
		}
	}
	return bytes
}

// stalled is an operator that takes no rows before resume is closed.
type stalled struct {
	operators.Operator
	operator.PartialProcessor
	resume <-chan struct{}
}

func (s stalled) Process(input int, b *columnar.Batch, out operators.Output) error {
	<-s.resume
	return s.Operator.Process(input, b, out)
}

// stallUntilCombined makes an operator's tasks fall behind until a combiner is created.
func stallUntilCombined(t *testing.T) func(*operators.Plan) {
	ctx, resume := context.WithTimeout(t.Context(), 10*time.Second) // an early barrier can keep the next batch away
	return func(p *operators.Plan) {
		newOperator, newCombiner := p.New, p.Combine.New
		p.New = func() (operators.Operator, error) {
			op, err := newOperator()
			return stalled{op, op.(operator.PartialProcessor), ctx.Done()}, err
		}
		p.Combine.New = func(scratch *statestore.View) (operators.Combiner, error) {
			resume()
			return newCombiner(scratch)
		}
	}
}

func TestAHotKeyIsCombinedBeforeTheExchange(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	var alone, local, plain, combined, broken hotRun
	var failed atomic.Bool
	t.Run("runs", func(t *testing.T) {
		t.Run("one worker", func(t *testing.T) { alone = runHotKey(t, 1, func(p *operators.Plan) { p.Combine = nil }) })
		t.Run("one worker combines", func(t *testing.T) { local = runHotKey(t, 1, stallUntilCombined(t)) })
		t.Run("not combined", func(t *testing.T) { plain = runHotKey(t, 2, func(p *operators.Plan) { p.Combine = nil }) })
		t.Run("combined", func(t *testing.T) { combined = runHotKey(t, 2, func(*operators.Plan) {}) })
		t.Run("a combiner panics", func(t *testing.T) {
			broken = runHotKey(t, 2, func(p *operators.Plan) {
				create := p.Combine.New
				p.Combine.New = func(scratch *statestore.View) (operators.Combiner, error) {
					if !failed.Swap(true) {
						panic("a bug")
					}
					return create(scratch)
				}
			})
		})
	})
	for name, run := range map[string]hotRun{"in one worker": local, "not combined": plain, "combined": combined, "after a panic": broken} {
		if !slices.Equal(run.results, alone.results) {
			t.Errorf("%s:\n got %v\nwant %v", name, run.results, alone.results)
		}
	}
	for _, run := range []hotRun{local, combined} {
		if run.in != hotRows+5 || run.late != 1 || run.failed != 1 {
			t.Errorf("the aggregate counts %d rows, %d late and %d failed", run.in, run.late, run.failed)
		}
	}
	if !failed.Load() {
		t.Error("no combiner has panicked")
	}
	t.Logf("the exchange took %d bytes, and %d combined", plain.exchangeBytes, combined.exchangeBytes)
	if plain.exchangeBytes < 16*hotRows || combined.exchangeBytes > plain.exchangeBytes/2 {
		t.Error("the hot key still loads its shard")
	}
}
