//go:build unix

package database

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/conformance/rig"
)

// A query guessed the types of a copied table. It divided whole floats as integers, rounded long decimals, found no
// columns in an empty table, and failed at the records from before a migration.
func TestAQueryKnowsTheTypesOfACopy(t *testing.T) {
	t.Parallel()
	c, console := newCopy(t, postgres, ""), "127.0.0.1:"+rig.FreePort(t)
	c.file += "  topics: {from: shop, topic: 'shop.{schema}_{table}'}\n"
	c.source.must(`CREATE TABLE t (id int PRIMARY KEY, x float8, d numeric(18,6), wide numeric, unset int, v text, j jsonb, list int[]);
		INSERT INTO t VALUES (1, 1, 123456789012.123456, 9.5, NULL, '9', '{"a": 1}', '{4}'), (2, 2, 0.1, 10.25, NULL, 'ten', NULL, NULL);
		CREATE TABLE empty (id int PRIMARY KEY, wide numeric);
		CREATE TABLE n (id int PRIMARY KEY, code numeric, unset numeric, late numeric, huge numeric);
		INSERT INTO n SELECT i, i, NULL, CASE i WHEN 7000 THEN 0.125 END, CASE i WHEN 7000 THEN 1e25 ELSE 1 END FROM generate_series(1, 15000) i`)
	c.start("--brokers", rig.StartNode(t, "--sync", "os").Brokers, "--admin-listen", console)
	returns := func(query, want string) {
		t.Helper()
		c.awaitText("(?m)^"+regexp.QuoteMeta(want)+"\n\\z", page("http://"+console+"/v1/query.csv?sql="+url.QueryEscape(query)))
	}
	returns(`SELECT sum(x) / 2, sum(d), sum(wide), sum(unset), max(j ->> 'a'), sum(list[1]) FROM "shop.public_t"`, "1.5,123456789012.223456,19.75,,1,4")
	returns(`SELECT count(*), count(e.id) FROM "shop.public_t" t LEFT JOIN "shop.public_empty" e ON e.id = t.id`, "2,0")
	returns(`SELECT count(*), sum(wide) FROM "shop.public_empty"`, "0,")
	returns(`SELECT max(code), min(code) / 2 = 0.5, sum(unset), sum(late), max(huge) > 1e24 FROM "shop.public_n"`, "15000,true,,0.125,true")
	c.awaitText("unknown column", page("http://"+console+"/v1/query?sql="+url.QueryEscape(`SELECT cod FROM "shop.public_n"`))) // it was "context canceled"
	c.source.must("ALTER TABLE t ALTER v TYPE int USING length(v), ALTER id TYPE text USING 'k' || id, DROP x, DROP d, DROP wide, DROP j, DROP list")
	returns(`SELECT * FROM "shop.public_t" ORDER BY v DESC`, "id,unset,v\nk2,,3\nk1,,1")
	c.source.must("TRUNCATE t")
	returns(`SELECT count(*), sum(v) FROM "shop.public_t"`, "0,")
	c.awaitText("query those by name", page("http://"+console+"/v1/query?source=reports:topics"))
}

// Charts and SQL clients could not read a copy's topics.
func TestChartsAndClientsReadACopy(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, "")
	c.file = "pipeline: reports\nsources:\n  shop: {" + codeBlock(t, guidePage, "yaml", "pipeline: reports\nsources:\n  shop: {")
	c.source.must(`CREATE TABLE customers (id int PRIMARY KEY, city text, note text);
		CREATE TABLE orders (id int PRIMARY KEY, customer int, total numeric);
		INSERT INTO customers VALUES (1, 'Lima'), (2, 'Oslo');
		INSERT INTO orders VALUES (1, 1, 9.5), (2, 2, 10.25), (3, 1, 1)`)
	console, sql := "127.0.0.1:"+rig.FreePort(t), "127.0.0.1:"+rig.FreePort(t)
	c.start("--brokers", rig.StartNode(t, "--sync", "os").Brokers, "--admin-listen", console, "--sql-listen", sql)
	chart := func() string {
		var outputs struct{ Charts []struct{ Query string } }
		text := page("http://" + console + "/v1/pipelines/reports/outputs")()
		if json.Unmarshal([]byte(text), &outputs) != nil || len(outputs.Charts) == 0 {
			return text
		}
		return page("http://" + console + "/v1/query.csv?" + outputs.Charts[0].Query)()
	}
	client := func(query string) func() string {
		return func() string {
			conn, err := pgconn.Connect(t.Context(), "postgres://reader@"+sql+"/reports?sslmode=disable")
			if err != nil {
				return err.Error()
			}
			defer conn.Close(t.Context())
			result := conn.ExecParams(t.Context(), query, nil, nil, nil, nil).Read()
			return fmt.Sprintf("%s %v", result.Rows, result.Err)
		}
	}
	c.awaitText("Lima,10.50\nOslo,10.25", chart)
	for _, table := range []string{"orders", "reports.orders", "shop.orders", `"shop.orders"`, "Shop.Orders"} {
		c.awaitText(`^..20.75.. <nil>`, client("SELECT sum(total) FROM "+table))
	}
	c.awaitText("42P01", client("SELECT * FROM shop.millrace_tables"))

	c.source.must(`ALTER TABLE customers DROP note; ALTER TABLE orders ADD paid bool DEFAULT true, ALTER customer TYPE bigint;
		UPDATE orders SET customer = 2 WHERE id = 3`)
	c.awaitText("Oslo,11.25\nLima,9.50", chart)
	c.awaitText(regexp.QuoteMeta("[[id bigint] [customer bigint] [total numeric] [paid boolean]]"),
		client("SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = 'reports' AND table_name = 'orders' ORDER BY ordinal_position"))

	// The old topic answered with its last rows, without a word.
	c.source.must("ALTER TABLE customers RENAME TO clients")
	c.awaitText("no longer follows a table.*42P01", client("SELECT * FROM customers"))
	c.awaitText(`^..clients. .orders.. <nil>`, client("SELECT table_name FROM information_schema.tables WHERE table_schema = 'reports' ORDER BY 1"))
	c.awaitText("figures can be wrong: shop.customers", page("http://"+console+"/v1/query?source=shop.customers"))
}
