//go:build unix

package database

import (
	"net/url"
	"regexp"
	"testing"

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
		CREATE TABLE empty (id int PRIMARY KEY)`)
	c.start("--brokers", rig.StartNode(t, "--sync", "os").Brokers, "--admin-listen", console)
	returns := func(query, want string) {
		t.Helper()
		c.awaitText("(?m)^"+regexp.QuoteMeta(want)+"\n\\z", page("http://"+console+"/v1/query.csv?sql="+url.QueryEscape(query)))
	}
	returns(`SELECT sum(x) / 2, sum(d), sum(wide), sum(unset), max(j ->> 'a'), sum(list[1]) FROM "shop.public_t"`, "1.5,123456789012.223456,19.75,,1,4")
	returns(`SELECT count(*), count(e.id) FROM "shop.public_t" t LEFT JOIN "shop.public_empty" e ON e.id = t.id`, "2,0")
	c.source.must("ALTER TABLE t ALTER v TYPE int USING length(v), ALTER id TYPE text USING 'k' || id, DROP x, DROP d, DROP wide, DROP j, DROP list")
	returns(`SELECT * FROM "shop.public_t" ORDER BY v DESC`, "id,unset,v\nk2,,3\nk1,,1")
	c.source.must("TRUNCATE t")
	returns(`SELECT count(*), sum(v) FROM "shop.public_t"`, "0,")
	c.awaitText("query those by name", page("http://"+console+"/v1/query?source=reports:topics"))
}
