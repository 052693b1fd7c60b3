//go:build unix

package iceberg

import (
	"os"
	"os/exec"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
)

// runsTheExample follows the example's README, with a shorter roll.
func runsTheExample(l lake) {
	db, data := rig.StartPostgres(l, rig.PostgresVersions[0]), l.TempDir()
	db.Must(l.read("examples/postgres/setup.sql"))
	pipeline := rig.WriteFile(l, "pipeline.yaml", strings.Replace(l.read("examples/postgres-to-iceberg/pipeline.yaml"), "every: 10s", "every: 200ms", 1))
	worker := rig.Start(l, "the example", func() *exec.Cmd {
		cmd := exec.Command(rig.Program(l), "run", pipeline, "--data", data, "--listen", "none", "--admin-listen", "none")
		cmd.Env = append(os.Environ(), "PG_URL="+db.URL(), "CATALOG_URL="+l.catalog, "AWS_ENDPOINT_URL="+l.store.Endpoint())
		return cmd
	})
	follows := func() {
		l.Helper()
		rows := "select 0, '', '', 0 where false" + db.Must("SELECT format(' union all select %s, %L, %L, %s', id, country, status, total) FROM orders")
		rig.Until(l, func() error { return l.compare("java", "shop.orders", rows) })
		l.expect("shop.orders", rows)
	}
	follows()
	db.Must(l.sqlIn("examples/postgres-to-iceberg/README.md"))
	follows()
	worker.Kill()
	db.Must("UPDATE orders SET id = DEFAULT WHERE country = 'DE'")
	worker.Start()
	follows()
	db.Must("TRUNCATE orders")
	follows()
}

// appendsChanges reads a table of changes through the guide's view.
func appendsChanges(l lake) {
	j := l.newJob(`pipeline: changes
sources:
  edits: {file: INPUT, format: parquet, schema: {id: int64, name: string}}
operators:
  latest: {from: edits, table: {key: id}}
  users: {from: latest, filter: name != "deleted"}
sinks:
  history: ` + l.sink("users", "web.user_changes", "mode: changes", "partition_by: [id]"))
	for _, edits := range []string{"(1, 'kept'), (2, 'new'), (3, 'new')", "(2, 'changed'), (3, 'deleted')"} {
		j.add("from (values " + edits + ") t(id, name)")
		j.succeeds("run")
	}
	_, view, _ := strings.Cut(l.sqlIn("docs/guide/lake.md"), " AS\n")
	l.must("compare", allReaders, "web.user_changes", strings.Replace(view, "web.user_changes", "scan", 1), "values (1, 'kept'), (2, 'changed')")
	l.must("audit", "web.user_changes")
}

// read returns a file of the repository.
func (l lake) read(path string) string {
	l.Helper()
	text, err := os.ReadFile("../../" + path)
	if err != nil {
		l.Fatal(err)
	}
	return string(text)
}

// sqlIn returns a page's first block of SQL.
func (l lake) sqlIn(page string) string {
	l.Helper()
	_, rest, found := strings.Cut(l.read(page), "```sql\n")
	if !found {
		l.Fatalf("%s has no SQL", page)
	}
	sql, _, _ := strings.Cut(rest, "```")
	return sql
}
