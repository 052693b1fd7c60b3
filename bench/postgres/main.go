// Command postgres measures the PostgreSQL source and sink beside PostgreSQL's own clients, on a table of ten
// flat columns. It needs psql and pg_recvlogical, and a superuser's URL of a scratch database with
// wal_level = logical:
//
//	go run ./bench/postgres -url postgres://postgres@127.0.0.1/scratch
//
// Everything runs with a tenth of the rows and with all of them. Times include the start of each program.
// Memory is known only on Linux, and includes the built-in log's.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"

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
	flag.Parse()
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C ends the program that runs, and the slots are still dropped
	if err := run(*url, *rows); err != nil {
		fmt.Fprintln(os.Stderr, "postgres:", err)
		os.Exit(1)
	}
}

func run(url string, rows int) error {
	if url == "" || rows < 1000 {
		return errors.New("give -url, and at least 1000 -rows")
	}
	fmt.Println("| | rows | Millrace, rows/s | most resident memory | peer | its rows/s | Millrace over peer |\n|---|--:|--:|--:|---|--:|--:|")
	for _, w := range works {
		for _, n := range []int{rows / 1000 * 100, rows / 1000 * 1000} {
			ours, peer, err := w.measure(url, n)
			if err != nil {
				return fmt.Errorf("%s: %w", w.title, err)
			}
			fmt.Printf("| %s | %d | %.0f | %d MiB | %s |", w.title, n, float64(n)/ours.took.Seconds(), ours.peakMiB, w.peer)
			if peer == 0 {
				fmt.Println(" | |")
			} else {
				fmt.Printf(" %.0f | %.2f |\n", float64(n)/peer.Seconds(), peer.Seconds()/ours.took.Seconds())
			}
		}
	}
	return nil
}
