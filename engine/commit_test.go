package engine

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators/columnar"
)

// TestNothingPassesACommit: while an epoch commits, its sources read on, and what
// they read waits upstream of the sinks. A row that passed would be in the epoch that
// commits without its position, and come again.
func TestNothingPassesACommit(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		src := &memSource{splits: rowsFor(9, 2, 3000), step: 10}
		var committing, written, released atomic.Bool
		var passed, commits atomic.Int32
		cluster = spying{cluster, func(req kmsg.Request) {
			if _, ok := req.(*kmsg.EndTxnRequest); !ok {
				return
			}
			// From the last of the epoch's acknowledgements on nothing may come. Whatever
			// could come does so during the sleep.
			committing.Store(true)
			commits.Add(1)
			released.Store(written.Load())
			time.Sleep(10 * time.Millisecond)
			committing.Store(false)
		}}
		sink := &watchedSink{write: func() {
			written.Store(true)
			if committing.Load() {
				passed.Add(1)
			}
		}}
		g := newTestGraph("passing", src)
		// The second half becomes readable during the first commit that follows a row.
		src.hold = func(row int) bool { return row >= len(src.splits[0])/2 && !released.Load() }
		mem := g.graph.Nodes[0]
		out := &dsl.Node{Name: "watched", Kind: dsl.Sink, Verb: "watched", Schema: memSchema, Inputs: [][]dsl.Edge{{{From: mem}}},
			Sink: &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return sink, nil }}}
		g.graph.Nodes = append(g.graph.Nodes, out)
		p := openPipeline(t, g, cluster, t.TempDir())
		defer p.Close()
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if passed.Load() > 0 || commits.Load() < 2 {
			t.Errorf("%d batches passed %d commits", passed.Load(), commits.Load())
		}
	})
}

// TestAReadFailsDuringACommit: a source read on while an epoch committed, and failed. The
// tasks ended before they heard of the commit, and their changes of state were rolled back
// although the positions of the epoch stood.
func TestAReadFailsDuringACommit(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		src := &memSource{splits: rowsFor(5, 2, 3000), step: 10}
		var fails atomic.Bool
		failed := make(chan struct{}, 1)
		src.gate = func(int, int) error {
			if fails.CompareAndSwap(true, false) {
				failed <- struct{}{}
				return fmt.Errorf("a read failed: %w", connectors.ErrTransient)
			}
			return nil
		}
		commits := 0
		cluster = spying{cluster, func(req kmsg.Request) {
			if _, ok := req.(*kmsg.EndTxnRequest); !ok {
				return
			}
			if commits++; commits == 1 {
				fails.Store(true)
				<-failed
				time.Sleep(20 * time.Millisecond) // the tasks may end, or not
			}
		}}
		g := newTestGraph("cut", src)
		halves(src, g.sums)
		p := openPipeline(t, g, cluster, t.TempDir())
		defer p.Close()
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := g.sums.sorted(); !slices.Equal(got, closedSums(src.splits)) || p.Stats().Aborts != 1 {
			t.Errorf("%d sums after %d aborts:\n%v, not\n%v", len(got), p.Stats().Aborts, got, closedSums(src.splits))
		}
	})
}

// watchedSink is an after-commit sink that tells of every batch.
type watchedSink struct {
	collector
	write func()
}

func (s *watchedSink) Write(b *columnar.Batch, rowError func(int32, error)) error {
	s.write()
	return s.collector.Write(b, rowError)
}

// TestPositionsAreRefreshed: the first commit of a run has the offsets of all
// partitions, also of those that nobody writes to: the cluster forgets offsets that
// are not committed for long.
func TestPositionsAreRefreshed(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var first map[int32]bool // partitions of clicks in the first commit
	cluster := spying{newCluster(t), func(req kmsg.Request) {
		commit, ok := req.(*kmsg.TxnOffsetCommitRequest)
		mu.Lock()
		defer mu.Unlock()
		if !ok || first != nil {
			return
		}
		first = map[int32]bool{}
		for _, topic := range commit.Topics {
			for _, p := range topic.Partitions {
				if topic.Topic == "clicks" {
					first[p.Partition] = true
				}
			}
		}
	}}
	c := client.New(cluster, client.Options{})
	splits := rowsFor(21, 3, 500)
	for range 2 {
		first = nil
		src := &memSource{splits: splits, step: 20}
		g := newTestGraph("refreshed", src)
		mem := g.graph.Nodes[0].Source
		mem.Origin = logOrigin("clicks")
		mem.New = func(connectors.Env, []string) (connectors.Source, error) { return topicSource{src, c, "clicks"}, nil }
		p := openPipeline(t, g, cluster, t.TempDir())
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.Close()
		// In the second run one partition has more rows.
		last := splits[0][len(splits[0])-1]
		splits[0] = append(splits[0], memRow{last.key, 1, last.at + 10})
	}
	if len(first) != 3 {
		t.Errorf("the first commit of the second run has partitions %v of three", first)
	}
}

// That is how an object store or a schema registry fails when it closes a connection.
func TestATransientEOFDoesNotEndASplit(t *testing.T) {
	inCluster(t, func(t *testing.T, cluster client.Cluster) {
		src := &memSource{splits: rowsFor(5, 2, 300), step: 10}
		var reads atomic.Int32
		src.gate = func(int, int) error {
			if reads.Add(1) == 3 {
				return connectors.Transient(io.EOF)
			}
			return nil
		}
		g := newTestGraph("cut", src)
		p := openPipeline(t, g, cluster, t.TempDir())
		defer p.Close()
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, want := g.sums.sorted(), closedSums(src.splits); !slices.Equal(got, want) {
			t.Errorf("the sums are\n%v, want\n%v", got, want)
		}
	})
}
