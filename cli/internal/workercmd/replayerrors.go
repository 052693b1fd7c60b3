package workercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// replayPoll is how often the command looks for outcomes.
	replayPoll = 250 * time.Millisecond
	// shownCounts is how many causes or reasons a table lists.
	shownCounts = 20
)

// replayFlags holds the flags of pipeline replay-errors.
type replayFlags struct {
	*target
	filter  engine.ErrorFilter
	since   string
	wait    time.Duration
	consent term.Consent
	output  string
}

func replayErrors(t *term.Terminal) *cobra.Command {
	f := replayFlags{target: newTarget(t)}
	c := &cobra.Command{
		Use:   "replay-errors PIPELINE",
		Short: "Reprocess failed records",
		Long: `Reprocess the records in a pipeline's dead-letter topics, starting at their sources, after you have
deployed a fix. PIPELINE is its name or its file. Other readers of the sources see nothing.

The command first shows the letters by cause, and what they will do to state and to each sink. It
then waits for the workers, and reports each record as replayed, late, failed again or not
replayable. If no worker runs, the next run reprocesses the records.

A letter is reprocessed once, however often the command runs or is interrupted. A record that fails
again gets a new letter, which a later command can reprocess.`,
		Example: `  millrace pipeline replay-errors shop --brokers kafka-1:9092 --dry-run
  millrace pipeline replay-errors shop.yaml --since -24h --node parse --yes`,
		Args: term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if f.filter.Since, err = parseSince(f.since); err != nil {
				return err
			}
			return f.with(c, args[0], func(ctx context.Context, p *pipeline) error { return f.replay(ctx, c, p) })
		},
	}
	f.addFlags(c)
	f.tier.AddForReading(c)
	f.cluster.AddRegistryFlags(c)
	f.consent.AddFlag(c)
	term.OutputFlag(c, &f.output)
	flags := c.Flags()
	flags.StringVar(&f.since, "since", "", "only letters written since this time (RFC 3339), or a duration ago such as -24h")
	flags.StringVar(&f.filter.Source, "source", "", "only letters of records that this source has read")
	flags.StringVar(&f.filter.Node, "node", "", "only letters of rows that have failed at this component")
	term.DurationVar(flags, &f.wait, "wait", 5*time.Minute, "how long to wait for the outcomes; 0s does not wait")
	flags.BoolVar(&f.readOnly, "dry-run", false, "only show what would change")
	return c
}

func parseSince(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, form := range []string{text, "-" + text} {
		if at, ok := logview.ParseTime(form, time.Now(), time.UTC); ok {
			return at, nil
		}
	}
	return time.Time{}, term.Usagef("--since %q: use a time like 2026-01-31T12:00:00Z, or a duration ago like -24h", text)
}

// replayReport is the command's result as JSON.
type replayReport struct {
	Preview  *engine.ErrorReplay   `json:"preview"`
	Outcomes *engine.ErrorOutcomes `json:"outcomes"` // null if nothing was asked of the workers
}

func (f *replayFlags) replay(ctx context.Context, c *cobra.Command, p *pipeline) error {
	o, err := p.options(ctx)
	if err != nil {
		return err
	}
	r, err := engine.PlanErrorReplay(ctx, o, f.filter)
	if err != nil {
		return err
	}
	observer := engine.Observe(p.Name)
	now, err := observer.Overview(ctx, p.Cluster)
	if err != nil {
		return err
	}
	if len(now.Workers) > 0 && now.Version != "" && now.Version != r.Version {
		return fmt.Errorf("pipeline %s runs version %s, and this file is version %s: deploy the file first, since the workers reprocess with the version that they run", p.Name, now.Version, r.Version)
	}
	if f.output != "json" {
		if err := f.printPreview(p.Name, r); err != nil {
			return err
		}
	}
	report := replayReport{Preview: r}
	if f.readOnly || r.Records+r.Earlier.Waiting == 0 {
		return f.printReport(report)
	}
	if r.Records > 0 {
		if err := f.consent.Confirm(c, fmt.Sprintf("Reprocess %s in %s?", term.Quantity(int64(r.Records), "record"), p.Name)); err != nil {
			return err
		}
	}
	if err := r.Start(ctx); err != nil {
		return err
	}
	outcomes, err := f.await(ctx, p, r, observer)
	report.Outcomes = outcomes
	if outcomes == nil {
		return err
	}
	return errors.Join(f.printReport(report), err)
}

// await returns the outcomes once all are known, or no worker will add to them. With an error they may be nil.
func (f *replayFlags) await(ctx context.Context, p *pipeline, r *engine.ErrorReplay, observer *engine.Observer) (*engine.ErrorOutcomes, error) {
	defer f.term.Clear()
	for deadline := time.Now().Add(f.wait); ; {
		now, err := observer.Overview(ctx, p.Cluster) // first, so that a worker's last outcomes are not missed
		if err != nil {
			return nil, err
		}
		outcomes, err := r.Outcomes(ctx)
		if err != nil {
			return nil, err
		}
		waiting := term.Quantity(int64(outcomes.Waiting), "record")
		switch when := whenReplayed(now); {
		case outcomes.Waiting == 0:
			return &outcomes, nil
		case when != "" || f.wait == 0:
			f.term.Notify("replay_waits", fmt.Sprintf("%s will be reprocessed %s; run this command again to see the outcome", waiting, cmp.Or(when, "shortly")), "pipeline", p.Name)
			return &outcomes, nil
		case time.Now().After(deadline):
			return &outcomes, fmt.Errorf("the workers have not taken %s within %v, but still will: see their logs, and check that they have read and write on the topic %s",
				waiting, f.wait, p.Name+topicname.ReplaysSuffix)
		}
		f.term.Progress(waiting + " to go")
		if err := wait.For(ctx, replayPoll); err != nil {
			return &outcomes, fmt.Errorf("reprocessing continues without this command: %w", err)
		}
	}
}

