package embedded

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/operators/columnar"
)

// Try runs a graph on rows in an engine.Trial. Package millrace documents it.
func Try[Out, In any](ctx context.Context, g *dsl.Graph, rows []In) ([]Out, error) {
	ends := slices.DeleteFunc(slices.Clone(g.Nodes), func(n *dsl.Node) bool { return n.Kind == dsl.Operator })
	if len(ends) != 2 {
		return nil, fmt.Errorf("%s has %d sources and sinks, but Try takes one of each; use RunTests", g.Name, len(ends))
	}
	source, sink := ends[0], ends[1]
	if source.Kind == dsl.Sink { // it reads the errors of the pipeline
		source, sink = sink, source
	}
	in, err := program.NewInput[In](source.Schema)
	if err != nil {
		return nil, program.Mismatch(source, err)
	}
	out, err := program.NewOutput[Out](sink.Schema, sink.Key)
	if err != nil {
		return nil, program.Mismatch(sink, err)
	}
	_, batch, err := in.Convert(rows)
	if err != nil {
		return nil, err
	}
	got := newCollector(sink)
	if err := play(ctx, g, source, batch, got); err != nil {
		return nil, err
	}
	return out.All(got.result())
}

// play runs an epoch with the rows, and one in which time ends.
func play(ctx context.Context, g *dsl.Graph, source *dsl.Node, rows *columnar.Batch, sink *collector) (err error) {
	trial, err := engine.OpenTrial(ctx, engine.TrialOptions{Graph: g, Sink: func(*dsl.Node) connectors.AfterCommitSink { return sink }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	if err := trial.Rows(source.Name, rows); err != nil {
		return err
	}
	if err := trial.Epoch(ctx, engine.NoCrash); err != nil {
		return err
	}
	trial.Advance(source.Name, columnar.MaxTime)
	return trial.Epoch(ctx, engine.NoCrash)
}

// collector is the connectors.AfterCommitSink of a trial. It keeps rows of the sink's ChangeSchema.
type collector struct {
	sink      *dsl.Node
	cols      []*columnar.Buffer
	committed int
}

func newCollector(sink *dsl.Node) *collector {
	c := &collector{sink: sink}
	for _, col := range sink.ChangeSchema().Columns {
		c.cols = append(c.cols, columnar.NewBuffer(col.Type, 0))
	}
	return c
}

func (c *collector) Write(b *columnar.Batch, _ func(int32, error)) error {
	for i, col := range c.cols {
		col.Gather(b.Cols[i], b.Sel)
	}
	return nil
}

func (c *collector) Committed(context.Context) error {
	c.committed = c.cols[0].Len()
	return nil
}

func (c *collector) Aborted() {
	for _, col := range c.cols {
		col.Truncate(c.committed)
	}
}

func (*collector) Close() error { return nil }

// result returns rows of the sink's Schema. Of a table it selects the last change of each key, unless that is a delete.
func (c *collector) result() *columnar.Batch {
	cols := make([]arrow.Array, len(c.cols))
	for i, col := range c.cols {
		cols[i] = col.Array()
	}
	b := &columnar.Batch{Schema: c.sink.Schema, Rows: c.committed, Cols: cols[len(cols)-len(c.sink.Schema.Columns):]}
	if c.sink.Table == nil {
		return b
	}
	var key []int
	for _, name := range c.sink.Table.Key {
		key = append(key, b.Schema.Index(name))
	}
	var keys columnar.Keys
	new(columnar.KeyEncoder).Encode(b, key, 1, &keys)
	last := map[string]int32{}
	for row := range int32(b.Rows) {
		if last[string(keys.Key(row))] = row; cols[0].ValueStr(int(row)) == connectors.ChangeDelete {
			delete(last, string(keys.Key(row)))
		}
	}
	sel := slices.AppendSeq([]int32{}, maps.Values(last))
	slices.Sort(sel)
	return b.Select(sel)
}
