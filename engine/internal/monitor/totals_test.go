package monitor

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

func TestCausePattern(t *testing.T) {
	for cause, want := range map[string]string{
		`byte 12: field price2: "a \" b" is not a number`:           `byte _: field price2: _ is not a number`,
		`column "a" is not in the batch`:                            `column "a" is not in the batch`,
		`event time 2026-01-01T00:01:00.5Z is 4m0s behind -1.5e+3.`: `event time _ is _ behind _.`,
		`the sink's target refuses 'x', and "a quotation \`:         `the sink's target refuses _, and _`,
		"x" + strings.Repeat("é", 200):                              "x" + strings.Repeat("é", 99),
	} {
		if got := CausePattern(cause); got != want {
			t.Errorf("%s: got %s, want %s", cause, got, want)
		}
	}
}

func TestANewCauseDisplacesTheOldest(t *testing.T) {
	var sum Totals
	for i := range maxCauses + 3 {
		sum = SumTotals(sum, Totals{fmt.Sprint("in:cause ", i): {Failed: 2, LastMs: int64(i)}})
	}
	causes := sum.Causes()
	if len(causes) != maxCauses+1 || causes[0].Pattern != otherCauses || causes[0].Rows != 6 || sum["in:cause 2"].Failed != 0 {
		t.Errorf("%+v", causes)
	}
}

func TestTotalsFollowAnEdit(t *testing.T) {
	g := &dsl.Graph{Nodes: []*dsl.Node{{Kind: dsl.Operator, Name: "new", Was: "old"}, {Kind: dsl.Sink, Name: "gone"}}}
	one := Count{In: 1}
	got := TotalsFor(g, Totals{"": one, ">errors": one, "old": one, "old>late": one, "old:a>b": one, "gone": one, "gone:why": one, "sink.gone": one})
	if want := (Totals{"": one, ">errors": one, "new": one, "new>late": one, "new:a>b": one, "sink.gone": one}); !maps.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

// A loss that the status no longer shows must not add its rows to a later one.
func TestTotalsForgetAnExpiredLoss(t *testing.T) {
	week := LossesKept.Milliseconds()
	at := func(ms int64) Totals { return Totals{"!late!s": {Lost: 1, LastMs: ms}} }
	for ms, want := range map[int64]int64{week: 2, week + 1: 1} {
		losses := []Loss{{Node: "s", Kind: LossLate, InTotals: true}}
		if CountLosses(losses, SumTotals(at(0), at(ms))); losses[0].Rows != want {
			t.Errorf("after %d ms: %d rows, want %d", ms, losses[0].Rows, want)
		}
	}
}
