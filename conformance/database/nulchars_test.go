//go:build unix

package database

import "testing"

func TestNULsAreRemovedOnRequest(t *testing.T) {
	eachCopy(t, func(c *copying) {
		c.source.must("CREATE TABLE other (id int PRIMARY KEY)", "CREATE TABLE notes (id int PRIMARY KEY, body text, doc json)",
			`INSERT INTO notes VALUES (1, 'a\0b', JSON_OBJECT('k', 'c\0 \\\0 \\u0000'))`)
		c.start()
		c.awaitOutput("notes is suspended.*nul: remove")
		c.stop()
		c.sinkOption("nul: remove")
		c.start()
		c.await("SELECT body || ' ' || (doc->>'k') FROM shop.notes", `ab c \ \u0000`)
	}, "mysql8-postgres")
}
