//go:build unix

package database

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const twoTables = `CREATE TABLE orders (id int PRIMARY KEY, total decimal(8,2), note text, secret text); INSERT INTO orders VALUES (1, 10, 'a', 's'), (2, 5, 'b', 's');
	CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1)`

// prints runs a command to its end, checks its exit status and its output, and returns the match and its groups.
func (c *copying) prints(status int, pattern, command string, flags ...string) []string {
	c.Helper()
	p := c.command(command, flags...)
	err := p.Wait()
	match := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(p.Output())
	if match == nil || (err == nil) != (status == 0) || err != nil && !strings.Contains(err.Error(), fmt.Sprint("exit status ", status)) {
		c.Fatalf("%s: want status %d and %q, got %v:\n%s", command, status, pattern, err, p.Output())
	}
	return match
}

func (c *copying) comparisonPrints(status int, pattern string) []string {
	c.Helper()
	return c.prints(status, pattern, "run --compare --listen none --admin-listen none", "--data", c.data)
}

func TestFromCreateToCleanup(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must(twoTables)
		c.file = strings.NewReplacer("PG_URL", "SHOP_URL", "MYSQL_URL", "SHOP_URL", "TARGET_URL", "REPORTS_URL").Replace(rig.Must(c, "create", c.source.url, "--out", "-"))
		name := c.prints(0, `source (\w+) matches 2 tables:\s+copied +\w+.orders\s+copied +\w+.users`, "lint --connect")[1]
		c.target.schema = name
		c.prints(2, "needs the copy's --data", "run --compare")
		c.start()
		c.awaitEqual()
		c.stop()
		c.awaitOutput(`3 rows in, 3 out`)
		c.comparisonPrints(0, "2 of 2 tables equal")

		c.target.must("DELETE FROM "+name+".orders WHERE id = 2", "INSERT INTO "+name+".users VALUES (7)")
		table := c.comparisonPrints(1, `orders differs: 1 missing, 0 extra, 0 different.*?--rebuild-state (\S+)`)[1]
		c.prints(0, `reads \w+.orders again`, "plan", "--data", c.data, "--rebuild-state", table)
		c.start("--rebuild-state", table, "--rebuild-state", name+".typo")
		c.awaitOutput("typo does nothing")
		c.awaitEqual("orders")
		c.stop()
		c.comparisonPrints(1, "users differs: 0 missing, 1 extra.*1 of 2 tables equal")

		c.prints(1, "cannot be read from a time", "pipeline rewind", "--to=-1h", "--data", c.data)
		c.prints(0, "all its tables are read again", "pipeline rewind", "--to", "earliest", "--yes", "--data", c.data)
		c.start()
		c.awaitEqual()
		c.stop()
		c.prints(0, c.source.choose("slot", ""), "cleanup", "--yes")
	}, "postgres-postgres", "mariadb-mariadb")
}

func TestAQueryBesideTheCopyAndEdits(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		const total = "SELECT total::int FROM public.revenue"
		c.source.must(twoTables)
		_, sink, _ := strings.Cut(c.file, "sinks:\n")
		c.sourceOption("exclude: [users]")
		c.sourceOption("exclude_columns: [orders.secret]")
		c.prints(0, `orders, without secret\s+left out +\w+.users`, "lint --connect")
		c.start()
		c.await("SELECT count(*) FROM shop.orders", "2")
		c.stop()

		c.file += "  sums: {from: revenue, postgres: {url: '${REPORTS_URL}', table: revenue, create: true}}\n" +
			"operators:\n  revenue: {sql: 'SELECT id / 100 AS k, sum(total) AS total FROM shop.orders GROUP BY 1'}\n"
		c.edit("sinks:", "  "+c.prints(2, `(orders: \{from: [^\n]*\})`, "lint --connect")[1]+"\nsinks:")
		c.edit("FROM shop.orders", "FROM orders")
		c.file += "tests: [{name: sums, steps: [{in: {orders: [{id: 1, total: 2}]}}, {expect: {sums: [{total: 2}]}}]}]\n"
		c.prints(0, "", "test")
		c.start()
		c.await(total, "15")
		c.stop()

		c.edit(sink, "")
		c.start()
		c.source.must("DELETE FROM orders WHERE id = 2")
		c.await(total, "10")
		c.stop()

		c.edit("sinks:\n", "sinks:\n"+sink)
		c.edit("exclude: [users]", "")
		c.edit("sum(total)", "sum(2 * total)")
		c.start("--rebuild-state", "revenue")
		c.source.must("INSERT INTO orders (id, total) VALUES (3, 1)")
		c.await(total, "22")
		c.await("SELECT id FROM shop.orders ORDER BY id", "1\n3")
		c.awaitEqual("users")
	}, "postgres-postgres", "mariadb-postgres")
}

