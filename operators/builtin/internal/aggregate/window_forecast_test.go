package aggregate

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestSearchFindsASessionThatLongestEnds has one unbroken run of rows, whose fragments are not merged yet.
func TestSearchFindsASessionThatLongestEnds(t *testing.T) {
	for _, budget := range []int64{0, 1 << 30} {
		r := newSteppedRun(t, windowPlan(t, secondSessions, "on_close", operatortest.Map{{"n", "count()"}}), budget)
		var events []event
		for at := int64(0); at < 8e6; at += 500_000 {
			events = append(events, event{page: int64(1), at: at})
		}
		r.process(events)
		r.commit()
		search := forecast.New(7e6)
		r.fail(r.op.(operator.DueSearcher).SearchDue(search))
		if search.Last != 4_500_000 {
			t.Fatalf("budget %d: the search found %d, want the end of the first session", budget, search.Last)
		}
		if r.advance(search.Last - 1); len(r.rows) != 0 {
			t.Errorf("budget %d: %v came before the watermark %d", budget, r.rows, search.Last)
		}
		if r.advance(search.Last); len(r.rows) != 1 {
			t.Errorf("budget %d: the watermark %d brought %v, want one session", budget, search.Last, r.rows)
		}
	}
}
