//go:build unix

package database

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// cascadingTables have three levels, two ways to one table, a key within a key, self-references, a cycle and a table without a key.
const cascadingTables = `
CREATE TABLE a (id bigint unsigned PRIMARY KEY, code int UNIQUE, best int);
CREATE TABLE b (a bigint unsigned, n int, PRIMARY KEY (a, n), FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE c (id int PRIMARY KEY, a bigint unsigned, n int, FOREIGN KEY (a, n) REFERENCES b (a, n) ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE d (id int PRIMARY KEY, c int, code int, FOREIGN KEY (c) REFERENCES c (id) ON DELETE SET NULL ON UPDATE CASCADE,
	FOREIGN KEY (code) REFERENCES a (code) ON DELETE CASCADE ON UPDATE SET NULL);
CREATE TABLE tree (id int PRIMARY KEY, up int, friend int, FOREIGN KEY (up) REFERENCES tree (id) ON DELETE CASCADE ON UPDATE CASCADE,
	FOREIGN KEY (friend) REFERENCES tree (id) ON DELETE SET NULL);
CREATE TABLE notes (tree int, FOREIGN KEY (tree) REFERENCES tree (id) ON DELETE CASCADE);
ALTER TABLE a ADD FOREIGN KEY (best) REFERENCES d (id) ON DELETE SET NULL`

// In these, each ? is a small number.
var (
	fillingWrites = []string{
		"INSERT IGNORE a VALUES (?, ?, NULL), (?, ?, ?)", "INSERT IGNORE b SELECT id, ? FROM a", "INSERT IGNORE c SELECT ? + a + abs(n), a, n FROM b",
		"INSERT IGNORE d VALUES (?, ?, ?), (?, ?, NULL), (?, NULL, ?)", "INSERT IGNORE tree VALUES (?, NULL, NULL), (?, ?, NULL), (?, ?, ?), (?, ?, ?)", "INSERT IGNORE notes VALUES (?), (?)",
	}
	cascadingWrites = []string{
		"DELETE FROM a WHERE id IN (?, ?)", "UPDATE a SET id = ? WHERE id = ?", "UPDATE a SET code = ? WHERE id = ?", "REPLACE a VALUES (?, ?, NULL)",
		"UPDATE a SET id = id + 1 WHERE id < ? ORDER BY id DESC", "UPDATE b SET n = n - 1 WHERE a < ? ORDER BY n", "DELETE FROM b WHERE n = ?",
		"UPDATE c SET id = ? WHERE id = ?", "DELETE FROM d WHERE id = ?", "DELETE FROM tree WHERE id IN (?, ?)", "UPDATE tree SET up = ? WHERE id = ?",
		"INSERT a (id) VALUES (?) ON DUPLICATE KEY UPDATE id = ?", "DELETE b, c FROM b JOIN c USING (a, n) WHERE c.id = ?",
		"SET foreign_key_checks = 0; DELETE FROM a WHERE id = ?; SET foreign_key_checks = 1",
	}
)

func writeCascades(c *copying, random *rand.Rand, transactions int) {
	for range transactions {
		text := "BEGIN; "
		for _, writes := range [][]string{fillingWrites, cascadingWrites, fillingWrites, fillingWrites} {
			text += writes[random.IntN(len(writes))] + "; "
		}
		for strings.Contains(text, "?") {
			text = strings.Replace(text, "?", fmt.Sprint(random.IntN(12)), 1)
		}
		if _, err := c.source.query(text + "COMMIT"); err != nil && !strings.Contains(err.Error(), "(23000)") { // a constraint refuses it
			c.Fatalf("%s: %v", text, err)
		}
	}
}

func TestCascadesAreRepeated(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		random := rand.New(rand.NewPCG(testseed.Get(c.T), 0))
		c.source.must(cascadingTables)
		c.start("-v")
		c.awaitEqual()
		for range 12 {
			writeCascades(c, random, 25)
			c.awaitEqual()
		}
		c.source.must("BEGIN; CREATE TEMPORARY TABLE x (n int); SAVEPOINT s; DELETE FROM a; ROLLBACK TO s; DELETE FROM tree LIMIT 1; COMMIT")
		c.awaitEqual()
		if strings.Contains(c.worker.Output(), "reading table") {
			c.Error("a table was read again")
		}
		for _, migration := range []string{
			"RENAME TABLE a TO z; ALTER TABLE z RENAME COLUMN id TO k; DELETE FROM z LIMIT 2; ALTER TABLE z RENAME COLUMN k TO id; RENAME TABLE z TO a",
			"DELETE FROM a LIMIT 1; ALTER TABLE b ADD x int DEFAULT (n + 1) INVISIBLE",
			"SET binlog_format = STATEMENT; DELETE FROM a WHERE id < 4",
			"DELETE FROM a LIMIT 2; ALTER TABLE b DROP FOREIGN KEY b_ibfk_1",
			"SET foreign_key_checks = 0; ALTER TABLE b ADD CONSTRAINT brief FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE; SET foreign_key_checks = 1;" +
				"DELETE FROM a; ALTER TABLE b DROP FOREIGN KEY brief",
		} {
			writeCascades(c, random, 25)
			c.worker.Kill()
			writeCascades(c, random, 10)
			c.source.must(migration)
			c.start("-v")
			c.awaitEqual()
		}
	}, "mariadb-postgres", "mysql8-mysql8")
}

