package embedded

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/program"
	"github.com/millrace/millrace/internal/run/trialsink"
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
	got := trialsink.New(sink)
	if err := play(ctx, g, source, batch, got); err != nil {
		return nil, err
	}
	return out.All(result(sink, got.Take()))
}

// play runs an epoch with the rows, and one in which time ends.
func play(ctx context.Context, g *dsl.Graph, source *dsl.Node, rows *columnar.Batch, sink *trialsink.Sink) (err error) {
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

// result turns what a sink has received into rows of its Schema. It leaves out the deleted rows of a table.
func result(sink *dsl.Node, b *columnar.Batch) *columnar.Batch {
	if sink.Table != nil {
		b.Sel = slices.DeleteFunc(b.Sel, func(row int32) bool { return b.Cols[0].ValueStr(int(row)) == connectors.ChangeDelete })
		b.Schema, b.Cols = sink.Schema, b.Cols[len(b.Cols)-len(sink.Schema.Columns):]
	}
	return b
}
