package querycmd

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/text/glob"
)

// otherSQL matches the statements that syntax.IsQuery leaves out. The parser has a better answer to them than that no such file exists.
var otherSQL = regexp.MustCompile(`(?i)^\s*(select[*('"]|values\s*\(|(create|insert|update|delete|drop|alter|show|describe|explain|from|table)\s)`)

// ShieldComments returns a command line in which a SELECT that begins with a comment does not look like a flag.
func ShieldComments(args []string) []string {
	args = slices.Clone(args)
	for i, arg := range args {
		if strings.HasPrefix(arg, "--") && slices.Contains(args[:i], "query") && syntax.IsQuery(arg) {
			args[i] = " " + arg
		}
	}
	return args
}

// isSQL reports whether the command's argument is SQL, and not a source.
func isSQL(argument string) bool {
	if !syntax.IsQuery(argument) && !otherSQL.MatchString(argument) {
		return false
	}
	matches := glob.Paths(argument)
	return matches == nil
}

// askSelect answers a query in SQL.
func (cmd *command) askSelect(c *cobra.Command) error {
	statement, err := ask.Parse(cmd.q)
	if err != nil {
		return err
	}
	sources, err := cmd.sourcesByKind(c, statement)
	if err != nil {
		return err
	}
	local := map[string]ask.Local{}
	for _, path := range sources[files] {
		local[path] = ask.Local{Path: path}
	}
	newPlan := func() (*ask.Plan, error) { return ask.Select(c.Context(), cmd.q, local, cmd.env) }
	answer := func(ctx context.Context) error {
		if sources[pipe] == nil {
			return cmd.planAndAnswer(ctx, newPlan)
		}
		return cmd.askPipe(ctx, sources[pipe][0], statement.MayEndEarly(cmd.q), func(file string) (*ask.Plan, error) {
			local[sources[pipe][0]] = ask.Local{Path: file}
			return newPlan()
		})
	}
	topics := slices.Concat(sources[likelyTopic], sources[namedTopic])
	switch {
	case cmd.node != "":
		path := sources[component][0]
		return cmd.askComponent(c, path, func(text []byte) (*ask.Plan, error) {
			local[path] = ask.Local{Path: path, Text: text, Component: cmd.node}
			return newPlan()
		})
	case topics == nil:
		return answer(c.Context())
	}
	err = cmd.connected(c, answer)
	switch unreached, i := err != nil && cmd.env.Cluster == nil, slices.IndexFunc(topics, exists); {
	case i >= 0 && (unreached || isNotFound(err)):
		return fmt.Errorf("a name is a topic, so write '%s' for the file: %w", topics[i], err)
	case unreached:
		return fmt.Errorf("looked for %s in the log: %w", topics[0], err)
	}
	return err
}

// sourcesByKind returns the distinct sources of a statement, if they can be read together.
func (cmd *command) sourcesByKind(c *cobra.Command, statement *ask.Statement) (_ map[sourceKind][]string, err error) {
	sources := map[sourceKind][]string{}
	for _, source := range statement.Sources() {
		kind := namedTopic
		if source.Literal {
			if kind, err = cmd.kindOf(c, source.Name); err != nil {
				return nil, err
			}
		}
		if !slices.Contains(sources[kind], source.Name) {
			cmd.several = len(sources) > 0
			sources[kind] = append(sources[kind], source.Name)
		}
	}
	switch {
	case cmd.node != "" && (cmd.several || sources[component] == nil):
		return nil, term.Usagef("with --node, the only source must be a pipeline file, as in FROM 'shop.yaml'; to read several components, add a sql operator to that file")
	case len(sources[pipe]) > 1:
		return nil, term.Usagef("a query reads only one pipe; save %s to a file", sources[pipe][1])
	}
	return sources, nil
}