func TestASinkComesGoesAndReturns(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(twoTables)
	one := c.file
	two := one + "  second: {from: shop, postgres: {url: '${REPORTS_URL}', tables: 'second.{table}'}}\n"
	renamed := strings.NewReplacer("second: {", "other: {was: second, ", "  shop:\n", "  store:\n    was: shop\n", "from: shop", "from: store").Replace(two)
	for i, file := range []string{one, two, one, two, renamed} {
		c.file = file
		c.start()
		c.source.must("UPDATE users SET id = id + 1")
		c.awaitEqual()
		if file != one {
			c.await("SELECT id, (SELECT count(*) FROM second.orders) FROM second.users", fmt.Sprint(i+2, "|2"))
		}
		c.stop()
	}
	c.comparisonPrints(0, "sink copy: 2 of 2.*sink other: 2 of 2")
}

func TestARunWithoutAnyCopyStops(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(twoTables)
	c.target.must("CREATE SCHEMA shop; SET search_path = shop; " + twoTables + ", (9)")
	for range 2 {
		c.prints(1, "no table can be copied.*--rebuild-state copy", "run --listen none --admin-listen none", "--data", c.data)
	}
	c.start("--rebuild-state", "copy")
	c.awaitEqual()
	c.awaitOutput("orders is no longer suspended")
	if strings.Contains(c.worker.Output(), "run once with") {
		c.Error("the run has repeated the remedy that it applies")
	}
}

// A comparison succeeded although a sink that it does not cover had suspended a table.
func TestAComparisonCountsEverySuspension(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.file += "  topics: {from: shop, topic: 'shop.{table}'}\n"
	c.source.must(twoTables, `CREATE TABLE "a b" (id int PRIMARY KEY)`)
	c.target.must("CREATE SCHEMA shop; CREATE TABLE shop.users AS SELECT 9 AS id")
	c.start()
	c.awaitEqual("orders", "a b")
	c.refusedFor("users", "has rows")
	c.stop()
	c.comparisonPrints(1, "users is suspended.*--rebuild-state copy.*2 of 3 tables equal")
	c.target.must("DROP TABLE shop.users")
	c.comparisonPrints(1, "users is no longer suspended")
	c.comparisonPrints(1, `3 of 3 tables equal.*sink topics has suspended table public."a b": .*illegal`)
}

func TestALostSlotRenewsTheCopyAndItsMembers(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.source.must(twoTables)
	c.edit("sinks:\n", "  people: {from: shop.users, schema: {id: int64}, table: id}\n"+
		"sinks:\n  people: {from: people, postgres: {url: '${REPORTS_URL}', table: people, create: true}}\n")
	c.start()
	c.awaitEqual()
	c.stop()
	for _, name := range []string{"shop", "people"} {
		rig.Until(t, func() error {
			return c.source.returns("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots", "")
		})
		id := c.source.must("UPDATE users SET id = id + 1 RETURNING id")
		c.prints(1, "--rebuild-state "+name+`\b`, "run --listen none --admin-listen none", "--data", c.data)
		c.start("--rebuild-state", name)
		c.awaitEqual()
		c.await("TABLE people", id)
		c.stop()
	}
}

