package exchange

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// testRow is a row of testSchema, at an event time.
type testRow struct {
	key       string
	value, at int64
}

var testSchema, _ = columnar.NewSchema(
	columnar.Column{Name: "key", Type: columnar.Type{Kind: columnar.String}},
	columnar.Column{Name: "value", Type: columnar.Type{Kind: columnar.Int64}},
	columnar.Column{Name: "at", Type: columnar.Type{Kind: columnar.Timestamp}},
)

// testBatch returns rows as a source emits them, with event times and positions.
func testBatch(rows ...testRow) *columnar.Batch {
	b := &columnar.Batch{Schema: testSchema, Rows: len(rows), Pos: &columnar.Positions{Offset: make([]int64, len(rows))}}
	var cols []*columnar.Buffer
	for _, c := range testSchema.Columns {
		cols = append(cols, columnar.NewBuffer(c.Type, len(rows)))
	}
	for _, row := range rows {
		cols[0].AppendString(row.key)
		cols[1].AppendInt64(row.value)
		cols[2].AppendInt64(row.at)
		b.EventTime = append(b.EventTime, row.at)
	}
	for _, c := range cols {
		b.Cols = append(b.Cols, c.Array())
	}
	return b
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testExchange returns the only sender to an operator with four state partitions and windows of 1000.
func testExchange(tasks int, configure func(*dsl.Node)) *Sender {
	n := &dsl.Node{
		Inputs: [][]dsl.Edge{{{From: &dsl.Node{Schema: testSchema}}}}, DecidesLate: true,
		Op: &operators.Plan{Key: [][]string{{"key"}}, Timing: &operators.Timing{FirstEnd: func(t int64) int64 { return (t/1000 + 1) * 1000 }}},
	}
	if configure != nil {
		configure(n)
	}
	var owner []int32
	for p := range 4 {
		owner = append(owner, int32(p%tasks))
	}
	clock := &stopwatch.Task{}
	clock.Timer(&stopwatch.Account{})
	return New(n, 1, owner, &Budget{Limit: Unbounded}, &monitor.Node{}, &atomic.Bool{}).NewSender(clock, nil)
}

func nextMessage(s *Sender, task int) (Message, bool) {
	_, m, _, ok := s.to.Inboxes[task].Poll(0)
	return m, ok
}

// wantMessages drains a task's inbox. Rows are shown by their event times.
func wantMessages(t *testing.T, s *Sender, task int, want ...string) {
	t.Helper()
	var got []string
	for m, ok := nextMessage(s, task); ok; m, ok = nextMessage(s, task) {
		switch m.Kind {
		case RowsKind:
			got = append(got, fmt.Sprint(m.Rows.Batch.EventTime))
		case WatermarkKind:
			got = append(got, fmt.Sprint("watermark ", m.Watermark))
		case BarrierKind:
			got = append(got, "barrier")
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("task %d received %q, want %q", task, got, want)
	}
}

func TestExchangeRoutesByKey(t *testing.T) {
	s := testExchange(2, nil)
	var rows []testRow
	for i := range 200 {
		rows = append(rows, testRow{key: fmt.Sprint(i % 40), at: int64(i)})
	}
	in := testBatch(rows...)
	must(t, s.inputs[0].Push(in))
	clear(in.EventTime) // the sender reuses its buffers
	owners, seen := map[string]int{}, map[int64]bool{}
	for task := range 2 {
		m, ok := nextMessage(s, task)
		if !ok || !slices.IsSorted(m.Rows.Batch.EventTime) {
			t.Fatalf("task %d received no rows, or rows out of order", task)
		}
		b := m.Rows.Batch
		for i, at := range b.EventTime {
			key := b.Cols[0].ValueStr(i)
			if owner, known := owners[key]; known && owner != task || int(s.to.owner[b.Keys.Partition[i]]) != task {
				t.Errorf("task %d does not own key %s", task, key)
			}
			if seen[at] || key != rows[at].key {
				t.Errorf("row %d arrived twice or with the wrong key %s", at, key)
			}
			owners[key], seen[at] = task, true
		}
	}
	if len(seen) != len(rows) {
		t.Errorf("%d of %d rows arrived", len(seen), len(rows))
	}
}

func TestExchangeCopiesOnlyWhatIsNeeded(t *testing.T) {
	s := testExchange(1, func(n *dsl.Node) { n.Needs = [][]string{{"value"}} })
	in := testBatch(testRow{"a", 1, 10}, testRow{"b", 2, 20})
	in.Back = []bool{false, true}
	must(t, s.inputs[0].Push(in.Select([]int32{1})))
	first, _ := nextMessage(s, 0)
	b := first.Rows.Batch
	if b.Rows != 1 || b.Cols[0].ValueStr(0) != "b" || b.Cols[1].ValueStr(0) != "2" || !b.Back[0] || b.Cols[2] != nil || b.Pos != nil {
		t.Errorf("got %+v, want only key, value and retraction flag of the second row", b)
	}
	first.Rows.Release()
	must(t, s.inputs[0].Push(testBatch(testRow{"c", 3, 30})))
	if second, _ := nextMessage(s, 0); second.Rows.Batch != b || b.Back != nil || b.Cols[0].ValueStr(0) != "c" {
		t.Errorf("the released batch was not reset and reused: %+v", second.Rows.Batch)
	}
}

func TestExchangeDivertsLateRows(t *testing.T) {
	s, late := testExchange(1, func(n *dsl.Node) { n.Op.Timing.Lateness = 50 }), testExchange(1, func(n *dsl.Node) { n.DecidesLate = false })
	s.late = func(input int, b *columnar.Batch, rows, _ []int32) error {
		return late.inputs[input].Push(b.Select(rows))
	}
	b := testBatch(testRow{at: 1}, testRow{at: 2}, testRow{at: 3}, testRow{at: 1000})
	b.Before = []int64{columnar.MinTime, 1000 + 49, 1000 + 50, 1000 + 50}
	must(t, s.inputs[0].Push(b))
	wantMessages(t, s, 0, "[1 2 1000]")
	wantMessages(t, late, 0, "[3]")
	if in, late := s.to.stats.In.Load(), s.to.stats.Late.Load(); in != 4 || late != 1 {
		t.Errorf("counted %d rows, %d late; want 4, 1", in, late)
	}
}

func TestExchangeMakesTimesMonotonic(t *testing.T) {
	s := testExchange(1, func(n *dsl.Node) { n.Op.RisingTimes = true })
	s.Disorder = func() int64 { return 10 }
	b := testBatch(testRow{at: 100}, testRow{at: 95}, testRow{at: 120})
	b.Before = []int64{columnar.MinTime, 90, 90}
	must(t, s.inputs[0].Push(b))
	wantMessages(t, s, 0, "[100 100 120]")
	if b.EventTime[1] != 95 {
		t.Error("the exchange modified its input")
	}
}

func TestExchangeBroadcastsWatermarksAndBarriers(t *testing.T) {
	s := testExchange(2, nil)
	must(t, errors.Join(s.Watermark(5), s.Watermark(5), s.Watermark(3), s.Barrier(false), s.Watermark(7)))
	for i, in := range s.to.Inboxes {
		wantMessages(t, s, i, "watermark 5", "barrier")
		in.Release()
		wantMessages(t, s, i, "watermark 7")
	}
}
