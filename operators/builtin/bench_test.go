//go:build unix

package builtin

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// cpu returns the processor time of the process, which a busy machine does not change much.
func cpu() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		panic(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

type nowhere struct{ rows int }

func (n *nowhere) Emit(b *columnar.Batch) error           { n.rows += b.Len(); return nil }
func (n *nowhere) EmitTo(string, *columnar.Batch) error   { return nil }
func (n *nowhere) RowError(*columnar.Batch, int32, error) { n.rows = -1 << 30 }

const benchRows = 4096

// benchInput returns 1 M rows of clicks: ad, price, share, in event-time order, with keys.
func benchInput(b *testing.B, schema *columnar.Schema, distinct int) []*columnar.Batch {
	rng := rand.New(rand.NewPCG(3, 4))
	batches := make([]*columnar.Batch, (1<<20)/benchRows)
	at := int64(1_700_000_000_000_000)
	for i := range batches {
		ad, price, share := columnar.NewBuffer(schema.Columns[0].Type, benchRows), columnar.NewBuffer(schema.Columns[1].Type, benchRows), columnar.NewBuffer(schema.Columns[2].Type, benchRows)
		batch := &columnar.Batch{Schema: schema, Rows: benchRows, Keys: &columnar.Keys{}}
		for range benchRows {
			ad.AppendString(fmt.Sprintf("ad-%07d", rng.IntN(distinct)))
			price.AppendInt64(rng.Int64N(1_000_000))
			share.AppendFloat64(float64(rng.Int64N(1_000_000)) / 1e4)
			at += rng.Int64N(100)
			batch.EventTime = append(batch.EventTime, at)
		}
		batch.Cols = append(batch.Cols, ad.Array(), price.Array(), share.Array())
		new(columnar.KeyEncoder).Encode(batch, []int{0}, 16, batch.Keys)
		batches[i] = batch
	}
	return batches
}

// BenchmarkAggregate is the operator alone, keys being encoded: about a minute of event
// time in 1 M rows, epochs of 64 batches with change capture.
func BenchmarkAggregate(b *testing.B) {
	for _, compute := range []operatortest.Map{
		{{"n", "count()"}, {"spend", "sum(price)"}},
		{{"n", "count()"}, {"spend", "sum(share)"}},
		{{"low", "min(price)"}, {"high", "max(share)"}, {"mean", "avg(share)"}},
		{{"kinds", "count_distinct(price)"}},
		{{"kinds", "count_distinct(price)"}, {"rare", "count_distinct(price) where share > 99"}},
		{{"low", "count_distinct(price) where share < 50"}, {"high", "count_distinct(price) where share >= 50"}},
		{{"slow", "p99(price)"}},
		{{"kinds", "approx_count_distinct(price)"}},
		{{"price", "last(price)"}},
		{{"spread", "stddev(share)"}},
		{{"dear", "count() where price > 500000"}},
	} {
		for _, distinct := range []int{100, 10_000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", compute[len(compute)-1][1], distinct), func(b *testing.B) {
				benchAggregate(b, operatortest.Config{"tumbling": "10s"}, compute, distinct)
			})
		}
	}
}

// BenchmarkTrailing is the same with a window for each row, of some hundred rows with 100 keys.
func BenchmarkTrailing(b *testing.B) {
	for _, window := range []operatortest.Config{{"last": "2s"}, {"last_rows": 100}} {
		for _, f := range []string{"count()", "sum(share)", "max(price)", "count_distinct(price)", "p99(price)"} {
			for _, distinct := range []int{100, 10_000} {
				b.Run(fmt.Sprintf("%v/%s/%d", window, f, distinct), func(b *testing.B) { benchAggregate(b, window, operatortest.Map{{"f", f}}, distinct) })
			}
		}
	}
}

// BenchmarkSessions has long sessions (10 000 keys), and sessions of mostly one row.
func BenchmarkSessions(b *testing.B) {
	for _, f := range []string{"count()", "count_distinct(price)"} {
		for _, distinct := range []int{10_000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", f, distinct), func(b *testing.B) {
				benchAggregate(b, operatortest.Config{"session": "2s", "longest": "20s"}, operatortest.Map{{"f", f}}, distinct)
			})
		}
	}
}

func benchAggregate(b *testing.B, window operatortest.Config, compute operatortest.Map, distinct int) {
	schema := operatortest.Schema(b, "ad: string, price: int64, share: float64")
	plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{
		"by": "ad", "window": window, "compute": compute}}.Plan(b)
	batches := benchInput(b, schema, distinct)
	store, err := statestore.Open(statestore.Options{FS: vfstest.NewMem(), Dir: "/s", Identity: statestore.Identity{Partitions: 16}, MemoryBytes: 8 << 30})
	if err != nil {
		b.Fatal(err)
	}
	defer store.Close()
	var all []int32
	for p := range int32(16) {
		all = append(all, p)
	}
	task, err := store.Task(all)
	if err != nil {
		b.Fatal(err)
	}
	op, err := plan.New()
	if err != nil {
		b.Fatal(err)
	}
	if err := op.Open(&operators.Context{State: task.View("op")}); err != nil {
		b.Fatal(err)
	}
	out := &nowhere{}
	b.ReportAllocs()
	span := batches[len(batches)-1].EventTime[benchRows-1] - batches[0].EventTime[0]
	n, start := 0, cpu()
	for b.Loop() {
		if n++; n%len(batches) == 0 { // the next round is later
			for _, batch := range batches {
				for i := range batch.EventTime {
					batch.EventTime[i] += span
				}
			}
		}
		batch := batches[n%len(batches)]
		if err := op.Process(0, batch, out); err != nil {
			b.Fatal(err)
		}
		if n%64 == 0 {
			if err := op.Watermark(batch.EventTime[0], out); err != nil {
				b.Fatal(err)
			}
			if s, ok := op.(operators.EpochFlusher); ok {
				if err := s.FlushEpoch(out); err != nil {
					b.Fatal(err)
				}
			}
			task.Changes(func(int32, []byte, []byte) error { return nil })
			task.Commit()
		}
	}
	b.ReportMetric(float64(cpu()-start)/float64(n)/benchRows, "cpu-ns/row")
}

// BenchmarkFirstEnd is what a row costs that is older than its partition's watermark.
func BenchmarkFirstEnd(b *testing.B) {
	for _, window := range []operatortest.Config{{"tumbling": "1m"}, {"tumbling": "1d", "zone": "Europe/Berlin"}} {
		plan := operatortest.Case{Spec: aggregateSpec, Schema: operatortest.Schema(b, "n: int64"),
			Config: operatortest.Config{"window": window, "compute": operatortest.Map{{"n", "count()"}}}}.Plan(b)
		b.Run(fmt.Sprint(window), func(b *testing.B) {
			sum := int64(0)
			for i := range b.N {
				sum += plan.Timing.FirstEnd(1_780_000_000_000_000 + int64(i&1023)*1e6)
			}
		})
	}
}
