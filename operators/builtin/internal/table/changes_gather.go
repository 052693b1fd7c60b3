package table

import (
	"errors"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operator.Gather = &operators.Spec{Name: "gather", Tables: true, Plan: planGather} }

func planGather(in operators.PlanInput) (*operators.Plan, error) {
	table, schema := in.Tables[0], in.Inputs[0]
	if table == nil || table.Key == nil {
		return nil, spec.Errorf(in.Config.Pos, "table-key", "gather needs a table with a key")
	}
	return &operators.Plan{
		Output: schema, Table: table, Class: operators.Convergent, Key: [][]string{table.Key}, Regroups: true,
		StateVersion: 1, StateLayout: statelayout.Layout{Kind: statelayout.Gather},
		KeepsTraces: true,
		New: func() (operators.Operator, error) {
			return &gather{columns: verb.AllColumns(schema), out: NewChanges(schema)}, nil
		},
	}, nil
}

// gather runs the gather operator. It holds only the current epoch's changes.
type gather struct {
	verb.NoHooks
	columns []int
	rows    Encoded
	changes NetChanges
	out     Changes
	traces  Traces
}

func (g *gather) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("gather: opened without state")
	}
	return g.traces.Open(ctx.State)
}

func (g *gather) Process(_ int, b *columnar.Batch, _ operators.Output) error {
	g.rows.Of(b, g.columns)
	g.changes.Add(b, b.Keys, &g.rows.Keys)
	return g.traces.Add(ThisEpoch, b, b.Keys, nil)
}

// FlushEpoch implements operators.EpochFlusher.
func (g *gather) FlushEpoch(out operators.Output) error {
	defer g.traces.Drop(ThisEpoch)
	defer g.changes.Reset()
	for k := range int32(g.changes.Len()) {
		if err := g.out.Reserve(2, out); err != nil {
			return err
		}
		g.out.Trace = g.traces.Get(ThisEpoch, g.changes.Keys.Partition[k], g.changes.Keys.Key(k))
		old, now := g.changes.Rows(k)
		for i, row := range [...][]byte{old, now} {
			if row == nil {
				continue
			}
			g.out.Begin(i == 0)
			g.out.Bytes += len(row)
			if err := columnar.DecodeKey(row, g.out.Cols); err != nil {
				return err
			}
		}
	}
	return g.out.Flush(out)
}
