package iceberg

import (
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// values returns a batch's text for the column v.
func values(list string) string {
	return `{"v":` + strings.ReplaceAll(list, " ", "}\n{\"v\":") + "}"
}

func TestPartitions(t *testing.T) {
	const times = `"1969-12-31T23:59:59.999999Z" "1970-01-01T00:00:00Z" "1971-02-01T00:30:00+01:00" "1970-01-01T00:59:59Z"`
	for _, c := range []struct{ typ, by, values, want, bounds string }{
		{"timestamp", "hour(v)", times, "-1|0|9503", "ffffffff 1f250000"},
		{"timestamp", "day(v)", times, "1969-12-31|1970-01-01|1971-01-31", "ffffffff 8b010000"},
		{"timestamp", "month(v)", times, "-1|0|12", "ffffffff 0c000000"},
		{"date", "year(v)", `"1969-01-01" "1968-12-31"`, "-2|-1", "feffffff ffffffff"},
		{"date", "v", `"1969-12-31"`, "1969-12-31", "ffffffff ffffffff"},
		{"string", "identity(v)", `"" "a/.." ""`, "|a/..", " 612f2e2e"},
		{"bool", "v", "true false", "false|true", "00 01"},
		{"int64", "v", "256 -1", "-1|256", "ffffffffffffffff 0001000000000000"},
		{"decimal(2)", "v", "1.28 -0.01", "-1/100|32/25", "ff 0080"},
	} {
		t.Run(c.by+" of "+c.typ, func(t *testing.T) {
			r := newRig(t, "v: "+c.typ+"|null", "", "zone: Asia/Tokyo, partition_by: ["+c.by+"]")
			r.send(values(c.values), values("null"))
			var got []string
			for _, e := range r.entries() {
				for _, v := range e["data_file"].(record)["partition"].(record) {
					got = append(got, strings.TrimSuffix(fmt.Sprint(v), " 00:00:00 +0000 UTC"))
				}
			}
			wantSet(t, "partitions", got, strings.Split(c.want+"|<nil>", "|"))
			summary := r.manifests()[0]["partitions"].([]any)[0].(record)
			wantText(t, fmt.Sprintf("[%x %x] %v", summary["lower_bound"], summary["upper_bound"], summary["contains_null"]), "["+c.bounds+"] true")
			if must(0, r.check()); len(r.Rows(tableName)) != strings.Count(c.values, " ")+2 || r.warnings.Len() > 0 {
				t.Error(r.Rows(tableName), &r.warnings)
			}
		})
	}
}

func TestTheCurrentSpecIsFollowed(t *testing.T) {
	r := newRig(t, "n: int64", "", "partition_by: n")
	r.define("1 n long", "2 other date")
	for i, transform := range []string{"void", "day"} {
		r.partition(transform, 1+i)
		r.send(n(i))
		wantText(t, r.entries(), "partition:map[p:<nil>]")
	}
	must(0, r.check())
	wantText(t, &r.warnings, "is partitioned by (day(other)), so partition_by has no effect")
}

func TestADeliveryOutlastsAStoreThatKeepsFailing(t *testing.T) {
	r := newRig(t, "n: int64", "", "partition_by: n")
	var puts atomic.Int32
	r.Intercept(func(w http.ResponseWriter, req *http.Request, server http.Handler) {
		if isData(req) && puts.Add(1)%2 == 0 {
			answer(http.StatusInsufficientStorage, false)(w, req, server)
		} else {
			server.ServeHTTP(w, req)
		}
	})
	d := r.next(n(3), n(1), n(2))
	for range 2 {
		if _, err := r.try(d); !errors.Is(err, connectors.ErrTransient) {
			t.Fatal(err)
		}
	}
	r.deliver(d)
	r.wantRows(n(1), n(2), n(3))
	r.wantNoOrphans()
}

func TestTooManyPartitions(t *testing.T) {
	r, all := newRig(t, "n: int64", "", "partition_by: n"), make([]int, maxPartitions+1)
	for i := range all {
		all[i] = i
	}
	d := r.box.Next(connectortest.Rows(all...))
	_, err := r.try(d)
	wantText(t, err, "more than 50000 partitions", "ALTER TABLE web.t DROP PARTITION FIELD n;")
	r.partition("void", 101)
	r.deliver(d)
}

// metric returns one of the only column of the newest file, or nil.
func (r *rig) metric(name string) any {
	if pairs := r.entries()[0]["data_file"].(record)[name].([]any); len(pairs) > 0 {
		return pairs[0].(record)["value"]
	}
	return nil
}

func TestBounds(t *testing.T) {
	long, top := strings.Repeat("é", 46), strings.Repeat("\U0010FFFF", 300)
	for _, c := range []struct{ from, to, values, low, high string }{
		{"int64", "int", "256 -1", "\xff\xff\xff\xff", "\x00\x01\x00\x00"},
		{"float64", "float", "0", "\x00\x00\x00\x80", "\x00\x00\x00\x00"},
		{"decimal(2)", "decimal(9,2)", "1.28 -1.29", "\xff\x7f", "\x00\x80"},
		{"decimal(2)", "decimal(30,2)", "1.28 -1.29 0", "\xff\x7f", "\x00\x80"},
		{"string", "string", `"" "b"`, "", "b"},
		{"string", "string", `"` + long + `abc"`, long + "ab", long + "ac"},
		{"string", "string", `"` + long + "a\ud7ffc\"", long + "a\ud7ff", long + "b"},
		{"string", "string", `"a" "b` + top + `"`, "a", "c"},
		{"string", "string", `"` + top + `"`, "none", "none"},
		{"int64", "long", "null", "none", "none"},
	} {
		r := newRig(t, "v: "+c.from+"|null", "", "")
		r.define("1 v " + c.to)
		r.send(values(c.values + " null"))
		for name, want := range map[string]string{"lower_bounds": c.low, "upper_bounds": c.high} {
			if got, has := r.metric(name).([]byte); has && string(got) != want || !has && want != "none" {
				t.Errorf("%s of %s: %q, want %q", name, c.values, got, want)
			}
		}
	}
}

func TestBoundsLeaveNaNOut(t *testing.T) {
	r := newRig(t, "v: float64|null", "", "")
	b := sinktest.Rows(t, r.columns, strings.Fields(values("0 2 -2 null null"))...)
	b.Cols[0].(*array.Float64).Float64Values()[0] = math.NaN()
	r.deliver(r.box.Next(b))
	got := fmt.Sprintf("%x %x %d %d %d", r.metric("lower_bounds"), r.metric("upper_bounds"), r.metric("nan_value_counts"), r.metric("null_value_counts"), r.metric("value_counts"))
	wantText(t, got, "00000000000000c0 0000000000000040 1 2 5")
}

func TestChanges(t *testing.T) {
	r := newRig(t, "n: int64, v: string", "n", "mode: changes")
	r.send(`{"n":1,"v":"a"}`, `-{"n":1,"v":"a"}`+"\n"+`{"n":2,"v":"b"}`)
	r.box = connectortest.NewOutbox() // a fresh start
	r.send(`{"n":2,"v":"c"}`)
	r.wantRows(`{"n":1,"v":"a","change":"set","sequence":4294967296}`, `{"n":1,"v":null,"change":"delete","sequence":4294967297}`,
		`{"n":2,"v":"b","change":"set","sequence":4294967298}`, `{"n":2,"v":"c","change":"set","sequence":8589934592}`)
	wantSet(t, "keys", r.keys(), []string{"1", "1", "2", "2"})
}
