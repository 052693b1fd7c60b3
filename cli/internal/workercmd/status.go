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

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/pipeview"
	"github.com/millrace/millrace/log/client"
)

// statusFlags holds the flags of pipeline status.
type statusFlags struct {
	cluster *remote.Cluster
	console consoleFlags
	output  string
}

func status(t *term.Terminal) *cobra.Command {
	f := statusFlags{cluster: remote.New(t)}
	c := &cobra.Command{
		Use:   "status PIPELINE",
		Short: "Show a pipeline's workers, shards, lag and state",
		Long: `Show a pipeline's workers, each shard's share and lag, whom the others wait for, backlogs, and each
operator's state in memory and on disk.

If --brokers, --profile, the environment or the current profile names brokers, the command reads the
log. That needs no worker, but shows the state only of a pipeline with several shards.

Otherwise, and with --console, it asks a console, which adds that worker's own status. --user,
--password-file, --token-file and --tls-ca then apply to the console. It needs the console's own
login; a token of --admin-token-file only reads tables.`,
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
	f.cluster.AddFlags(c)
	f.console.addAddress(c)
	c.MarkFlagsMutuallyExclusive("console", "brokers")
	remote.RequiresACL(c, "describe", "group")
	term.OutputFlag(c, &f.output)
	return c
}

func (f *statusFlags) read(t *term.Terminal, c *cobra.Command, name string) (p pipeview.Pipeline, err error) {
	flags := c.Flags()
	switch {
	case name == "":
		return p, term.Usagef("the pipeline's name is empty")
	case !flags.Changed("console") && f.cluster.Named(flags):
		return f.readLog(c, name)
	}
	value := func(flag string) string { return flags.Lookup(flag).Value.String() }
	f.console.user, f.console.tokenFile, f.console.ca = value("user"), value("token-file"), value("tls-ca")
	f.console.password = remote.PasswordFile{Name: "password-file", Path: value("password-file")}
	api, err := f.console.open(t, name)
	if err != nil {
		return p, err
	}
	defer api.close()
	if err = api.get(c.Context(), "", &p); errors.Is(err, errUnreachable) {
		err = fmt.Errorf("%w, or read the log with --brokers", err)
	}
	return p, err
}

func (f *statusFlags) readLog(c *cobra.Command, name string) (p pipeview.Pipeline, err error) {
	err = f.cluster.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		o, err := engine.Observe(name).Overview(ctx, conn.Cluster())
		switch {
		case errors.Is(err, engine.ErrUnknownPipeline):
			return fmt.Errorf("%w at %s: give the name that its file has under pipeline (see millrace group list)", err, f.cluster.Brokers)
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Errorf("the brokers did not answer within %v (see millrace cluster info): %w", requestTimeout, err)
		}
		p = pipeview.Of(name, o)
		return err
	})
	return p, err
}

// printStatus prints what needs attention, and then the tables that have rows.
func printStatus(w io.Writer, p pipeview.Pipeline) error {
	lines := slices.Concat([]string{headline(p)}, sharingNotes(p), connectorNotes(p))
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
	line += fmt.Sprintf(", at epoch %d", p.Epoch)
	if len(p.Shards) > 1 {
		line += fmt.Sprintf(", in %d shards", len(p.Shards))
	}
	switch {
	case p.Restore != nil:
		line += fmt.Sprintf("; %s of about %s", term.Thousands(p.Restore.Done), term.Quantity(p.Restore.Total, "changelog record"))
	case p.Error != "":
		line += "; " + p.Error
	}
	return line
}

func connectorNotes(p pipeview.Pipeline) (lines []string) {
	for _, n := range p.Nodes {
		if n.Snapshot != nil {
			lines = append(lines, fmt.Sprintf("%s: snapshot at %s of about %s", connectorName(n.ID), term.Thousands(n.Snapshot.Done), term.Quantity(n.Snapshot.Total, "row")))
		}
		if n.Backlog != nil {
			lines = append(lines, fmt.Sprintf("%s: backlog of %s", connectorName(n.ID), clusterctl.Bytes(*n.Backlog)))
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
				n.ID, clusterctl.Bytes(s.Bytes), term.Thousands(s.Keys - s.KeysOnDisk), clusterctl.Bytes(s.DiskBytes), term.Thousands(s.KeysOnDisk),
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
