package workercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// readsAtOnce is how many pipelines list reads at a time.
	readsAtOnce = 16
	// errorWidth is how many characters of an error the list shows.
	errorWidth = 100
	// unknownState is that of a pipeline that could not be read.
	unknownState engine.Status = "unknown"
)

func list(t *term.Terminal) *cobra.Command {
	at, output := newTarget(t), ""
	at.readOnly = true
	c := &cobra.Command{
		Use:   "list",
		Short: "List the pipelines of a log, with each one's status and last error",
		Long: `List every pipeline that has run on a log, or has failed to start there. The command asks no worker.

A pipeline is running (or starting, restoring, rebuilding, retrying), paused, failed, finished,
stopped, or lost. Lost means no heartbeat: its worker was killed, is frozen or cannot reach the
log. The counters are those of the latest run.

It needs describe on each pipeline's group and source topics, and read on NAME.pipeline-status.`,
		Example: `  millrace pipeline list --brokers kafka-1:9092
  millrace pipeline list --data ./data -o json`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return at.withLog(c, func(ctx context.Context, cluster client.Cluster) error {
				names, err := engine.ListPipelines(ctx, cluster)
				if err != nil {
					return err
				}
				all, err := readAll(names, func(name string) (engine.Overview, error) { return at.overview(ctx, c, cluster, engine.Observe(name)) })
				return errors.Join(printList(t, output, all), err)
			})
		},
	}
	at.addFlags(c)
	term.OutputFlag(c, &output)
	return c
}

// readAll returns an entry for each name. One that ACLs hide has a warning, and any other failure is also returned.
func readAll(names []string, read func(name string) (engine.Overview, error)) ([]pipeview.Pipeline, error) {
	all, errs := make([]pipeview.Pipeline, len(names)), make([]error, len(names))
	turns := make(chan struct{}, readsAtOnce)
	var reads sync.WaitGroup
	for i, name := range names {
		turns <- struct{}{}
		reads.Go(func() {
			defer func() { <-turns }()
			o, err := read(name)
			switch {
			case errors.Is(err, client.ErrNotAuthorized):
				o = engine.Overview{Status: unknownState, Warning: "its state is not shown: " + missingToObserve(name, err)}
			case err != nil:
				o, errs[i] = engine.Overview{Status: unknownState}, fmt.Errorf("pipeline %s: %w", name, err)
			}
			all[i] = pipeview.Of(name, o)
			all[i].Nodes = nil
		})
	}
	reads.Wait()
	return all, errors.Join(errs...)
}

// printList prints the list, and below a table what does not fit into it.
func printList(t *term.Terminal, output string, all []pipeview.Pipeline) error {
	rows := [][]string{{"NAME", "STATUS", "SINCE", "VERSION", "WORKERS", "ROWS IN", "ROWS OUT", "LAG", "LATE", "ERRORS", "LAST ERROR"}}
	var notes []string
	for _, p := range all {
		rows = append(rows, []string{
			p.Name, statusCell(p), age(p.Since), cmp.Or(p.Version, none), workerCount(p),
			count(p.RowsIn), count(p.RowsOut), count(p.LagRows), count(p.Late), count(p.Errors), shortError(p),
		})
		if p.Pause != nil {
			notes = append(notes, p.Name+": "+pauseNote(p))
		}
		for _, d := range p.Stalls() {
			notes = append(notes, p.Name+": "+d.Text)
		}
		for _, empty := range p.EmptyTopics {
			notes = append(notes, p.Name+": "+empty.Text)
		}
		if p.Warning != "" {
			notes = append(notes, p.Name+": "+p.Warning)
		}
	}
	if err := term.PrintList(t, output, all, rows); err != nil || output == "json" {
		return err
	}
	for _, note := range notes {
		fmt.Fprintln(t.Errors(), term.Printable(note))
	}
	return nil
}

// statusCell adds to the status what keeps a running pipeline from writing.
func statusCell(p pipeview.Pipeline) string {
	switch {
	case len(p.Stalls()) > 0:
		return string(p.State) + " (results wait)"
	case len(p.EmptyTopics) > 0:
		return string(p.State) + " (empty topic)"
	}
	return string(p.State)
}

// workerCount does not claim that a held pipeline has no workers: they wait outside the group.
func workerCount(p pipeview.Pipeline) string {
	if p.State == unknownState || p.Pause != nil && p.Pause.Held {
		return none
	}
	return strconv.Itoa(len(p.Workers))
}

// errorIsPast reports whether a pipeline's last error no longer keeps it, or a new version of it, from running.
func errorIsPast(p pipeview.Pipeline) bool {
	return !p.LastError.Refused && p.State != engine.StatusFailed && p.State != engine.StatusRetrying
}

func shortError(p pipeview.Pipeline) string {
	e := p.LastError
	if e == nil {
		return none
	}
	text, _, cut := strings.Cut(e.Text, "\n")
	if runes := []rune(text); len(runes) > errorWidth {
		text, cut = string(runes[:errorWidth]), true
	}
	if cut {
		text += "…"
	}
	if e.Refused {
		text = "a new worker or version could not start: " + text
	}
	if errorIsPast(p) {
		return "past, " + age(e.At) + " ago: " + text
	}
	return age(e.At) + " ago: " + text
}

// age returns the time since t in its largest unit: 42s, 7m, 30h, 3d.
func age(t time.Time) string {
	switch d := max(time.Since(t), 0); {
	case t.IsZero():
		return none
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/(24*time.Hour))
	}
}
