package aggregate

import (
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// sessionRun counts the distinct prices in sessions of one key, with a gap of 10 us.
type sessionRun struct {
	*slidingRun
	merger  merger
	plan    *operators.Plan
	results map[int64]int64 // the last count of each session, by its start
	records int             // of the changelog
}

func newSessionRun(t *testing.T, emit string) *sessionRun {
	schema := operatortest.Schema(t, eventSchema)
	plan := operatortest.Case{Spec: aggregateSpec, Schema: schema, Config: operatortest.Config{"by": []string{"ad", "page"},
		"window": operatortest.Config{"session": "10us"}, "emit": emit, "compute": operatortest.Map{{"n", "count_distinct(price)"}}}}.Plan(t)
	return &sessionRun{slidingRun: newSlidingRun(t, plan), merger: merger{t: t, schema: schema}, plan: plan, results: map[int64]int64{}}
}

// visit adds a row for every 5 us in [from, to), each with a price that is its time modulo prices.
func (r *sessionRun) visit(from, to, prices int64) {
	for at := from; at < to; at += 5 {
		r.process(r.merger.batch([]event{{ad: "crawler", price: at % prices, at: at}}))
	}
}

func (r *sessionRun) endEpoch(watermark int64) {
	r.merger.fail(r.op.Watermark(watermark, r))
	r.merger.fail(r.op.(operators.EpochFlusher).FlushEpoch(r))
	r.merger.fail(r.task.Changes(func(int32, []byte, []byte) error { r.records++; return nil }))
	r.task.Commit()
}

// finish closes all sessions, and checks their results and that no state is left.
func (r *sessionRun) finish(start, count int64) {
	r.t.Helper()
	r.endEpoch(columnar.MaxTime)
	if keys, _ := r.task.Size(); keys != 0 || len(r.results) != 1 || r.results[start] != count {
		r.t.Errorf("counts by start %v, want %d at %d; %d keys are left", r.results, count, start, keys)
	}
	r.end()
}

func (r *sessionRun) Emit(b *columnar.Batch) error {
	for i := range b.Selected() {
		start := columnar.Int64s(b.Cols[2])[i]
		if r.results[start] = columnar.Int64s(b.Cols[4])[i]; b.Back != nil && b.Back[i] {
			delete(r.results, start)
		}
	}
	return nil
}

// TestLongSession: a crawler that never paused had all its pages rewritten once per gap.
func TestLongSession(t *testing.T) {
	const gaps = 200
	for _, emit := range []string{"on_close", onChange} {
		r := newSessionRun(t, emit)
		for gap := range int64(gaps) {
			r.visit(10*gap, 10*gap+10, 1500)
			r.endEpoch(10*gap + 10)
			if want := min(2*gap+2, 300); emit == onChange && r.results[0] != want {
				t.Fatalf("an early count of %d after %d gaps, want %d", r.results[0], gap+1, want)
			}
			if gap%50 == 0 {
				r.start(r.plan)
			}
		}
		r.finish(0, 300)
		if r.records > 15*gaps {
			t.Errorf("%s: %d changelog records for %d rows", emit, r.records, 2*gaps)
		}
	}
}

// TestSessionGrowsBackwards: a later run finds the rows before a long session, which then has two
// sets of carried elements.
func TestSessionGrowsBackwards(t *testing.T) {
	for _, emit := range []string{"on_close", onChange} {
		r := newSessionRun(t, emit)
		r.visit(100, 150, 70)
		r.endEpoch(145)
		r.start(r.plan)
		r.visit(15, 75, 1000)
		r.visit(75, 140, 5)
		r.endEpoch(95)
		if emit == onChange && r.results[15] != 14 {
			t.Errorf("early counts %v, want 14", r.results)
		}
		r.finish(15, 14)
	}
}

// TestSessionOfVersion1 continues a session whose elements have all moved to its last pane. The file
// is the state that version 1 had after visit(0, 50, 1000) and a watermark of 45.
func TestSessionOfVersion1(t *testing.T) {
	r := newSessionRun(t, "on_close")
	r.restore("testdata/session-version1.txt", r.plan)
	r.visit(50, 120, 60)
	r.finish(0, 12)
}
