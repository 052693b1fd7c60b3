package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

const (
	createTable = `CREATE SCHEMA millrace_bench; CREATE TABLE millrace_bench.t (id bigint PRIMARY KEY, customer bigint, quantity int, country text,
		status text, note text, price numeric(10,2), weight float8, gift bool, at timestamptz); ALTER TABLE millrace_bench.t REPLICA IDENTITY FULL`
	schema = "schema: {id: int64, customer: int64, quantity: int64, country: string, status: string, note: string, " +
		"price: decimal(2), weight: float64, gift: bool, at: timestamp}"
	awaitSlot = `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ^@ 'millrace_bench' AND active)
		LOOP PERFORM pg_sleep(0.05); END LOOP; END $$`
	dropAll = `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name IN ('millrace_bench', 'millrace_bench_peer');
		DO $$ DECLARE p name; BEGIN FOR p IN SELECT pubname FROM pg_publication_tables WHERE schemaname = 'millrace_bench' AND pubname ^@ 'millrace_bench'
		LOOP EXECUTE format('DROP PUBLICATION IF EXISTS %I', p); END LOOP; END $$;
		DROP SCHEMA IF EXISTS millrace_bench CASCADE`

	writing = `pipeline: bench
sources:
  rows: {file: rows.csv, format: csv, ` + schema + `}
sinks:
  out: {from: rows, postgres: {url: "${PG_URL}", table: millrace_bench.t}}
`
)

// reading returns a pipeline that decodes every column of some tables, and prints the rows with the ids 0 and last.
func reading(tables []string, last int, options, sourceKeys string) string {
	var sources, operators, sinks strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&sources, "  %s: {postgres: {url: '${PG_URL}', table: millrace_bench.%[1]s, slot: millrace_bench, %s}, %s, %s}\n", t, options, schema, sourceKeys)
		fmt.Fprintf(&operators, "  last_%s: {from: %[1]s, filter: id == %d || id == 0}\n", t, last)
		fmt.Fprintf(&sinks, "  out_%s: {from: last_%[1]s, stdout: {}, format: json}\n", t)
	}
	return fmt.Sprintf("pipeline: bench\noptions: {state_memory: 16MiB}\nsources:\n%soperators:\n%ssinks:\n%s", &sources, &operators, &sinks)
}

// transactions returns a statement that commits rows in portions of each, and divides every portion among the tables.
func transactions(rows, each int, tables []string) string {
	var inserts []string
	for i, t := range tables {
		inserts = append(inserts, insert(t, fmt.Sprint("n + ", each*i/len(tables)), fmt.Sprint("n + ", each*(i+1)/len(tables)-1)))
	}
	return fmt.Sprintf("DO $$ BEGIN FOR n IN 1..%d BY %d LOOP %s; COMMIT; END LOOP; END $$", rows, each, strings.Join(inserts, "; "))
}

// insert returns a statement that inserts the rows between two expressions.
func insert(table string, first, last any) string {
	return fmt.Sprintf(`INSERT INTO millrace_bench.%s SELECT i, i %% 100003, i %% 7, 'DE', 'paid', md5(i::text), i %% 9973 / 100.0, i %% 89 / 8.0, i %% 2 = 0,
		'2026-01-01'::timestamptz + i * interval '1 ms' FROM generate_series(%v, %v) i`, table, first, last)
}

// A work is a line of the table. Its function returns Millrace's result, and the peer's time if there is one.
type work struct {
	title, peer string
	compared    bool // with the program of -against
	run         func(*lab) (result, time.Duration)
}

var works = []work{
	{"sink, from CSV", `psql \copy`, true, sink},
	{"capture, 100 rows a transaction", "pg_recvlogical", true, func(l *lab) (result, time.Duration) { return capture(l, 100, 1) }},
	{"capture, the same in twelve tables", "pg_recvlogical", false, func(l *lab) (result, time.Duration) { return capture(l, 100, 12) }},
	{"capture, one transaction", "pg_recvlogical", true, func(l *lab) (result, time.Duration) { return capture(l, l.rows, 1) }},
	{"snapshot", `psql \copy`, true, snapshot},
	{"TRUNCATE, with 16 MiB for the table's state", "", true, truncate},
	{"deliveries, one worker", "", true, func(l *lab) (result, time.Duration) { return deliver(l, 1), 0 }},
	{"deliveries, two workers", "", false, func(l *lab) (result, time.Duration) { return deliver(l, 2), 0 }},
}

func sink(l *lab) (result, time.Duration) {
	const empty = "TRUNCATE millrace_bench.t; CHECKPOINT"
	l.psql(insert("t", 1, l.rows), `\copy millrace_bench.t TO rows.csv CSV HEADER`, empty)
	_, peer := l.psql(`\copy millrace_bench.t FROM rows.csv CSV HEADER`)
	l.psql(empty)
	ours := l.millrace(writing, "")
	if count, _ := l.psql("SELECT count(*) FROM millrace_bench.t"); l.err == nil && count != fmt.Sprint(l.rows) {
		l.err = fmt.Errorf("the table has %s rows", count)
	}
	return ours, peer
}

// lastRow returns the text by which the output shows a row.
func lastRow(id int) string { return fmt.Sprintf(`"id":%d,`, id) }

func capture(l *lab, each, count int) (result, time.Duration) {
	tables := []string{"t"}
	for i := 1; i < count; i++ {
		tables = append(tables, fmt.Sprint("t", i))
		l.psql(fmt.Sprintf("CREATE TABLE millrace_bench.%s (LIKE millrace_bench.t INCLUDING ALL); ALTER TABLE millrace_bench.%[1]s REPLICA IDENTITY FULL", tables[i]))
	}
	pipeline := reading(tables, l.rows, "snapshot: false, publication: millrace_bench", "")
	l.psql("CREATE PUBLICATION millrace_bench FOR TABLE millrace_bench."+strings.Join(tables, ", millrace_bench."),
		"SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest('{millrace_bench, millrace_bench_peer}'::name[]) name")
	end, _ := l.psql(transactions(l.rows, each, tables), "CHECKPOINT", "SELECT pg_current_wal_lsn()")
	_, peer := l.command("pg_recvlogical", "-d", l.url, "--slot", "millrace_bench_peer", "--start", "--no-loop", "--endpos", end,
		"--fsync-interval", "0", "-f", os.DevNull, "-o", "proto_version=1", "-o", "publication_names=millrace_bench")
	return l.millrace(pipeline, lastRow(l.rows)), peer
}

func snapshot(l *lab) (result, time.Duration) {
	l.psql(insert("t", 1, l.rows), "VACUUM ANALYZE millrace_bench.t")
	_, peer := l.psql(`\copy millrace_bench.t TO ` + os.DevNull)
	return l.millrace(reading([]string{"t"}, l.rows, "", ""), lastRow(l.rows)), peer
}

func truncate(l *lab) (result, time.Duration) {
	pipeline := reading([]string{"t"}, l.rows, "", "table: {key: id}")
	l.psql(insert("t", 1, l.rows))
	l.millrace(pipeline, lastRow(l.rows))
	l.psql("TRUNCATE millrace_bench.t", insert("t", 0, 0))
	return l.millrace(pipeline, lastRow(0)), 0
}
