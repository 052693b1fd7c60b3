package iceberg

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
)

func TestVerdicts(t *testing.T) {
	recreate := func(r *rig) { r.SetTable(tableName, nil); r.define("1 n long") }
	for name, c := range map[string]struct {
		happen func(*rig)
		want   string
	}{
		"dropped":                      {func(r *rig) { r.SetTable(tableName, nil) }, "web.t was dropped or renamed"},
		"recreated":                    {recreate, "is not the table that the sink has written to"},
		"recreated before it is known": {func(r *rig) { recreate(r); r.target = "" }, "is not the table"},
		"property removed":             {func(r *rig) { r.edit(func(t *icebergtest.Table) { clear(t.Properties) }) }, "has lost the property millrace."},
		"old backup of the catalog": {func(r *rig) {
			backup := r.Table(tableName)
			r.send(n(2))
			r.box.Trimmed = r.last.To
			r.SetTable(tableName, backup)
		}, "no longer in the outbox"},
		"restored log": {func(r *rig) {
			backup, last := r.box.Backup(), r.last
			r.send(n(2)) // at the offsets that the next delivery has
			r.box, r.last = backup, last
		}, "is ahead of the log"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "n: int64", "", "")
			r.send(n(1))
			c.happen(r)
			rows, found := r.Rows(tableName), must(r.verify())
			_, err := r.try(r.next(n(3)))
			broken, _ := errors.AsType[*connectors.BrokenError](err)
			if wantText(t, found.Reason, c.want); broken == nil || broken.Verdict != found.Verdict || found.Reversible == (name == "restored log") {
				t.Errorf("Verify finds %+v, and Deliver %v", found, err)
			}
			r.wantRows(rows...)
		})
	}
}

func TestLostCommitsAreSentAgain(t *testing.T) {
	for _, key := range []string{"", "n"} {
		r := newRig(t, "n: int64", key, "")
		r.define("1 n int")
		empty := r.Table(tableName)
		r.send(n(1))
		first := r.Table(tableName)
		r.deliver(r.next(n(2), n(1<<31)), "out of range")
		idle := r.last
		idle.From, idle.Strict = idle.To, true
		for _, backup := range []*icebergtest.Table{first, empty} {
			r.SetTable(tableName, backup)
			before := must(r.verify())
			r.deliver(idle)
			r.deliver(idle)
			r.wantRows(n(1), n(2))
			if after := must(r.verify()); !before.Behind || after != (connectors.Finding{Target: r.target}) || r.Table(tableName).LastSequence != backup.LastSequence+1 {
				t.Errorf("found %+v, then %+v", before, after)
			}
		}
		wantText(t, &r.warnings, "sending them again")
	}
}

func TestResentRowsAreCountedByOffset(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	r.send(n(1))
	d := r.next(n(2))
	d.From, d.Resent = d.Start, true
	r.deliver(d)
	r.wantRows(n(1), n(2))
}

func TestThePositionSurvivesExpiryAndRollback(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	r.send(n(1))
	r.another().send(n(9))
	r.edit(func(t *icebergtest.Table) { t.Snapshots = t.Snapshots[1:] })
	r.deliver(r.last)
	if r.send(n(2)); r.warnings.Len() > 0 {
		t.Error(&r.warnings)
	}
	r.rollBack(0)
	r.deliver(r.last)
	r.send(n(3))
	r.wantRows(n(1), n(9), n(3))
	wantText(t, &r.warnings, "web.t was rolled back")
}

func TestAnOutageIsNoVerdict(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	r.send(n(1))
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusNotFound} {
		r.once(func(r *http.Request) bool { return r.URL.Path != "/v1/config" }, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			http.Error(w, "<h1>no backend</h1>", status)
		})
		if found, err := r.verify(); err == nil || found.Broken {
			t.Errorf("after %d: %+v, %v", status, found, err)
		}
	}
}

// A fresh start of a mirror kept the keys that had been deleted meanwhile.
func TestEarlierResultsOfAMirror(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	r.wantEarlier(t, "<nil>")
	r.send(`{"n":1}`)
	r.wantEarlier(t, "&{table web.t drop the table []}")
	r.send(`-{"n":1}`)
	r.wantEarlier(t, "<nil>")
}

// A renamed pipeline appended all rows again.
func TestEarlierResultsNameTheWritersOfAStream(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	r.wantEarlier(t, "<nil>")
	r.send(`{"n":1}`)
	r.wantEarlier(t, "&{table web.t drop the table [test]}")
}

func (r *rig) wantEarlier(t *testing.T, want string) {
	t.Helper()
	if got, err := r.plan.Outbox.EarlierResults(t.Context(), connectors.Env{Pipeline: "renamed"}); fmt.Sprint(got) != want || err != nil {
		t.Errorf("found %v, want %s: %v", got, want, err)
	}
}
