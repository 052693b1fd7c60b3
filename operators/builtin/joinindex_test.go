package builtin

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/operatortest"
)

// indexedCase joins a stream by v with a table that has another key.
func indexedCase(key ...string) operatortest.Case {
	return operatortest.Case{Spec: joinSpec, Tables: []*operators.Table{nil, {Key: key}}, Changes: true,
		Config: operatortest.Config{"on": operatortest.Config{"columns": "v"}, "prefix": "r_"}}
}

// The index follows rows that move, omit the indexed value or are truncated, and keeps nothing of them.
func TestJoinIndexFollowsVersions(t *testing.T) {
	for _, budget := range []int64{0, rigUnlimited} {
		r, want := newTableRig(t, indexedCase("id"), budget), rigOutput{}
		r.advance(0, 0)
		r.commit()
		empty := r.entries()
		for v := range int64(20) {
			at := 10 * (v + 1)
			r.send(1, 0, []rigRow{{id: 1, v: v, at: at}, {id: 2, v: v, at: at}, {k: 7, id: 2, omitsV: true, at: at + 1}})
			r.send(0, 0, []rigRow{{v: v - 1, at: at + 2}, {v: v, at: at + 2}})
			r.advance(at+5, at+5)
			r.commit()
			want[rigRowText(0, 0, v, 0, 1)], want[rigRowText(0, 0, v, 7, 2)] = 1, 1
		}
		if got := r.entries() - empty; got != 4 {
			t.Errorf("state has grown by %d entries, want two rows and their index", got)
		}
		r.finish(func() error { return r.op.(operator.Truncater).Truncate(500) })
		r.send(0, 0, []rigRow{{v: 19, at: 501}})
		r.advance(600, 600)
		r.commit()
		if checkRigRows(t, "the result", r.out, want); r.entries() != empty {
			t.Errorf("state has %d entries after a truncation, and had %d without rows", r.entries(), empty)
		}
	}
}

// A snapshot is found as soon as it is complete, also if it began in an earlier epoch.
func TestJoinIndexFollowsSnapshots(t *testing.T) {
	c := indexedCase("v", "id")
	c.NoEventTime = true
	r, want := newTableRig(t, c, rigUnlimited), rigOutput{}
	for reading := int64(1); reading <= 3; reading++ {
		r.send(1, reading, []rigRow{{id: reading, v: 5}, {id: reading + 1, v: 5}})
		r.commit()
		r.must(r.op.(operator.Completer).Complete(reading))
		r.send(0, 0, []rigRow{{id: reading, v: 5}})
		r.commit()
		want[rigRowText(0, reading, 5, 0, reading)], want[rigRowText(0, reading, 5, 0, reading+1)] = 1, 1
	}
	if checkRigRows(t, "the result", r.out, want); r.entries() != 4 {
		t.Errorf("state has %d entries, want two rows and their index", r.entries())
	}
}

// One row has more candidates than a batch holds, and its only match is the last.
func TestJoinWithManyCandidates(t *testing.T) {
	const rows = 10_000
	for keep, want := range map[string]rigOutput{
		"left":      {"0 9999 5 0 9999 ": 1, "0 10000 5 (null) (null) ": 1, "0 0 5 0 0 ": 1},
		"unmatched": {"0 10000 5 ": 1},
	} {
		c := indexedCase("id")
		c.Config["where"], c.Config["keep"] = "id == r_id", keep
		r, table := newTableRig(t, c, rigUnlimited), make([]rigRow, rows)
		for id := range table {
			table[id] = rigRow{id: int64(id), v: 5}
		}
		r.send(1, 0, table)
		r.send(0, 0, []rigRow{{id: rows - 1, v: 5, at: 1}, {id: rows, v: 5, at: 1}, {id: 0, v: 5, at: 1}})
		r.advance(2, 2)
		checkRigRows(t, keep, r.out, want)
	}
}

func rigRowText(values ...int64) (text string) {
	for _, v := range values {
		text += show(v) + " "
	}
	return text
}
