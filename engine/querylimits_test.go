package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators"
)

const namesFile = `pipeline: p
options: {state_partitions: 4, epoch_max: 10ms}
sources:
  clicks: {topic: in, schema: {ad: int64, user: string, at: timestamp, page: string}, event_time: {field: at, out_of_order: 0s}}
  ads: {topic: ads, schema: {ad: int64, title: string}, table: {key: ad}, event_time: {idle: 1s}}
  users: {topic: users, schema: {user: string, age: int64}, table: {key: user}, event_time: {idle: 1s}}
  sites: {topic: sites, schema: {page: string, site: string}, table: {key: page}, event_time: {idle: 1s}}
operators:
  adults: {from: users, filter: age >= 18}
  titled: {from: {left: clicks, right: ads}, join: {on: ad}}
  aged: {from: {left: titled, right: adults}, join: {on: user}}
  counts: {from: aged, aggregate: {by: [ad, user], compute: {n: count()}}}
  renamed: {from: counts, rename: {user: who}}
  by_size: {from: renamed, split: {large: n > 9}}
  anonymous: {from: counts, drop: [user]}
  total: {from: anonymous, aggregate: {compute: {n: sum(n)}}}
  joined: {from: {left: counts, right: ads}, join: {on: ad}}
  best: {from: clicks, top: {rows: 1, by: [ad], order: [at], window: {tumbling: 1m}}}
  slim: {from: best, map: {ad: ad, at: at}}
sinks:
  large: {from: by_size.large, topic: large}
  total: {from: total, topic: total}
  pairs: {from: joined, topic: pairs}
  firsts: {from: slim, topic: firsts}
  all_sites: {from: sites, topic: all_sites}
  raw: {from: aged, topic: raw}
  failed: {from: errors, topic: failed}
`

func TestTablesHaveTheNamesOfTheFile(t *testing.T) {
	t.Parallel()
	g, err := dsl.Parse("p.yaml", []byte(namesFile), dsl.Catalog{})
	noError(t, err)
	p, err := open(Options{Graph: g, Cluster: newCluster(t), StateDir: t.TempDir()})
	noError(t, err)
	defer p.Close()
	var got []string
	for _, table := range p.Tables() {
		got = append(got, fmt.Sprintf("%s by %v, %d columns, windows %v, unique %v", table.Name, keyNames(t, p, table.Name), len(table.Columns), table.Windows, table.Unique))
	}
	slices.Sort(got)
	want := []string{
		"ads by [ad], 2 columns, windows false, unique true",
		"adults by [user], 2 columns, windows false, unique true",
		"all_sites by [page], 2 columns, windows false, unique true",
		"best by [ad], 3 columns, windows true, unique false",
		"by_size.large by [ad who], 3 columns, windows false, unique true",
		"by_size.rest by [ad who], 3 columns, windows false, unique true",
		"counts by [ad user], 3 columns, windows false, unique true",
		"firsts by [ad], 2 columns, windows true, unique false",
		"joined by [ad], 4 columns, windows false, unique false",
		"large by [ad who], 3 columns, windows false, unique true",
		"pairs by [ad], 4 columns, windows false, unique false",
		"renamed by [ad who], 3 columns, windows false, unique true",
		"sites by [page], 2 columns, windows false, unique true",
		"slim by [ad], 2 columns, windows true, unique false",
		"total by [], 1 columns, windows false, unique true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the tables are\n%s", strings.Join(got, "\n"))
	}
	for _, c := range []struct {
		table string
		key   []KeyValue
		kind  error
		want  string
	}{
		{"cuonts", nil, ErrUnknownTable, `pipeline p has no table "cuonts"; did you mean counts?`},
		{"sites.table", nil, ErrUnknownTable, `has no table "sites.table"`},
		{"clicks", nil, ErrNotReadable, "clicks is a stream, whose rows are not stored"},
		{"raw", nil, ErrNotReadable, "raw cannot be read by key: aged (join) does not keep its results; you can read "},
		{"anonymous", nil, ErrNotReadable, "anonymous drops or changes the key column user; read counts"},
		{"by_size", nil, ErrNotReadable, "by_size emits only to its side outputs; read by_size.large or by_size.rest"},
		{"users", nil, ErrNotReadable, "the table users is stored only as it reaches a join; read adults"},
		{"counts", []KeyValue{{Text: "1"}}, ErrBadKey, "the key of counts is 2 values (ad, user), but the request has 1"},
		{"total", []KeyValue{{}}, ErrBadKey, "total has no key columns"},
		{"ads", []KeyValue{{Text: "1.5"}}, ErrBadKey, `the key column ad of ads has the type int64, but "1.5" is not a whole number`},
		{"ads", []KeyValue{{}}, ErrBadKey, `"" is not a number`},
		{"ads", []KeyValue{{Text: "1"}}, ErrUnavailable, "cannot read ads: the pipeline is starting"},
	} {
		if _, err := p.Get(t.Context(), c.table, c.key...); !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %v: %v\nwant %v: %s", c.table, c.key, err, c.kind, c.want)
		}
	}
}

