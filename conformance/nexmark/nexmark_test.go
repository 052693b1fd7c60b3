//go:build unix

package nexmark

import (
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/nexmark"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestMain(m *testing.M) { rig.Main(m) }

const (
	queries    = 24
	partitions = 3
	events     = 20_000
	closers    = 8 * nexmark.Cycle // events of the horizon's time, which close all windows before it
)

//go:embed queries.sql
var duckDBQueries string

// site is a log with the three topics, and a folder with the same events as files.
type site struct {
	t       *testing.T
	node    *rig.Node
	client  *kgo.Client
	dir     string
	horizon int64
	records []*kgo.Record
}

func TestQueriesEqualDuckDB(t *testing.T) { testPipelines(t, ".yaml") }

// The task of q10 lies in its sink, and q12 has no column for its windows.
func TestSQLEqualsDuckDB(t *testing.T) { testPipelines(t, ".sql.yaml", 10, 12) }

func testPipelines(t *testing.T, extension string, except ...int) {
	s := newSite(t)
	s.askDuckDB()
	workers := map[int]*rig.Process{}
	s.produce(s.records[:events/2])
	for q := range queries {
		if !slices.Contains(except, q) {
			workers[q] = s.start(q, extension)
		}
	}
	for q, w := range workers {
		s.await(w, func() error {
			if got, err := s.results(q); err != nil || len(got) > 0 {
				return err
			}
			return fmt.Errorf("q%d has no result", q)
		})
		w.Kill()
	}
	s.produce(s.records[events/2:])
	for q, w := range workers {
		t.Run(fmt.Sprint("q", q), func(t *testing.T) {
			s := *s
			s.t = t
			want := s.readRows(fmt.Sprintf("q%d.json", q))
			equal := func() error {
				got, err := s.results(q)
				return errors.Join(err, got.compare(want))
			}
			w.Start()
			s.await(w, equal)
			if err := errors.Join(w.Stop(syscall.SIGTERM), equal()); err != nil {
				t.Errorf("after the stop: %v", err)
			}
		})
	}
}

func newSite(t *testing.T) *site {
	s := &site{t: t, node: rig.StartNode(t, "--sync", "os"), dir: t.TempDir()}
	var err error
	s.client, err = kgo.NewClient(kgo.SeedBrokers(s.node.Brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.must(err)
	t.Cleanup(s.client.Close)
	topics := []string{"person", "auction", "bid"}
	for q := range queries {
		topics = append(topics, fmt.Sprint("q", q))
	}
	created, err := kadm.NewClient(s.client).CreateTopics(t.Context(), partitions, 1, nil, topics...)
	s.must(errors.Join(err, created.Error()))
	s.generate(testseed.Get(t))
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// generate makes bursts of events. The pauses between them give many windows and sessions, and several days.
func (s *site) generate(seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	times := []int64{time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()}
	for i := range events {
		step := random.Int64N(2)
		if i%2500 == 0 {
			step = random.Int64N(8 * time.Hour.Milliseconds())
		} else if random.IntN(300) == 0 {
			step = random.Int64N(12_000)
		}
		times = append(times, times[i]+step)
	}
	s.horizon = times[events] + time.Hour.Milliseconds()
	g := nexmark.Generator{Seed: seed, Prices: 300, TimeMs: func(i int) int64 {
		if i >= events {
			return s.horizon
		}
		return times[i]
	}}
	files := map[string][]byte{}
	for i := range events + closers {
		text, topic, key := g.Event(nil, i)
		s.records = append(s.records, &kgo.Record{Topic: topic, Partition: int32(key % partitions), Value: text})
		files[topic] = append(append(files[topic], text...), '\n')
	}
	for topic, lines := range files {
		s.must(os.WriteFile(filepath.Join(s.dir, topic+".json"), lines, 0o644))
	}
}

func (s *site) produce(records []*kgo.Record) {
	s.must(s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// askDuckDB writes the answer to each query to a file.
func (s *site) askDuckDB() {
	sql := fmt.Sprintf("create macro horizon() as %d;", s.horizon)
	for _, topic := range []string{"person", "auction", "bid"} {
		sql += fmt.Sprintf("create table %s as from '%[1]s.json';", topic)
	}
	sql += duckDBQueries
	for q := range queries {
		sql += fmt.Sprintf("copy (from q%d) to 'q%[1]d.json';", q)
	}
	s.must(rig.DuckDB(s.t, s.dir, sql))
}

func (s *site) start(q int, extension string) *rig.Process {
	name := fmt.Sprint("q", q)
	file, err := os.ReadFile("../../bench/peers/works/nexmark/" + name + extension)
	s.must(err)
	text := strings.Replace(string(file), "path: ${results}", "path: "+filepath.Join(s.dir, "files"), 1)
	text = regexp.MustCompile(`\$\{(\w+)\}`).ReplaceAllString(strings.Replace(text, "${results}", name, 1), "$1")
	return s.node.Run(s.t, "pipeline: nexmark-"+name+"\n"+text)
}

// await waits until a check passes, unless the worker ends.
func (s *site) await(w *rig.Process, check func() error) {
	s.t.Helper()
	rig.Until(s.t, func() error {
		if w.Ended() {
			s.t.Fatalf("the worker has ended:\n%s", w.Output())
		}
		return check()
	})
}
