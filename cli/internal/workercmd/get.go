package workercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// getFlags holds the flags of pipeline get.
type getFlags struct {
	console consoleFlags
	output  string
	limit   int
	null    *string // the argument that stands for null; nil if none does
}

func get(t *term.Terminal) *cobra.Command {
	var f getFlags
	var null string
	c := &cobra.Command{
		Use:   "get PIPELINE [TABLE [KEY...]]",
		Short: "Print the current rows of a table or of open windows",
		Long: `Print the committed rows of a key, given as one value per key column. Without a key, print all
rows, in no particular order. Without a table, list the tables and their keys. Any worker will do:
the command follows it to the one that has the rows.

The exit status is 1 if the key has no rows. Put -- before a key that begins with a dash.`,
		Example: `  millrace pipeline get shop
  millrace pipeline get shop totals Lima
  millrace pipeline get shop totals -o json --console worker-1:9640 --token-file token`,
		Args:              term.SomeArgs("a pipeline's name"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("null") {
				f.null = &null
			}
			return f.run(c.Context(), t, args[0], args[1:])
		},
	}
	f.console.add(c)
	term.OutputFlag(c, &f.output)
	c.Flags().IntVar(&f.limit, "limit", 0, "print at most this many rows (default: all)")
	c.Flags().StringVar(&null, "null", "", "text that stands for null in KEY")
	return c
}

func (f *getFlags) run(ctx context.Context, t *term.Terminal, pipeline string, args []string) error {
	if f.limit < 0 {
		return term.Usagef("--limit is %d: use a positive number, or 0 for all rows", f.limit)
	}
	if len(args) > 0 && args[0] == "" {
		return term.Usagef("the table's name is empty; leave it out to list the tables")
	}
	api, err := f.console.open(t, pipeline)
	if err != nil {
		return err
	}
	defer api.close()
	var list struct{ Tables []pipeview.Table }
	if err := api.get(ctx, "/tables", &list); err != nil {
		return err
	}
	if len(args) == 0 {
		err := printTables(t, f.output, list.Tables)
		if err == nil && f.output == "text" {
			_, err = fmt.Fprint(t.Errors(), scrapeConfig(api, list.Tables))
		}
		return err
	}
	query, err := f.firstQuery(args[1:])
	if err != nil {
		return err
	}
	var out printer = &jsonPrinter{out: t}
	if f.output == "text" {
		var columns []pipeview.Column // of an unknown table, the console has more to say
		if i := slices.IndexFunc(list.Tables, func(t pipeview.Table) bool { return t.Name == args[0] }); i >= 0 {
			columns = list.Tables[i].Columns
		}
		out = &textPrinter{term: t, columns: columns}
	}
	return f.printPages(ctx, api, args[0], query, out)
}

// firstQuery returns the parameters that look a key up, or without one, begin a scan.
func (f *getFlags) firstQuery(key []string) (url.Values, error) {
	if len(key) == 0 {
		limit := engine.MaxPageRows
		if f.limit > 0 {
			limit = min(limit, f.limit)
		}
		return url.Values{"limit": {strconv.Itoa(limit)}}, nil
	}
	values := make([]any, len(key))
	for i, text := range key {
		if !utf8.ValidString(text) {
			return nil, term.Usagef("the key %q is not UTF-8; give bytes as base64", text)
		}
		if f.null == nil || text != *f.null {
			values[i] = text
		}
	}
	array, err := json.Marshal(values)
	return url.Values{"key": {string(array)}}, err
}

// printPages follows the cursor until the table or --limit ends.
func (f *getFlags) printPages(ctx context.Context, api *console, table string, query url.Values, out printer) error {
	var all summary
	for first := true; ; first = false {
		var p pipeview.TableRows
		if err := api.get(ctx, "/tables/"+url.PathEscape(table)+"?"+query.Encode(), &p); err != nil {
			return err
		}
		if first {
			all.firstEpoch = p.Epoch
		}
		if f.limit > 0 && all.rows+len(p.Rows) >= f.limit {
			p.Rows, p.Next = p.Rows[:f.limit-all.rows], ""
		}
		all.rows += len(p.Rows)
		all.epoch = p.Epoch
		all.truncated = all.truncated || p.Truncated
		if err := out.add(p.Rows); err != nil {
			return err
		}
		if p.Next == "" {
			return out.finish(all)
		}
		query.Set("cursor", p.Next)
	}
}

func printTables(w io.Writer, output string, tables []pipeview.Table) error {
	rows := [][]string{{"TABLE", "KEY", "A KEY HAS"}}
	for _, t := range tables {
		var key []string
		for _, c := range t.Key {
			key = append(key, fmt.Sprintf("%s (%s)", c.Name, c.Type))
		}
		has := "rows"
		if t.Windows {
			has = "open windows"
		} else if t.Unique {
			has = "one row"
		}
		rows = append(rows, []string{t.Name, strings.Join(key, ", "), has})
	}
	return term.PrintList(w, output, tables, rows)
}

// scrapeConfig returns a job for Prometheus with the first table that has metrics, or "". More tables would often be
// the same rows under other names.
func scrapeConfig(api *console, tables []pipeview.Table) string {
	i := slices.IndexFunc(tables, func(t pipeview.Table) bool { return len(t.Metrics) > 0 })
	if i < 0 {
		return ""
	}
	at, _ := url.Parse(api.origin)
	text := fmt.Sprintf(`
To scrape a table with Prometheus, as %s:

scrape_configs:
  - job_name: %q
    scheme: %s
    metrics_path: %[6]s/v1/pipelines/%[2]s/metrics
    params: {table: [%[4]q]}
    static_configs: [{targets: [%[5]q]}] # list every worker
`, tables[i].Metrics[0], api.pipeline, at.Scheme, tables[i].Name, at.Host, at.Path)
	if api.header.Get("Authorization") != "" {
		text += "    authorization: {credentials_file: millrace-token} # a token of --admin-token-file\n"
	}
	return text
}
