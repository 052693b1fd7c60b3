// Command postgres measures the PostgreSQL source and sink beside PostgreSQL's own clients, on a table of ten
// flat columns. It needs psql, pgbench and pg_recvlogical, and a superuser's URL of a scratch database with
// wal_level = logical and track_commit_timestamp = on:
//
//	go run ./bench/postgres -url postgres://postgres@127.0.0.1/scratch
//
// Everything runs with a tenth of the rows and with all of them. Except for deliveries, times include the start of each program.
// Memory is known only on Linux, and includes the built-in log's.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"time"

	"github.com/millrace/millrace/cli"
)

// roleEnv makes this program millrace.
const roleEnv = "MILLRACE_BENCH_PROGRAM"

func main() {
	if os.Getenv(roleEnv) != "" {
		os.Exit(cli.Main(os.Args[1:]))
	}
	url := flag.String("url", "", "the database, in which the schema millrace_bench is created and dropped")
	rows := flag.Int("rows", 5_000_000, "the rows of the larger table")
	against := flag.String("against", "", "the absolute path of another millrace program, to compare with")
	only := flag.String("only", "", "measure only the lines that begin with this text, or \"latency\"")
	flag.Parse()
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C ends the program that runs, and the slots are still dropped
	if err := run(*url, *rows, *against, *only); err != nil {
		fmt.Fprintln(os.Stderr, "postgres:", err)
		os.Exit(1)
	}
}

func run(url string, rows int, against, only string) error {
	if url == "" || rows < 1000 {
		return errors.New("give -url, and at least 1000 -rows")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	fmt.Println("| | rows | Millrace, rows/s | most resident memory | over PostgreSQL's client | over the other program |\n|---|--:|--:|--:|--:|--:|")
	for _, w := range works {
		if !strings.HasPrefix(w.title, only) {
			continue
		}
		for _, n := range []int{rows / 1000 * 100, rows / 1000 * 1000} {
			if err := w.print(lab{url: url, program: self, rows: n}, against); err != nil {
				return fmt.Errorf("%s: %w", w.title, err)
			}
		}
	}
	if !strings.HasPrefix("latency", only) {
		return nil
	}
	fmt.Println("\n| workers | transactions/s | from commit to result, p50 in ms | p99 | longest |\n|--:|--:|--:|--:|--:|")
	for workers := 1; workers <= 2 && err == nil; workers++ {
		err = lab{url: url, program: self}.run(func(l *lab) { fmt.Printf("| %d | %s |\n", workers, latency(l, workers)) })
	}
	return err
}

// print measures a work, and prints its line.
func (w work) print(l lab, against string) error {
	var ours, other result
	var peer time.Duration
	err := l.run(func(l *lab) { ours, peer = w.run(l) })
	if l.program = against; err == nil && against != "" && w.compared {
		err = l.run(func(l *lab) { other, _ = w.run(l) })
	}
	if err != nil {
		return err
	}
	over := func(took time.Duration, whose string) string {
		if took == 0 {
			return ""
		}
		return fmt.Sprintf("%.2f%s", took.Seconds()/ours.took.Seconds(), whose)
	}
	fmt.Printf("| %s | %d | %.0f | %d MiB | %s | %s |\n", w.title, l.rows, float64(l.rows)/ours.took.Seconds(), ours.peakMiB, over(peer, " of "+w.peer), over(other.took, ""))
	return nil
}