// whenReplayed says when a pipeline that takes no records now will do so, and returns "" for any other.
func whenReplayed(o engine.Overview) string {
	switch {
	case o.Held:
		return "when the command that holds the pipeline is done"
	case len(o.Workers) == 0:
		return "at the next run, since no worker runs now"
	case o.Pause != nil:
		return "when the pipeline is resumed"
	case !slices.ContainsFunc(o.Workers, func(w engine.WorkerOverview) bool { return w.Status != "" }) && o.Status == engine.StatusRunning:
		return "when the workers are restarted, since they cannot read the pipeline's status topic"
	}
	return ""
}

func (f *replayFlags) printPreview(name string, r *engine.ErrorReplay) error {
	var b strings.Builder
	width, topics := f.term.OutWidth(), strings.Join(r.Topics, ", ")
	if r.Records == 0 {
		fmt.Fprintf(&b, "%s has no dead letters to reprocess in %s.\n", name, topics)
	} else {
		fmt.Fprintf(&b, "%s will be reprocessed in %s, from the dead letters in %s:\n", term.Quantity(int64(r.Records), "record"), name, topics)
		writeTable(&b, countRows("CAUSE", r.Letters), width)
		rows := [][]string{{"COMPONENT", "RECORDS", "WHAT HAPPENS"}}
		for _, e := range r.Effects {
			kind := "state of "
			if e.Sink {
				kind = "sink "
			}
			rows = append(rows, []string{kind + e.Node, term.Thousands(int64(e.Records)), e.Text})
		}
		b.WriteString("\n")
		writeTable(&b, rows, width)
	}
	if len(r.Unreplayable) > 0 {
		b.WriteString("\nNot replayable, and left out of all other counts:\n")
		writeTable(&b, countRows("WHY", r.Unreplayable), width)
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(&b, "\nWarning: %s.\n", term.Printable(warning))
	}
	if len(r.Readers) > 0 {
		fmt.Fprintf(&b, "\nWarning: the results are read by %s, where rows are late if their windows have closed. To count those too, run this instead, with a time before the rows failed:\n  millrace pipeline rewind %s --to TIME --downstream\n",
			pipelinesText(r.Readers), name)
	}
	if r.Left > 0 {
		fmt.Fprintf(&b, "\nOne command reprocesses a limited amount: run it again for the other %s.\n", term.Quantity(int64(r.Left), "letter"))
	}
	if e := r.Earlier; e.Replayed+e.Late+e.FailedAgain+e.NotReplayable+e.Waiting > 0 {
		writeOutcomes(&b, "Earlier commands", e)
	}
	_, err := f.term.Write([]byte(b.String()))
	return err
}

func (f *replayFlags) printReport(report replayReport) error {
	if f.output == "json" {
		return term.PrintJSON(f.term, report)
	}
	if report.Outcomes == nil {
		return nil
	}
	var b strings.Builder
	writeOutcomes(&b, "Records", *report.Outcomes)
	_, err := f.term.Write([]byte(b.String()))
	return err
}

func writeOutcomes(b *strings.Builder, title string, o engine.ErrorOutcomes) {
	fmt.Fprintf(b, "\n%s: %d replayed, %d late, %d failed again, %d not replayable", title, o.Replayed, o.Late, o.FailedAgain, o.NotReplayable)
	if o.Waiting > 0 {
		fmt.Fprintf(b, ", %d waiting", o.Waiting)
	}
	b.WriteString(".\n")
	for _, c := range foremost(o.Reasons) {
		fmt.Fprintf(b, "  %d %s\n", c.Count, term.Printable(c.Reason))
	}
}

func countRows(reason string, counts []engine.ErrorCount) [][]string {
	rows := [][]string{{"SOURCE", "COMPONENT", "LETTERS", reason}}
	for _, c := range foremost(counts) {
		rows = append(rows, []string{cmp.Or(c.Source, none), cmp.Or(c.Node, none), term.Thousands(int64(c.Count)), c.Reason})
	}
	return rows
}

// foremost returns the first counts, and the sum of the others.
func foremost(counts []engine.ErrorCount) []engine.ErrorCount {
	if len(counts) <= shownCounts {
		return counts
	}
	others := engine.ErrorCount{Reason: "others, which -o json lists"}
	for _, c := range counts[shownCounts:] {
		others.Count += c.Count
	}
	return append(counts[:shownCounts:shownCounts], others)
}

func writeTable(b *strings.Builder, rows [][]string, width int) {
	_ = term.PrintTable(b, term.WrapLastColumn(rows, width)) // a Builder takes everything
}
