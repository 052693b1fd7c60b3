//go:build unix

package mysql

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// followsMigrationsDuringStops: a rebuild applied the changes of the stop over its snapshot, and failed at a null that
// the column no longer had. The first round begins with an empty table, which needs no rebuild.
func followsMigrationsDuringStops(db *database) {
	db.must("CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0); CREATE TABLE copy LIKE t")
	random, data, schema := rand.New(rand.NewPCG(testseed.Get(db.T), 0)), db.TempDir(), "id: int64, n: int64"
	run := func(flags ...string) {
		worker := db.run(`pipeline: migrations
sources:
  t: {mysql: {url: "${MYSQL_URL}", table: t}, schema: {`+schema+`}, table: id}
sinks:
  copy: {from: t, mysql: {url: "${MYSQL_URL}", table: copy}}
`, append(flags, "--data", data)...)
		db.await("SELECT * FROM copy", db.must("SELECT * FROM t"), worker)
		db.await("SELECT * FROM copy", db.must("UPDATE t SET n = n + 1", "SELECT * FROM t"), worker)
		db.awaitOutput(worker, "running")
		db.stop(worker)
	}
	run()
	for round := range 3 {
		column := fmt.Sprint("c", round)
		for _, step := range []string{"ALTER TABLE t ADD %s decimal(6,1)", "UPDATE t SET %s = id + 0.4; ALTER TABLE t MODIFY %[1]s int NOT NULL DEFAULT 0", "UPDATE t SET %s = 5 WHERE id = 3"} {
			db.must(fmt.Sprintf("DELETE FROM t WHERE id = %d; INSERT IGNORE t (id) VALUES (%d), (%d), (9); UPDATE t SET n = n + 1 WHERE id > %d",
				random.IntN(8), random.IntN(8), random.IntN(8), random.IntN(4)), fmt.Sprintf(step, column))
		}
		db.must("ALTER TABLE copy ADD " + column + " int")
		schema += ", " + column + ": int64"
		if round == 0 {
			run()
		} else {
			run("--rebuild-state", "t")
		}
	}
}

// takesTheCorrectionOfANUL: PostgreSQL's text cannot hold one, and the row still stopped every run after it was corrected.
func takesTheCorrectionOfANUL(db *database) {
	postgres, data := rig.StartPostgres(db.T, rig.PostgresVersions[0]), db.TempDir()
	pipeline := fmt.Sprintf(`pipeline: nul
sources:
  t: {mysql: {url: "${MYSQL_URL}", table: t}, schema: {id: string, s: string}, table: id}
sinks:
  copy: {from: t, postgres: {url: %q, table: copy, create: true}}
`, postgres.URL())
	expect := func(want string) error {
		if got := postgres.Must("select coalesce(string_agg(id || s, ' ' order by id), 'none') from copy"); strings.TrimSpace(got) != want {
			return fmt.Errorf("the copy has %q, want %q", got, want)
		}
		return nil
	}
	db.must(`CREATE TABLE t (id varchar(4) PRIMARY KEY, s text); INSERT t VALUES ('a', 'x'), ('b', 'y\0'), ('c\0d', 'z')`)
	for _, correction := range []string{"UPDATE t SET s = 'y' WHERE id = 'b'", "UPDATE t SET id = 'c' WHERE s = 'z'"} {
		db.expectEnd(db.run(pipeline, "--data", data), "cannot hold a NUL.*correct or delete the row at its source")
		db.check(expect("none"))
		db.must(correction)
	}
	worker := db.run(pipeline, "--data", data)
	rig.Until(db.T, func() error { return expect("ax by cz") })
	db.stop(worker)
}
