package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// historySink keeps what a table or a stream held after each epoch, as JSON.
type historySink struct {
	epoch func() uint64

	mu      sync.Mutex
	open    []historyRow
	commits []historyRow
}

type historyRow struct {
	epoch   uint64
	text    string
	retract bool
}

func (h *historySink) Write(b *columnar.Batch, _ func(int32, error)) error {
	format, _ := codec.Lookup("json")
	encoder, err := format.NewEncoder(b.Schema, spec.Config{})
	if err != nil {
		return err
	}
	return everyRow(b, func(i int32) error {
		text, err := encoder.Encode(nil, b, i)
		h.open = append(h.open, historyRow{text: string(text), retract: b.Back != nil && b.Back[i]})
		return err
	})
}

func (h *historySink) Committed(context.Context) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	epoch := h.epoch()
	for _, row := range h.open {
		row.epoch = epoch
		h.commits = append(h.commits, row)
	}
	h.open = nil
	return nil
}

func (h *historySink) Aborted()     { h.open = nil }
func (h *historySink) Close() error { return nil }

// at returns the sorted rows after an epoch. A row replaces the one with the same values in the key columns.
func (h *historySink) at(epoch uint64, key []string) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	rows := map[string]string{}
	for _, row := range h.commits {
		id := row.text
		if key != nil {
			id = fmt.Sprint(keyOf(row.text, key))
		}
		switch {
		case row.epoch > epoch:
		case row.retract:
			delete(rows, id)
		default:
			rows[id] = row.text
		}
	}
	return slices.Sorted(maps.Values(rows))
}

// keyOf returns some columns of a row as a key.
func keyOf(row string, columns []string) (key []KeyValue) {
	var values map[string]json.RawMessage
	_ = json.Unmarshal([]byte(row), &values)
	for _, name := range columns {
		key = append(key, KeyValue{Text: strings.Trim(string(values[name]), `"`), Null: string(values[name]) == "null"})
	}
	return key
}

func rowTexts(r Rows) (rows []string) {
	for _, row := range r.Rows {
		rows = append(rows, string(row))
	}
	return rows
}

// queried runs versions of a pipeline from the source mem, whose operator result goes to a historySink.
type queried struct {
	t         *testing.T
	operators string
	cluster   client.Cluster
	dir       string
	sink      *historySink
	sinkKey   []string
	services  Services
}

func newQueried(t *testing.T, operators string) *queried {
	return &queried{t: t, operators: operators, cluster: newCluster(t), dir: t.TempDir(), sink: &historySink{}}
}

func (q *queried) parse(src *memSource) *dsl.Graph {
	q.t.Helper()
	verbs := &connectors.Registry{}
	noError(q.t, verbs.AddSource(&connectors.SourceSpec{Name: "mem", Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
		return &connectors.SourcePlan{Schema: memSchema, Bounded: !src.open, Rereads: true, New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
	}}))
	noError(q.t, verbs.AddSink(&connectors.SinkSpec{Name: "history", Tables: true, Plan: func(connectors.SinkInput) (*connectors.SinkPlan, error) {
		return &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return q.sink, nil }}, nil
	}}))
	text := "pipeline: queried\noptions: {state_partitions: 4, epoch_max: 10ms}\n" +
		"sources:\n  mem: {mem: {}, event_time: {field: at, out_of_order: 2ms, idle: never}}\n" +
		"operators:" + q.operators + "\nsinks:\n  out: {from: result, history: {}}\n"
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	noError(q.t, err)
	if table := g.Nodes[len(g.Nodes)-1].Table; table != nil {
		q.sinkKey = table.Key
	}
	return g
}

// start runs the pipeline until stop is called. If spill is set, every epoch evicts all state.
func (q *queried) start(src *memSource, parallelism int, spill bool) (p *Pipeline, stop func()) {
	q.t.Helper()
	g := q.parse(src)
	if spill {
		g.Options.StateMemory = 0
	}
	p, err := open(Options{Graph: g, Cluster: q.cluster, StateDir: q.dir, Parallelism: parallelism, Services: q.services, Logger: slog.New(slog.DiscardHandler)})
	noError(q.t, err)
	q.sink.epoch = p.shard.Last.Number.Load
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		if src.open {
			cancel()
		}
		if err := errors.Join(<-done, p.Close()); err != nil {
			q.t.Error(err)
		}
		cancel()
	})
	q.t.Cleanup(stop)
	return p, stop
}