const keysFile = `pipeline: p
options: {state_partitions: 4, epoch_max: 10ms}
sources:
  s: {topic: in, schema: {v: int64}}
operators:
  typed:
    from: s
    map: {v: v, text: 'v == 1 ? "" : nil', flag: v == 1, real: float(v) / 4, price: 'decimal(v, 2) / 4', at: 'timestamp("2026-01-31T10:00:00.5Z")'}
  t: {from: typed, table: [text, flag, real, price, at]}
  signed: {from: t, set: {token: '"Bearer ${TOKEN}"'}}
sinks:
  o: {from: signed, topic: results}
`

func TestKeysOfEveryType(t *testing.T) {
	s := newSite(t)
	g, err := dsl.Parse("p.yaml", []byte(keysFile), dsl.Catalog{Getenv: func(string) (string, bool) { return "hunter22", true }})
	s.must(err)
	w := s.startGraph(g)
	s.add(1, 2)
	awaitRows(t, w.Pipeline, 2)
	rows, columns := scanAll(t, w.Pipeline, "signed", 0), keyNames(t, w.Pipeline, "signed")
	if len(rows) != 2 || !strings.Contains(rows[0], `"token":"Bearer ${TOKEN}"`) {
		t.Fatalf("the rows are %v", rows)
	}
	for _, row := range rows {
		got, err := w.Get(t.Context(), "signed", keyOf(row, columns)...)
		if err != nil || !slices.Equal(rowTexts(got), []string{row}) {
			t.Errorf("the key of %s finds %s, %v", row, got.Rows, err)
		}
	}
	page, err := w.Scan(t.Context(), "t", "", 1)
	s.must(err)
	for _, cursor := range []string{page.Next, "x", page.Next[:len(page.Next)-2]} {
		if _, err := w.Scan(t.Context(), "signed", cursor, 1); !errors.Is(err, ErrBadCursor) {
			t.Errorf("cursor %q: %v", cursor, err)
		}
	}
}

// Only a join stores this table. With history, and no row in the stream, all its changes are pending there.
func TestTableThatOnlyAJoinStores(t *testing.T) {
	t.Parallel()
	for stream, kind := range map[string]string{"": ", lookup: true", ", event_time: {field: at, out_of_order: 0s}": ""} {
		for _, memory := range []int64{0, 64 << 20} {
			t.Run(fmt.Sprint(stream, memory), func(t *testing.T) {
				s := newSite(t)
				g, err := dsl.Parse("p.yaml", []byte(`pipeline: p
options: {state_partitions: 2, epoch_max: 10ms}
sources:
  clicks: {topic: out, schema: {id: int64, at: timestamp}`+stream+`}
  ads: {topic: in, schema: {id: int64, v: int64}, table: {key: id, history: true}, event_time: {idle: 1s}}
operators: {named: {from: {left: clicks, right: ads}, join: {on: id`+kind+`}}}
sinks: {o: {from: named, topic: results}}
`), dsl.Catalog{})
				s.must(err)
				g.Options.StateMemory = memory
				w, want := s.startGraph(g), map[int]string{}
				producer := s.client.NewProducer(client.ProducerOptions{})
				defer producer.Close()
				for i := range 100 {
					id := i * 7 % 23
					want[id] = fmt.Sprintf(`{"id":%d,"v":%d}`, id, i)
					s.must(producer.Append("in", 0, int64(1000+i), nil, []byte(want[id])))
				}
				s.must(producer.Flush(t.Context()))
				awaitRows(t, w.Pipeline, 100)
				if got := scanAll(t, w.Pipeline, "ads", 3); !slices.Equal(got, slices.Sorted(maps.Values(want))) {
					t.Errorf("the scan returns %v", got)
				}
				for id := range 24 {
					if got, err := w.Get(t.Context(), "ads", KeyValue{Text: fmt.Sprint(id)}); err != nil || strings.Join(rowTexts(got), "") != want[id] {
						t.Errorf("key %d has %s, %v; want %s", id, got.Rows, err, want[id])
					}
				}
			})
		}
	}
}

// hookedReader calls a function before each ReadKey of an operator that emits a table.
type hookedReader struct {
	readable
	before func()
}

