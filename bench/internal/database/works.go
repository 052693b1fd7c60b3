package database

import (
	"fmt"
	"strings"
)

const schema = "schema: {id: int64, customer: int64, quantity: int64, country: string, status: string, note: string, " +
	"price: decimal(2), weight: float64, gift: bool, at: timestamp}"

// A database is a kind of server, with what is measured on it.
type database struct {
	verb         string
	create, drop func(*lab) // the schema millrace_bench, with the empty table t
	works        []work

	sql           func(l *lab, statements ...string) (string, result)
	fill          func(l *lab, first, last int) // commits these rows of t, 100 at a time
	createLike    string                        // creates the table %s like t
	findQuery     string                        // selects the running queries whose text meets the condition that follows
	sourceOptions string
}

// reading returns a pipeline that decodes every column of some tables, and prints the rows with the ids 0 and last.
func (db *database) reading(tables []string, last int, options, sourceKeys string) string {
	if sourceKeys == "" {
		options = "changes: inserts, " + options
	}
	var sources, operators, sinks strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&sources, "  %s: {%s: {url: '${DATABASE_URL}', table: millrace_bench.%s, %s}, %s, %s}\n", t, db.verb, t, options, schema, sourceKeys)
		fmt.Fprintf(&operators, "  last_%s: {from: %[1]s, filter: id == %d || id == 0}\n", t, last)
		fmt.Fprintf(&sinks, "  out_%s: {from: last_%[1]s, stdout: {}, format: json}\n", t)
	}
	return fmt.Sprintf("pipeline: bench\noptions: {state_memory: 16MiB}\nsources:\n%soperators:\n%ssinks:\n%s", &sources, &operators, &sinks)
}

// lastRow returns the text by which the output shows a row.
func lastRow(id int) string { return fmt.Sprintf(`"id":%d,`, id) }

// writing returns a pipeline that copies rows.csv to the table.
func (db *database) writing(sinkKeys string) string {
	return fmt.Sprintf(`pipeline: bench
sources:
  rows: {file: rows.csv, format: csv, %s}
sinks:
  out: {from: rows, %s: {url: "${DATABASE_URL}", table: millrace_bench.t}, %s}
`, schema, db.verb, sinkKeys)
}

// wantAllRows asks a client whether the table is complete.
func (l *lab) wantAllRows(client func(...string) (string, result)) {
	if count, _ := client("SELECT count(*) FROM millrace_bench.t"); l.err == nil && count != fmt.Sprint(l.rows) {
		l.err = fmt.Errorf("the table has %s rows", count)
	}
}

// A work is a line of the table.
type work struct {
	title, peer string
	compared    bool // with the program of -against
	run         func(*lab) (ours, peer result)
}

const header = "| | rows | Millrace, rows/s | most resident memory | over the database's client | over the other program | " +
	"Millrace, s (processor) | the client, s (processor) |\n|---|--:|--:|--:|--:|--:|--:|--:|"

// print measures a work, and prints its line.
func (w work) print(l lab, against string) error {
	var ours, peer, other result
	err := l.run(func(l *lab) { ours, peer = w.run(l) })
	l.program = against
	if err == nil && against != "" && w.compared {
		err = l.run(func(l *lab) { other, _ = w.run(l) })
	}
	if err != nil {
		return err
	}
	over := func(r result, whose string) string {
		if r.took == 0 {
			return ""
		}
		return fmt.Sprintf("%.2f%s", r.took.Seconds()/ours.took.Seconds(), whose)
	}
	fmt.Printf("| %s | %d | %.0f | %d MiB | %s | %s | %s | %s |\n", w.title, l.rows, float64(l.rows)/ours.took.Seconds(), ours.peakMiB,
		over(peer, " of "+w.peer), over(other, ""), ours.times(), peer.times())
	return nil
}

func (r result) times() string {
	if r.processor == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f (%.2f)", r.took.Seconds(), r.processor.Seconds())
}
