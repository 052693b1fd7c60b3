package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

const copyFile = `pipeline: p
sources: {s: {topic: {name: in, end: latest}, schema: {v: int64}}}
sinks: {o: {from: s, topic: out}}
`

const sumsByKey = "  sums: {from: mem, aggregate: {by: [key], compute: {n: sum(value)}}}\n"

// service offers its value to every connector.
type service struct{ value any }

func (s service) Extend(env connectors.Env) connectors.Env { return env.WithService(s.value) }

// runOnce returns the sorted rows of all sinks, and checks that the run leaves no file.
func runOnce(ctx context.Context, t *testing.T, o OnceOptions) (rows []string, err error) {
	t.Helper()
	if o.TempDir = t.TempDir(); o.Rows == nil {
		o.Rows = func(_ *dsl.Node, b *columnar.Batch) error {
			for i := range b.Selected() {
				rows = append(rows, rowText(b, i))
			}
			return nil
		}
	}
	_, err = Once(ctx, o)
	if left, _ := os.ReadDir(o.TempDir); len(left) > 0 {
		t.Errorf("the run has left %v", left)
	}
	slices.Sort(rows)
	return rows, err
}

// twiceEach returns two rows of each key, far apart. The sum of key i is 2i.
func twiceEach(keys int) *memSource {
	var rows []memRow
	for i := range 2 * keys {
		rows = append(rows, memRow{fmt.Sprint("k", i%keys), int64(i % keys), 10_000})
	}
	return &memSource{splits: [][]memRow{rows}, step: keys / 2}
}

// epochPerRead makes the source of a test in virtual time take longer over each read than an epoch lasts.
func epochPerRead(src *memSource) *memSource {
	src.gate = func(int, int) error {
		time.Sleep(2 * time.Second)
		return nil
	}
	return src
}

// finalTables are operators over twiceEach(6), and the rows of the one named t.
var finalTables = map[string]struct{ operators, want string }{
	"totals":            {sumsByKey + "  t: {from: sums, filter: n > 0}", "k1 2,k2 4,k3 6,k4 8,k5 10"},
	"a failing draft":   {"  t: {from: mem, aggregate: {compute: {n: 100 % (count() - 6)}}}", "4"},
	"totals of totals":  {sumsByKey + "  t: {from: sums, aggregate: {by: {big: n > 4}, compute: {keys: count()}}}", "false 3,true 3"},
	"totals of nothing": {sumsByKey + "  none: {from: sums, filter: n < 0}\n  t: {from: none, aggregate: {compute: {keys: count()}}}", "0"},
	"latest":            {"  l: {from: mem, table: {key: key, delete: value > 2}}\n  t: {from: l, map: {key: key, v: value}}", "k0 0,k1 1,k2 2"},
	"early windows": {`  w: {from: mem, aggregate: {by: [key], window: {tumbling: 1h}, emit: on_change, compute: {n: sum(value)}}}
  f: {from: w, filter: final}
  t: {from: f, aggregate: {compute: {n: sum(n)}}}`, "30"},
	"early sessions":                {"  w: {from: mem, aggregate: {window: {session: 1h}, emit: on_change, compute: {n: sum(value)}}}\n  t: {from: w, aggregate: {by: [final], compute: {n: sum(n)}}}", "true 30"},
	"sessions":                      {"  w: {from: mem, aggregate: {by: [key], window: {session: 1h}, compute: {n: sum(value)}}}\n  t: {from: w, map: {n: n}}", "0,10,2,4,6,8"},
	"hopping windows beside totals": {sumsByKey + "  w: {from: mem, aggregate: {window: {hopping: {size: 2h, slide: 1h}}, compute: {n: sum(value)}}}\n  t: {from: w, map: {n: n}}", "30,30"},
	"a join behind top": {sumsByKey + `  best: {from: sums, top: {rows: 2, order: n desc}}
  j: {from: {left: mem, right: best}, join: {on: key, regular: true}}
  t: {from: j, aggregate: {by: [key], compute: {total: sum(n)}}}`, "k4 16,k5 20"},
	"a join with the row for an empty table": {sumsByKey + `  none: {from: sums, filter: n < 0}
  all: {from: none, aggregate: {compute: {keys: count(), unread: count(key)}}}
  j: {from: {left: sums, right: all}, join: {on: []}}
  m: {from: j, map: {rest: n % keys}}
  t: {from: m, aggregate: {compute: {n: count(rest)}}}`, "0"},
	"a join that deletes": {sumsByKey + `  l: {from: mem, table: key}
  j: {from: {left: sums, right: l}, join: {on: key}}
  f: {from: j, filter: n < 7}
  t: {from: f, map: {key: key, n: n}}`, "k0 0,k1 2,k2 4,k3 6"},
}

// finalGraph returns the graph of such operators. Its state spills after every epoch, and its steps are tiny.
func finalGraph(t *testing.T, operators string) *dsl.Graph {
	g := parseOver(t, tableSource+operators+"\nsinks: {out: {from: t, topic: out}}", epochPerRead(twiceEach(6)))
	g.Options.StateMemory, g.Options.StatePartitions = 0, 2
	return g
}

