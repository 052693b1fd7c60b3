package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

// load reads a pipeline file. It returns spec.Errors if invalid, a usageError if unreadable.
func (a *app) load(path string) (*dsl.Graph, error) {
	var g *dsl.Graph
	var err error
	if path == "-" {
		var text []byte
		if text, err = io.ReadAll(io.LimitReader(a.stdin, 2<<20)); err == nil {
			g, err = dsl.Parse("stdin", text, dsl.Catalog{})
		}
	} else {
		g, err = dsl.Load(path, dsl.Catalog{})
	}
	var errs spec.Errors
	switch {
	case err == nil:
		a.term.conceal(g)
		return g, nil
	case errors.As(err, &errs):
		return g, err
	case errors.Is(err, fs.ErrNotExist):
		return nil, usagef("pipeline file %s does not exist: give a path, or - for standard input", path)
	}
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) { // already includes the path
		return nil, usageError{pathErr}
	}
	return nil, usageError{err}
}

func (a *app) lintCommand() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "lint FILE...",
		Short: "Check pipelines and report all errors and warnings",
		Args:  cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("lint needs a pipeline file")
			}
			return a.lint(c.OutOrStdout(), output, args)
		},
	}
	outputFlag(c, &output)
	return c
}

// finding is an error or a warning as lint prints it with -o json.
type finding struct {
	File     string `json:"file"`
	Line     int    `json:"line"`
	Col      int    `json:"col"`
	Severity string `json:"severity"`
	Rule     string `json:"rule"`
	Message  string `json:"message"`
	Hint     string `json:"hint,omitempty"`
}

func (a *app) lint(out io.Writer, output string, paths []string) error {
	var errs spec.Errors
	findings := []finding{}
	for _, path := range paths {
		g, err := a.load(path)
		var found spec.Errors
		switch {
		case errors.As(err, &found):
			errs = append(errs, found...)
			findings = appendFindings(findings, "error", found)
			continue
		case err != nil:
			return err
		}
		warnings := dsl.Lint(g)
		findings = appendFindings(findings, "warning", warnings)
		if output == "text" {
			for _, w := range warnings {
				fmt.Fprintln(out, "warning:", w)
			}
			fmt.Fprintf(out, "%s: pipeline %s is valid, %s\n", path, g.Name, plural(len(warnings), "warning", "warnings"))
		}
	}
	if output == "json" {
		if err := printJSON(out, findings); err != nil {
			return err
		}
		if len(errs) > 0 {
			return usagef("%s", plural(len(errs), "error", "errors"))
		}
	}
	if len(errs) > 0 {
		return errs
	}
	return nil
}

func appendFindings(to []finding, severity string, es spec.Errors) []finding {
	for _, e := range es {
		to = append(to, finding{e.Pos.File, e.Pos.Line, e.Pos.Col, severity, e.Rule, e.Msg, e.Hint})
	}
	return to
}

func (a *app) explainCommand() *cobra.Command {
	format := "text"
	c := &cobra.Command{
		Use:   "explain FILE",
		Short: "Show a pipeline's schemas, keys, state and guarantees",
		Args:  exactArgs("a pipeline file"),
		RunE: func(c *cobra.Command, args []string) error {
			g, err := a.load(args[0])
			if err != nil {
				return err
			}
			return dsl.Explain(c.OutOrStdout(), g, dsl.Format(format))
		},
	}
	c.Flags().StringVarP(&format, "format", "o", format, "text, json or mermaid")
	oneOf(c, "format", &format, "text", "json", "mermaid")
	return c
}

func (a *app) schemaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of pipeline files, for editors",
		Args:  noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			text, err := dsl.JSONSchema(dsl.Catalog{})
			if err != nil {
				return err
			}
			_, err = c.OutOrStdout().Write(text)
			return err
		},
	}
}

// verb is one entry of list.
type verb struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	Summary string `json:"summary"`
}

// markdownLink matches a link in a summary; summaries also appear in the docs.
var markdownLink = regexp.MustCompile(`\[([^\]]+)\]\([^)\s]+\)`)

func (a *app) listCommand() *cobra.Command {
	var output string
	kinds := []string{"sources", "operators", "sinks", "functions"}
	c := &cobra.Command{
		Use:       "list [sources|operators|sinks|functions]",
		Short:     "List the available sources, operators, sinks and functions",
		ValidArgs: kinds,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && !slices.Contains(kinds, args[0]) {
				hint := ""
				if near := spec.Nearest(args[0], kinds); near != "" {
					hint = "; did you mean " + near + "?"
				}
				return usagef("list takes one of sources, operators, sinks, functions%s", hint)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			all := verbs()
			if len(args) == 1 {
				all = slices.DeleteFunc(all, func(v verb) bool { return v.Kind+"s" != args[0] })
			}
			if output == "json" {
				return printJSON(c.OutOrStdout(), all)
			}
			rows := [][]string{{"KIND", "NAME", "WHAT IT DOES"}}
			for _, v := range all {
				rows = append(rows, []string{v.Kind, v.Name, markdownLink.ReplaceAllString(v.Summary, "$1")})
			}
			return printTable(c.OutOrStdout(), wrapLastColumn(rows, a.term.outWidth()))
		},
	}
	outputFlag(c, &output)
	return c
}

func verbs() []verb {
	var all []verb
	for _, s := range connectors.Default.Sources() {
		all = append(all, verb{"source", s.Name, s.Summary})
	}
	for _, s := range operators.Default.List() {
		all = append(all, verb{"operator", s.Name, s.Summary})
	}
	for _, s := range connectors.Default.Sinks() {
		all = append(all, verb{"sink", s.Name, s.Summary})
	}
	for _, f := range expr.Functions() {
		all = append(all, verb{"function", f.Name, f.Doc})
	}
	return all
}
