package iceberg

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func TestInvalidOptions(t *testing.T) {
	const valid = "catalog: http://127.0.0.1:1, table: a.b, "
	for _, c := range []struct{ key, options, want string }{
		{"", "catalog: thrift://127.0.0.1:1, table: a.b", "only REST catalogs"},
		{"", "catalog: 'http://u:hunter2@127.0.0.1:1', table: a.b", "without a user"},
		{"", "catalog: {url: http://127.0.0.1:1, token: hunter2, sigv4: glue}, table: a.b", "only one of"},
		{"", "catalog: {url: http://127.0.0.1:1, token: Bearer hunter2}, table: a.b", "without the word Bearer"},
		{"", "catalog: http://127.0.0.1:1, table: b", "want a namespace and a table"},
		{"", valid + "mode: changes", "these rows are a stream"},
		{"", valid + "partition_by: [day(att)]", "did you mean at"},
		{"", valid + "partition_by: [day(sequence)]", "by day of int64"},
		{"", valid + "partition_by: [f]", "by identity of float64"},
		{"", valid + "partition_by: [bucket(16, f)]", "use a column, or hour"},
		{"", valid + "partition_by: [day(at), hour(at)]", "a second time"},
		{"at", valid + "partition_by: [day(at)]", "cannot be partitioned"},
		{"at", valid + "mode: changes", "have a column sequence"},
	} {
		_, err := sinktest.Plan(sinkSpec, source("at: timestamp, sequence: int64, f: float64", c.key), "iceberg: {"+c.options+"}")
		if wantText(t, err, c.want); err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("a secret in: %v", err)
		}
	}
	_, err := sinktest.Plan(sinkSpec, source("n: int64", ""), "key: n, iceberg: {"+valid+"}")
	wantText(t, err, "key would not replace rows")
}

// Check and Deliver say the same, and write nothing.
func TestFaultsOfTheTable(t *testing.T) {
	object := "2 o " + structOf("3 s string")
	define := func(fields ...string) func(*rig) { return func(r *rig) { r.define(fields...) } }
	edit := func(change func(*icebergtest.Table)) func(*rig) { return func(r *rig) { r.edit(change) } }
	for _, c := range []struct {
		key, options string
		happen       func(*rig)
		want         string
	}{
		{"", "partition_by: o.s", func(r *rig) { r.SetTable(tableName, nil) }, "CREATE TABLE web.t (n bigint, o struct<s: string>) USING iceberg PARTITIONED BY (o.s) TBLPROPERTIES ("},
		{"", "", define("1 n long", "2 o "+structOf("4 x int")), "web.t has no column o.s; ALTER TABLE web.t ADD COLUMN o.s string;"},
		{"", "", define("1 n time", object), "ALTER TABLE web.t DROP COLUMN n; ALTER TABLE web.t ADD COLUMN n bigint;"},
		{"", "", define("1 n long", "2 o string"), "is string, but the rows have struct<s: string>"},
		{"", "", define("1 n long", object, "4 a`b! int"), "ALTER COLUMN `a``b` DROP NOT NULL;"},
		{"n", "", define("1 n long", object, "4 x int"), "which a mirror would lose"},
		{"n", "mode: changes", define("1 n! long", "2 o! "+structOf("3 s! string"), "4 change! string", "5 sequence! long"), "o.s, which is null in a delete"},
		{"", "", func(r *rig) { r.partition("bucket[16]", 1) }, "DROP PARTITION FIELD bucket(16, n);"},
		{"n", "", func(r *rig) { r.partition("identity", 1) }, "a mirror cannot be partitioned"},
		{"", "", edit(func(t *icebergtest.Table) { t.FormatVersion = 1 }), "SET TBLPROPERTIES ('format-version' = '2');"},
		{"", "", edit(func(t *icebergtest.Table) { t.FormatVersion = 3 }), "has format version 3"},
		{"", "", edit(func(t *icebergtest.Table) { t.Location = "gs://lake/t" }), `has its files at "gs://lake/t/`},
		{"", "", edit(func(t *icebergtest.Table) { t.SchemaID = 9 }), "incomplete metadata"},
	} {
		s := newServer(t)
		r := rigOn(t, s, "n: int64, o: {s: string}", c.key, s.Options()+", table: web.t, "+c.options)
		r.define("1 n long", object)
		c.happen(r)
		_, delivered := r.try(r.next(`{"n":1,"o":{"s":""}}`))
		for _, err := range []error{r.check(), delivered} {
			if wantText(t, err, c.want); !errors.As(err, new(*connectors.SetupError)) || strings.Contains(err.Error(), "\n") || len(r.Objects()) > 0 {
				t.Errorf("%d objects after %#v", len(r.Objects()), err)
			}
		}
	}
}

func TestCheckCreatesNothing(t *testing.T) {
	r := newRig(t, "n: int64", "", "")
	if must(0, r.check()); must(r.verify()).Broken || r.Table(tableName) != nil {
		t.Error("a table that is yet to be created is broken, or exists")
	}
	wantText(t, rigOn(t, r.Server, "n: int64", "", "create: true, table: web.t, catalog: "+r.URL).check(), "found no usable keys", "credentials: catalog")
}
