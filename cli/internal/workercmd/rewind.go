package workercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/logview"
)

// rewindFlags holds the flags of pipeline rewind.
type rewindFlags struct {
	*target
	to        string
	acceptGap bool
	consent   term.Consent
	output    string
}

func rewind(t *term.Terminal) *cobra.Command {
	f := rewindFlags{target: newTarget(t)}
	c := &cobra.Command{
		Use:   "rewind PIPELINE --to TIME",
		Short: "Reprocess input from a given time",
		Long: `Rebuild a pipeline's state as of TIME from its input, and move its sources back. Its workers
wait meanwhile, and then write all results from there again. PIPELINE is its name or its file.

TIME is one of
  2026-01-31T12:00:00Z   RFC 3339
  2026-01-31             midnight in the pipeline's zone
  -24h                   relative to now
  earliest               the pipeline's beginning

The command first shows what will happen to each source, operator and sink. It refuses if a
source no longer has the input. If it is interrupted, run it again.

To reprocess with an edited file, deploy that first; or stop the workers, rewind with it, and
start them with it.`,
		Example: `  millrace pipeline rewind shop --to -24h --brokers kafka-1:9092 --dry-run
  millrace pipeline rewind shop.yaml --to 2026-01-31 --data data --yes`,
		Args: term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.to == "" {
				return term.Usagef("%s needs --to: a time, or earliest", c.CommandPath())
			}
			if _, err := parseRewindTime(f.to, time.Now(), time.UTC); err != nil {
				return err
			}
			return f.with(c, args[0], func(ctx context.Context, p *pipeline) error { return f.rewind(ctx, c, p) })
		},
	}
	f.addFlags(c)
	f.tier.AddForReading(c)
	f.cluster.AddRegistryFlags(c)
	f.consent.AddFlag(c)
	term.OutputFlag(c, &f.output)
	flags := c.Flags()
	flags.StringVar(&f.to, "to", "", "a time (RFC 3339), a date, a duration ago, or earliest")
	flags.BoolVar(&f.acceptGap, "accept-gap", false, "rewind even if a source lacks input or a service fails rows, which state and results then lack too; final windows without input stay")
	flags.BoolVar(&f.readOnly, "dry-run", false, "only show what would change")
	term.CompleteFlag(c, "to", cobra.FixedCompletions([]string{"earliest"}, cobra.ShellCompDirectiveNoFileComp))
	return c
}

// parseRewindTime returns the zero time for earliest.
func parseRewindTime(text string, now time.Time, zone *time.Location) (time.Time, error) {
	if text == "earliest" || text == "start" { // as group seek calls it
		return time.Time{}, nil
	}
	if at, ok := logview.ParseTime(text, now); ok {
		return at, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, nil
		}
	}
	return time.Time{}, term.Usagef("--to %q: use a time like 2026-01-31T12:00:00Z, a date like 2026-01-31, a duration ago like -24h, or earliest", text)
}

func (f *rewindFlags) rewind(ctx context.Context, c *cobra.Command, p *pipeline) (err error) {
	o, err := p.options(ctx)
	if err != nil {
		return err
	}
	o.State = &engine.StatePolicy{AcceptGap: f.acceptGap}
	to, err := parseRewindTime(f.to, time.Now(), o.Graph.Zone)
	if err != nil {
		return err
	}
	plan, err := engine.PlanRewind(ctx, o, to)
	if err != nil {
		return err
	}
	if err := f.print(p.Name, plan); err != nil {
		return err
	}
	if plan.Edited {
		f.term.Warn("notice", "this file is not the version that ran last; the state is rebuilt for this file, so start the workers with it")
	}
	if f.readOnly {
		return nil
	}
	if err := f.consent.Confirm(c, fmt.Sprintf("Rewind %s to %s?", p.Name, rewindTimeText(plan.To))); err != nil {
		return err
	}
	before, _ := engine.Observe(p.Name).Overview(ctx, p.Cluster) // only for the message
	if o.StateDir, err = os.MkdirTemp("", "millrace-rewind-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.StateDir)) }()
	if err := engine.Rewind(ctx, o, plan.To, engine.PauseInfo{By: f.caller(), Reason: "a rewind to " + rewindTimeText(plan.To)}); err != nil {
		return err
	}
	f.term.Notify("rewound", fmt.Sprintf("pipeline %s is rewound to %s; it writes its results from there again %s", p.Name, rewindTimeText(plan.To), whenRewritten(before)), "pipeline", p.Name)
	return nil
}

// whenRewritten says what makes a pipeline continue that was in this state before its rewind.
func whenRewritten(before engine.Overview) string {
	switch before.Status {
	case engine.StatusFinished, engine.StatusFailed, engine.StatusStopped, engine.StatusLost:
		return "at its next run: run it, or send SIGHUP to the `millrace run` of its folder"
	}
	if before.Pause != nil && !before.Held {
		return "when it is resumed"
	}
	return "as soon as it runs"
}

func rewindTimeText(to time.Time) string {
	if to.IsZero() {
		return "its beginning"
	}
	return to.Format(time.RFC3339Nano)
}

func (f *rewindFlags) print(name string, plan *engine.RewindPlan) error {
	if f.output == "json" {
		return term.PrintJSON(f.term, plan)
	}
	if _, err := fmt.Fprintf(f.term, "A rewind of %s to %s:\n", name, rewindTimeText(plan.To)); err != nil {
		return err
	}
	rows := [][]string{{"COMPONENT", "ROWS FOR STATE", "ROWS AGAIN", "WHAT HAPPENS"}}
	for _, e := range plan.Effects {
		replayed, again := none, none
		if e.Kind == "source" {
			replayed, again = term.Thousands(e.Replayed), term.Thousands(e.Rows)
		}
		rows = append(rows, []string{e.Kind + " " + e.Name, replayed, again, e.Effect})
	}
	if err := term.PrintTable(f.term, term.WrapLastColumn(rows, f.term.OutWidth())); err != nil {
		return err
	}
	for _, gap := range plan.Gaps {
		if _, err := fmt.Fprintf(f.term, "\nWarning: totals and other results can lack data or differ from now on: %s.\n", term.Printable(gap)); err != nil {
			return err
		}
	}
	return nil
}
