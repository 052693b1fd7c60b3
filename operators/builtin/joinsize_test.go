package builtin

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/operatortest"
)

// measured sends an operator's results to sizes.
type measured struct {
	operators.Operator
	sizes *batchSizes
}

func (m measured) Process(input int, b *columnar.Batch, _ operators.Output) error {
	return m.Operator.Process(input, b, m.sizes)
}

func (m measured) FlushEpoch(operators.Output) error {
	if f, ok := m.Operator.(operators.EpochFlusher); ok {
		return f.FlushEpoch(m.sizes)
	}
	return nil
}

func (m measured) TableWatermark(t int64, _ operators.Output) error {
	if w, ok := m.Operator.(operator.TableWatcher); ok {
		return w.TableWatermark(t, m.sizes)
	}
	return nil
}

// A large row with many matches was copied 4096 times into one batch.
func TestJoinsBoundTheirBatches(t *testing.T) {
	const matches = 200
	long := strings.Repeat("x", 100_000)
	on := operatortest.Config{"left": "k", "right": "k"}
	byID, byKey := &operators.Table{Key: []string{"id"}}, &operators.Table{Key: []string{"k"}}
	for name, c := range map[string]operatortest.Case{
		"streams":          {Config: operatortest.Config{"on": on, "within": operatortest.Config{"apart": "1h"}}},
		"stream and table": {Config: operatortest.Config{"on": on}, Tables: []*operators.Table{nil, byKey}, Changes: true},
		"tables":           {Config: operatortest.Config{"on": on}, Tables: []*operators.Table{byID, byKey}, NoEventTime: true},
	} {
		var got batchSizes
		spec := *joinSpec
		spec.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
			plan, err := joinSpec.Plan(in)
			if err != nil {
				return nil, err
			}
			create := plan.New
			plan.New = func() (operators.Operator, error) {
				op, err := create()
				return measured{op, &got}, err
			}
			return plan, nil
		}
		c.Spec, c.Schemas = &spec, []*columnar.Schema{operatortest.Schema(t, "k: int64, id: int64"), operatortest.Schema(t, "k: int64, note: string")}
		for id := range matches {
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{1, id}, At: 2})
		}
		c.Rows = append(c.Rows, operatortest.Row{Values: []any{1, long}, At: 1, Input: 1})
		if operatortest.Run(t, c); got.rows != matches || got.mostBytes > verb.ResultBytes+2*len(long) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
