package main

import (
	"errors"
	"fmt"
	"os"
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
		DROP PUBLICATION IF EXISTS millrace_bench; DROP SCHEMA IF EXISTS millrace_bench CASCADE`

	// reading decodes every column, and prints the last row.
	reading = `pipeline: bench
options: {state_memory: 16MiB}
sources:
  rows: {postgres: {url: "${PG_URL}", table: millrace_bench.t, slot: millrace_bench, snapshot: %v}, ` + schema + `, %s}
operators:
  last: {from: rows, filter: id == %d || id == 0}
sinks:
  out: {from: last, stdout: {}, format: json}
`
	writing = `pipeline: bench
sources:
  rows: {file: rows.csv, format: csv, ` + schema + `}
sinks:
  out: {from: rows, postgres: {url: "${PG_URL}", table: millrace_bench.t}}
`
)

// insert returns a statement that inserts the rows between two expressions.
func insert(first, last any) string {
	return fmt.Sprintf(`INSERT INTO millrace_bench.t SELECT i, i %% 100003, i %% 7, 'DE', 'paid', md5(i::text), i %% 9973 / 100.0, i %% 89 / 8.0, i %% 2 = 0,
		'2026-01-01'::timestamptz + i * interval '1 ms' FROM generate_series(%v, %v) i`, first, last)
}

// A work is a line of the table. Its function returns Millrace's result, and the peer's time if there is one.
type work struct {
	title, peer string
	run         func(*lab) (result, time.Duration)
}

var works = []work{
	{"sink, from CSV", `psql \copy`, sink},
	{"capture, 100 rows a transaction", "pg_recvlogical", func(l *lab) (result, time.Duration) { return capture(l, 100) }},
	{"capture, one transaction", "pg_recvlogical", func(l *lab) (result, time.Duration) { return capture(l, l.rows) }},
	{"snapshot", `psql \copy`, snapshot},
	{"TRUNCATE, with 16 MiB for the table's state", "", truncate},
}

func (w work) measure(url string, rows int) (ours result, peer time.Duration, err error) {
	dir, err := os.MkdirTemp("", "millrace-bench-")
	if err != nil {
		return ours, 0, err
	}
	l, after := &lab{url: url, dir: dir, rows: rows}, &lab{url: url}
	l.psql(dropAll, createTable)
	ours, peer = w.run(l)
	after.psql(awaitSlot, dropAll)
	return ours, peer, errors.Join(l.err, after.err, os.RemoveAll(dir))
}

func sink(l *lab) (result, time.Duration) {
	const empty = "TRUNCATE millrace_bench.t; CHECKPOINT"
	l.psql(insert(1, l.rows), `\copy millrace_bench.t TO rows.csv CSV HEADER`, empty)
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

func capture(l *lab, each int) (result, time.Duration) {
	pipeline := fmt.Sprintf(reading, false, "", l.rows)
	l.psql("CREATE PUBLICATION millrace_bench FOR TABLE millrace_bench.t",
		"SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest('{millrace_bench, millrace_bench_peer}'::name[]) name")
	end, _ := l.psql(fmt.Sprintf("DO $$ BEGIN FOR n IN 1..%d BY %d LOOP %s; COMMIT; END LOOP; END $$", l.rows, each, insert("n", fmt.Sprint("n + ", each-1))),
		"CHECKPOINT", "SELECT pg_current_wal_lsn()")
	_, peer := l.command("pg_recvlogical", "-d", l.url, "--slot", "millrace_bench_peer", "--start", "--no-loop", "--endpos", end,
		"--fsync-interval", "0", "-f", os.DevNull, "-o", "proto_version=1", "-o", "publication_names=millrace_bench")
	return l.millrace(pipeline, lastRow(l.rows)), peer
}

func snapshot(l *lab) (result, time.Duration) {
	l.psql(insert(1, l.rows), "VACUUM ANALYZE millrace_bench.t")
	_, peer := l.psql(`\copy millrace_bench.t TO ` + os.DevNull)
	return l.millrace(fmt.Sprintf(reading, true, "", l.rows), lastRow(l.rows)), peer
}

func truncate(l *lab) (result, time.Duration) {
	pipeline := fmt.Sprintf(reading, true, "table: {key: id}", l.rows)
	l.psql(insert(1, l.rows))
	l.millrace(pipeline, lastRow(l.rows))
	l.psql("TRUNCATE millrace_bench.t", insert(0, 0))
	return l.millrace(pipeline, lastRow(0)), 0
}
