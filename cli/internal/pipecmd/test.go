package pipecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/run/pipetest"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/operators/spec"
)

// tester is one run of test.
type tester struct {
	term   *term.Terminal
	run    string
	seed   uint64
	update bool

	errs           spec.Errors
	names          []string // tests skipped by --run
	passed, failed int
}

// Test returns the command test.
func Test(t *term.Terminal) *cobra.Command {
	r := &tester{term: t}
	c := &cobra.Command{
		Use:   "test FILE|FOLDER...",
		Short: "Run the tests in pipeline files",
		Long: `Run the "tests:" section of pipeline files, or of all pipeline files in a folder.

Tests run on the real engine with an in-memory log and no wall clock; sources and sinks are
not opened. Each test runs three times: as written, row by row, and with the rows distributed
over randomly interleaved partitions.

The exit status is 0 if all tests pass, 1 if any fails, and 2 if a file is invalid.`,
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return term.Usagef("test needs a pipeline file or a folder")
			}
			return r.test(c.Context(), args)
		},
	}
	c.Flags().StringVar(&r.run, "run", "", "run only tests with this in their name")
	c.Flags().Uint64Var(&r.seed, "seed", 0, "seed for interleaving partitions (default: random, printed on failure)")
	c.Flags().BoolVar(&r.update, "update", false, "replace the expected rows in the file with the actual ones")
	return c
}

func (r *tester) test(ctx context.Context, args []string) error {
	paths, err := pipelineFiles(args)
	if err != nil {
		return err
	}
	r.seed = cmp.Or(r.seed, 1+rand.Uint64N(1e6))
	for _, path := range paths {
		g, err := pipefile.Load(r.term, path)
		if err == nil && r.update {
			g, err = r.updateTests(ctx, path, g)
		}
		var found spec.Errors
		switch {
		case errors.As(err, &found):
			r.errs = append(r.errs, found...)
			continue
		case err != nil:
			return err
		case len(g.Tests) == 0:
			fmt.Fprintf(r.term, "%s has no tests; see %s\n", path, "https://github.com/millrace/millrace/blob/main/docs/guide/testing.md")
		}
		for i := range g.Tests {
			if err := r.testOne(ctx, g, &g.Tests[i]); err != nil {
				return err
			}
		}
	}
	return r.result()
}

// wants reports whether test matches --run.
func (r *tester) wants(test *dsl.Test) bool {
	return strings.Contains(strings.ToLower(test.Name), strings.ToLower(r.run))
}

// updateTests replaces the file's expected rows with the actual ones and reloads it.
func (r *tester) updateTests(ctx context.Context, path string, g *dsl.Graph) (*dsl.Graph, error) {
	var changes []dsl.ExpectedRows
	for i := range g.Tests {
		test := &g.Tests[i]
		if !r.wants(test) || len(test.Faults) > 0 {
			continue
		}
		report, err := pipetest.Run(ctx, g, test, pipetest.Options{Seed: r.seed})
		if err != nil {
			return nil, err
		}
		changes = append(changes, report.Changes()...)
	}
	if len(changes) == 0 {
		return g, nil
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, term.Usagef("--update needs a file that it can write: %w", err)
	}
	if text, err = dsl.UpdateTests(text, changes); err != nil {
		return nil, err
	}
	if _, err := dsl.Parse(path, text, dsl.Catalog{ReadFile: dsl.ReadFile}); err != nil {
		return nil, fmt.Errorf("%s was not updated, because the new rows would make it invalid; edit them by hand: %w", path, err)
	}
	if err := os.WriteFile(path, text, 0o644); err != nil {
		return nil, err
	}
	fmt.Fprintf(r.term, "%s: updated the expected rows of %s\n", path, term.Plural(len(changes), "sink", "sinks"))
	return pipefile.Load(r.term, path)
}

// testOne runs a test if it matches --run, and prints the outcome.
func (r *tester) testOne(ctx context.Context, g *dsl.Graph, test *dsl.Test) error {
	if !r.wants(test) {
		r.names = append(r.names, test.Name)
		return nil
	}
	began := time.Now()
	report, err := pipetest.Run(ctx, g, test, pipetest.Options{Seed: r.seed})
	if errs, ok := errors.AsType[spec.Errors](err); ok {
		r.errs = append(r.errs, errs...)
		return nil
	} else if err != nil {
		return err
	}
	if report.Passed() {
		r.passed++
		style.Fprint(r.term, style.Success("ok"), "    ", test.Name, " (", time.Since(began).Round(100*time.Microsecond), ")\n")
		return nil
	}
	r.failed++
	style.Fprint(r.term, style.Error("FAIL"), "  ", test.Name, "\n")
	for line := range strings.Lines(r.term.Redact(report.String())) {
		fmt.Fprint(r.term, "      ", line)
	}
	return nil
}

// result prints the summary, or returns the error that determines the exit status.
func (r *tester) result() error {
	switch {
	case len(r.errs) > 0:
		return r.errs
	case r.failed > 0:
		return fmt.Errorf("%d of %s failed", r.failed, term.Plural(r.passed+r.failed, "test", "tests"))
	case r.passed > 0:
		fmt.Fprintf(r.term, "%s passed\n", term.Plural(r.passed, "test", "tests"))
	case r.run != "":
		return term.Usagef("no test has %q in its name; the tests are: %s", r.run, strings.Join(r.names, ", "))
	}
	return nil
}
