package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestNoEventTime: rows without an event time fail and do nothing else. When all rows
// of a batch lacked one, the batch went on whole, into windows of 1970.
func TestNoEventTime(t *testing.T) {
	t.Parallel()
	src := &memSource{step: 2, splits: [][]memRow{{{"a", 1, noTime}, {"a", 2, noTime}, {"a", 4, 15_000}, {"a", 8, noTime}, {"end", 0, 20_000}}}}
	g := newTestGraph("untimed", src)
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := g.sums.sorted(), []string{"a 16000 4"}; !slices.Equal(got, want) {
		t.Errorf("sums %v, want %v", got, want)
	}
	if len(g.fails.rows) != 3 || len(g.late.rows) != 0 {
		t.Errorf("error rows %v, late rows %v; want 3 and none", g.fails.rows, g.late.rows)
	}
}

// TestMaxAhead: without record times, a row from a wrong clock is told from one that
// follows a pause by the rows after it, wherever a batch ends.
func TestMaxAhead(t *testing.T) {
	t.Parallel()
	at := func(times ...int64) (rows []memRow) {
		for i, t := range times {
			rows = append(rows, memRow{"a", 1 << i, t})
		}
		return rows
	}
	for name, test := range map[string]struct {
		rows []memRow
		want []string
	}{
		"in the middle": {at(10_000, 50_000, 10_100, 11_100, 13_000), []string{"a 11000 5", "a 12000 8"}},
		"first":         {at(50_000, 10_000, 11_100, 13_000), []string{"a 11000 2", "a 12000 4"}},
		"two":           {at(10_000, 50_000, 50_010, 11_100, 13_000), []string{"a 11000 1", "a 12000 8"}},
		"a pause":       {at(10_000, 50_000, 50_010, 51_100, 53_000), []string{"a 11000 1", "a 51000 6", "a 52000 8"}},
		"last":          {at(10_000, 11_100, 13_000, time.Now().Add(time.Hour).UnixMicro()), []string{"a 11000 1", "a 12000 2"}},
	} {
		for _, step := range []int{1, 2, 100}[:testseed.Size(1, 3)] {
			g := newTestGraph(fmt.Sprintf("ahead-%s-%d", name[:2], step), &memSource{step: step, splits: [][]memRow{test.rows}})
			g.graph.Nodes[0].EventTime.MaxAhead = 5 * time.Millisecond
			p := openPipeline(t, g, newCluster(t), t.TempDir())
			if err := p.Run(t.Context()); err != nil {
				t.Fatal(err)
			}
			p.Close()
			if got := g.sums.sorted(); !slices.Equal(got, test.want) {
				t.Errorf("%s, %d rows a read: sums %v, want %v", name, step, got, test.want)
			}
			if len(g.late.rows) > 0 {
				t.Errorf("%s, %d rows a read: late rows %v", name, step, g.late.rows)
			}
		}
	}
}

// oneReader is a source whose splits can be read by one reader at a time, such as one that
// holds a lock or a port.
type oneReader struct {
	*memSource
	open atomic.Int32
}

func (s *oneReader) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	if s.open.Add(1) > 1 {
		return nil, errors.New("the split is being read")
	}
	r, err := s.memSource.Open(ctx, split, pos)
	return closing{r, func() { s.open.Add(-1) }}, err
}

type closing struct {
	connectors.Reader
	closed func()
}

func (c closing) Close() error {
	c.closed()
	return c.Reader.Close()
}

// TestMaxAheadWithOneReader: max_ahead opened a second reader of every source without record
// times, so a connector that allows one alone ended its pipeline.
func TestMaxAheadWithOneReader(t *testing.T) {
	t.Parallel()
	rows := []memRow{{"a", 1, 10_000}, {"a", 2, 50_000}, {"a", 4, 10_100}, {"a", 8, 11_100}, {"end", 0, 13_000}}
	src := &oneReader{memSource: &memSource{step: 3, splits: [][]memRow{rows}}}
	g := newTestGraph("one-reader", src.memSource)
	g.graph.Nodes[0].EventTime.MaxAhead = 5 * time.Millisecond
	g.graph.Nodes[0].Source = &connectors.SourcePlan{Schema: memSchema, Bounded: true,
		New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}
	p := openPipeline(t, g, newCluster(t), t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := g.sums.sorted(), []string{"a 11000 5", "a 12000 8"}; !slices.Equal(got, want) {
		t.Errorf("sums %v, want %v", got, want)
	}
}
