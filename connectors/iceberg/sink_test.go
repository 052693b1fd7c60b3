package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestExactlyOnce(t *testing.T) {
	for name, key := range map[string]string{"append": "", "mirror": "n"} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "n: int64", key, "")
			r.define("1 n! decimal(2, 0)")
			r.expireAfter("0")
			connectortest.TestOutbox(t, connectortest.Remote{
				Plan: r.plan.Outbox, Deliveries: testseed.Size(12, 25),
				Rejects: func(n int) bool { return n > 99 },
				Contents: func(*testing.T) (all []int) {
					for _, row := range r.Rows(tableName) {
						all = append(all, 0)
						must(fmt.Sscanf(row, `{"n":%d}`, &all[len(all)-1]))
					}
					return all
				},
				Break: func(_ *testing.T, rng *rand.Rand) {
					var left atomic.Int32
					left.Store(rng.Int32N(8))
					r.once(func(*http.Request) bool { return left.Add(-1) < 0 }, answer(http.StatusInsufficientStorage, rng.IntN(2) == 0))
				},
			})
		})
	}
}

func TestCommitsWithoutAPlainAnswer(t *testing.T) {
	for name, answer := range map[string]icebergtest.Interceptor{
		"the answer is lost":        answer(http.StatusBadGateway, true),
		"a proxy has sent it twice": answer(http.StatusConflict, true),
		"it is refused":             answer(http.StatusForbidden, false),
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "n: int64", "", "")
			r.once(isCommit, answer)
			d := r.next(n(1))
			if _, err := r.try(d); err != nil {
				wantText(t, err, "sorry")
			}
			r.deliver(d)
			r.wantRows(n(1))
			r.wantNoOrphans()
		})
	}
}

// The repeat is refused, but shares its data file with the commit that has overtaken it. A conflict can be that of
// a proxy's second request with its first.
func TestACommitArrivesAfterItsAnswer(t *testing.T) {
	for _, status := range []int{http.StatusGatewayTimeout, http.StatusConflict} {
		r := newRig(t, "n: int64", "", "")
		late := make(chan func(), 1)
		r.once(isCommit, func(w http.ResponseWriter, req *http.Request, server http.Handler) {
			again := httptest.NewRequest(req.Method, req.URL.String(), bytes.NewReader(must(io.ReadAll(req.Body))))
			late <- func() { server.ServeHTTP(httptest.NewRecorder(), again) }
			w.WriteHeader(status)
		})
		d := r.next(n(1))
		if _, err := r.try(d); !errors.Is(err, connectors.ErrTransient) {
			t.Fatal(err)
		}
		must(0, r.during(d, isCommit, <-late))
		r.wantRows(n(1))
		r.wantNoOrphans()
	}
}

func TestTheTableChangesBeforeACommit(t *testing.T) {
	for name, c := range map[string]struct {
		key    string
		change func(*rig, connectors.Delivery)
		want   []string
	}{
		"another writer":         {"", func(r *rig, _ connectors.Delivery) { r.another().send(n(9)) }, []string{n(2), n(9)}},
		"another, with that key": {"n", func(r *rig, _ connectors.Delivery) { r.another().send(n(2), n(9)) }, []string{n(2), n(9)}},
		"a successor":            {"", func(r *rig, d connectors.Delivery) { r.restart(); r.deliver(d) }, []string{n(2)}},
		"a commit on a branch":   {"", func(r *rig, _ connectors.Delivery) { r.edit(func(t *icebergtest.Table) { t.LastSequence++ }) }, []string{n(2)}},
		"a new schema":           {"", func(r *rig, _ connectors.Delivery) { r.define("101 m long") }, []string{`{"m":2}`}},
		"a new partitioning":     {"", func(r *rig, _ connectors.Delivery) { r.partition("identity", 101) }, []string{n(2)}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "n: int64", c.key, "")
			r.send(n(1))
			d := r.next(n(2))
			var before map[string][]byte
			must(0, r.during(d, isCommit, func() { before = r.Objects(); c.change(r, d) }))
			r.wantRows(append(c.want, n(1))...)
			r.wantNoOrphans()
			table := r.Table(tableName)
			wantText(t, r.manifests()[0], fmt.Sprint("partition_spec_id:", table.SpecID))
			if kept := before[r.Files(table.Current())[0].URL] != nil; kept != (name == "another writer" || name == "a commit on a branch") {
				t.Errorf("the data file is kept: %t", kept)
			}
		})
	}
}

