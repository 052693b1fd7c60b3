package engine

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// dbRead is one Read of a database.
type dbRead struct {
	rows        []memRow
	truncatedAt int64 // 0: it truncates nothing
	partial     bool
	marks       []connectors.Mark
}

// database is a source of one split whose position counts its reads.
type database struct {
	reads  []dbRead
	before func(read int) error // may be nil
	opened func(read int, marks map[string][]byte)
	marks  map[string][]byte
}

func (d *database) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "wal"}}, nil
}

func (d *database) ResumeMarks(_ string, marks map[string][]byte) { d.marks = marks }

func (d *database) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &dbReader{db: d}
	if pos != nil {
		r.next = int(binary.BigEndian.Uint64(pos))
	}
	if d.opened != nil {
		d.opened(r.next, d.marks)
	}
	return r, nil
}

func (d *database) Close() error { return nil }

type dbReader struct {
	db   *database
	next int
}

func (r *dbReader) Read(context.Context) (*connectors.Read, error) {
	if r.db.before != nil {
		if err := r.db.before(r.next); err != nil {
			return nil, err
		}
	}
	if r.next == len(r.db.reads) {
		return nil, io.EOF
	}
	read := r.db.reads[r.next]
	r.next++
	b := &columnar.Batch{Schema: memSchema, Rows: len(read.rows), Pos: &columnar.Positions{Source: "db", Split: "wal"}}
	key, value, at := columnar.NewBuffer(memSchema.Columns[0].Type, 0), columnar.NewBuffer(memSchema.Columns[1].Type, 0), columnar.NewBuffer(memSchema.Columns[2].Type, 0)
	for i, row := range read.rows {
		key.AppendString(row.key)
		value.AppendInt64(row.value)
		at.AppendInt64(row.at)
		b.Pos.Offset = append(b.Pos.Offset, int64(r.next<<20+i))
	}
	b.Cols = append(b.Cols, key.Array(), value.Array(), at.Array())
	return &connectors.Read{
		Batch: b, Timestamps: at.I64, Next: binary.BigEndian.AppendUint64(nil, uint64(r.next)),
		Truncated: read.truncatedAt != 0, TruncatedAt: read.truncatedAt, Partial: read.partial, Marks: read.marks,
	}, nil
}

func (r *dbReader) Committed(context.Context, []byte) error { return nil }
func (r *dbReader) Close() error                            { return nil }