// available repeats a read while the pipeline starts or recovers.
func available(t *testing.T, read func() (Rows, error)) (rows Rows) {
	t.Helper()
	testwait.For(t, func() (err error) {
		rows, err = read()
		if e, ok := errors.AsType[*TableError](err); !ok || e.Kind != ErrUnavailable || e.Status == StatusFailed {
			noError(t, err)
		}
		return err
	})
	return rows
}

// awaitRows waits until a pipeline has committed that many input rows.
func awaitRows(t *testing.T, p *Pipeline, rows int) {
	t.Helper()
	awaitStats(t, p, func(s Stats) bool { return s.RowsIn >= int64(rows) })
}

func scanAll(t *testing.T, p *Pipeline, table string, limit int) (rows []string) {
	t.Helper()
	for cursor := ""; ; {
		page := available(t, func() (Rows, error) { return p.Scan(t.Context(), table, cursor, limit) })
		rows = append(rows, rowTexts(page)...)
		if cursor = page.Next; cursor == "" {
			slices.Sort(rows)
			return rows
		}
	}
}

// scanInOneEpoch scans the table result, again if an epoch commits between its pages.
func scanInOneEpoch(t *testing.T, p *Pipeline, limit int) (rows []string, epoch uint64) {
	t.Helper()
	current := func() uint64 {
		return available(t, func() (Rows, error) { return p.Scan(t.Context(), "result", "", 1) }).Epoch
	}
	for stable := false; !stable; stable = current() == epoch {
		epoch = current()
		rows = scanAll(t, p, "result", limit)
	}
	return rows, epoch
}

func keyNames(t *testing.T, p *Pipeline, table string) (names []string) {
	t.Helper()
	info, err := p.Table(table)
	noError(t, err)
	for _, c := range info.Key {
		names = append(names, c.Name)
	}
	return names
}

// withKey returns the rows that have a key.
func withKey(rows, columns []string, key []KeyValue) []string {
	return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return !slices.Equal(keyOf(row, columns), key) })
}

func nearlyOrderedRows(rng *rand.Rand, n, keys int) (rows []memRow) {
	for i := range n {
		rows = append(rows, memRow{fmt.Sprint("k", rng.IntN(keys)), rng.Int64N(20), 1_000_000 + 100*int64(i) + rng.Int64N(1500)})
	}
	return rows
}

// someOf returns the case that the seed chooses, or all at the gate's size.
func someOf(t *testing.T, cases map[string]string) map[string]string {
	if testseed.Full() {
		return cases
	}
	names := slices.Sorted(maps.Keys(cases))
	name := names[testseed.Get(t)%uint64(len(names))]
	return map[string]string{name: cases[name]}
}

var queriedTables = map[string]string{
	"table and steps": `
  latest: {from: mem, table: {key: key, delete: value % 7 == 0}}
  some: {from: latest, filter: value % 3 != 0}
  result: {from: some, map: {name: key, twice: 2 * value}}`,
	"rekeyed": `
  latest: {from: mem, table: key}
  result: {from: latest, table: value}`,
	"totals by two columns, one with nulls": `
  odd: {from: mem, set: {odd: "value % 2 == 1 ? value % 3 : nil"}}
  result: {from: odd, aggregate: {by: [key, odd], compute: {n: count(), values: count_distinct(value)}}}`,
	"one total": `
  result: {from: mem, aggregate: {compute: {n: count(), sum: sum(value)}}}`,
	"top": `
  latest: {from: mem, table: key}
  parity: {from: latest, set: {odd: value % 2 == 1}}
  result: {from: parity, top: {rows: 3, by: [odd], order: [value desc, key]}}`,
	"join": `
  orders: {from: mem, table: {key: key, delete: value % 7 == 0}}
  users: {from: mem, table: {key: value, delete: len(key) == 2}}
  result: {from: {left: orders, right: users}, join: {on: value, keep: left, prefix: user_}}`,
	"full join": `
  odd: {from: mem, table: {key: key, delete: value % 2 == 0}}
  others: {from: mem, table: {key: key, delete: value % 3 == 0}}
  result: {from: {left: odd, right: others}, join: {on: key, keep: full, prefix: other_}}`,
}

// TestLookUpsEqualTheSink reads while the input flows and epochs abort, and again after a restart with
// other settings. Each answer must be what the sink held after the epoch that it names.
func TestLookUpsEqualTheSink(t *testing.T) {
	t.Parallel()
	for name, operators := range someOf(t, queriedTables) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onSeeds(t, 1, 2, func(t *testing.T, rng *rand.Rand) {
				q, rows, spill := newQueried(t, operators), nearlyOrderedRows(rng, 240, 16), rng.IntN(2) == 0
				q.lookUpDuringRun(rng, rows[:120], 120, spill)
				q.lookUpDuringRun(rng, rows, 120, !spill)
			})
		})
	}
}

