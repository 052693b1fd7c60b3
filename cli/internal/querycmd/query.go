// Package querycmd implements the command query: its flags, the choice of a source, and its outputs.
package querycmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/text/style"
	"github.com/millrace/millrace/statestore"
)

// command is one run of query.
type command struct {
	term              *term.Terminal
	remote            *remote.Cluster
	q                 ask.Query
	env               ask.Env
	format, out, node string
	asPipeline, topic bool
	several           bool              // the query has more than one source
	names             *strings.Replacer // hides the files behind a pipe from messages
}

// Query returns the command query.
func Query(t *term.Terminal) *cobra.Command {
	cmd := &command{term: t, remote: remote.New(t), names: strings.NewReplacer()}
	c := &cobra.Command{
		Use:   "query SELECT|SOURCE",
		Short: "Query topics, files and pipelines' results, with SQL or flags",
		Long: `Answer a question, and leave nothing behind. SOURCE is a topic, a file, a pattern, an s3:// URL,
- for standard input, PIPELINE:NAME for a pipeline's topic sink, or a pipeline file with --node.

The columns are guessed, unless the source declares them; -n 0 lists them. A compacted topic is read
as a table. The flags apply in this order: --schema, --time, --from and --to, --where, --by with
--window and --compute, --having, --select, --order, --limit. Lists take commas, or a repeated flag.

A SELECT in PostgreSQL's dialect takes the place of SOURCE and of the flags from --where to --order.
In its FROM, a name is a topic, and text in single quotes is any SOURCE.

A terminal gets a table, and a pipe JSON Lines. Counts and notes go to standard error.`,
		Example: `  millrace query "SELECT city, count(*) FROM 'trips/*.csv' JOIN zones USING (zone) GROUP BY 1"
  millrace query clicks --from -15m --where 'status >= 500' --select at,path
  millrace query clicks --by path --order 'count desc' -n 10 --follow
  millrace query trips.csv --by payment --compute 'revenue: sum(total)'
  millrace query shop:hourly --from 2026-01-31 --out hours.parquet
  millrace query shop.yaml --node hourly
  millrace query clicks --window 1h --as-pipeline > hourly.yaml`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 1 && c.Flags().Changed("header") {
				return term.Usagef("query takes one source, but %q follows it; write --header alone, or --header=false", args[1])
			}
			if len(args) > 1 {
				return term.Usagef("query takes one source, but %q follows it; put SQL, expressions, and patterns such as 'logs/*.log', in quotes", args[1])
			}
			return term.ExactArgs("a SELECT, a topic, a file or PIPELINE:NAME")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if isSQL(args[0]) {
				cmd.q.SQL = args[0]
			} else {
				cmd.q.Source = args[0]
			}
			return cmd.explain(c.Context(), cmd.run(c))
		},
	}
	cmd.addFlags(c)
	cmd.remote.AddFlags(c)
	cmd.remote.AddRegistryFlags(c)
	return c
}