// With UUIDs in the default collation, each cascade left orphans until the children were read again.
func TestCascadesOnTextKeys(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must(`CREATE TABLE a (id char(36) PRIMARY KEY);
			CREATE TABLE b (a char(36), n int, PRIMARY KEY (a, n), FOREIGN KEY (a) REFERENCES a (id) ON DELETE CASCADE ON UPDATE CASCADE);
			CREATE TABLE c (id serial PRIMARY KEY, a char(36), n int, FOREIGN KEY (a, n) REFERENCES b (a, n) ON DELETE SET NULL ON UPDATE CASCADE);
			INSERT a VALUES (uuid()), (uuid()), ('ka'), ('kb'), ('kc'), ('kd'), ('ke');
			INSERT b WITH RECURSIVE s(n) AS (SELECT 1 UNION SELECT n + 1 FROM s WHERE n < 250) SELECT id, n FROM a, s; INSERT c (a, n) SELECT a, n FROM b`)
		c.start()
		c.awaitEqual()
		for _, writes := range []string{
			"DELETE FROM a WHERE id < 'k'",
			"INSERT b VALUES ('KA', 0); INSERT c (a, n) VALUES ('kA', 0), ('Kc', 1); DELETE FROM a WHERE id = 'ka'",
			"UPDATE a SET id = 'KB' WHERE id = 'kb'; INSERT b VALUES ('kb', 0); UPDATE a SET id = 'z' WHERE id = 'kb'",
		} {
			c.source.must(writes)
			c.awaitEqual()
		}
		c.stop()
		output := c.worker.Output()
		c.source.must("DELETE FROM a WHERE id = 'kc'")
		c.start()
		c.awaitEqual()
		if strings.Contains(output+c.worker.Output(), "reading table") {
			c.Error("a table was read again")
		}
		c.source.must("INSERT b VALUES ('ké', 0); DELETE FROM a WHERE id = 'ke'")
		c.awaitEqual()
	}, "mariadb-postgres", "mariadb-mariadb", "mysql8-mysql8")
}

func TestCascadesThatCannotBeRepeated(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		c.source.must(`CREATE TABLE top (id int PRIMARY KEY, name varchar(9) UNIQUE); INSERT top VALUES (1, 'a'), (2, 'b');
			CREATE TABLE blind (name varchar(9) PRIMARY KEY, FOREIGN KEY (name) REFERENCES top (name) ON DELETE CASCADE); INSERT blind VALUES ('Á'), ('B');
			CREATE TABLE keyless (id int, FOREIGN KEY (id) REFERENCES top (id) ON DELETE SET NULL); INSERT keyless VALUES (1), (1), (2);
			CREATE TABLE hidden (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE); INSERT hidden VALUES (1), (2);
			CREATE TABLE below (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES hidden (id) ON DELETE CASCADE); INSERT below VALUES (1), (2)`)
		c.sourceOption("exclude: [hidden]")
		c.edit("sinks:\n", "  single: {from: shop.below, schema: {id: int64}, table: id}\nsinks:\n  printed: {from: single, stdout: {}}\n")
		c.start("-v")
		c.awaitEqual("top")
		c.source.must("INSERT top VALUES (3, 'c'); UPDATE top SET name = 'd' WHERE id = 3")
		c.awaitEqual("top", "blind", "keyless", "below")
		if strings.Contains(c.worker.Output(), "foreign key") {
			c.Error("there is a warning, though nothing has cascaded")
		}
		c.source.must("DELETE FROM top WHERE id = 1")
		c.awaitEqual("top", "blind", "keyless", "below")
		c.awaitOutput("single.*a row of test.top was deleted")

		// The tables that must wait for their next snapshot do not hold up one that need not.
		c.source.must("CREATE TABLE exact (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE); INSERT exact VALUES (2), (3)")
		c.awaitEqual("exact")
		c.source.must("SET binlog_format = STATEMENT; DELETE FROM top WHERE id = 3")
		c.awaitEqual("top", "exact")
	}, fromMySQL...)
}

// A cascade that is repeated twice, or too late, removes the children that were inserted after it.
func TestCascadesOfALargeTransactionSurviveKills(t *testing.T) {
	t.Parallel()
	c := newCopy(t, mariadb, postgres)
	fill := "INSERT a (id) SELECT seq FROM seq_1_to_9000; INSERT b SELECT id, %d FROM a; INSERT c SELECT a, a, n FROM b WHERE a < 300"
	c.source.must(cascadingTables, fmt.Sprintf(fill, 0))
	c.start()
	c.awaitEqual()
	for round := 1; round <= 3; round++ {
		c.source.must("BEGIN; DELETE FROM a; " + fmt.Sprintf(fill, round) + "; UPDATE a SET id = id - 1 WHERE id < 50 ORDER BY id; COMMIT")
		c.source.must("CHECKSUM TABLE a, b") // meanwhile the worker reads
		c.worker.Kill()
		c.start()
		c.awaitEqual()
	}
}

func TestHealthShowsATableThatAwaitsItsSnapshot(t *testing.T) {
	t.Parallel()
	c, console := newCopy(t, mariadb, postgres), "127.0.0.1:"+rig.FreePort(t)
	c.source.must(`CREATE TABLE parent (id int PRIMARY KEY); INSERT parent SELECT seq FROM seq_1_to_2000;
		CREATE TABLE child (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE); INSERT child SELECT id FROM parent`)
	c.sourceOption("exclude: parent")
	c.start("--brokers", rig.StartNode(t).Brokers, "--admin-listen", console)
	c.awaitEqual("child")
	health := page("http://" + console + "/v1/health")
	c.awaitText("test.child is suspended: its copy may lack changes", func() string {
		c.source.must("DELETE FROM parent LIMIT 1")
		return health()
	})
	c.awaitEqual("child")
	c.awaitText(`"problems":\[\]`, health)
}