func TestWorkersShowASuspendedTable(t *testing.T) {
	t.Parallel()
	const suspended = `table public.logs is suspended: .*REPLICA IDENTITY FULL`
	c, node := newCopy(t, postgres, postgres), rig.StartNode(t)
	c.source.must(twoTables, "CREATE TABLE logs (line text)")
	c.edit("sinks:\n", "  sales: {from: shop.orders, schema: {id: int64}, table: id}\noptions: {workers: 2}\n"+
		"operators:\n  counts: {sql: 'SELECT id % 2 AS k, count(*) AS n FROM sales GROUP BY 1'}\n"+
		"sinks:\n  counts: {from: counts, postgres: {url: '${REPORTS_URL}', table: counts, create: true}}\n")
	c.prints(0, "logs would be suspended", "lint --connect")
	start := func() (console string) {
		c.data, console = t.TempDir(), "127.0.0.1:"+rig.FreePort(t)
		c.start("--brokers", node.Brokers, "--admin-listen", console)
		return "http://" + console
	}
	status := func() string { return rig.Must(t, "pipeline", "status", "reports", "--brokers", node.Brokers) }

	c.awaitText(`suspended_tables\{pipeline="reports"\} 1`, page(start()+"/metrics"))
	first := c.worker
	console := start()
	c.awaitText("in 2 shards.*"+suspended, status)
	c.awaitText("tables_suspended.*"+suspended+`.*"fix":"ALTER TABLE`, page(console+"/v1/health"))
	c.source.must("INSERT INTO orders VALUES (3)")
	c.awaitEqual("orders")

	first.Kill()
	c.awaitOutput(suspended)
	c.source.must("ALTER TABLE logs REPLICA IDENTITY FULL", "INSERT INTO logs VALUES ('a'); INSERT INTO orders VALUES (4)")
	c.awaitEqual()
	c.await("SELECT sum(n) FROM counts", "4")
	c.awaitText(`"problems":\[\]`, page(console+"/v1/health"))
}

func (c *copying) awaitText(pattern string, read func() string) {
	c.Helper()
	c.until(func() error {
		if text := read(); !regexp.MustCompile("(?s)" + pattern).MatchString(text) {
			return fmt.Errorf("no %q in %.2000s", pattern, text)
		}
		return nil
	})
}

// page returns a function that fetches a page, or the error's text.
func page(url string) func() string {
	return func() string {
		response, err := http.Get(url)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body) // a part does not match
		return string(text)
	}
}

// The repair that a comparison prints used to copy a secret that had been renamed.
func TestRepairsLiftNoExclusion(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must(twoTables)
		c.sourceOption("exclude: users")
		c.sourceOption(`exclude_columns: ["*.secret"]`)
		c.start()
		c.await("SELECT count(*) FROM shop.orders", "2")
		c.source.must("ALTER TABLE orders RENAME COLUMN secret TO digest", "ALTER TABLE users RENAME TO people", "DELETE FROM orders WHERE id = 2")
		c.await("SELECT count(*) FROM shop.orders", "1")
		c.stop()
		repair := func(flags ...string) {
			c.target.must("UPDATE shop.orders SET note = 'wrong'")
			c.start(flags...)
			c.await("SELECT note FROM shop.orders", "a")
			c.await("SELECT count(*) FROM information_schema.columns WHERE table_schema = 'shop' AND (column_name IN ('digest', 'hash') OR table_name IN ('people', 'folk'))", "0")
			c.stop()
		}
		repair("--rebuild-state", "shop.orders", "--rebuild-state", "shop.people")
		c.awaitOutput("because --rebuild-state asks")
		repair("--rebuild-state", "all")
		repair("--rebuild-state", "copy")
		c.awaitOutput("because a sink needs")
		c.source.must("ALTER TABLE orders RENAME COLUMN digest TO hash", "ALTER TABLE people RENAME TO folk")
		c.prints(0, "", "pipeline rewind", "--to", "earliest", "--yes", "--data", c.data)
		repair()
	}, "postgres-postgres", "mariadb-postgres")
}

func TestLintsRemedyPublishesAllTables(t *testing.T) {
	t.Parallel()
	for _, right := range []string{"CREATE", "CONNECT"} {
		c := newCopy(t, postgres, postgres)
		c.source.must(twoTables, "CREATE ROLE app LOGIN REPLICATION; GRANT "+right+" ON DATABASE postgres TO app; GRANT SELECT ON orders, users TO app",
			"CREATE TABLE mine (id int PRIMARY KEY); ALTER TABLE mine OWNER TO app")
		c.source.url = strings.Replace(c.source.url, "//postgres", "//app", 1)
		c.sourceOption(`exclude_columns: ["*.pasword"]`)
		var printed string
		if right == "CREATE" {
			printed = c.prints(0, `pasword" matches no column.*2 warnings`, "lint --connect")[0]
			c.start()
			c.awaitEqual("mine")
		} else {
			found := c.prints(2, `set (publication: \w+).*?(CREATE PUBLICATION.*?;).*?no table can be copied`, "lint --connect")
			printed = found[0]
			c.sourceOption(found[1])
			c.source.must(found[2])
		}
		c.source.must(regexp.MustCompile(`ALTER PUBLICATION.*?;`).FindAllString(printed, -1)...)
		if c.worker == nil {
			c.start()
		}
		c.awaitEqual()
	}
}
