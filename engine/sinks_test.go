package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
)

// concurrentSink checks the engine's side of the connector.ConcurrentSink contract. Its
// writers' buffers have no lock, so the race detector also sees a Write during Prepare.
type concurrentSink struct {
	t         *testing.T
	writers   map[*bufferWriter]bool
	writing   atomic.Int32
	writes    atomic.Int32
	overlap   chan struct{} // closed by the second Write, for which the first one waits
	prepared  []string
	committed []string
}

func (s *concurrentSink) NewWriter() (connector.StagedWriter, error) {
	w := &bufferWriter{sink: s}
	s.writers[w] = true
	return w, nil
}

func (s *concurrentSink) Write(*columnar.Batch, func(int32, error)) error {
	return errors.New("the engine called the sink's own Write")
}

func (s *concurrentSink) Prepare(context.Context, uint64) ([]byte, error) {
	for w := range s.writers {
		s.prepared, w.rows = append(s.prepared, w.rows...), nil
	}
	return []byte{1}, s.checkIdle()
}

func (s *concurrentSink) Commit(context.Context, []byte) error {
	s.committed, s.prepared = append(s.committed, s.prepared...), nil
	return s.checkIdle()
}

func (s *concurrentSink) Recover(context.Context, []byte) error {
	s.prepared = nil
	return s.Close()
}

func (s *concurrentSink) Close() error {
	if len(s.writers) > 0 {
		s.t.Errorf("%d writers are still open", len(s.writers))
	}
	return nil
}

func (s *concurrentSink) checkIdle() error {
	if s.writing.Load() > 0 {
		return errors.New("a Write overlaps the commit")
	}
	return nil
}

type bufferWriter struct {
	sink *concurrentSink
	rows []string
}

func (w *bufferWriter) Write(b *columnar.Batch, _ func(int32, error)) error {
	s := w.sink
	s.writing.Add(1)
	defer s.writing.Add(-1)
	for i := range b.Selected() {
		w.rows = append(w.rows, strings.Clone(b.Cols[0].ValueStr(int(i))))
	}
	switch s.writes.Add(1) {
	case 1:
		select {
		case <-s.overlap:
		case <-time.After(testwait.Limit):
			return errors.New("writers do not run concurrently")
		}
	case 2:
		close(s.overlap)
	case 25:
		return connectors.ErrTransient
	}
	return nil
}

func (w *bufferWriter) Close() error {
	delete(w.sink.writers, w)
	return nil
}

func TestConcurrentSink(t *testing.T) {
	t.Parallel()
	src := &memSource{splits: make([][]memRow, 3), step: 10}
	var want []string
	for i := range 600 {
		key := fmt.Sprintf("%03d", i)
		want = append(want, key)
		src.splits[i%3] = append(src.splits[i%3], memRow{key, 1, int64(i) * 100})
	}
	sink := &concurrentSink{t: t, writers: map[*bufferWriter]bool{}, overlap: make(chan struct{})}
	g := newTestGraph("concurrent", src)
	halves(src, g.sums)
	g.graph.Options.EpochMax = time.Hour // no barrier stops a split before its first Write
	g.graph.Nodes = append(g.graph.Nodes, &dsl.Node{
		Name: "staged", Kind: dsl.Sink, Schema: memSchema, Inputs: [][]dsl.Edge{{{From: g.graph.Nodes[0]}}},
		Sink: &connectors.SinkPlan{Staged: func(connectors.Env) (connectors.StagedSink, error) { return sink, nil }},
	})
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if slices.Sort(sink.committed); !slices.Equal(sink.committed, want) {
		t.Errorf("committed %v, want each of %d rows once", sink.committed, len(want))
	}
	if s := p.Stats(); s.Aborts != 1 || s.Commits < 2 {
		t.Errorf("%d aborts and %d commits, want 1 and at least 2", s.Aborts, s.Commits)
	}
}
