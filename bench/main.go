package main

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/ballast"
	"github.com/millrace/millrace/bench/internal/revision"
	"github.com/millrace/millrace/cli"
)

// config holds the flags.
type config struct {
	args       []string // as given
	rows       int
	naiveRows  int
	pairs      int
	quick      bool
	only       string
	dir        string
	out        string
	sync       string
	cpuProfile string
	// restartBytes is the size of the restart scenario's larger log.
	restartBytes int64
	// against is another build of this program to compare with.
	against string
	// twin, if not nil, is that build while it runs the same scenario.
	twin *twin
	load string
	// keys, steadyFor and stages size the scenarios keys_.
	keys      int
	steadyFor time.Duration
	stages    string
	// program is a build of millrace that keys_ measures instead of this one.
	program string
}

func main() {
	if os.Getenv(commandEnv) != "" {
		os.Exit(cli.Main(os.Args[1:]))
	}
	if dir := os.Getenv(childEnv); dir != "" {
		if err := child(dir); err != nil {
			fmt.Fprintln(os.Stderr, "bench: node:", err)
			os.Exit(1)
		}
		return
	}
	c := config{args: os.Args[1:]}
	flag.IntVar(&c.rows, "rows", 4_000_000, "events of the input")
	flag.IntVar(&c.naiveRows, "naive-rows", 250_000, "events that the naive program gets; the figure is per event")
	flag.IntVar(&c.pairs, "pairs", 5, "pairs of runs per comparison")
	flag.BoolVar(&c.quick, "quick", false, "smoke test: few rows, one pair")
	flag.StringVar(&c.only, "only", "", "run only scenarios with one of these name prefixes, separated by commas")
	list := flag.Bool("list", false, "print the names of the scenarios")
	flag.StringVar(&c.dir, "dir", "", "where the log goes (default: a temporary directory, removed at the end)")
	flag.StringVar(&c.out, "json", "bench-result.json", "file for the results; empty for none")
	flag.StringVar(&c.sync, "sync", "always", "sync policy of the log: always, interval or os")
	flag.Int64Var(&c.restartBytes, "restart-bytes", 4<<30, "size of the larger log of the scenario restart")
	flag.StringVar(&c.against, "against", "", "a git revision to compare with; or another build of this program, for the scenarios node and keys_")
	flag.StringVar(&c.load, "load", "", "run only the loads of node, the verbs of growth or the windows of corrected_backlog with this name prefix")
	flag.IntVar(&c.keys, "keys", 1_000_000, "size of the scenarios keys_: the keys of the backlog of keys_dedup; the results of corrected_aged")
	flag.DurationVar(&c.steadyFor, "steady", 10*time.Second, "how long keys_dedup and corrected_steady measure steady input")
	flag.StringVar(&c.stages, "stages", "", "run only these stages of keys_dedup, separated by commas: backlog (always runs), steady, restart, restore, expire")
	flag.StringVar(&c.program, "program", "", "a build of millrace that the scenarios keys_ measure instead of this program; -against can then name one too")
	flag.StringVar(&c.cpuProfile, "cpuprofile", "", "write processor profiles of Millrace's timed runs to FILE.scenario.1, .2, …")
	flag.Parse()
	if *list {
		for _, s := range scenarios {
			fmt.Println(s.name)
		}
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err := run(ctx, c); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1)
	}
}

// builds returns this program, and then the one that -against names, if any.
func (c config) builds() ([]string, error) {
	exe, err := os.Executable()
	if err != nil || c.against == "" {
		return []string{exe}, err
	}
	return []string{exe, c.against}, nil
}

// scenario is a named benchmark. Its results are printed in the order it adds them.
type scenario struct {
	name string
	run  func(context.Context, *fixture) error
}

// hasTwin reports whether -against runs the scenario in turns with a twin. node and keys_ start the other build themselves.
func (s scenario) hasTwin() bool {
	return !slices.ContainsFunc([]string{"node", "keys_", "growth", "due", "iceberg_", "go_service_"}, func(prefix string) bool { return strings.HasPrefix(s.name, prefix) })
}

// run runs each selected scenario on its own node and prints the results.
func run(ctx context.Context, c config) error {
	if c.quick {
		c.rows = min(c.rows, 500_000)
		c.naiveRows = min(c.naiveRows, 150_000)
		c.keys = min(c.keys, 20_000)
		c.steadyFor = min(c.steadyFor, 200*time.Millisecond)
		c.pairs = 1
	}
	defer ballast.Load(ballast.Size)() // as the millrace command does; the naive program has it too
	if name := os.Getenv(twinEnv); name != "" {
		return asTwin(ctx, c, scenarios[slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == name })])
	}
	wanted, err := selected(c.only)
	if err != nil {
		return err
	}
	// A build that is given as a file may have other scenarios, and cannot be a twin.
	file, err := os.Stat(c.against)
	twins := c.against != "" && (err != nil || file.IsDir())
	if twins {
		if c.against, err = revision.Build(ctx, c.against, "./bench"); err != nil {
			return fmt.Errorf("-against: %w", err)
		}
	}
	rep := newReport(c)
	for _, s := range wanted {
		fmt.Fprintf(os.Stderr, "bench: %s\n", s.name)
		run := runScenario
		if twins && s.hasTwin() {
			run = withTwin
		}
		if err := run(ctx, c, s, rep); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	rep.finish()
	rep.print(os.Stdout)
	return rep.write(c.out)
}

// selected returns the scenarios whose names begin with one of a list of prefixes.
func selected(prefixes string) ([]scenario, error) {
	var wanted []scenario
	for prefix := range strings.SplitSeq(prefixes, ",") {
		before := len(wanted)
		for _, s := range scenarios {
			if strings.HasPrefix(s.name, prefix) {
				wanted = append(wanted, s)
			}
		}
		if len(wanted) == before {
			return nil, fmt.Errorf("no scenario begins with %q: -list prints their names", prefix)
		}
	}
	return wanted, nil
}

func runScenario(ctx context.Context, c config, s scenario, rep *report) (err error) {
	b, err := newFixture(ctx, c, s.name, rep)
	if err != nil {
		return err
	}
	defer func() {
		cerr := b.close()
		if err == nil {
			err = cerr
		}
	}()
	return s.run(ctx, b)
}
