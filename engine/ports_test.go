package engine

import (
	"fmt"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// halver sends rows with an odd value to its port odd.
type halver struct{ operators.Operator }

func (halver) Open(*operators.Context) error           { return nil }
func (halver) Watermark(int64, operators.Output) error { return nil }
func (halver) Close() error                            { return nil }

func (halver) Process(_ int, b *columnar.Batch, out operators.Output) error {
	var halves [2][]int32
	for i := range b.Selected() {
		odd := b.Cols[1].(*array.Int64).Value(int(i)) & 1
		halves[odd] = append(halves[odd], i)
	}
	if err := out.Emit(b.Select(halves[0])); err != nil {
		return err
	}
	odd := b.Select(halves[1])
	odd.Schema = nil // the first release did not need it
	return out.EmitTo("odd", odd)
}

// Rows that left by an operator's own port were missing in its count: it seemed to drop
// them.
func TestRowsOfAllPortsCount(t *testing.T) {
	t.Parallel()
	g := newTestGraph("ports", &memSource{}).graph
	half := &dsl.Node{Name: "half", Kind: dsl.Operator, Verb: "half", Schema: memSchema, HasEventTime: true, Inputs: [][]dsl.Edge{{{From: g.Nodes[0]}}},
		LatePorts: [][]string{{plan.LatePort}}, Ports: map[string]*columnar.Schema{"odd": memSchema, plan.LatePort: memSchema, plan.ErrorsPort: dsl.ErrorSchema},
		Op: &operators.Plan{Output: memSchema, Ports: map[string]*columnar.Schema{"odd": memSchema}, KeepsEventTime: true,
			New: func() (operators.Operator, error) { return halver{}, nil }}}
	odd := &dsl.Node{Name: "odd", Kind: dsl.Sink, Schema: memSchema, Inputs: [][]dsl.Edge{{{From: half, Port: "odd"}}}}
	g.Nodes = []*dsl.Node{g.Nodes[0], half, odd}
	sink := &collector{}
	trial, err := OpenTrial(t.Context(), TrialOptions{Graph: g, Sink: func(*dsl.Node) connectors.AfterCommitSink { return sink }})
	if err != nil {
		t.Fatal(err)
	}
	defer trial.Close()
	if err := trial.Rows("mem", memBatch(memRow{"a", 1, 1}, memRow{"b", 2, 2}, memRow{"c", 3, 3})); err != nil {
		t.Fatal(err)
	}
	if err := trial.Epoch(t.Context(), NoCrash); err != nil {
		t.Fatal(err)
	}
	if rows := sink.sorted(); len(rows) != 2 {
		t.Errorf("the port has %q", rows)
	}
	if n := trial.p.Stats().Nodes[1]; fmt.Sprint(n.In, n.Out) != "3 3" {
		t.Errorf("%d rows in and %d out, not 3 and 3", n.In, n.Out)
	}
}
