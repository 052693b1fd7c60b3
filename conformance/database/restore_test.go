//go:build unix

package database

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// The log loses its disk, and returns from a backup. The slot, the worker's state and all targets but the topics are
// then ahead of it, by rows and by migrations.
func TestTheLogIsRestoredUnderACopy(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		tier := c.TempDir()
		node := rig.StartNode(c, "--sync", "os", "--tier", tier, "--config", "log.retention.check.interval.ms=1000")
		r := newReporting(c, node.Brokers)
		c.file += "  revenue: {from: orders, " + c.target.connector + ": {url: '${REPORTS_URL}', table: revenue, create: true}}\n"
		others := slices.Collect(maps.Values(c.addOtherTargets(node.Brokers, "")))
		create := func(tables ...string) {
			for _, table := range tables {
				c.source.must("CREATE TABLE "+table+" (id int PRIMARY KEY, a int, b int)", "INSERT INTO "+table+" SELECT id, buyer, items FROM orders")
			}
		}
		awaitAll := func() {
			c.Helper()
			r.awaitExact()
			c.awaitCurrent()
			c.awaitOther(others...)
			c.await("SELECT sum(total) FROM revenue", c.source.must("SELECT sum(total) FROM orders"))
		}
		create("altered", "renamed", "dropped", "replaced", "idle")
		r.resume()
		awaitAll()
		at := rig.BackUp(c, node.Brokers)

		r.write()
		c.source.must("ALTER TABLE altered ADD c int DEFAULT 3", "ALTER TABLE altered DROP a", "ALTER TABLE altered RENAME COLUMN b TO d",
			"ALTER TABLE renamed RENAME TO moved", "DROP TABLE dropped", "DROP TABLE replaced", "ALTER TABLE orders ADD note text")
		create("added", "twice")
		awaitAll()
		create("replaced")
		r.write()
		awaitAll()
		c.stop() // which confirms the slot's position
		node.Kill()

		r.write()
		c.source.must("DELETE FROM added WHERE id = 1", "UPDATE moved SET a = 9", "ALTER TABLE altered ADD a text", "DROP TABLE twice")
		create("twice")
		if err := os.RemoveAll(node.Data); err != nil {
			c.Fatal(err)
		}
		rig.Must(c, "cluster", "restore", "--yes", "--data", node.Data, "--tier", tier, "--at", at)
		node.Start()
		rig.AwaitPort(c, node.Brokers)
		r.resume()
		awaitAll()
		c.source.must("UPDATE replaced SET a = 7", "UPDATE added SET a = 7", "UPDATE idle SET a = 7", "UPDATE altered SET a = 'x'")
		awaitAll()
		c.stop()
		c.prints(0, "8 of 8 tables equal", "run --compare --admin-listen none", "--brokers", node.Brokers, "--data", c.data)
	}, "postgres-mariadb", "mariadb-postgres")
}
