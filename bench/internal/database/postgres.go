package database

import (
	"fmt"
	"os"
	"strings"
)

const (
	createTable = `CREATE SCHEMA millrace_bench; CREATE TABLE millrace_bench.t (id bigint PRIMARY KEY, customer bigint, quantity int, country text,
		status text, note text, price numeric(10,2), weight float8, gift bool, at timestamptz); ALTER TABLE millrace_bench.t REPLICA IDENTITY FULL`
	slot      = "slot: millrace_bench"
	awaitSlot = `DO $$ BEGIN WHILE EXISTS (SELECT FROM pg_replication_slots WHERE slot_name ^@ 'millrace_bench' AND active)
		LOOP PERFORM pg_sleep(0.05); END LOOP; END $$`
	dropAll = `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name IN ('millrace_bench', 'millrace_bench_peer');
		DO $$ DECLARE p name; BEGIN FOR p IN SELECT pubname FROM pg_publication_tables WHERE schemaname = 'millrace_bench' AND pubname ^@ 'millrace_bench'
		LOOP EXECUTE format('DROP PUBLICATION IF EXISTS %I', p); END LOOP; END $$;
		DROP SCHEMA IF EXISTS millrace_bench, millrace_bench_copy CASCADE`
)

var postgres = &database{
	verb:   "postgres",
	create: func(l *lab) { l.psql(dropAll, createTable) },
	drop:   func(l *lab) { l.psql(awaitSlot, dropAll) },
	works:  pgWorks,

	sql:           (*lab).psql,
	fill:          func(l *lab, first, last int) { l.psql(transactions(first, last, 100, []string{"t"})) },
	createLike:    "CREATE TABLE %s (LIKE millrace_bench.t INCLUDING ALL); ALTER TABLE %[1]s REPLICA IDENTITY FULL",
	findQuery:     "SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query",
	sourceOptions: slot,
}

func (l *lab) psql(commands ...string) (string, result) {
	args := []string{"-XqAt", "-v", "ON_ERROR_STOP=1", "-d", l.url}
	for _, command := range commands {
		args = append(args, "-c", command)
	}
	return l.command("psql", args...)
}

// transactions returns a statement that commits the rows from first to last in portions of each, and divides every portion among the tables.
func transactions(first, last, each int, tables []string) string {
	var inserts []string
	for i, t := range tables {
		inserts = append(inserts, insert(t, fmt.Sprint("n + ", each*i/len(tables)), fmt.Sprint("n + ", each*(i+1)/len(tables)-1)))
	}
	return fmt.Sprintf("DO $$ BEGIN FOR n IN %d..%d BY %d LOOP %s; COMMIT; END LOOP; END $$", first, last, each, strings.Join(inserts, "; "))
}

// insert returns a statement that inserts the rows between two expressions.
func insert(table string, first, last any) string {
	return fmt.Sprintf(`INSERT INTO millrace_bench.%s SELECT i, i %% 100003, i %% 7, 'DE', 'paid', md5(i::text), i %% 9973 / 100.0, i %% 89 / 8.0, i %% 2 = 0,
		'2026-01-01'::timestamptz + i * interval '1 ms' FROM generate_series(%v, %v) i`, table, first, last)
}

var pgWorks = []work{
	{"sink, from CSV", `psql \copy`, true, pgSink},
	{"capture, 100 rows a transaction", "pg_recvlogical", true, func(l *lab) (result, result) { return pgCapture(l, 100, 1) }},
	{"capture, the same in twelve tables", "pg_recvlogical", false, func(l *lab) (result, result) { return pgCapture(l, 100, 12) }},
	{"capture, one transaction", "pg_recvlogical", true, func(l *lab) (result, result) { return pgCapture(l, l.rows, 1) }},
	{"snapshot", `psql \copy`, true, pgSnapshot},
	{"TRUNCATE, with 16 MiB for the table's state", "", true, pgTruncate},
	{"deliveries, one worker", "", true, func(l *lab) (result, result) { return deliver(l, 1), result{} }},
	{"deliveries, two workers", "", false, func(l *lab) (result, result) { return deliver(l, 2), result{} }},
}

func pgSink(l *lab) (result, result) {
	const empty = "TRUNCATE millrace_bench.t; CHECKPOINT"
	l.psql(insert("t", 1, l.rows), `\copy millrace_bench.t TO rows.csv CSV HEADER`, empty)
	_, peer := l.psql(`\copy millrace_bench.t FROM rows.csv CSV HEADER`)
	l.psql(empty)
	ours := l.millrace(l.writing(""), "")
	l.wantAllRows(l.psql)
	return ours, peer
}

func pgCapture(l *lab, each, count int) (result, result) {
	tables := []string{"t"}
	for i := 1; i < count; i++ {
		tables = append(tables, fmt.Sprint("t", i))
		l.psql(fmt.Sprintf(l.createLike, "millrace_bench."+tables[i]))
	}
	pipeline := l.reading(tables, l.rows, slot+", snapshot: false, publication: millrace_bench", "")
	l.psql("CREATE PUBLICATION millrace_bench FOR TABLE millrace_bench."+strings.Join(tables, ", millrace_bench."),
		"SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest('{millrace_bench, millrace_bench_peer}'::name[]) name")
	end, _ := l.psql(transactions(1, l.rows, each, tables), "CHECKPOINT", "SELECT pg_current_wal_lsn()")
	_, peer := l.command("pg_recvlogical", "-d", l.url, "--slot", "millrace_bench_peer", "--start", "--no-loop", "--endpos", end,
		"--fsync-interval", "0", "-f", os.DevNull, "-o", "proto_version=1", "-o", "publication_names=millrace_bench")
	return l.millrace(pipeline, lastRow(l.rows)), peer
}

func pgSnapshot(l *lab) (result, result) {
	l.psql(insert("t", 1, l.rows), "VACUUM ANALYZE millrace_bench.t")
	_, peer := l.psql(`\copy millrace_bench.t TO ` + os.DevNull)
	return l.millrace(l.reading([]string{"t"}, l.rows, slot, ""), lastRow(l.rows)), peer
}

func pgTruncate(l *lab) (result, result) {
	pipeline := l.reading([]string{"t"}, l.rows, slot, "table: {key: id}")
	l.psql(insert("t", 1, l.rows))
	l.millrace(pipeline, lastRow(l.rows))
	l.psql("TRUNCATE millrace_bench.t", insert("t", 0, 0))
	return l.millrace(pipeline, lastRow(0)), result{}
}
