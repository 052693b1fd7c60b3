package dataflow

import (
	"regexp"
	"sync/atomic"
	"testing"

	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

// The warning about a join's late rows advised `from: NAME.late`, which lint refused.
func TestLateRowsOfAJoinNameTheirSide(t *testing.T) {
	const pipeline = `pipeline: p
sources:
  orders: {topic: orders, schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  payments: {topic: payments, schema: {id: int64, paid: timestamp}, event_time: {field: paid, out_of_order: 0s}}
operators:
  pairs: {from: {left: orders, right: payments}, join: {on: id, within: 1m}}
sinks:
  out: {from: pairs, topic: out}
`
	g, err := dsl.Parse("p.yaml", []byte(pipeline), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range []string{"from: pairs.left_late", "from: pairs.right_late"} {
		l := lateRows{head: g.Nodes[input], total: new(atomic.Int64), tally: new(monitor.Tally), idleLateness: &idleLateness{}, plan: &plan.Plan{Graph: g}}
		b := &columnar.Batch{Rows: 3, EventTime: []int64{1, 2, 3}}
		l.add(g.Nodes[2], input, b, []int32{0}, nil, "late at pairs")
		l.endBatch(b)
		advice := regexp.MustCompile(`from: [\w.]+`).FindString(l.loss().Text)
		if advice != want {
			t.Errorf("the warning is %q", l.loss().Text)
		}
		if _, err := dsl.Parse("p.yaml", []byte(pipeline+"  kept: {"+advice+", topic: kept}"), dsl.Catalog{}); err != nil {
			t.Error(err)
		}
	}
}
