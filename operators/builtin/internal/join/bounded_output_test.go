package join

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

func TestResultsKeepTheTracesOfTheirBlocks(t *testing.T) {
	side := &boundedSide{schema: &columnar.Schema{}}
	var inputs [2]*columnRows
	for input, contexts := range [2][]string{{"", "left", ""}, {"right", "", ""}} {
		b := &columnar.Batch{Rows: len(contexts), Traces: &columnar.Traces{}}
		for row, context := range contexts {
			b.Traces.Add(row, []byte(context))
		}
		pending := newColumnRows(side, 0)
		pending.add(b, []int32{0, 1, 2})
		inputs[input] = newColumnRows(side, 0)
		for _, rows := range [][]int32{{0}, {1, 2}} {
			if err := inputs[input].decode(pending.encode(nil, rows)); err != nil {
				t.Fatal(err)
			}
		}
	}
	traces := newResultBuilder(&pairShape{schema: side.schema}, nil).build(inputs, [2][]int32{{0, 2, 1}, {0, 1, 0}}).Traces
	if got := fmt.Sprintf("%s,%s,%s", traces.At(0), traces.At(1), traces.At(2)); got != "right,,left" {
		t.Errorf("the pairs have the contexts %s", got)
	}
}
