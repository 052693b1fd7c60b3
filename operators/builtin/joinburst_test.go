package builtin

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// epochSizes counts an operator's results by epoch, and drops them.
type epochSizes struct {
	operators.Operator
	operators.Output
	*epochCounts
}

type epochCounts struct{ open, most, all int }

func (e epochSizes) Emit(b *columnar.Batch) error {
	e.open, e.all = e.open+b.Len(), e.all+b.Len()
	e.most = max(e.most, e.open)
	return nil
}

func (e epochSizes) Process(input int, b *columnar.Batch, _ operators.Output) error {
	return e.Operator.Process(input, b, e)
}

func (e epochSizes) Watermark(t int64, _ operators.Output) error { return e.Operator.Watermark(t, e) }

func (e epochSizes) TableWatermark(t int64, _ operators.Output) error {
	if w, ok := e.Operator.(operator.TableWatcher); ok {
		return w.TableWatermark(t, e)
	}
	return nil
}

func (e epochSizes) TableLoaded(operators.Output) error {
	return e.Operator.(operator.TableLoader).TableLoaded(e)
}

func (e epochSizes) FlushEpoch(operators.Output) error {
	defer func() { e.open = 0 }()
	return e.Operator.(operators.EpochFlusher).FlushEpoch(e)
}

// TestJoinsEmitBurstsInSteps: a join emitted all results of an epoch's rows in that epoch, and the operator behind
// it ran out of memory, although no row had many partners.
func TestJoinsEmitBurstsInSteps(t *testing.T) {
	const rows = 150 // of each input; their pairs take 225 MB
	note := strings.Repeat("x", 10_000)
	on := operatortest.Config{"columns": "k"}
	byID, byNumber := &operators.Table{Key: []string{"id"}}, &operators.Table{Key: []string{"number"}}
	for name, c := range map[string]operatortest.Case{
		"streams":  {Config: operatortest.Config{"on": on, "within": operatortest.Config{"apart": "1h"}}},
		"regular":  {Config: operatortest.Config{"on": on, "regular": true}},
		"mixed":    {Config: operatortest.Config{"on": on, "regular": true}, Tables: []*operators.Table{nil, byNumber}},
		"temporal": {Config: operatortest.Config{"on": on}, Tables: []*operators.Table{byID, nil}, Changes: true},
		"lookup":   {Config: operatortest.Config{"on": on}, Tables: []*operators.Table{byID, nil}},
		"tables":   {Config: operatortest.Config{"on": on}, Tables: []*operators.Table{byID, byNumber}, NoEventTime: true},
	} {
		var got epochCounts
		spec := *joinSpec
		spec.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
			plan, err := joinSpec.Plan(in)
			if err != nil {
				return nil, err
			}
			create := plan.New
			plan.New = func() (operators.Operator, error) {
				op, err := create()
				return epochSizes{Operator: op, epochCounts: &got}, err
			}
			return plan, nil
		}
		c.Spec, c.Schemas = &spec, []*columnar.Schema{operatortest.Schema(t, "k: int64, id: int64, note: string"), operatortest.Schema(t, "k: int64, number: int64")}
		for id := range rows {
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{1, id, note}, At: 1})
		}
		for number := range rows {
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{1, number}, At: 2, Input: 1})
		}
		if operatortest.Run(t, c); got.all != rows*rows || got.most > rows*rows/3 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// When rows of both tables moved to other `on` values in a burst, one task emitted a pair's new row at once, and
// another retracted the old one in a later step. The sink then deleted the new row.
func TestBurstRetractsPairsThatCanMoveAtOnce(t *testing.T) {
	for key, atOnce := range map[string]bool{"id": true, "k id": false} {
		table := &operators.Table{Key: strings.Fields(key)}
		r := newTableRig(t, operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{table, table}, NoEventTime: true,
			Config: operatortest.Config{"on": operatortest.Config{"columns": "k"}, "prefix": "r_"}}, 0)
		send := func(back bool) {
			for id := range int64(8) {
				r.send(int(id%2), 0, []rigRow{{k: 1, id: id, back: back}})
			}
		}
		send(false)
		r.commit()
		send(true)
		if err := r.op.(operators.EpochFlusher).FlushEpoch(r.out); !errors.Is(err, operators.ErrUnfinished) || (len(r.out) == 0) != atOnce {
			t.Errorf("by %s, the first step leaves %d pairs, and returns %v", key, len(r.out), err)
		}
	}
}
