// Command sweep times every function, aggregate, operator and format beside DuckDB or a floor, and fails if their
// results differ. It needs Linux and Python's pip, and starts in the repository's root. bench/README.md describes the method.
//
//	casefile.go  reads the cases
//	catalog.go   lists what needs a case, and derives cases from examples and signatures
//	events.go    the input
//	trials.go    turns cases into trials; formats.go and goapi.go have the rest
//	measure.go   times a trial on a backlog, and history.go behind a history
//	lab.go       runs the programs
//	results.go   compares their results
//	report.go    prints the figures
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
)

// leastRows leaves the smallest backlog of any case more rows than the sample.
const leastRows = 20_000

type options struct {
	rows, repeat int
	ours, other  program
	duckdb       string // the directory in which it is installed
}

func main() {
	if os.Getenv(millraceEnv) != "" {
		actAsMillrace()
		return
	}
	if err := sweep(); err != nil {
		fmt.Fprintln(os.Stderr, "sweep:", err)
		os.Exit(1)
	}
}

func sweep() error {
	var o options
	only := regexp.MustCompile("")
	flag.TextVar(only, "only", only, "run the trials whose name matches this `regexp`")
	flag.IntVar(&o.rows, "rows", 400_000, "the larger backlog and the longer history; functions get half as many rows")
	flag.IntVar(&o.repeat, "repeat", 3, "the most `runs` of a trial that is near its limit or beyond; the fastest counts")
	ours := flag.String("program", "", "measure this `build` of millrace instead of the source")
	parallel := flag.Int("parallel", 2, "the `number` of backlogs that run at once; 1 has the least noise")
	against := flag.String("against", "", "run the cases that have a target also on this `revision or program`")
	list := flag.Bool("list", false, "only print the names of the trials")
	flag.Parse()
	if flag.NArg() > 0 || o.rows < leastRows || min(o.repeat, *parallel) < 1 {
		return fmt.Errorf("want only flags, with -rows of at least %d, and -repeat and -parallel of at least 1; see -help", leastRows)
	}
	cases, err := allCases(".")
	if err != nil {
		return err
	}
	trials := slices.DeleteFunc(trialsOf(cases), func(t trial) bool {
		return !only.MatchString(t.name) || t.versus == otherBuild && *against == ""
	})
	if len(trials) == 0 {
		return errors.New("no trial matches -only; -list names them, and those of gap/ need -against")
	}
	if *list {
		for _, t := range trials {
			fmt.Println(t.name)
		}
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := o.install(ctx, *ours, *against); err != nil {
		return err
	}
	labs := make([]*lab, *parallel)
	for i := range labs {
		if labs[i], err = openLab(ctx, o); err != nil {
			return err
		}
		defer labs[i].close()
	}
	var r report
	r.begin()
	measureAll(ctx, labs, trials, &r)
	return cmp.Or(ctx.Err(), r.end())
}
