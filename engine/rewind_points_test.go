package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/query/outputs"
)

// After a rewind to a time, a query of a filter's sink counted 1193 of 1200 rows, with a note that figures can be wrong.
func TestAStreamReturnsToARewindPoint(t *testing.T) {
	const file = "pipeline: p\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {o: {from: s, topic: out}}"
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(file, Options{})
		for v := range 20 {
			s.sendWhole("in", wholeRecord("null", fmt.Sprintf(`{"v":%d}`, v)))
			time.Sleep(10 * time.Second)
		}
		s.must(w.stop())
		to := time.Now().Add(-55 * time.Second).Truncate(time.Second)
		plan, err := PlanRewind(t.Context(), s.options(file, Options{}), to)
		s.must(err)
		if !plan.To.Equal(to) || !strings.Contains(plan.Effects[0].Effect, "that is the commit of") || plan.Effects[0].Rows < 5 || plan.Effects[0].Rows > 10 {
			t.Errorf("the plan is %+v", plan)
		}
		s.must(Rewind(t.Context(), s.options(file, Options{}), to, PauseInfo{}))
		s.runAWhile(file, nil)
		described, err := outputs.Read(t.Context(), s.cluster, "p")
		s.must(err)
		marks, again := described.Sinks[0].Rewinds, len(s.committedValues("out"))-20
		if len(marks) != 1 || marks[0].Inexact || int64(again) != plan.Effects[0].Rows {
			t.Fatalf("%d rows were written again, and the marks are %+v", again, marks)
		}
		if outdated := (marks[0].Offsets[0] - marks[0].Starts[0]) / 2; outdated != int64(again) { // each row is followed by a commit marker
			t.Errorf("queries leave out %d rows, and %d were written again", outdated, again)
		}
	})
}