func TestOnceGivesFinalRows(t *testing.T) {
	inCluster(t, func(t *testing.T, _ client.Cluster) {
		for name, test := range finalTables {
			for _, memory := range []int64{0, 1 << 20} {
				g := finalGraph(t, test.operators)
				g.Options.StateMemory = memory
				rows, err := runOnce(t.Context(), t, OnceOptions{Graph: g, Parallelism: 2})
				if got := strings.Join(rows, ","); err != nil || got != test.want {
					t.Errorf("%s in %d bytes: %s, %v; want %s", name, memory, got, err, test.want)
				}
			}
		}
	})
}

// A large query wrote the groups of an aggregate to disk, although nothing would read them again.
func TestOnceDropsScannedTotals(t *testing.T) {
	inCluster(t, func(t *testing.T, _ client.Cluster) {
		g := finalGraph(t, finalTables["totals of totals"].operators)
		g.Options.StateMemory = 1 << 20
		var keys []int64
		_, err := runOnce(t.Context(), t, OnceOptions{Graph: g, Parallelism: 2, Progress: func(s Stats) error {
			sums := slices.IndexFunc(s.Nodes, func(n NodeStats) bool { return n.Name == "sums" })
			keys = append(keys, s.Nodes[sums].StateKeys)
			return nil
		}})
		noError(t, err)
		if slices.Max(keys) != 6 || keys[len(keys)-1] != 0 {
			t.Errorf("keys by epoch: %v; want 6, and none in the end", keys)
		}
	})
}

func TestOnceEndsEarly(t *testing.T) {
	inCluster(t, func(t *testing.T, _ client.Cluster) {
		o, calls := OnceOptions{Graph: finalGraph(t, finalTables["totals"].operators)}, 0
		o.Rows = func(*dsl.Node, *columnar.Batch) error {
			calls++
			return errBrokenPipe
		}
		if _, err := runOnce(t.Context(), t, o); err != errBrokenPipe || calls != 1 {
			t.Errorf("%v after %d calls", err, calls)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if _, err := runOnce(ctx, t, o); err != context.DeadlineExceeded || calls != 1 {
			t.Errorf("canceled: %v after %d calls", err, calls)
		}
		o = OnceOptions{Graph: finalGraph(t, "  t: {from: mem, aggregate: {by: [key], compute: {n: sum(value * 1000000000000000000)}}}")}
		if _, err := runOnce(t.Context(), t, o); !errors.As(err, new(*RowFailure)) || !strings.Contains(err.Error(), "overflow") {
			t.Errorf("a sum that is too large: %v", err)
		}
	})
}

func TestOnceReadsARange(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.add(0, 1, 2)
		early := time.Now()
		time.Sleep(time.Second)
		s.add(3, 4)
		reader := intercepted{spying{s.cluster, func(req kmsg.Request) {
			if key := kmsg.Key(req.Key()); key != kmsg.Metadata && key != kmsg.ListOffsets && key != kmsg.Fetch {
				t.Errorf("the run sends %s", key.Name())
			}
		}}}
		for want, within := range map[string]topic.Range{
			"01234": {}, "": {Until: map[int32]int64{}}, "012": {StopAfter: early}, "23": {From: map[int32]int64{0: 2}, Until: map[int32]int64{0: 4}},
		} {
			rows, err := runOnce(t.Context(), t, OnceOptions{Graph: s.options(copyFile, Options{}).Graph, Cluster: reader, Services: service{within}})
			if err != nil || strings.Join(rows, "") != want {
				t.Errorf("%v: %v, %v; want %s", within, rows, err, want)
			}
		}
	})
}

func TestOnceFollowsNewPartitions(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.add(1)
		grown := false
		rows, err := runOnce(t.Context(), t, OnceOptions{Graph: s.options(strings.Replace(totalsFile, "10ms", "1s", 1), Options{}).Graph, Cluster: s.cluster, Progress: func(now Stats) error {
			switch {
			case now.RowsIn == 2:
				return errBrokenPipe
			case now.RowsIn == 1 && !grown:
				grown = true
				_, err := (&kmsg.CreatePartitionsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "in", Count: 2}}}).RequestWith(t.Context(), s.cluster)
				s.must(err)
				siteOn(t, s.connect).addTo(1, 2)
			}
			return nil
		}})
		if err != errBrokenPipe || !slices.Equal(rows, []string{"1", "3"}) {
			t.Errorf("%v, %v", rows, err)
		}
	})
}

func TestTopicEndsAtItsLatestCommit(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		run := func(want string) {
			t.Helper()
			s.must(s.start(strings.Replace(copyFile, "end:", "start: latest, end:", 1), Options{}).wait())
			if got := strings.NewReplacer(`{"v":`, "", "}", "").Replace(strings.Join(s.results(), "")); got != want {
				t.Fatalf("the sink has %q, want %q", got, want)
			}
		}
		txn := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "other", Timeout: time.Minute})
		defer txn.Close()
		s.must(txn.Init(t.Context()))
		begin := func() {
			s.must(txn.Append("in", 0, time.Now().UnixMilli(), nil, []byte(`{"v":9}`)))
			s.must(txn.Flush(t.Context()))
		}
		end := func(commit bool) {
			s.must(txn.End(t.Context(), commit))
			time.Sleep(time.Second) // for its marker
		}
		s.add(0)
		run("")
		s.add(1)
		begin()
		s.add(2)
		run("1")
		end(true)
		run("192")
		begin()
		end(false)
		run("192")
		s.add(3)
		run("1923")
	})
}
