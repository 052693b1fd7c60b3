//go:build unix

package database

import (
	"os"
	"strings"
	"testing"
)

const (
	guidePage  = "docs/guide/databases.md"
	exampleDir = "examples/database-copy/"
)

// TestGuides runs the file with which each capture guide begins, with only the rights that the guide grants.
func TestGuides(t *testing.T) {
	t.Parallel()
	first := strings.Replace(codeBlock(t, guidePage, "yaml", ""), "                     # or mysql", "", 1)
	if first != codeBlock(t, "docs/guide/postgres.md", "yaml", "") {
		t.Error("the guides to databases and to PostgreSQL begin with different files")
	}
	eachCopy(t, func(c *copying) {
		c.file = codeBlock(c.T, "docs/guide/"+c.source.connector+".md", "yaml", "")
		asOwner := c.source.choose("SET ROLE app;", "")
		if c.source.pg != nil {
			c.source.must("CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app")
		}
		c.source.useGuideAccount("source")
		c.target.useGuideAccount("target")
		followExample(c, asOwner)

		c.stop()
		c.target.must("DELETE FROM shop.orders WHERE id = 1")
		c.start("--compare")
		if c.worker.Wait() == nil {
			c.Fatal("--compare has missed a deleted row")
		}
		c.start("--rebuild-state", "shop.orders")
		c.awaitEqual("orders")
		c.stop()
		c.start("--compare")
		if err := c.worker.Wait(); err != nil {
			c.Fatalf("--compare after the repair: %v", err)
		}
	}, "postgres-postgres", "mariadb-mariadb", "mysql8-mysql8")
}

func TestExample(t *testing.T) {
	t.Parallel()
	c := newCopy(t, postgres, postgres)
	c.file = repositoryFile(t, exampleDir+"pipeline.yaml")
	followExample(c, "")
	c.awaitOutput(`49\.9`)
	c.stop()
	if err := c.command("cleanup", "--yes").Wait(); err != nil {
		t.Fatal(err)
	}
	if err := c.source.returns("SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication", ""); err != nil {
		t.Error(err)
	}
}

func followExample(c *copying, asOwner string) {
	c.source.must(asOwner + repositoryFile(c.T, exampleDir+"setup.sql"))
	if err := c.command("lint --connect").Wait(); err != nil {
		c.Fatalf("lint --connect: %v", err)
	}
	c.start()
	c.awaitEqual("orders")
	c.source.must(asOwner + codeBlock(c.T, exampleDir+"README.md", "sql", ""))
	c.awaitEqual("refunds")
	c.await("SELECT *, first_name FROM shop.customers ORDER BY id", "1|Ann|DE|Ann\n2|Ben|DE|Ben")
	c.await("SELECT count(*) FROM information_schema.tables WHERE table_name = 'tmp_import'", "0")
}

// useGuideAccount creates the guide's user for a "source" or "target", and lets the pipeline log in with it.
func (s *server) useGuideAccount(role string) {
	names := strings.NewReplacer("DATABASE shop", "DATABASE postgres", "DATABASE reports", "DATABASE postgres", "shop.*", s.schema+".*")
	s.must(names.Replace(codeBlock(s.t, guidePage, "sql", "-- a "+s.connector+" "+role)))
	s.url = strings.NewReplacer("postgres@", "millrace:change-me@", "root@", "millrace:change-me@").Replace(s.url)
	if role == "target" {
		s.url = strings.TrimSuffix(s.url, "test") // on which the user has no right
	}
}

func repositoryFile(t *testing.T, path string) string {
	text, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// codeBlock returns the rest of a page's first block in a language that begins with a text.
func codeBlock(t *testing.T, page, language, beginning string) string {
	_, rest, found := strings.Cut(repositoryFile(t, page), "```"+language+"\n"+beginning)
	if !found {
		t.Fatalf("%s has no block of %s that begins with %q", page, language, beginning)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}
