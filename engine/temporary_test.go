package engine

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// stumblingSink aborts the first attempt at every epoch in which it gets rows.
type stumblingSink struct {
	collector
	stumbled bool
}

func (s *stumblingSink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	if !s.stumbled {
		s.stumbled = true
		return connectors.ErrTransient
	}
	return s.collector.Write(b, rowError)
}

func (s *stumblingSink) Committed(ctx context.Context) error {
	s.stumbled = false
	return s.collector.Committed(ctx)
}

// The totals of a file came with a draft from every epoch, so a sum over the output was several times too high.
func TestTemporaryStateWritesFinalRows(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		for name, test := range finalTables {
			g, sink := finalGraph(t, test.operators), &stumblingSink{}
			g.Name = strings.ReplaceAll(name, " ", "-")
			g.Nodes[len(g.Nodes)-1].Sink = &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return sink, nil }}
			p, err := open(Options{Graph: g, Cluster: cluster, StateDir: t.TempDir(), Parallelism: 2, Services: service{connectors.TemporaryLog{}}, Logger: slog.New(slog.DiscardHandler)})
			noError(t, err)
			noError(t, p.Run(t.Context()))
			noError(t, p.Close())
			if got, s := strings.Join(sink.sorted(), ","), p.Stats(); got != test.want || s.Aborts == 0 || !s.Ended || s.RowsWritten != int64(len(sink.rows)) {
				t.Errorf("%s: %s, want %s\n%+v", name, got, test.want, s)
			}
			if records := readTopic(t, cluster, p.shard.Plan.ChangelogTopic()); len(records) > 0 {
				t.Errorf("%s: the changelog has %d records", name, len(records))
			}
		}
	})
}

// A take-over could not restore the state, so a worker that was frozen beyond all timeouts must do without one.
func TestTemporaryStateOutlastsAFreezeButNotItsRun(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.add(1, 2, 4)
		file := strings.Replace(totalsFile, "topic: in", "topic: {name: in, end: latest}", 1)
		commits := 0
		s.tune = func(o *Options) {
			o.Cluster = spying{o.Cluster, func(req kmsg.Request) {
				if end, ok := req.(*kmsg.EndTxnRequest); ok && end.Commit {
					if commits++; commits == 3 {
						time.Sleep(90 * time.Second)
					}
				}
			}}
		}
		w := s.start(file, Options{Services: service{connectors.TemporaryLog{}}})
		s.must(w.wait())
		if got := fmt.Sprint(s.results()); got != `[{"total":7}]` || w.Stats().Aborts == 0 {
			t.Errorf("%s after %d aborts", got, w.Stats().Aborts)
		}
		_ = s.refused(file, Options{}, "cannot be resumed", "saves no state")
	})
}

// A join of bounded input runs in a copy of the graph, but the console knows only the original.
func TestTemporaryPipelineShowsItsOwnGraph(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		g := finalGraph(t, "  t: {from: {left: mem, right: mem}, join: {on: key, regular: true, prefix: r_, where: 1 % value == 0}, on_error: drop}")
		p, err := open(Options{Graph: g, Cluster: cluster, StateDir: t.TempDir(), Services: service{connectors.TemporaryLog{}}, Logger: slog.New(slog.DiscardHandler)})
		noError(t, err)
		noError(t, p.Run(t.Context()))
		noError(t, p.Close())
		join := g.Nodes[1]
		if sample, _ := p.Monitor().Results(join, 0); len(sample.Rows) != 4 {
			t.Errorf("results: %+v", sample)
		}
		if rows := p.Monitor().Rejected(0); len(rows) != 4 || rows[0].Node != join {
			t.Errorf("rejected: %+v", rows)
		}
		edge := p.Stats().Edges[0].Edge
		if _, ok := p.Monitor().Tap(edge); !ok || edge.From != g.Nodes[0] {
			t.Errorf("the edge %v is not the graph's", edge)
		}
	})
}
