//go:build unix

package tpch

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// seed is fixed, because not every seed changes every answer in every round.
const seed = 1

var rounds = []round{{"inserts", 80, 0, 0}, {"updates", 0, 25, 0}, {"deletes", 0, 0, 12}, {"all at once", 40, 10, 8}}

var queries = func() (names []string) {
	for q := range 22 {
		names = append(names, fmt.Sprint("q", q+1))
	}
	return names
}()

//go:embed queries.yaml
var pipelineText string

func TestQueriesEqualDuckDB(t *testing.T) {
	d, node := newDatabase(seed), rig.StartNode(t, "--sync", "os")
	producer := connect(t, node)
	for _, table := range d.tables {
		createTopic(t, producer, table.name, partitions)
	}
	roomy, spilling := start(t, node, "roomy", "1GiB", pipelineText), start(t, node, "spilling", "1MiB", pipelineText)
	var last map[string]answer
	for i, r := range rounds {
		must(t, producer.ProduceSync(t.Context(), d.play(r)...).FirstErr())
		if i == len(rounds)-1 {
			spilling.checkSpills()
			spilling.Kill()
			spilling.Start()
		}
		want := askDuckDB(t, d, t.TempDir())
		for _, q := range queries {
			if slices.Equal(want[q], last[q]) {
				t.Fatalf("%s: the answer to %s stays the same, which proves nothing", r.name, q)
			}
		}
		roomy.await(r.name, want)
		spilling.await(r.name, want)
		last = want
	}
	if roomy.counts("evictions", `[^"]+`) {
		t.Error("the pipeline with enough memory has spilled")
	}
	for _, p := range []*pipeline{roomy, spilling} {
		must(t, p.Stop(syscall.SIGTERM))
		must(t, p.compare("the stop", last))
	}
}

// A pipeline is a worker that keeps all queries, and a reader of their topics.
type pipeline struct {
	*rig.Process
	t           *testing.T
	name, admin string
	consumer    *kgo.Client
	rows        map[string]map[string][]byte // by topic and key
}

func start(t *testing.T, node *rig.Node, name, memory, components string) *pipeline {
	p := &pipeline{t: t, name: name, admin: "127.0.0.1:" + rig.FreePort(t), consumer: connect(t, node), rows: map[string]map[string][]byte{}}
	text := fmt.Sprintf("pipeline: %s\noptions: {state_memory: %s, state_partitions: 2}\n%ssinks:\n", name, memory, components)
	for _, q := range queries {
		text += fmt.Sprintf("  %s: {from: %[1]s, topic: %s}\n", q, p.topic(q))
		p.rows[p.topic(q)] = map[string][]byte{}
		createTopic(t, p.consumer, p.topic(q), 1)
	}
	p.consumer.AddConsumeTopics(slices.Collect(maps.Keys(p.rows))...)
	p.Process = node.Run(t, text, "--admin-listen", p.admin)
	return p
}

func (p *pipeline) topic(query string) string { return p.name + "-" + query }

// await waits until all tables have their answers at once.
func (p *pipeline) await(after string, want map[string]answer) {
	rig.Until(p.t, func() error {
		if p.Ended() {
			p.t.Fatalf("the worker of %s has ended", p.name)
		}
		return p.compare(after, want)
	})
}

func (p *pipeline) compare(after string, want map[string]answer) (err error) {
	p.read()
	for _, q := range queries {
		if got := newAnswer(p.t, slices.Collect(maps.Values(p.rows[p.topic(q)]))); !slices.Equal(got, want[q]) {
			err = errors.Join(err, fmt.Errorf("%s after %s: %d rows, want %d; only here: %v; only in DuckDB: %v",
				p.topic(q), after, len(got), len(want[q]), got.without(want[q]), want[q].without(got)))
		}
	}
	return err
}

// read applies the records that arrive within a moment.
func (p *pipeline) read() {
	ctx, cancel := context.WithTimeout(p.t.Context(), 200*time.Millisecond)
	defer cancel()
	for ctx.Err() == nil {
		p.consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if p.rows[r.Topic][string(r.Key)] = r.Value; r.Value == nil {
				delete(p.rows[r.Topic], string(r.Key))
			}
		})
	}
}

// checkSpills checks that an operator of each query has moved state to disk, and one has looked for it there.
func (p *pipeline) checkSpills() {
	for _, q := range queries {
		nodes := q + `(_\w+)?`
		if q == "q1" || q == "q6" { // they have only a few sums, and retract what the source's table reads back
			nodes = `lines\.table`
		}
		if !p.counts("evictions", nodes) || !p.counts("misses", nodes) {
			p.t.Errorf("the state of %s has not spilled", q)
		}
	}
}

// counts reports whether a counter of state is above 0 for a component whose name matches a pattern.
func (p *pipeline) counts(counter, nodes string) bool {
	response, err := http.Get("http://" + p.admin + "/metrics")
	must(p.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(p.t, err)
	return regexp.MustCompile(`millrace_pipeline_state_` + counter + `_total\{.*node="` + nodes + `".*\} [1-9]`).Match(text)
}

func connect(t *testing.T, node *rig.Node) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Brokers), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

func createTopic(t *testing.T, client *kgo.Client, name string, partitions int32) {
	_, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, name)
	must(t, err)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
