// Package database measures a database's source and sink beside its own clients, on a table of ten flat columns.
//
// Everything runs with a tenth of the rows and with all of them. Except for deliveries, times include the start of each program.
// Processor time excludes the server's. Memory is known only on Linux, and includes the built-in log's.
package database

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"

	"github.com/millrace/millrace/cli"
)

// roleEnv makes this program millrace.
const roleEnv = "MILLRACE_BENCH_PROGRAM"

var databases = map[string]*database{"postgres": postgres, "postgresql": postgres, "mariadb": mariaDB, "mysql": mariaDB}

// Main runs the command. The scheme of its -url selects the database.
func Main() {
	runsQueries := len(os.Args) == 2 && strings.HasPrefix(os.Args[1], "--query-process=") // such a child has no environment
	if os.Getenv(roleEnv) != "" || runsQueries {
		os.Exit(cli.Main(os.Args[1:]))
	}
	url := flag.String("url", "", "the database, in which the schemas millrace_bench and millrace_bench_copy are created and dropped")
	rows := flag.Int("rows", 5_000_000, "the rows of the larger table")
	against := flag.String("against", "", "the absolute path of another millrace program, to compare with")
	only := flag.String("only", "", "measure only the lines that begin with this text, or \"copy\", \"waits\", \"partitions\", \"serving\", \"history\" or \"latency\"")
	flag.Parse()
	signal.Notify(make(chan os.Signal, 1), os.Interrupt) // Ctrl-C ends the program that runs, and the slots are still dropped
	if err := run(*url, *rows, *against, *only); err != nil {
		fmt.Fprintln(os.Stderr, "database:", err)
		os.Exit(1)
	}
}

func run(url string, rows int, against, only string) error {
	scheme, _, _ := strings.Cut(url, "://")
	db := databases[scheme]
	if db == nil || rows < 1000 {
		return errors.New("give a -url that begins with postgres:// or mariadb://, and at least 1000 -rows")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	printHeader := sync.OnceFunc(func() { fmt.Println(header) })
	for _, w := range db.works {
		if !strings.HasPrefix(w.title, only) {
			continue
		}
		printHeader()
		for _, n := range []int{rows / 1000 * 100, rows / 1000 * 1000} {
			if err := w.print(lab{database: db, url: url, program: self, rows: n}, against); err != nil {
				return fmt.Errorf("%s: %w", w.title, err)
			}
		}
	}
	if strings.HasPrefix("copy", only) && runtime.GOOS == "linux" {
		if err := printCopies(lab{database: db, url: url, program: self, rows: rows / 1000 * 1000}, against); err != nil {
			return fmt.Errorf("copy: %w", err)
		}
	}
	if strings.HasPrefix("waits", only) {
		if err := printWaits(lab{database: db, url: url, program: self, rows: rows / 1000 * 1000}, against); err != nil {
			return fmt.Errorf("waits: %w", err)
		}
	}
	if db == postgres && strings.HasPrefix("partitions", only) {
		if err := printPartitions(lab{database: db, url: url, program: self}); err != nil {
			return fmt.Errorf("partitions: %w", err)
		}
	}
	if db == postgres && strings.HasPrefix("serving", only) && runtime.GOOS == "linux" {
		if err := printServing(lab{database: db, url: url, program: self, rows: rows / 1000 * 1000}, against); err != nil {
			return fmt.Errorf("serving: %w", err)
		}
	}
	if db == postgres && only == "history" && runtime.GOOS == "linux" { // only by name, since it needs many more rows
		return printHistory(lab{database: db, url: url, program: self, rows: rows}, against)
	}
	if db == postgres && strings.HasPrefix("latency", only) {
		return printLatencies(lab{database: db, url: url, program: self})
	}
	return nil
}
