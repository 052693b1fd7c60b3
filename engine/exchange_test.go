package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// testBatch returns rows as a source emits them, with event times and positions.
func testBatch(t *testing.T, rows ...memRow) *columnar.Batch {
	t.Helper()
	r, _ := (&memSource{splits: [][]memRow{rows}, step: len(rows)}).Open(t.Context(), connectors.Split{}, nil)
	read, err := r.Read(t.Context())
	noError(t, err)
	for _, row := range rows {
		read.Batch.EventTime = append(read.Batch.EventTime, row.at)
	}
	return read.Batch
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testExchange returns the only sender to a windowed operator with four state partitions.
func testExchange(tasks int, configure func(*dsl.Node)) *exchange {
	n := newTestGraph("exchange", &memSource{}).graph.Nodes[1]
	if configure != nil {
		configure(n)
	}
	st := &stage{partitions: 4}
	for p := range st.partitions {
		st.owner = append(st.owner, int32(p%tasks))
	}
	for range tasks {
		st.tasks = append(st.tasks, &task{inbox: newInbox(1, &memoryBudget{limit: unbounded})})
	}
	s := newExchange(n, st, 0, &monitor.Node{}, &isolation{})
	s.clock, s.recent, s.read = testClock(), monitor.NewRejectedRows(&dsl.Graph{}, nil), &liveRead{}
	return s
}

// testClock returns the clock of a chain that has only its head.
func testClock() *stopwatch.Task {
	clock := &stopwatch.Task{}
	clock.Timer(&stopwatch.Account{})
	return clock
}

func nextMessage(s *exchange, task int) (message, bool) {
	_, m, _, ok := s.stage.tasks[task].inbox.poll(0)
	return m, ok
}

// wantMessages drains a task's inbox. Rows are shown by their event times.
func wantMessages(t *testing.T, s *exchange, task int, want ...string) {
	t.Helper()
	var got []string
	for m, ok := nextMessage(s, task); ok; m, ok = nextMessage(s, task) {
		switch m.kind {
		case rowsKind:
			got = append(got, fmt.Sprint(m.rows.batch.EventTime))
		case watermarkKind:
			got = append(got, fmt.Sprint("watermark ", m.watermark))
		case barrierKind:
			got = append(got, "barrier")
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("task %d received %q, want %q", task, got, want)
	}
}

func TestExchangeRoutesByKey(t *testing.T) {
	s := testExchange(2, nil)
	var rows []memRow
	for i := range 200 {
		rows = append(rows, memRow{key: fmt.Sprint(i % 40), at: int64(i)})
	}
	in := testBatch(t, rows...)
	noError(t, s.inputs[0].push(in))
	clear(in.EventTime) // the sender reuses its buffers
	owners, seen := map[string]int{}, map[int64]bool{}
	for task := range 2 {
		m, ok := nextMessage(s, task)
		if !ok || !slices.IsSorted(m.rows.batch.EventTime) {
			t.Fatalf("task %d received no rows, or rows out of order", task)
		}
		b := m.rows.batch
		for i, at := range b.EventTime {
			key := b.Cols[0].ValueStr(i)
			if owner, known := owners[key]; known && owner != task || int(s.stage.owner[b.Keys.Partition[i]]) != task {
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
	in := testBatch(t, memRow{"a", 1, 10}, memRow{"b", 2, 20})
	in.Back = []bool{false, true}
	noError(t, s.inputs[0].push(in.Select([]int32{1})))
	first, _ := nextMessage(s, 0)
	b := first.rows.batch
	if b.Rows != 1 || b.Cols[0].ValueStr(0) != "b" || b.Cols[1].ValueStr(0) != "2" || !b.Back[0] || b.Cols[2] != nil || b.Pos != nil {
		t.Errorf("got %+v, want only key, value and retraction flag of the second row", b)
	}
	first.rows.release()
	noError(t, s.inputs[0].push(testBatch(t, memRow{"c", 3, 30})))
	if second, _ := nextMessage(s, 0); second.rows.batch != b || b.Back != nil || b.Cols[0].ValueStr(0) != "c" {
		t.Errorf("the released batch was not reset and reused: %+v", second.rows.batch)
	}
}

func TestExchangeDivertsLateRows(t *testing.T) {
	s, late := testExchange(1, func(n *dsl.Node) { n.Op.Timing.Lateness = 50 }), testExchange(1, func(n *dsl.Node) { n.DecidesLate = false })
	s.inputs[0].late = []*port{{outs: []consumer{&late.inputs[0]}, stats: &monitor.Port{}}}
	b := testBatch(t, memRow{at: 1}, memRow{at: 2}, memRow{at: 3}, memRow{at: window})
	b.Before = []int64{columnar.MinTime, window + 49, window + 50, window + 50}
	noError(t, s.inputs[0].push(b))
	wantMessages(t, s, 0, "[1 2 1000]")
	wantMessages(t, late, 0, "[3]")
	if in, late := s.stats.In.Load(), s.stats.Late.Load(); in != 4 || late != 1 {
		t.Errorf("counted %d rows, %d late; want 4, 1", in, late)
	}
}

func TestExchangeMakesTimesMonotonic(t *testing.T) {
	s := testExchange(1, func(n *dsl.Node) { n.Op.RisingTimes = true })
	s.outOfOrder = 10
	b := testBatch(t, memRow{at: 100}, memRow{at: 95}, memRow{at: 120})
	b.Before = []int64{columnar.MinTime, 90, 90}
	noError(t, s.inputs[0].push(b))
	wantMessages(t, s, 0, "[100 100 120]")
	if b.EventTime[1] != 95 {
		t.Error("the exchange modified its input")
	}
}

func TestExchangeBroadcastsWatermarksAndBarriers(t *testing.T) {
	s := testExchange(2, nil)
	noError(t, errors.Join(s.watermark(5), s.watermark(5), s.watermark(3), s.barrier(false), s.watermark(7)))
	for i, task := range s.stage.tasks {
		wantMessages(t, s, i, "watermark 5", "barrier")
		task.inbox.release()
		wantMessages(t, s, i, "watermark 7")
	}
}
