package pipecmd

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/findings"
	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/operators/spec"
)

// Lint returns the command lint. Its SARIF names the program's version.
func Lint(t *term.Terminal, version string) *cobra.Command {
	var output string
	connect := connectFlags{remote: remote.New(t)}
	c := &cobra.Command{
		Use:   "lint FILE|FOLDER...",
		Short: "Check pipelines and report all errors and warnings",
		Long: `Check pipeline files, or all pipelines in a folder and below it; other YAML is skipped.
A source whose topic another of these pipelines writes is compared with that sink.

--connect also compares each source and sink with its external system, changes nothing there,
and prints the statement that fixes a fault. For a source with "tables" it lists what would be
copied, left out and suspended. With --brokers or --data it prints each missing topic with
its settings.

For code review, -o github annotates a pull request from GitHub Actions, and -o sarif prints
SARIF 2.1.0. Run it from the repository's root, so that the paths match.

The exit status is 2 if there is an error; warnings do not change it.`,
		Example: `  millrace lint pipeline.yaml
  millrace lint pipeline.yaml --connect
  millrace lint . -o github
  millrace lint pipelines -o sarif > millrace.sarif`,
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return term.Usagef("lint needs a pipeline file or a folder")
			}
			paths, err := pipelineFiles(args)
			if err != nil {
				return err
			}
			return connect.with(c, t, func(more checker) error { return lint(c.Context(), t, paths, more, output, version) })
		},
	}
	c.Flags().StringVarP(&output, "output", "o", "text", "text, json, github or sarif")
	term.OneOf(c, "output", &output, "text", "json", "github", "sarif")
	connect.add(c)
	return c
}

// lint checks files. more is nil without --connect.
func lint(ctx context.Context, t *term.Terminal, paths []string, more checker, output, version string) error {
	var errs spec.Errors
	all := []findings.Finding{}
	for _, file := range loadTogether(t, paths) {
		g, err := file.graph, file.err
		if err == nil {
			t.Conceal(g.Hide)
		}
		if more != nil {
			declareTables(ctx, err)
		}
		var found, warnings, suspended spec.Errors
		switch {
		case errors.As(err, &found):
			errs = append(errs, found...)
			all = findings.Append(all, "error", found)
			continue
		case err != nil:
			return err
		}
		var tables, topics []string
		if more != nil {
			var copies []string
			tables, copies, suspended = surveyTables(ctx, g)
			found, warnings, topics = more(g, copies)
		}
		errs, warnings = append(errs, found...), slices.Concat(dsl.Lint(g), file.mismatches, addition.Warnings(g), warnings, suspended)
		all = findings.Append(findings.Append(all, "error", found), "warning", warnings)
		kinds := findings.ByKind(g, warnings)
		if output == "text" {
			for _, line := range slices.Concat(tables, topics) {
				_ = style.Fprint(t, line, "\n")
			}
			for _, k := range kinds {
				term.PrintDiagnostic(t, "warning", k.First)
				for _, line := range k.More {
					_ = style.Fprint(t, "  ", term.Printable(line), "\n")
				}
			}
		}
		if output == "text" && found == nil {
			_ = style.Fprint(t, term.Printable(file.path), ": pipeline ", g.Name, " is ", style.Success("valid"), ", ", term.Plural(findings.Count(kinds), "warning", "warnings"), "\n")
		}
	}
	if err := printFindings(t, all, output, version); err != nil || len(errs) == 0 {
		return err
	}
	if output == "text" {
		return errs
	}
	return term.Usagef("%s", term.Plural(len(errs), "error", "errors"))
}

// lintedFile is a pipeline file with its graph, or with the error of loading it.
type lintedFile struct {
	path       string
	graph      *dsl.Graph
	err        error
	mismatches spec.Errors // between its sources and the sinks of the other files
}

// loadTogether loads files, and compares the valid ones with each other.
func loadTogether(t *term.Terminal, paths []string) (files []*lintedFile) {
	var valid []*lintedFile
	var graphs []*dsl.Graph
	for _, path := range paths {
		f := &lintedFile{path: path}
		if _, f.graph, f.err = pipefile.Read(t, path, dsl.ReadFile); f.err == nil {
			valid, graphs = append(valid, f), append(graphs, f.graph)
		}
		files = append(files, f)
	}
	for i, found := range dsl.LintTopics(graphs) {
		valid[i].mismatches = found
	}
	return files
}

// printFindings prints the outputs for programs.
func printFindings(out io.Writer, all []findings.Finding, output, version string) (err error) {
	switch output {
	case "json":
		err = term.PrintJSON(out, all)
	case "sarif":
		err = term.PrintJSON(out, findings.SARIF(all, version))
	case "github":
		_, err = io.WriteString(out, findings.GitHub(all))
	}
	return err
}