func (cmd *command) addFlags(c *cobra.Command) {
	f, q := c.Flags(), &cmd.q
	f.StringVar(&q.InputFormat, "input-format", "", "read the source as csv, json or lines (default: guessed)")
	f.StringVar(&q.Header, "header", "", "the first line of CSV has the column names; with --header=false it is a row (default: guessed)")
	f.Lookup("header").NoOptDefVal = "true"
	f.StringVar(&q.Delimiter, "delimiter", "", `the character between the fields of CSV, or \t (default: guessed)`)
	f.StringArrayVar(&q.InputOptions, "input-option", nil, "set encoding, totals, or an option of the format, as in time_format=%m/%d/%Y or decimal=,")
	f.StringArrayVar(&q.Schema, "schema", nil, "correct or add a column, as in 'price: float64'")
	f.StringVar(&q.Time, "time", "", "the column or expression that gives a row's time (default: the declared or guessed one, or record_time)")
	f.StringVar(&q.Zone, "zone", "", "the time zone of windows, dates and times without one (default: the pipeline's, or UTC)")
	f.StringVar(&q.From, "from", "", "the earliest time: RFC 3339, a date, a duration ago such as -1h, or Unix seconds or milliseconds")
	f.StringVar(&q.To, "to", "", "the time before which rows must lie, written like --from, or now, which is the default if --from is a duration ago")
	f.StringVar(&q.Skew, "skew", "", "how far a row's time and its record's differ at most; lets --from and --to skip records (default: unlimited)")
	f.StringVar(&q.Match, "match", "", "keep the rows with the values of this JSON object, in each source that has the column")
	f.StringVar(&q.Where, "where", "", "keep the rows for which this expression is true")
	f.StringArrayVar(&q.By, "by", nil, "group by these columns, or by 'name: expression'")
	f.StringVar(&q.Window, "window", "", "also group by periods of this length, such as 5m, 1d or 1mo")
	f.StringArrayVar(&q.Compute, "compute", nil, "a column for each group, as in 'revenue: sum(total)' (default: 'count: count()')")
	f.StringVar(&q.Having, "having", "", "keep the groups for which this expression is true")
	f.StringArrayVar(&q.Order, "order", nil, "sort by these columns or expressions, each optionally with desc (default: window and key)")
	f.StringVarP(&q.Limit, "limit", "n", "", "the most rows to give; 0 gives only the columns")
	f.StringArrayVar(&q.Select, "select", nil, "the columns to give, or 'name: expression'; * is all")
	f.BoolVar(&q.SkipErrors, "skip-errors", false, "count the rows that fail, and continue")
	f.BoolVar(&q.Records, "records", false, "read every record of a table, not only the last of each key")
	f.StringVarP(&cmd.format, "output", "o", "", "text, csv, json or parquet (default: by --out, or text on a terminal, or json)")
	f.StringVar(&cmd.out, "out", "", "write the answer to this file, whose extension sets the format")
	f.BoolVarP(&cmd.env.Follow, "follow", "f", false, "keep reading, and update the answer")
	f.BoolVar(&cmd.asPipeline, "as-pipeline", false, "print a pipeline file that computes the same, instead of the answer")
	f.StringVar(&cmd.node, "node", "", "the source, operator or side output to read, if SOURCE is a pipeline file")
	f.BoolVar(&cmd.topic, "topic", false, "read a topic even if the name looks like a file's; --brokers and --profile imply it")
	f.Func("state-memory", "`size` of the groups and joined rows to keep in memory; the rest spills to disk (default: a third of the machine's or container's memory)", memory.SizeFlag(&cmd.env.StateMemory))
	for _, name := range []string{"where", "having"} {
		f.Lookup(name).Value = condition{f.Lookup(name).Value}
	}
	term.CompleteFlag(c, "output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
}

// condition is a flag that cannot be repeated. A second value would silently replace the first.
type condition struct{ pflag.Value }

func (c condition) Set(text string) error {
	if c.String() != "" {
		return errors.New(`it is given twice; join the conditions with "and"`)
	}
	return c.Value.Set(text)
}

func (cmd *command) run(c *cobra.Command) error {
	if _, err := cmd.q.Parse(time.Now()); err != nil {
		return err
	}
	if err := cmd.chooseFormat(); err != nil {
		return err
	}
	// A reader such as head would otherwise end the process before it has removed its temporary files.
	closed := make(chan os.Signal, 1)
	signal.Notify(closed, syscall.SIGPIPE)
	defer signal.Stop(closed)
	cmd.term.SetGrace(term.StopGrace)
	cmd.env.Flags = true
	cmd.env.Typed = cmd.format == "parquet"
	cmd.env.Thorough = cmd.asPipeline
	cmd.env.Logger = cmd.term.Logger()
	if size := memory.DefaultSize(); size < memory.Unlimited {
		cmd.env.DefaultMemory = size
	}
	if cmd.env.Follow {
		cmd.env.Note = cmd.note
	} else {
		cmd.env.Progress = func(read int64) { cmd.term.Progress(term.Quantity(read, "row") + " read") }
	}
	if cmd.q.SQL != "" {
		return cmd.askSelect(c)
	}
	return cmd.askSource(c)
}

// askSource answers a query by flags.
func (cmd *command) askSource(c *cobra.Command) error {
	q := cmd.q
	kind, err := cmd.kindOf(c, q.Source)
	if err != nil {
		return err
	}
	ofFiles := func(path string) (*ask.Plan, error) {
		q.Source = path
		return ask.Files(c.Context(), q, cmd.env)
	}
	switch kind {
	case component:
		return cmd.askComponent(c, q.Source, func(text []byte) (*ask.Plan, error) { return ask.Component(q, text, cmd.node, cmd.env) })
	case namedTopic:
		err := cmd.askTopic(c)
		if exists(q.Source) && isNotFound(err) {
			return fmt.Errorf("%w; for the file, write ./%s", err, q.Source)
		}
		return err
	case likelyTopic:
		err := cmd.askTopic(c)
		if err != nil && cmd.env.Cluster == nil || isNotFound(err) {
			return fmt.Errorf("found no file %s, so looked for a topic: %w", q.Source, err)
		}
		return err
	case pipe:
		return cmd.askPipe(c.Context(), q.Source, q.Limit != "" && !q.Groups() && q.Order == nil, ofFiles)
	}
	return cmd.planAndAnswer(c.Context(), func() (*ask.Plan, error) { return ofFiles(q.Source) })
}

func isNotFound(err error) bool {
	fault, ok := errors.AsType[*ask.Error](err)
	return ok && fault.Kind == question.NotFound
}

func (cmd *command) askTopic(c *cobra.Command) error {
	return cmd.connected(c, func(ctx context.Context) error {
		return cmd.planAndAnswer(ctx, func() (*ask.Plan, error) { return ask.Topic(ctx, cmd.q, cmd.env) })
	})
}

// connected calls answer once cmd.env has the brokers.
func (cmd *command) connected(c *cobra.Command, answer func(context.Context) error) error {
	return cmd.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) (err error) {
		cmd.env.Cluster = conn.Cluster()
		if cmd.env.Registry, err = cmd.remote.Registry(conn.Cluster()); err != nil {
			return err
		}
		return answer(ctx)
	})
}

