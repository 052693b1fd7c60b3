//go:build unix

package database

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// releasedState has a directory for each release, and a README that describes their files.
const releasedState = "../../cli/testdata/state"

var keepState = flag.String("keep-state", "", "the release whose copy-*.tar.gz to write")

// releasedHistory is that of the source. The archives depend on all steps but the last.
var releasedHistory = []string{
	twoTables + `; CREATE TABLE gone (id int PRIMARY KEY); CREATE TABLE emptied (id int PRIMARY KEY); INSERT INTO emptied VALUES (1)`,
	// The SQL target has this too.
	`ALTER TABLE orders RENAME COLUMN secret TO digest; INSERT INTO users VALUES (2)`,
	// Only its outbox and the topics have this.
	`ALTER TABLE users ADD age int; DROP TABLE gone; TRUNCATE emptied; DELETE FROM orders WHERE id = 1;
	CREATE TABLE added (id int PRIMARY KEY, day date, at timestamp(3) NULL, x double precision, wide decimal(30,2), ok boolean);
	INSERT INTO added VALUES (1, '2020-01-02', '2020-01-02 03:04:05.678', 1.5, 2.5, true); INSERT INTO users VALUES (3, 30)`,
	// The release has read none of this.
	`UPDATE orders SET total = 6; INSERT INTO users VALUES (4, 40)`,
}

// releasedCopy is the pipeline of the archives.
type releasedCopy struct {
	*copying
	brokers string
}

// A new MariaDB with the same history continues the old one's binlog. A new PostgreSQL needs a rebuild.
func TestCopyOfAReleaseResumes(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{mariadb, postgres} {
		archives, _ := filepath.Glob(releasedState + "/*/copy-" + kind + ".tar.gz")
		if len(archives) == 0 {
			t.Fatal("no archives")
		}
		for _, archive := range archives {
			t.Run(filepath.Base(filepath.Dir(archive))+"/"+kind, func(t *testing.T) {
				t.Parallel()
				newReleasedCopy(t, kind).resume(archive)
			})
		}
	}
}

// TestKeepState is no test: it writes a release's archives.
func TestKeepState(t *testing.T) {
	if *keepState == "" {
		t.Skip("needs -keep-state")
	}
	for _, kind := range []string{mariadb, postgres} {
		c := newReleasedCopy(t, kind)
		c.apply(0)
		c.start("--listen", c.brokers, "--registry-listen", "none")
		c.awaitEqual("users", "emptied")
		c.apply(1)
		c.awaitEqual("users")
		c.execute("mariadb-dump", "--no-defaults", "--compact", "--hex-blob", "--host=127.0.0.1", "--port="+c.target.my.Port, "--user=root",
			"--result-file="+filepath.Join(c.data, "target.sql"), "--databases", "shop")
		c.target.my.Kill()
		c.apply(2)
		c.awaitTopic("added", `"id":1`)
		c.awaitTopic("users", `"age":30`)
		c.worker.Kill()
		c.execute("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "-I", "gzip -9n",
			"-cf", filepath.Join(releasedState, *keepState, "copy-"+kind+".tar.gz"), "-C", c.data, ".")
	}
}

func newReleasedCopy(t *testing.T, kind string) releasedCopy {
	c := releasedCopy{newCopy(t, kind, mariadb), "127.0.0.1:" + rig.FreePort(t)}
	c.sourceOption(`exclude_columns: ["*.secret"]`)
	c.file += "  topics: {from: shop, topic: 'shop.{table}'}\n"
	return c
}

func (c releasedCopy) resume(archive string) {
	c.execute("tar", "-xzf", archive, "-C", c.data)
	dump, err := os.ReadFile(filepath.Join(c.data, "target.sql"))
	if err != nil {
		c.Fatal(err)
	}
	// The sink would notice that the dump has created its tables again.
	c.target.must(string(dump), `UPDATE shop.millrace_tables SET definition = regexp_replace(definition, '"Identity":"[^"]*"', '"Identity":""')`)
	for step := range releasedHistory {
		c.apply(step)
	}
	const keepOldRecords = " --config log.retention.check.interval.ms=86400000"
	c.start(strings.Fields(c.source.choose("--rebuild-state shop", "") + keepOldRecords + " --registry-listen none --listen " + c.brokers)...)
	c.awaitEqual("users", "emptied", "added")
	c.await("SELECT * FROM shop.orders", "2|6.00|b")
	c.await("SELECT count(*) FROM shop.gone__dropped", "0")
	c.awaitTopic("orders", `^\{"id":2,"total":6.00,"note":"b"\}\n$`)
	if c.source.my != nil && strings.Contains(c.worker.Output(), "reading table") {
		c.Error("a snapshot has replaced the release's rows")
	}
}

// apply runs a step of the history. In MariaDB its time and server ID are fixed, or they would reveal another server.
func (c releasedCopy) apply(step int) {
	c.source.must(c.source.choose("", fmt.Sprintf("SET server_id = 1, timestamp = %d;", 1_700_000_000+step)) + releasedHistory[step])
}

func (c releasedCopy) awaitTopic(table, pattern string) {
	c.Helper()
	c.awaitText(pattern, func() string {
		out, _, _ := rig.Millrace(c, "query", "shop."+table, "--brokers", c.brokers) // the topic may not exist yet
		return out
	})
}

func (c releasedCopy) execute(program string, args ...string) {
	c.Helper()
	if out, err := exec.CommandContext(c.Context(), program, args...).CombinedOutput(); err != nil {
		c.Fatalf("%s: %v\n%s", program, err, out)
	}
}