type readable interface {
	operators.Operator
	operators.EpochFlusher
	operators.KeyReader
}

func (h hookedReader) ReadKey(partition int32, key []byte, out operators.Output) error {
	h.before()
	return h.readable.ReadKey(partition, key, out)
}

// startHooked runs totalsFile until it has a total of 1.
func (s *site) startHooked(before func()) *worker {
	s.t.Helper()
	g, err := dsl.Parse("p.yaml", []byte(totalsFile), dsl.Catalog{})
	s.must(err)
	create := g.Nodes[1].Op.New
	g.Nodes[1].Op.New = func() (operators.Operator, error) {
		op, err := create()
		return hookedReader{op.(readable), before}, err
	}
	w := s.startGraph(g)
	s.addAndExpect(1, 1)
	return w
}

func (s *site) startGraph(g *dsl.Graph) *worker {
	s.t.Helper()
	o := s.options(totalsFile, Options{})
	o.Graph = g
	p, err := open(o)
	s.must(err)
	w := &worker{Pipeline: p, paused: make(chanMutex, 1)}
	s.launch(w)
	s.t.Cleanup(func() { s.must(w.stop()) })
	return w
}

// The queue never empties here, and each read outlasts the time that a task has for them.
func TestFloodOfReadsLeavesThePipelineRunning(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.startHooked(func() { time.Sleep(3 * time.Millisecond) })
		ctx, cancel := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		var answers [2]atomic.Int64
		for i := range 16 {
			readers.Go(func() {
				for ctx.Err() == nil {
					read := func() (Rows, error) { return w.Get(ctx, "t") }
					if i%2 == 1 {
						read = func() (Rows, error) { return w.Scan(ctx, "t", "", 0) }
					}
					if rows, err := read(); err == nil && len(rows.Rows) == 1 {
						answers[i%2].Add(1)
					} else if ctx.Err() == nil {
						t.Errorf("a read returned %s, %v", rows.Rows, err)
					}
				}
			})
		}
		for total := 2; total < 6 || answers[0].Load() < 5 || answers[1].Load() < 5; total++ {
			s.addAndExpect(1, total)
		}
		cancel()
		readers.Wait()
	})
}

func TestFullQueueRefusesAndCanceledReadsLeaveIt(t *testing.T) {
	s := newSite(t)
	var stuck sync.RWMutex
	var reads atomic.Int64
	w := s.startHooked(func() { reads.Add(1); stuck.RLock(); defer stuck.RUnlock() })
	stuck.Lock()
	ctx, cancel := context.WithCancel(t.Context())
	const scans = 100
	errs := make(chan error, scans)
	for range scans {
		go func() { _, err := w.Scan(ctx, "t", "", 0); errs <- err }()
	}
	for i := range scans {
		want := ErrBusy
		if i >= scans-64 {
			want = context.Canceled
			cancel()
		}
		if err := testwait.Receive(t, "an answer", errs); !errors.Is(err, want) {
			t.Errorf("answer %d is %v, want %v", i, err, want)
		}
	}
	cancel()
	stuck.Unlock()
	if _, err := w.Scan(t.Context(), "t", "", 0); err != nil || reads.Load() > 2 {
		t.Errorf("afterwards: %v, and the operator was asked %d times", err, reads.Load())
	}
}

func TestFailingReadLeavesThePipelineRunning(t *testing.T) {
	s := newSite(t)
	w := s.startHooked(func() { panic("a bug") })
	if _, err := w.Get(t.Context(), "t"); err == nil || err.Error() != "read t: panic: a bug" {
		t.Errorf("the look-up returned %v", err)
	}
	if s.addAndExpect(2, 3); w.Stats().Aborts > 0 {
		t.Error("an epoch aborted")
	}
}

func TestReplacedWorkerAnswersNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(totalsFile, Options{Worker: "a"})
		s.addAndExpect(1, 1)
		a.paused.Lock()
		s.expel("a")
		b := s.start(totalsFile, Options{Worker: "b"})
		s.addAndExpect(2, 3)
		a.paused.Unlock()
		s.await(a, StatusStandby)
		_, err := a.Get(t.Context(), "t")
		if e, ok := errors.AsType[*TableError](err); !ok || e.Kind != ErrUnavailable || e.Status != StatusStandby {
			t.Errorf("the standby answers %v", err)
		}
		if rows := available(t, func() (Rows, error) { return b.Get(t.Context(), "t") }); !slices.Equal(rowTexts(rows), []string{`{"total":3}`}) {
			t.Errorf("the successor answers %s", rows.Rows)
		}
	})
}