func (cmd *command) planAndAnswer(ctx context.Context, newPlan func() (*ask.Plan, error)) error {
	plan, err := newPlan()
	if err != nil {
		return err
	}
	return cmd.answer(ctx, plan)
}

func (cmd *command) askComponent(c *cobra.Command, path string, planOf func(text []byte) (*ask.Plan, error)) error {
	if cmd.asPipeline {
		return term.Usagef("%s is a pipeline already, so --node takes no --as-pipeline", path)
	}
	_, text, err := pipefile.ReadText(cmd.term, path)
	if err != nil {
		return term.Usage(err)
	}
	newPlan := func() (*ask.Plan, error) { return planOf(text) }
	plan, err := newPlan()
	if err != nil {
		return err
	}
	cmd.term.Conceal(plan.Graph().Hide)
	if slices.ContainsFunc(plan.Graph().Nodes, func(n *dsl.Node) bool { return n.Verb == "topic" }) {
		return cmd.connected(c, func(ctx context.Context) error { return cmd.planAndAnswer(ctx, newPlan) })
	}
	return cmd.answer(c.Context(), plan)
}

func (cmd *command) note(text string) {
	_ = style.Fprint(cmd.term.Errors(), style.Warning("note:"), " ", term.Printable(cmd.names.Replace(text)), "\n")
}

// explain words an error for the command line, and marks bad input.
func (cmd *command) explain(ctx context.Context, err error) error {
	switch fault, ok := errors.AsType[*ask.Error](err); {
	case err == nil, term.IsUsage(err):
		return err
	case errors.Is(err, syscall.EPIPE) && errors.As(err, new(*fs.PathError)): // the reader has seen enough
		return nil
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		if cmd.env.Follow {
			return nil
		}
		return errors.New("interrupted before the answer was complete")
	case ok && fault.Kind == question.BadQuery:
		if fault.Param != "" && fault.Param != "source" && fault.Param != "sql" {
			fault.Param = "--" + fault.Param
		}
		return term.Usagef("%s", cmd.names.Replace(fault.Error()))
	case errors.Is(err, statestore.ErrMemory):
		err = fmt.Errorf("%w; a query sets state_memory with --state-memory", err)
	}
	return errors.New(cmd.names.Replace(err.Error()))
}
