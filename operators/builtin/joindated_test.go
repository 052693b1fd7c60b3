package builtin

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// withDatedTable returns a join whose table is dated.
func withDatedTable(c operatortest.Case) operatortest.Case {
	spec := *joinSpec
	spec.Plan = func(in operators.PlanInput) (*operators.Plan, error) {
		in.Dated = []bool{false, true}
		return joinSpec.Plan(in)
	}
	c.Spec = &spec
	return c
}

// sendBacklog commits rows that a split of the table held at the first start.
func (r *tableRig) sendBacklog(split int32, rows ...rigRow) {
	for i := range rows {
		rows[i].at -= operator.Ever
	}
	r.split = split
	r.send(1, 0, rows)
	r.commit()
}

// expectVersions checks which k the table's row with v = 0 has at some times.
func (r *tableRig) expectVersions(byTime map[int64]int64) {
	r.t.Helper()
	want := rigOutput{}
	for at, k := range byTime {
		r.send(0, 0, []rigRow{{id: at, at: at}})
		want[rigRowText(0, at, 0, k, 0)] = 1
	}
	r.advance(1000, 1000)
	r.commit()
	checkRigRows(r.t, "the result", r.out, want)
}

func TestDatedBacklogOfSeveralSplits(t *testing.T) {
	for _, budget := range []int64{0, rigUnlimited} {
		r := newTableRig(t, withDatedTable(indexedCase("id")), budget)
		r.sendBacklog(0, rigRow{k: 3, at: 30})
		r.sendBacklog(1, rigRow{k: 1, at: 10}, rigRow{k: 2, at: 20, omitsV: true})
		r.open()
		r.sendBacklog(0, rigRow{k: 4, at: 5}, rigRow{k: 5, at: 40})
		r.expectVersions(map[int64]int64{1: 1, 19: 1, 20: 2, 30: 4, 40: 5})
		if got := r.entries() - rigPartitions; got != 2 {
			t.Errorf("the table keeps %d entries, want one row and its index", got)
		}
	}
}

func TestDatedBacklogIsTruncated(t *testing.T) {
	for _, budget := range []int64{0, rigUnlimited} {
		r := newTableRig(t, withDatedTable(indexedCase("id")), budget)
		r.sendBacklog(0, rigRow{k: 1, at: 10}, rigRow{k: 2, at: 50})
		r.finish(func() error { return r.op.(operator.Truncater).Truncate(51 - operator.Ever) })
		r.sendBacklog(0, rigRow{k: 3, at: 20}, rigRow{k: 4, at: 30})
		r.expectVersions(map[int64]int64{10: 3, 30: 4, 60: 4})
	}
}

// A snapshot continues as versions after an upgrade, and those continue after an edit to history: false.
func TestBacklogChangesItsMeaning(t *testing.T) {
	r := newTableRig(t, indexedCase("v"), rigUnlimited)
	snapshot, dated := r.plan, newTableRig(t, withDatedTable(indexedCase("v")), rigUnlimited).plan
	r.sendBacklog(0, rigRow{k: 1, at: 10}, rigRow{k: 2, at: 20})
	r.plan = dated
	r.open()
	r.sendBacklog(0, rigRow{k: 3, at: 30})
	r.plan = snapshot
	r.open()
	r.sendBacklog(0, rigRow{k: 4, at: 40})
	r.expectVersions(map[int64]int64{10: 2, 30: 3, 40: 4})
}

// With a backlog on disk, each batch of the stream read all earlier versions.
func TestDatedBacklogOnDiskIsPassedOnce(t *testing.T) {
	const versions = 20_000
	r, want := newTableRig(t, withDatedTable(indexedCase("v")), 0), rigOutput{}
	var table []rigRow
	for at := range int64(versions) {
		table = append(table, rigRow{k: at, at: at})
	}
	r.sendBacklog(0, table...)
	ask := func(at int64) {
		r.send(0, 0, []rigRow{{id: at, at: at}})
		want[rigRowText(0, at, 0, at, 0)]++
	}
	ask(versions - 5)
	r.op.(interface{ ExpectWatermark(int64) }).ExpectWatermark(versions - 10)
	r.finish(func() error {
		err := r.op.(operator.TableWatcher).TableWatermark(versions, r.out)
		if errors.Is(err, operators.ErrUnfinished) && r.steps == 0 {
			ask(versions - 8)
			checkRigRows(t, "the result before the versions have advanced", r.out, rigOutput{})
		}
		return err
	})
	ask(versions - 10)
	r.commit()
	checkRigRows(t, "the result", r.out, want)
	if got := r.entries(); r.steps == 0 || got > 30 {
		t.Errorf("state has %d entries after %d steps, want the last versions after some", got, r.steps)
	}
}
