package workercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/internal/text/bytesize"
)

// statusFlags holds the flags of pipeline status.
type statusFlags struct {
	log     *target
	console consoleFlags
	output  string
}

func status(t *term.Terminal) *cobra.Command {
	f := statusFlags{log: newTarget(t)}
	f.log.readOnly = true
	c := &cobra.Command{
		Use:   "status PIPELINE",
		Short: "Show a pipeline's workers, shards, lag and state",
		Long: `Show a pipeline's last error, its workers, each shard's share and lag, the worker that the others
wait for, what holds results back, backlogs, and each operator's state in memory and on disk.

If --brokers, --profile, the environment or the current profile names brokers, the command reads the
log, which needs no worker. With --data it reads the log of a run that has ended.

Otherwise, and with --console, it asks a console, which adds that worker's own status. --user,
--password-file, --token-file and --tls-ca then apply to the console. It needs the console's own
login; a token of --admin-token-file only reads tables. Without any of these flags, if the default
console does not answer or does not know the pipeline, it reads the log at the default brokers.`,
		Example: `  millrace pipeline status shop --brokers kafka-1:9092
  millrace pipeline status shop -o json --console worker-1:9640 --token-file login`,
		Args:              term.ExactArgs("a pipeline's name"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(c *cobra.Command, args []string) error {
			p, err := f.read(t, c, args[0])
			switch {
			case err != nil:
				return err
			case f.output == "json":
				return term.PrintJSON(t, p)
			}
			return printStatus(t, p)
		},
	}
	f.log.addFlags(c)
	f.console.addAddress(c)
	c.MarkFlagsMutuallyExclusive("console", "brokers")
	c.MarkFlagsMutuallyExclusive("console", "data")
	remote.RequiresACL(c, "describe", "group")
	term.OutputFlag(c, &f.output)
	return c
}

func (f *statusFlags) read(t *term.Terminal, c *cobra.Command, name string) (p pipeview.Pipeline, err error) {
	flags := c.Flags()
	switch {
	case name == "":
		return p, term.Usagef("the pipeline's name is empty")
	case !flags.Changed("console") && (f.log.data != "" || f.log.cluster.Named(flags)):
		return f.readLog(c, name)
	}
	value := func(flag string) string { return flags.Lookup(flag).Value.String() }
	f.console.user = value("user")
	f.console.tokenFile = value("token-file")
	f.console.ca = value("tls-ca")
	f.console.password = remote.PasswordFile{Name: "password-file", Path: value("password-file")}
	api, err := f.console.open(t, name)
	if err != nil {
		return p, err
	}
	defer api.close()
	err = api.get(c.Context(), "", &p)
	unreachable := errors.Is(err, errUnreachable)
	chosen := slices.ContainsFunc([]string{"console", "user", "password-file", "token-file", "tls-ca"}, flags.Changed)
	switch {
	case !chosen && (unreachable || errors.As(err, new(notFound))):
		if p, err = f.readLog(c, name); err != nil && unreachable {
			err = fmt.Errorf("%w; no console answers at %s either (see --console)", err, api.origin)
		}
	case unreachable:
		err = fmt.Errorf("%w, or read the log with --brokers", err)
	}
	return p, err
}

func (f *statusFlags) readLog(c *cobra.Command, arg string) (view pipeview.Pipeline, err error) {
	err = f.log.with(c, arg, func(ctx context.Context, p *pipeline) error {
		o, err := f.log.overview(ctx, c, p.Cluster, engine.Observe(p.Name))
		view = pipeview.Of(p.Name, o)
		return err
	})
	return view, err
}

// printStatus prints what needs attention, and then the tables that have rows.
func printStatus(w io.Writer, p pipeview.Pipeline) error {
	lines := slices.Concat([]string{headline(p)}, stateNotes(p), sharingNotes(p), connectorNotes(p))
	for _, line := range lines {
		if _, err := fmt.Fprintln(w, term.Printable(line)); err != nil {
			return err
		}
	}
	for _, rows := range [][][]string{shardRows(p), workerRows(p), stateRows(p)} {
		if len(rows) > 1 {
			fmt.Fprintln(w)
			if err := term.PrintTable(w, rows); err != nil {
				return err
			}
		}
	}
	return nil
}

func headline(p pipeview.Pipeline) string {
	line := fmt.Sprintf("%s: %s", p.Name, p.State)
	if p.Local && len(p.Workers) > 1 {
		line += " on worker " + p.Worker
	}
	if p.Epoch > 0 { // or it has none yet, or ACLs hide it
		line += fmt.Sprintf(", at epoch %d", p.Epoch)
	}
	if len(p.Shards) > 1 {
		line += fmt.Sprintf(", in %d shards", len(p.Shards))
	}
	switch {
	case p.Restore != nil:
		line += fmt.Sprintf("; %s of about %s", term.Thousands(p.Restore.Done), term.Quantity(p.Restore.Total, "changelog record"))
	case p.Error != "" && !hasLastError(p):
		line += "; " + p.Error
	}
	return line
}

// hasLastError reports whether the pipeline's present error is also its last one.
func hasLastError(p pipeview.Pipeline) bool { return p.LastError != nil && p.LastError.Text == p.Error }

// stateNotes returns since when the pipeline has its state, its counters, delays and losses, its pause and its last error.
func stateNotes(p pipeview.Pipeline) (lines []string) {
	if !p.Since.IsZero() {
		since := "since"
		if p.State == engine.StatusLost {
			since = "last sign of life at"
		}
		lines = append(lines, fmt.Sprintf("%s %s (%s ago)", since, p.Since.Format(time.RFC3339), age(p.Since)))
	}
	if p.RowsOut != nil {
		lines = append(lines, fmt.Sprintf("rows: %s in, %s out, %s late, %s failed", count(p.RowsIn), count(p.RowsOut), count(p.Late), count(p.Errors)))
	}
	for _, c := range p.Causes {
		lines = append(lines, fmt.Sprintf("  %s failed at %s, last %s ago: %s", term.Thousands(c.Rows), c.Node, age(c.Last), c.Pattern))
	}
	for _, d := range p.Delays {
		lines = append(lines, d.Text)
	}
	for _, t := range p.EmptyTopics {
		lines = append(lines, t.Text)
	}
	for _, m := range p.Migrations {
		lines = append(lines, m.Text)
	}
	for _, l := range p.Losses {
		if l.Kind == "incomplete" { // its text has the time that matters
			lines = append(lines, l.Text)
		} else {
			lines = append(lines, fmt.Sprintf("%s (since %s, last %s ago)", l.Text, l.First.Format(time.RFC3339), age(l.Last)))
		}
	}
	if p.Pause != nil {
		lines = append(lines, pauseNote(p))
	}
	if e := p.LastError; e != nil {
		what := "last error"
		if e.Refused {
			what = "a new worker or version could not start"
		} else if errorIsPast(p) {
			what = "past error"
		}
		lines = append(lines, strings.Split(fmt.Sprintf("%s at %s (%s ago): %s", what, e.At.Format(time.RFC3339), age(e.At), e.Text), "\n")...)
	}
	return lines
}

func connectorNotes(p pipeview.Pipeline) (lines []string) {
	for _, t := range p.Suspended {
		lines = append(lines, t.Text)
	}
	for _, n := range p.Nodes {
		if n.Snapshot != nil {
			lines = append(lines, fmt.Sprintf("%s: snapshot at %s of about %s", connectorName(n.ID), term.Thousands(n.Snapshot.Done), term.Quantity(n.Snapshot.Total, "row")))
		}
		if n.NoTopic && p.State == engine.StatusRunning {
			lines = append(lines, connectorName(n.ID)+": no topic matches its pattern yet, or the ACLs hide them all")
		}
		if n.TooOld > 0 {
			lines = append(lines, fmt.Sprintf("%s: skipped %s older than max_age", connectorName(n.ID), term.Quantity(n.TooOld, "row")))
		}
		if n.Backlog != nil {
			lines = append(lines, fmt.Sprintf("%s: backlog of %s", connectorName(n.ID), bytesize.Format(*n.Backlog)))
		}
		if n.Outage != "" && n.Outage != p.Error {
			lines = append(lines, n.Outage)
		}
	}
	return lines
}

func stateRows(p pipeview.Pipeline) [][]string {
	rows := [][]string{{"OPERATOR", "MEMORY", "KEYS IN MEMORY", "DISK", "KEYS ONLY ON DISK", "MISSES", "EVICTIONS", "STALLED"}}
	for _, n := range p.Nodes {
		if s := n.State; s != nil {
			rows = append(rows, []string{
				n.ID, bytesize.Format(s.Bytes), term.Thousands(s.Keys - s.KeysOnDisk), bytesize.Format(s.DiskBytes), term.Thousands(s.KeysOnDisk),
				term.Thousands(s.Misses), term.Thousands(s.Evictions), seconds(s.StalledSeconds, time.Millisecond),
			})
		}
	}
	return rows
}

func seconds(s float64, unit time.Duration) string {
	return time.Duration(s * float64(time.Second)).Round(unit).String()
}

// connectorName turns the API's ID of a source or sink into the name that its outages have.
func connectorName(id string) string {
	if name, ok := strings.CutPrefix(id, "sink."); ok {
		return "sink " + name
	}
	return "source " + id
}