// runOn runs a pipeline to its end, with the verbs db and mem.
func runOn(t *testing.T, cluster client.Cluster, text string, db *database, mem *memSource) {
	t.Helper()
	verbs := &connectors.Registry{}
	for name, src := range map[string]connectors.Source{"db": db, "mem": mem} {
		err := verbs.AddSource(&connectors.SourceSpec{Name: name, Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
			return &connectors.SourcePlan{Schema: memSchema, Bounded: true, Changes: true,
				New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := verbs.AddSink(topic.SinkSpec); err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	p, err := open(Options{Graph: g, Cluster: cluster, StateDir: t.TempDir(), Parallelism: 2, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// failing fails the first attempt at some reads.
func failing(rng *rand.Rand, reads, failures int) func(int) error {
	at := map[int]bool{}
	for range failures {
		at[rng.IntN(reads)] = true
	}
	return func(read int) error {
		if at[read] {
			delete(at, read)
			return connectors.ErrTransient
		}
		return nil
	}
}

// TestTruncate empties a table, of which one size has spilled, for a sink and for a join as of event time.
func TestTruncate(t *testing.T) {
	t.Parallel()
	const text = `
pipeline: truncated
options: {state_memory: 1MiB}
sources:
  db: {db: {}, table: {key: key, history: true}}
  mem: {mem: {}, event_time: {field: at, out_of_order: 0s}}
operators:
  joined: {from: {left: mem, right: db}, join: {on: key, keep: left, prefix: db_}}
  short: {from: joined, map: {at: value, found: db_value}}
sinks:
  out: {from: short, topic: out}
  copy: {from: db, topic: copy}
`
	for _, keys := range []int{10, testseed.Size(12_000, 150_000)} {
		rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
		db := &database{}
		for first := 0; first < keys; first += 1000 {
			var rows []memRow
			for k := first; k < min(first+1000, keys); k++ {
				rows = append(rows, memRow{fmt.Sprint("k", k), 1, 1e6})
			}
			db.reads = append(db.reads, dbRead{rows: rows})
		}
		db.reads = append(db.reads,
			dbRead{rows: []memRow{{"k1", 2, 2e6}}},
			dbRead{truncatedAt: 4e6, rows: []memRow{{"k2", 3, 4e6}}},
			dbRead{rows: []memRow{{"k3", 4, 6e6}}},
			dbRead{rows: []memRow{{"k3", 5, 8e6}}}) // makes the joined rows final
		db.before = failing(rng, len(db.reads)+1, 2)
		mem := &memSource{step: 2, splits: make([][]memRow, 1)}
		var want []string
		for _, c := range []struct {
			key   string
			at    int64
			found any
		}{{"k1", 1, 1}, {"k1", 3, 2}, {"k3", 3, 1}, {"k1", 5, "null"}, {"k2", 5, 3}, {"k3", 5, "null"}, {"k3", 7, 4}, {"k9", 7, "null"}} {
			mem.splits[0] = append(mem.splits[0], memRow{c.key, c.at, c.at * 1e6})
			want = append(want, fmt.Sprintf(`{"at":%d,"found":%v}`, c.at, c.found))
		}
		mem.splits = closedAt(9e6, mem.splits...)
		cluster := newCluster(t)
		runOn(t, cluster, text, db, mem)
		if slices.Sort(want); !slices.Equal(joinedRows(t, cluster), want) {
			t.Errorf("%d keys: joined\n%v, want\n%v", keys, joinedRows(t, cluster), want)
		}
		left := map[string]bool{}
		eachRecord(t, cluster, "copy", false, func(key, value string, _ bool) {
			if left[key] = true; value == "" {
				delete(left, key)
			}
		})
		if got := slices.Sorted(maps.Keys(left)); !slices.Equal(got, []string{"k2", "k3"}) {
			t.Errorf("%d keys: %d are left, such as %v", keys, len(got), got[:min(len(got), 5)])
		}
	}
}

// TestEpochsHoldWholeTransactions moves money between two accounts, in two reads each time.
func TestEpochsHoldWholeTransactions(t *testing.T) {
	t.Parallel()
	db := &database{before: func(int) error { time.Sleep(time.Millisecond); return nil }}
	for n := range int64(100) {
		db.reads = append(db.reads, dbRead{rows: []memRow{{"a", -n, 1}}, partial: true}, dbRead{rows: []memRow{{"b", n, 1}}})
	}
	cluster := newCluster(t)
	runOn(t, cluster, `
pipeline: whole
options: {epoch_max: 5ms}
sources:
  db: {db: {}, table: key}
operators:
  total: {from: db, aggregate: {compute: {sum: sum(value), most: max(value)}}}
sinks:
  out: {from: total, topic: out}
`, db, nil)
	const ofNoRows = `{"sum":null,"most":null}` // an epoch can end before the first read
	totals := slices.DeleteFunc(joinedRows(t, cluster), func(row string) bool { return row == ofNoRows })
	if i := slices.IndexFunc(totals, func(row string) bool { return !strings.Contains(row, `"sum":0,`) }); i >= 0 || len(totals) == 0 {
		t.Errorf("an epoch has cut a transaction: %v", totals)
	}
}

// TestMarksAreCommittedWithThePosition sets a mark in each read and deletes an earlier one, through
// failures and a second run.
func TestMarksAreCommittedWithThePosition(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	name := func(n int) string { return fmt.Sprint("day=1/", n) }
	db, last := &database{}, 0
	db.opened = func(read int, marks map[string][]byte) {
		want := map[string][]byte{}
		for n := max(read-3, 0); n < read; n++ {
			want[name(n)] = []byte{byte(n)}
		}
		if last = read; !maps.EqualFunc(marks, want, slices.Equal) {
			t.Errorf("at %d the marks are %v, want %v", read, marks, want)
		}
	}
	cluster := newCluster(t)
	for _, reads := range []int{20, 40, 40} {
		for n := len(db.reads); n < reads; n++ {
			db.reads = append(db.reads, dbRead{marks: []connectors.Mark{{Key: name(n), Value: []byte{byte(n)}}, {Key: name(n - 3)}}})
		}
		fail := failing(rng, reads, 2)
		db.before = func(read int) error { time.Sleep(time.Millisecond); return fail(read) }
		runOn(t, cluster, "{pipeline: marked, options: {epoch_max: 5ms}, sources: {db: {db: {}}}, sinks: {out: {from: db, topic: out}}}", db, nil)
	}
	if last != 40 {
		t.Errorf("the last run began at %d", last)
	}
}
