package expr_test

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// The clocks of St. John's went back from 00:01 to 23:01 on 7 November 2010, so that a date came twice.
func TestForeseeThroughFunctionsOfATime(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	zone, err := calendar.Zone("America/St_Johns")
	if err != nil {
		t.Fatal(err)
	}
	timestamp := columnar.Type{Kind: columnar.Timestamp}
	schema, _ := columnar.NewSchema(columnar.Column{Name: "t", Type: timestamp})
	times := make([]int64, 4*24*60)
	for i := range times {
		times[i] = time.Date(2010, 11, 5, 0, i, 0, 0, time.UTC).UnixMicro()
	}
	for _, text := range []string{
		`date(t) == date("2010-11-07")`,
		`date(t) < timestamp("2010-11-06T12:00:00Z")`,
		`truncate(t, "1d") <= timestamp("2010-11-06")`,
		`t + duration("5h") < timestamp("2010-11-07")`,
		`add_days(t, -1) < timestamp("2010-11-05T23:30:00")`,
		`unix(t, "s") < 1289000000`,
	} {
		p, err := expr.Compile(text, schema, expr.Options{Zone: zone})
		if err != nil {
			t.Fatal(err)
		}
		foresee := func(low, high int64) (mayHold, mayFail bool) {
			return p.Foresee(func(string) (int64, int64, bool, bool) { return low, high, false, true })
		}
		if mayHold, mayFail := foresee(times[len(times)-1], math.MaxInt64); mayHold || mayFail {
			t.Errorf("%s: later times may hold (%v) or fail (%v)", text, mayHold, mayFail)
		}
		if _, mayFail := foresee(times[0], math.MaxInt64-1); !mayFail && p.MayFail() {
			t.Errorf("%s cannot fail beyond the year 9999", text)
		}
		for from := range times {
			group := times[from:min(from+1+random.IntN(60), len(times))]
			passed, _, err := p.New().Filter(&columnar.Batch{Schema: schema, Rows: len(group), Cols: []arrow.Array{columnar.Integers(timestamp, group)}}, nil)
			if mayHold, _ := foresee(group[0], group[len(group)-1]); err != nil || len(passed) > 0 && !mayHold {
				t.Fatalf("%s holds for %d times from %v: %v", text, len(passed), time.UnixMicro(group[0]).UTC(), err)
			}
		}
	}
}
