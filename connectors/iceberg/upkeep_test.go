package iceberg

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
)

func (r *rig) set(property, value string) {
	r.edit(func(t *icebergtest.Table) { t.Properties[property] = value })
}

func (r *rig) expireAfter(ms string) {
	r.set(expireProperty, "true")
	r.set(table.MaxAgeProperty, ms)
}

func (r *rig) tag(snapshot int) {
	r.edit(func(t *icebergtest.Table) {
		t.Refs[fmt.Sprint("tag", snapshot)] = icebergtest.Ref{Type: "tag", SnapshotID: t.Snapshots[snapshot].ID}
	})
}

// age lets two days pass.
func (r *rig) age() {
	r.edit(func(t *icebergtest.Table) {
		for i := range t.Snapshots {
			t.Snapshots[i].TimestampMs -= (48 * time.Hour).Milliseconds()
		}
	})
}

func TestManifestsAreMerged(t *testing.T) {
	r := newRig(t, "n: int64", "", "partition_by: n")
	r.send(n(1))
	r.rewrite(r.Table(tableName).Current().ManifestList, func(all []record) { // as if another program had written it
		ours, theirs := all[0]["manifest_path"].(string), "s3://lake/theirs-m0.avro"
		r.Put(theirs, r.Objects()[ours])
		r.Put(ours, nil)
		all[0]["manifest_path"] = theirs
	})
	foreign, rows, want := r.manifests()[0], []string{n(1)}, []string(nil)
	for i := 2; i <= 101; i++ {
		r.send(n(i))
		rows, want = append(rows, n(i)), append(want, fmt.Sprint(0, i, i, r.Table(tableName).CurrentID, record{"n": i}))
		r.age()
	}
	r.send(n(102))
	var got []string
	for _, e := range r.entries()[1:] {
		got = append(got, fmt.Sprint(e["status"], e["sequence_number"], e["file_sequence_number"], e["snapshot_id"], e["data_file"].(record)["partition"]))
	}
	wantSet(t, "merged entries", got, want)
	if all := r.manifests(); len(all) != 2 || !reflect.DeepEqual(all[1], foreign) {
		t.Fatalf("the manifests are %v", all)
	}
	wantText(t, r.manifests()[0], "existing_files_count:100 ", "min_sequence_number:2 ", " sequence_number:102", "lower_bound:[2 0 ", "upper_bound:[102 0 ")
	r.age()
	r.send(n(103))
	r.wantRows(append(rows, n(102), n(103))...)
	r.wantNoOrphans()
}

func TestExpiry(t *testing.T) {
	var commits atomic.Int32
	for name, c := range map[string]struct {
		happen    func(*rig)
		snapshots int
	}{
		"the one that was just replaced stays": {func(*rig) {}, 2},
		"a longer history":                     {func(r *rig) { r.expireAfter("999999999") }, 5},
		"a least number":                       {func(r *rig) { r.set("history.expire.min-snapshots-to-keep", "3") }, 3},
		"that of the branch": {func(r *rig) {
			r.edit(func(t *icebergtest.Table) { t.Refs["main"] = icebergtest.Ref{SnapshotID: t.CurrentID, MinSnapshots: 4} })
		}, 4},
		"another's table":                     {func(r *rig) { r.set(expireProperty, "") }, 5},
		"shared files":                        {func(r *rig) { r.set("gc.enabled", "false") }, 5},
		"tags":                                {func(r *rig) { r.tag(0); r.tag(1) }, 4},
		"a tag's file in an expired snapshot": {func(r *rig) { r.tag(2); r.tag(3); r.another().send(n(8)); r.send(n(9)); r.age() }, 4},
		"a branch":                            {func(r *rig) { r.edit(func(t *icebergtest.Table) { t.Refs["audit"] = t.Refs["main"] }) }, 5},
		"a rollback":                          {func(r *rig) { r.rollBack(0); r.another().send(n(9)); r.age() }, 2}, // to a file that was removed
		"a lost answer": {func(r *rig) {
			r.once(func(r *http.Request) bool { return isCommit(r) && commits.Add(1) == 2 }, answer(http.StatusBadGateway, true))
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "n: int64", "n", "")
			for i := range 4 {
				r.send(n(i))
			}
			r.age()
			c.happen(r)
			if r.send(n(4)); len(r.Table(tableName).Snapshots) != c.snapshots {
				t.Errorf("%d snapshots, want %d", len(r.Table(tableName).Snapshots), c.snapshots)
			}
			r.wantNoOrphans()
			if strings.Contains(r.warnings.String(), "DROP BRANCH audit") != (name == "a branch") {
				t.Errorf("the warnings are: %s", &r.warnings)
			}
		})
	}
}

// The third snapshot shares a file only with the second, which stays.
func TestAnotherProgramExpiresFromTheMiddle(t *testing.T) {
	r := newRig(t, "n: int64", "n", "")
	r.send(n(1))
	r.send(n(2))
	r.another().send(n(3))
	r.send(n(4))
	r.age()
	var commits atomic.Int32
	isExpiry := func(r *http.Request) bool { return isCommit(r) && commits.Add(1) == 2 }
	must(0, r.during(r.next(n(5)), isExpiry, func() {
		r.edit(func(t *icebergtest.Table) { t.Snapshots = slices.Delete(t.Snapshots, 2, 3) })
		r.define("101 n long") // so that the sink's expiry is refused
	}))
	r.rollBack(1)
	r.wantRows(n(1), n(2))
}

func TestUpkeepThatIsRefusedStopsNoRow(t *testing.T) {
	var commits atomic.Int32
	for want, refuses := range map[string]func(*http.Request) bool{
		"s3:DeleteObject":       func(r *http.Request) bool { return r.Method == http.MethodDelete },
		"grant them that right": func(r *http.Request) bool { return isCommit(r) && commits.Add(1)%2 == 0 },
	} {
		r := newRig(t, "n: int64", "n", "")
		r.send(n(1))
		r.send(n(1))
		r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
			if refuses(req) {
				w.WriteHeader(http.StatusForbidden)
			} else {
				server.ServeHTTP(w, req)
			}
		})
		for range 2 {
			r.age()
			r.send(n(2))
		}
		r.wantRows(n(1), n(2))
		r.Files(r.Table(tableName).Snapshots[0])
		if strings.Count(r.warnings.String(), want) != 1 {
			t.Errorf("want one warning with %q in: %s", want, &r.warnings)
		}
	}
}