func TestTheLoadedSnapshotExpires(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	r.send(n(1))
	list := r.Table(tableName).Current().ManifestList
	readsList := func(r *http.Request) bool { return strings.HasSuffix(list, r.URL.Path) }
	must(0, r.during(r.next(n(2)), readsList, func() { r.another().send(n(9)); r.Put(list, nil) }))
	r.wantRows(n(1), n(2), n(9))

	file := r.Files(r.Table(tableName).Current())[0].URL
	r.Put(file, nil)
	_, err := r.try(r.next(n(3)))
	wantText(t, err, file+" does not exist")
}

func TestRejectedRows(t *testing.T) {
	const large = 1 << 31
	r := newRig(t, "n: int64", "", "")
	r.define("1 n int")
	r.deliver(r.next(n(large)), "0: column n: the table's int cannot hold the value: it is out of range")
	if s := r.Table(tableName).Current(); s.Summary["total-records"] != "0" || len(r.Objects()) != 1 {
		t.Errorf("want an empty snapshot, got %v", s)
	}

	d := r.next(n(1), n(large))
	r.deliver(d, "out of range")
	r.define("1 n long")
	r.restart()
	r.deliver(d, "out of range") // although it would fit by now
	r.edit(func(t *icebergtest.Table) { t.Schemas = t.Schemas[2:] })
	r.deliver(d)
	wantText(t, &r.warnings, "rows are lost")
	r.wantRows(n(1))
}

func TestARowThatStopsTheRunArrivesOnceTheTableIsCorrected(t *testing.T) {
	for _, key := range []string{"", "n"} {
		r := newRig(t, "n: int64", key, "")
		r.define("1 n int")
		d := r.next(n(1), n(1<<31))
		d.Strict = true
		r.deliver(d, "out of range")
		r.wantRows()
		r.define("1 n long")
		r.deliver(d)
		r.wantRows(n(1), n(1<<31))
		r.wantNoOrphans()
	}
}

// A row had stopped the run, and its correction at the source waited behind it.
func TestALaterChangeReplacesARowThatStopsTheRun(t *testing.T) {
	r := newRig(t, "k: int64, n: int64", "k", "")
	r.define("1 k! int", "2 n int")
	d := r.next(`{"k":1,"n":1}`, `{"k":2,"n":3000000000}`, `{"k":3000000000,"n":3}`, `{"k":2,"n":4000000000}`)
	d.Strict = true
	r.deliver(d, "out of range", "out of range")
	r.wantRows()
	longer := r.next(`{"k":2,"n":2}`, `-{"k":3000000000,"n":3}`)
	longer.From, longer.Strict, longer.Resent = d.From, true, true
	for range 2 {
		r.deliver(longer)
		r.wantRows(`{"k":1,"n":1}`, `{"k":2,"n":2}`)
	}
	r.wantNoOrphans()
}

type replaced struct{ connectors.Ownership }

func (replaced) Confirm(context.Context) error { return connectors.Transient(errors.New("replaced")) }

func TestAReplacedWorkerDoesNotWriteBehindANewUID(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	old := r.next(n(1))
	r.box = connectortest.NewOutbox()
	r.send(n(2))
	r.env = r.env.WithService(replaced{})
	r.restart()
	_, err := r.try(old)
	wantText(t, err, "replaced")
	r.wantRows(n(2))
}
