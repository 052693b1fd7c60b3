package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/millrace/millrace/bench/internal/ballast"
	"github.com/millrace/millrace/bench/internal/peerkit"
)

// options are the flags.
type options struct {
	parts, sides, works    choice
	rows, backlog          int
	keys, rounds           int
	sql                    bool
	scale                  float64
	commit, timeout        time.Duration
	duration               time.Duration
	stateDuration          time.Duration
	broker, against        string
	out, cache, cpuProfile string
}

// choice is a flag with a list of names. Without names it has them all.
type choice []string

func (c choice) has(name string) bool { return len(c) == 0 || slices.Contains(c, name) }

func (c *choice) flag(name string, known []string) {
	flag.Func(name, "only these, with commas: "+strings.Join(known, " "), func(list string) error {
		for name := range strings.SplitSeq(list, ",") {
			if !slices.Contains(known, name) {
				return fmt.Errorf("unknown name %q", name)
			}
			*c = append(*c, name)
		}
		return nil
	})
}

func main() {
	run := drive
	if role := os.Getenv(roleEnv); role != "" {
		run = func() error { return serve(role) }
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "peers:", err)
		os.Exit(1)
	}
}

func drive() error {
	var o options
	o.parts.flag("parts", []string{steadyPart, linkPart, enginesPart, workersPart, servicePart, nexmarkPart, processorsPart, logPart, statePart, queriesPart, tpchPart, stepsPart, importPart})
	o.sides.flag("sides", []string{millrace, inMemory, flink, flink10, streams, duckdb, dbsp, kafka, mirror})
	o.works.flag("works", workNames())
	flag.IntVar(&o.rows, "rows", 1_000_000, "measured events of a backlog of Nexmark, and the size of most other parts")
	flag.IntVar(&o.backlog, "backlog", 5_000_000, "measured events of a backlog of the part engines")
	flag.IntVar(&o.keys, "keys", 10_000_000, "keys of the part state; the work totals10k has half as many")
	flag.Float64Var(&o.scale, "scale", 1, "the scale factor of the part tpch; 1 is six million lines")
	flag.IntVar(&o.rounds, "rounds", 1, "how often to measure everything; the tables show medians")
	flag.DurationVar(&o.commit, "commit", time.Second, "the peers' time between commits, except for flink10; Millrace keeps its default")
	flag.DurationVar(&o.duration, "duration", 30*time.Second, "how long steady input counts; windows and checkpoints need a multiple of 10s")
	flag.DurationVar(&o.stateDuration, "state-duration", 5*time.Minute, "the same for the work dedup, whose compactions are minutes apart")
	flag.DurationVar(&o.timeout, "timeout", 5*time.Minute, "the longest time for one side of one work")
	flag.StringVar(&o.broker, "broker", kafka, "the log under the engines: kafka, or millrace, which needs no Java")
	flag.StringVar(&o.against, "against", "", "also run the engine of this git `revision`, in turns with today's")
	flag.BoolVar(&o.sql, "sql", false, "also run Nexmark and TPC-H in Millrace's SQL, in turns with the verbs")
	flag.StringVar(&o.out, "out", "peers-result", "write `NAME`.json, NAME.md and NAME.svg")
	flag.StringVar(&o.cache, "cache", peerkit.Cache(), "the `directory` for jars, crates and Python packages")
	flag.Func("cpuprofile", "write the profiles of Millrace's engine to `FILE`.WORK, and of its log to FILE.broker.WORK", func(file string) (err error) {
		o.cpuProfile, err = filepath.Abs(file)
		return err
	})
	from := flag.String("from", "", "measure nothing; make the tables and the chart from these JSON `files`, with commas")
	flag.Parse()
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q; see -help", flag.Arg(0))
	case min(o.rows, o.backlog, o.keys) < 1000 || o.rounds < 1 || o.commit < 10*time.Millisecond:
		return errors.New("-rows, -backlog and -keys must be at least 1000, -rounds 1 and -commit 10ms")
	case min(o.duration, o.stateDuration) < time.Second:
		return errors.New("-duration and -state-duration must be at least 1s")
	case o.scale < 0.01:
		return errors.New("-scale must be at least 0.01")
	case o.broker != kafka && o.broker != millrace:
		return fmt.Errorf("-broker is %q, want kafka or millrace", o.broker)
	case *from != "":
		r, err := readReports(strings.Split(*from, ",")...)
		if err != nil {
			return err
		}
		return r.save(o.out)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	return compare(ctx, o)
}

// compare measures what o selects. It saves the report after each work, and continues after one that fails.
func compare(ctx context.Context, o options) error {
	works := selected(o)
	if len(works) == 0 {
		return errors.New("no work fits -parts, -works and -sides")
	}
	l, err := openLab(ctx, o, works)
	if err != nil {
		return err
	}
	defer l.close()
	defer ballast.Load(1 << 30)() // collections would take much of the run, and disturb the latencies
	r := newReport(o)
	for range o.rounds {
		for _, w := range works {
			began := time.Now()
			err := w.measure(ctx, l, w, r)
			fmt.Fprintf(os.Stderr, "%s took %.0f s\n", w.name, time.Since(began).Seconds())
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			if err != nil {
				r.Failures = append(r.Failures, fmt.Sprintf("%s: %v", w.name, err))
				fmt.Fprintf(os.Stderr, "%s FAILED: %v\n", w.name, err)
			}
			if err := r.save(o.out); err != nil {
				return err
			}
		}
	}
	fmt.Print(r.tables())
	if len(r.Failures) > 0 {
		return fmt.Errorf("%d of %d works failed", len(r.Failures), o.rounds*len(works))
	}
	return nil
}
