package mysql

import "testing"

// stored is a position as running pipelines have it: within a transaction, after a snapshot in two ranges.
const stored = `{"mysql":1,"origin":{"table":"shop.t","columns":{"id":{"kind":"binary","size":1}},"order":"id binary ","no_cascades":true},` +
	`"offset":7,"time":2,"latest":1,"read":"0-1-5","begun":{"0-1-6":3},"ahead":"0-1-6","accepted":"0-1-8",` +
	`"ranges":[{"last":[{"bytes":"/w=="}],"lsn":"0-1-5"},{"lsn":"0-1-9"}]}`

func TestAPositionForgetsWhatTheStreamHasPassed(t *testing.T) {
	sent, err := decodePosition([]byte(stored))
	if err != nil {
		t.Fatal(err)
	}
	p := sent
	if p.pass(p.Ahead); p.Begun != nil || len(p.Ranges) != 2 || p.Accepted.IsZero() {
		t.Errorf("after the transaction: %s", p.encode())
	}
	if p.pass(p.reach()); p.Read.String() != "0-1-9" || p.Ranges != nil || !p.Accepted.IsZero() {
		t.Errorf("after the snapshot: %s", p.encode())
	}
	if got := sent.encode(); string(got) != stored {
		t.Errorf("the original has become %s", got)
	}
}

func TestAForeignPositionIsRejected(t *testing.T) {
	for _, pos := range []string{"\x00\x01", `{"version":1}`, `{"mysql":2}`, `{"mysql":1,"read":"0/16B3748"}`} {
		if _, err := decodePosition([]byte(pos)); err == nil {
			t.Errorf("%q was accepted", pos)
		}
	}
}