// lookUpDuringRun runs the pipeline over input whose last fresh rows are new.
func (q *queried) lookUpDuringRun(rng *rand.Rand, input []memRow, fresh int, spill bool) {
	t := q.t
	var released atomic.Int64
	released.Store(int64(len(input) - fresh))
	failAt := len(input) - fresh + 5 + 10*rng.IntN(fresh/10) // within a release, so that its first rows are undone
	src := &memSource{splits: [][]memRow{input}, step: 5, open: true, hold: func(row int) bool { return int64(row) >= released.Load() }}
	src.gate = func(_, row int) error {
		if row != failAt {
			return nil
		}
		failAt = -1
		return fmt.Errorf("a read failed: %w", connectors.ErrTransient)
	}
	p, stop := q.start(src, 1+rng.IntN(3), spill)
	defer stop()
	columns := keyNames(t, p, "result")
	lookUp := func(key []KeyValue) {
		t.Helper()
		got := available(t, func() (Rows, error) { return p.Get(t.Context(), "result", key...) })
		if rows, want := slices.Sorted(slices.Values(rowTexts(got))), withKey(q.sink.at(got.Epoch, q.sinkKey), columns, key); !slices.Equal(rows, want) {
			t.Fatalf("key %v in epoch %d has %v, but the sink has %v", key, got.Epoch, rows, want)
		}
	}
	for p.Stats().RowsIn < int64(fresh) {
		released.Add(10)
		known := scanAll(t, p, "out", 1+rng.IntN(20))
		for range min(4, len(known)) {
			lookUp(keyOf(known[rng.IntN(len(known))], columns))
		}
	}
	got, epoch := scanInOneEpoch(t, p, 1+rng.IntN(20)) // a join can still be emitting a burst
	if want := q.sink.at(epoch, q.sinkKey); !slices.Equal(got, want) || p.Stats().Aborts == 0 {
		t.Fatalf("after %d aborts a scan returns %v, but the sink has %v", p.Stats().Aborts, got, want)
	}
	q.sink.mu.Lock()
	written := q.sink.commits
	q.sink.mu.Unlock()
	for _, row := range written { // also the keys that were deleted
		lookUp(keyOf(row.text, columns))
	}
}

// TestScanOfAChangingTable takes a page at a time while keys come, change and go, with a restart in between.
func TestScanOfAChangingTable(t *testing.T) {
	t.Parallel()
	onSeeds(t, 1, 4, func(t *testing.T, rng *rand.Rand) {
		const stable = 60
		var input []memRow
		for i := range stable {
			input = append(input, memRow{fmt.Sprint("stable", i), 1, 1000})
		}
		for range 2000 {
			input = append(input, memRow{fmt.Sprint("stable", rng.IntN(stable)), 1 + rng.Int64N(9), 1000}, memRow{fmt.Sprint("stable", rng.IntN(stable), "x"), rng.Int64N(2), 1000})
		}
		var released atomic.Int64
		released.Store(stable)
		src := &memSource{splits: [][]memRow{input}, step: 20, open: true, hold: func(row int) bool { return int64(row) >= released.Load() }}
		q := newQueried(t, "\n  result: {from: mem, table: {key: key, delete: value == 0}}")
		p, stop := q.start(src, 3, rng.IntN(2) == 0)
		awaitRows(t, p, stable)
		seen := map[string]int{}
		for cursor, pages := "", 0; pages == 0 || cursor != ""; pages++ {
			if pages == 4 {
				stop()
				p, stop = q.start(src, 2, rng.IntN(2) == 0)
			}
			released.Add(20)
			page := available(t, func() (Rows, error) { return p.Scan(t.Context(), "result", cursor, 7) })
			committed := q.sink.at(page.Epoch, q.sinkKey)
			for _, row := range rowTexts(page) {
				key := keyOf(row, q.sinkKey)[0].Text
				if seen[key]++; seen[key] > 1 || len(page.Rows) > 7 || !slices.Contains(committed, row) {
					t.Fatalf("page %d of epoch %d is %s; key %s was seen %d times", pages, page.Epoch, page.Rows, key, seen[key])
				}
			}
			cursor = page.Next
		}
		for i := range stable {
			if seen[fmt.Sprint("stable", i)] != 1 {
				t.Errorf("the scan lacks stable%d", i)
			}
		}
	})
}

