package database

import (
	"fmt"
	"time"
)

// grouping keeps the groups of a table in another table. With several workers, each row passes two shuffles.
const grouping = `pipeline: bench
options: {workers: %d}
sources:
  rows: {postgres: {url: "${DATABASE_URL}", table: millrace_bench.t, slot: millrace_bench}, ` + schema + `, table: {key: id}}
operators:
  groups: {from: rows, aggregate: {by: [%s], compute: {n: count()}}}
sinks:
  out: {from: groups, postgres: {url: "${DATABASE_URL}", table: millrace_bench.result, create: true}}
`

// keepGroups starts a server and workers that group by a column. It returns the server's address once the result
// counts the table's only row.
func keepGroups(l *lab, workers int, by string) (brokers string) {
	brokers = l.freeAddress()
	l.psql(insert("t", 0, 0))
	l.write("pipeline.yaml", fmt.Sprintf(grouping, workers, by))
	l.background("server", "--data", "log", "--listen", brokers, "--admin-listen", "none", "--registry-listen", "none")
	l.await("", l.program, "topic", "list", "--brokers", brokers)
	for i := range workers {
		l.background("run", "pipeline.yaml", "--brokers", brokers, "--data", fmt.Sprint("worker", i), "--quiet", "--admin-listen", "none")
	}
	if workers > 1 {
		l.await(fmt.Sprintf("in %d shards", workers), l.program, "pipeline", "status", "bench", "--brokers", brokers)
	}
	l.await("1", "psql", "-XAt", "-d", l.url, "-c", "SELECT n FROM millrace_bench.result")
	return brokers
}

// awaitGroups returns how long the result takes to count a number of rows.
func awaitGroups(l *lab, rows any) time.Duration {
	_, waited := l.psql("SET statement_timeout = '10min'", fmt.Sprintf(
		"DO $$ BEGIN WHILE (SELECT sum(n) FROM millrace_bench.result) <> %v LOOP PERFORM pg_sleep(0.05); END LOOP; END $$", rows))
	return waited.took
}

// deliver measures how fast a result catches up with the transactions of a pause.
func deliver(l *lab, workers int) result {
	brokers := keepGroups(l, workers, "price")
	l.command(l.program, "pipeline", "pause", "bench", "--brokers", brokers)
	l.psql(transactions(1, l.rows, 100, []string{"t"}), "CHECKPOINT")
	_, resuming := l.command(l.program, "pipeline", "resume", "bench", "--brokers", brokers)
	r := result{took: resuming.took + awaitGroups(l, l.rows+1)}
	for _, cmd := range l.running {
		r.peakMiB += peakMiB(cmd.Process.Pid)
	}
	return r
}

func printLatencies(l lab) (err error) {
	fmt.Println("\n| workers | transactions/s | from commit to result, p50 in ms | p99 | longest |\n|--:|--:|--:|--:|--:|")
	for workers := 1; workers <= 2 && err == nil; workers++ {
		err = l.run(func(l *lab) { fmt.Printf("| %d | %s |\n", workers, latency(l, workers)) })
	}
	return err
}

// latency returns the cells of a line: transactions a second, and the p50, p99 and longest time in milliseconds from
// a row's commit to that of its result. The server's clock gives both.
func latency(l *lab, workers int) string {
	const seconds = "20"
	l.psql("SELECT pg_last_committed_xact()", "CREATE SEQUENCE millrace_bench.ids") // the first fails without track_commit_timestamp
	keepGroups(l, workers, "note")
	l.write("insert.sql", insert("t", "nextval('millrace_bench.ids')", "currval('millrace_bench.ids')")+";")
	l.command("pgbench", "--no-vacuum", "--protocol=prepared", "--client=8", "--rate=1000", "--time="+seconds, "--file=insert.sql", l.url)
	rows, _ := l.psql("SELECT count(*) FROM millrace_bench.t")
	awaitGroups(l, rows)
	cells, _ := l.psql(`SELECT count(*) / ` + seconds + ` || ' | ' || array_to_string(percentile_disc('{0.5, 0.99, 1}'::float8[]) WITHIN GROUP
		(ORDER BY round(1000 * extract(epoch FROM pg_xact_commit_timestamp(r.xmin) - pg_xact_commit_timestamp(t.xmin)))), ' | ')
		FROM millrace_bench.t JOIN millrace_bench.result r USING (note) WHERE id > 0`)
	return cells
}
