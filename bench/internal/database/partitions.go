package database

import (
	"fmt"
	"strconv"
)

const (
	partitionRows = 1000
	partitioned   = `pipeline: bench
sources:
  shop: {postgres: {url: "${DATABASE_URL}", tables: millrace_bench.events, ` + slot + `}}
  events: {from: shop.millrace_bench.events, schema: {id: int64, day: int64}, table: {key: [id, day]}}
operators:
  counts: {sql: "SELECT id % 2 AS k, count(*) AS n FROM events GROUP BY 1"}
sinks:
  copy: {from: shop, postgres: {url: "${DATABASE_URL}", tables: "millrace_bench_copy.{table}"}}
  counts: {from: counts, postgres: {url: "${DATABASE_URL}", table: millrace_bench_copy.counts, create: true}}
`
	attachPartition = `CREATE TABLE millrace_bench.day%[1]d (LIKE millrace_bench.events); INSERT INTO millrace_bench.day%[1]d SELECT generate_series(1, %[2]d), %[1]d;
		ALTER TABLE millrace_bench.events ATTACH PARTITION millrace_bench.day%[1]d FOR VALUES FROM (%[1]d) TO (%[1]d + 1)`
	// A session reports what it has read when it ends.
	awaitSessions = `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name ^@ 'millrace')
		LOOP PERFORM pg_sleep(0.05), pg_stat_clear_snapshot(); END LOOP; END $$`
	rowsRead = `SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_user_tables WHERE schemaname = 'millrace_bench'`
)

// printPartitions counts the rows that a copy and a query together read from the source after a partition's maintenance.
func printPartitions(l lab) error {
	fmt.Printf("\n| partitions of %d rows | rows read: first run | after an attach | after a drop |\n|--:|--:|--:|--:|\n", partitionRows)
	for _, partitions := range []int{10, 100} {
		if err := l.run(func(l *lab) { maintainPartitions(l, partitions) }); err != nil {
			return err
		}
	}
	return nil
}

func maintainPartitions(l *lab, partitions int) {
	l.write("pipeline.yaml", partitioned)
	statements := []string{"CREATE SCHEMA millrace_bench_copy; CREATE TABLE millrace_bench.events (id int, day int, PRIMARY KEY (id, day)) PARTITION BY RANGE (day)"}
	for day := range partitions {
		statements = append(statements, fmt.Sprintf(attachPartition, day, partitionRows))
	}
	first := l.readAfter(partitions, statements...)
	attach := l.readAfter(partitions+1, fmt.Sprintf(attachPartition, partitions, partitionRows))
	drop := l.readAfter(partitions, "DROP TABLE millrace_bench.day0")
	if l.err == nil {
		fmt.Printf("| %d | %d | %d | %d |\n", partitions, first, attach, drop)
	}
}

// readAfter runs statements, and then the pipeline until its results have the rows of so many partitions. It returns
// the rows that the pipeline has read.
func (l *lab) readAfter(partitions int, statements ...string) int {
	count := func() int {
		text, _ := l.psql(awaitSessions, rowsRead)
		rows, _ := strconv.Atoi(text) // l.err tells of a failure
		return rows
	}
	l.psql(statements...)
	before := count()
	l.background("run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", "none", "--admin-listen", "none")
	l.await(fmt.Sprintf("(%d,%[1]d)", partitions*partitionRows), "psql", "-XqAt", "-d", l.url, "-c",
		"SELECT ((SELECT count(*) FROM millrace_bench_copy.events), (SELECT sum(n) FROM millrace_bench_copy.counts))")
	l.stop()
	return count() - before
}