// readInOneEpoch scans the table result and looks up its keys, again if an epoch commits meanwhile.
func readInOneEpoch(t *testing.T, p *Pipeline, keys int) (scanned, found []string, epoch uint64) {
	t.Helper()
	for stable := false; !stable; stable = p.Stats().Epoch == epoch {
		epoch, found = p.Stats().Epoch, nil
		for k := range keys {
			found = append(found, rowTexts(available(t, func() (Rows, error) { return p.Get(t.Context(), "result", KeyValue{Text: fmt.Sprint("k", k)}) }))...)
		}
		scanned = scanAll(t, p, "result", 5)
	}
	slices.Sort(found)
	return scanned, found, epoch
}

// upToLastRow returns each key's results up to the window of its last row, and at least its first one.
// Windows end a millisecond apart.
func upToLastRow(results []string, input []memRow) []string {
	until := map[string]int64{}
	end := func(row string) (key string, end int64) {
		values := keyOf(row, []string{"user", "window_end"})
		at, _ := time.Parse(time.RFC3339, values[1].Text)
		return values[0].Text, at.UnixMicro()
	}
	for _, row := range results {
		if key, at := end(row); until[key] == 0 || at < until[key] {
			until[key] = at
		}
	}
	for _, row := range input {
		until[row.key] = max(until[row.key], row.at+1000)
	}
	return slices.DeleteFunc(results, func(row string) bool { key, at := end(row); return at > until[key] })
}

// TestOpenWindowsEqualTheirFlush reads the open windows, and then lets a bounded run close them.
func TestOpenWindowsEqualTheirFlush(t *testing.T) {
	t.Parallel()
	const compute = ", by: [key], compute: {n: count(), most: max(value), values: count_distinct(value)}}"
	for name, verb := range someOf(t, map[string]string{
		"tumbling":        "aggregate: {window: {tumbling: 1ms, lateness: 1ms}" + compute,
		"hopping":         "aggregate: {window: {hopping: {size: 3ms, slide: 1ms}}" + compute,
		"sessions":        "aggregate: {window: {session: 1ms}" + compute,
		"tumbling, early": "aggregate: {emit: on_change, window: {tumbling: 1ms}" + compute,
		"sessions, early": "aggregate: {emit: on_change, window: {session: 1ms}" + compute,
		"cumulative":      "aggregate: {window: {cumulative: {size: 8ms, step: 1ms}}" + compute,
		"fill":            "aggregate: {window: {tumbling: 1ms}, fill: {with: previous, for: 4ms}" + compute,
		"top":             "top: {window: {tumbling: 2ms}, rows: 2, by: [key], order: [value desc]}",
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onSeeds(t, 1, 2, func(t *testing.T, rng *rand.Rand) {
				q, input := newQueried(t, "\n  windows: {from: mem, "+verb+"}\n  result: {from: windows, rename: {key: user}}"), [][]memRow{nearlyOrderedRows(rng, 150, 8)}
				p, stop := q.start(&memSource{splits: input, step: 40, open: true}, 1+rng.IntN(3), rng.IntN(2) == 0)
				awaitRows(t, p, 150)
				scanned, found, epoch := readInOneEpoch(t, p, 9)
				stop()
				closed := q.sink.at(epoch, nil)
				q.sink.commits = slices.DeleteFunc(q.sink.commits, func(row historyRow) bool { return row.epoch <= epoch })
				p, stop = q.start(&memSource{splits: input, step: 40}, 2, false)
				stop()
				want := q.sink.at(p.Stats().Epoch, q.sinkKey)
				if q.sinkKey == nil { // a stream gets the open windows only from a run that cannot be continued
					once := newQueried(t, q.operators)
					once.services = service{connectors.TemporaryLog{}}
					last, wait := once.start(&memSource{splits: input, step: 40}, 2, false)
					wait()
					want = slices.DeleteFunc(once.sink.at(last.Stats().Epoch, nil), func(row string) bool { return slices.Contains(closed, row) })
				}
				for i, row := range want {
					want[i] = strings.Replace(row, `"final":true`, `"final":false`, 1)
				}
				if name == "cumulative" || name == "fill" {
					want = upToLastRow(want, input[0])
				}
				if len(want) == 0 || !slices.Equal(scanned, want) || !slices.Equal(found, want) {
					t.Errorf("the scan returned\n%v\nand the look-ups\n%v\nbut the flush emitted\n%v", scanned, found, want)
				}
				if _, err := p.Get(t.Context(), "result", KeyValue{Text: "k0"}); !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "has ended") {
					t.Errorf("after the end: %v", err)
				}
			})
		})
	}
}
