package database

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	wholeDatabase = `pipeline: bench
sources:
  shop: {%s: {url: "${DATABASE_URL}", tables: "millrace_bench.*", %s}}
sinks:
  copy: {from: shop, %[1]s: {url: "${DATABASE_URL}", tables: "millrace_bench_copy.{table}"}}
`
	idleTime = 10 * time.Second
)

// A copyFile returns a pipeline that copies tables into the schema millrace_bench_copy.
type copyFile func(tables []string) string

func (db *database) copyByPattern([]string) string {
	return fmt.Sprintf(wholeDatabase, db.verb, db.sourceOptions)
}

func (db *database) copyOneByOne(tables []string) string {
	var sources, sinks strings.Builder
	for _, t := range tables {
		fmt.Fprintf(&sources, "  %s: {%s: {url: '${DATABASE_URL}', table: millrace_bench.%[1]s, %[3]s}, %s, table: id}\n", t, db.verb, db.sourceOptions, schema)
		fmt.Fprintf(&sinks, "  out_%s: {from: %[1]s, %s: {url: '${DATABASE_URL}', table: millrace_bench_copy.%[1]s, create: true}}\n", t, db.verb)
	}
	return fmt.Sprintf("pipeline: bench\nsources:\n%ssinks:\n%s", &sources, &sinks)
}

// printCopies compares a file with `tables` to one with a source and a sink for each table, which against runs if it is set.
func printCopies(l lab, against string) (err error) {
	line := func(program, title string, cells func(*lab) string) {
		if err == nil {
			l.program = program
			err = l.run(func(l *lab) { fmt.Printf("| %s | %s |\n", title, cells(l)) })
		}
	}
	own, other := l.program, cmp.Or(against, l.program)
	fmt.Println("\n| a copy of one table | rows | snapshot, s (processor) | resident | capture, s (processor) | resident |\n|---|--:|--:|--:|--:|--:|")
	for _, rows := range []int{l.rows / 10, l.rows} {
		line(own, "`tables`", func(l *lab) string { return copyLarge(l, l.copyByPattern, rows) })
		line(other, "`table`", func(l *lab) string { return copyLarge(l, l.copyOneByOne, rows) })
	}
	fmt.Println("\n| a copy of small tables | tables | first run, s (processor) | restart, s (processor) | idle, of a processor | resident | topics |\n|---|--:|--:|--:|--:|--:|--:|")
	line(own, "`tables`", func(l *lab) string { return copyMany(l, l.copyByPattern, 500) })
	line(other, "`table`", func(l *lab) string { return copyMany(l, l.copyOneByOne, 120) })
	return err
}

// copyLarge copies a table, and then as many new rows, in transactions of 100.
func copyLarge(l *lab, file copyFile, rows int) string {
	l.write("pipeline.yaml", file([]string{"t"}))
	l.sql(l, "CREATE SCHEMA millrace_bench_copy")
	cells := fmt.Sprint(rows)
	for _, last := range []int{rows, 2 * rows} {
		l.fill(l, last-rows+1, last)
		r := l.startCopy("none", []string{"t"}, last)
		l.stop()
		if count, _ := l.sql(l, "SELECT count(*) FROM millrace_bench_copy.t"); l.err == nil && count != fmt.Sprint(last) {
			l.err = fmt.Errorf("the copy has %s of %d rows", count, last)
		}
		cells += fmt.Sprintf(" | %s | %d MiB", r.times(), r.peakMiB)
	}
	return cells
}

// copyMany copies tables of 100 rows. The restart lasts until a change of one of them has arrived.
func copyMany(l *lab, file copyFile, count int) string {
	l.fill(l, 1, 100)
	tables, statements := []string{"t"}, []string{"CREATE SCHEMA millrace_bench_copy"}
	for i := 1; i < count; i++ {
		tables = append(tables, fmt.Sprint("t", i))
		statements = append(statements, fmt.Sprintf(l.createLike+"; INSERT INTO %[1]s SELECT * FROM millrace_bench.t", "millrace_bench."+tables[i]))
	}
	l.sql(l, statements...)
	l.write("pipeline.yaml", file(tables))
	brokers := l.freeAddress()
	first := l.startCopy(brokers, tables, 100)
	l.stop()
	l.fill(l, 101, 200)
	restart := l.startCopy(brokers, tables[:1], 200)
	time.Sleep(idleTime / 5) // for the rest of the start
	before := l.usage()
	time.Sleep(idleTime)
	idle := l.usage().processor - before.processor
	topics, _ := l.command(l.program, "topic", "list", "--brokers", brokers, "-o", "json")
	return fmt.Sprintf("%d | %s | %s | %.1f %% | %d MiB | %d", count, first.times(), restart.times(), 100*idle.Seconds()/idleTime.Seconds(),
		max(first.peakMiB, before.peakMiB), strings.Count(topics, `"name"`))
}

// startCopy starts the pipeline, and measures it until the copies of some tables have the row with an id.
func (l *lab) startCopy(listen string, tables []string, id int) result {
	began := time.Now()
	l.background("run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", listen, "--admin-listen", "none")
	var queries []string
	for _, t := range tables {
		queries = append(queries, fmt.Sprintf("SELECT 'found' FROM millrace_bench_copy.%s WHERE id = %d", t, id))
	}
	for l.err == nil {
		attempt := *l // fails until the tables exist
		if out, _ := l.sql(&attempt, queries...); strings.Count(out, "found") == len(tables) {
			break
		}
		if l.usage().peakMiB == 0 || time.Since(began) > 20*time.Minute {
			l.err = fmt.Errorf("row %d has not been copied", id)
		}
		time.Sleep(200 * time.Millisecond)
	}
	r := l.usage()
	r.took = time.Since(began)
	return r
}

// usage returns the processor time and memory that the running pipeline has used so far. It needs Linux.
func (l *lab) usage() (r result) {
	if l.err != nil {
		return r
	}
	pid := l.running[0].Process.Pid
	var stat []byte
	if stat, l.err = os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); l.err != nil {
		return r
	}
	_, afterName, _ := strings.Cut(string(stat), ") ")
	for _, field := range strings.Fields(afterName)[11:13] { // utime and stime
		ticks, _ := strconv.Atoi(field)
		r.processor += time.Duration(ticks) * 10 * time.Millisecond
	}
	r.peakMiB = peakMiB(pid)
	return r
}
