package workercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/pipefile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// rewindFlags holds the flags of pipeline rewind.
type rewindFlags struct {
	*target
	to          string
	acceptGap   bool
	downstream  bool
	only        bool
	readerFiles []string
	consent     term.Consent
	output      string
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

Other pipelines that read its results would count them twice, so the command refuses and names
them. With --downstream it rewinds them too, and their readers, and they skip the old results.

To reprocess with an edited file, deploy that first; or stop the workers, rewind with it, and
start them with it.`,
		Example: `  millrace pipeline rewind shop --to -24h --brokers kafka-1:9092 --dry-run
  millrace pipeline rewind shop --to -1h --downstream
  millrace pipeline rewind shop.yaml --to 2026-01-31 --data data --yes`,
		Args: term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) error {
			if f.to == "" {
				return term.Usagef("%s needs --to: a time, or earliest", c.CommandPath())
			}
			if f.downstream && f.only {
				return term.Usagef("--downstream and --only exclude each other")
			}
			if len(f.readerFiles) > 0 && !f.downstream {
				return term.Usagef("--reader needs --downstream")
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
	flags.BoolVar(&f.downstream, "downstream", false, "also rewind all pipelines that read its results, however indirectly")
	flags.BoolVar(&f.only, "only", false, "rewind only this pipeline, even if others then count its results twice")
	flags.StringArrayVar(&f.readerFiles, "reader", nil, "with --downstream, the `file` of a reader whose workers have it at another path; can be repeated")
	flags.BoolVar(&f.readOnly, "dry-run", false, "only show what would change")
	term.CompleteFlag(c, "to", cobra.FixedCompletions([]string{"earliest"}, cobra.ShellCompDirectiveNoFileComp))
	return c
}

// parseRewindTime returns the zero time for earliest.
func parseRewindTime(text string, now time.Time, zone *time.Location) (time.Time, error) {
	if text == "earliest" || text == "start" { // as group seek calls it
		return time.Time{}, nil
	}
	if at, ok := logview.ParseTime(text, now, zone); ok {
		return at, nil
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
	reader, err := f.readers(p)
	if err != nil {
		return err
	}
	plans, err := f.plan(ctx, o, to, reader)
	if err != nil {
		return err
	}
	if err := f.print(plans, to); err != nil || f.readOnly {
		return err
	}
	if !f.downstream {
		to = plans[0].To
	}
	var names []string
	for _, plan := range plans {
		names = append(names, plan.Pipeline)
	}
	if err := f.consent.Confirm(c, fmt.Sprintf("Rewind %s to %s?", strings.Join(names, ", "), rewindTimeText(to))); err != nil {
		return err
	}
	before := map[string]engine.Overview{}
	for _, name := range names {
		before[name], _ = engine.Observe(name).Overview(ctx, p.Cluster) // only for the message
	}
	if o.StateDir, err = os.MkdirTemp("", "millrace-rewind-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.StateDir)) }()
	why := engine.PauseInfo{By: f.caller(), Reason: "a rewind to " + rewindTimeText(to)}
	if f.downstream {
		why.Reason = fmt.Sprintf("a rewind of %s to %s with --downstream", p.Name, rewindTimeText(to))
		err = engine.RewindDownstream(ctx, o, to, why, reader)
	} else {
		err = engine.Rewind(ctx, o, to, why)
	}
	if err != nil {
		return err
	}
	for _, name := range names {
		f.term.Notify("rewound", fmt.Sprintf("pipeline %s is rewound to %s; it writes its results from there again %s", name, rewindTimeText(to), whenRewritten(before[name])), "pipeline", name)
	}
	return nil
}

// readers returns what finds the file of a pipeline that is downstream of first.
func (f *rewindFlags) readers(first *pipeline) (engine.ReaderOptions, error) {
	given := map[string]*dsl.Graph{}
	for _, file := range f.readerFiles {
		g, err := pipefile.Load(f.term, file)
		if err != nil {
			return nil, err
		}
		given[g.Name] = g
	}
	return func(ctx context.Context, name string) (engine.Options, error) {
		p := &pipeline{Name: name, Cluster: first.Cluster, target: f.target, graph: given[name], fileFlag: "--reader"}
		o, err := p.options(ctx)
		if err != nil {
			return o, fmt.Errorf("pipeline %s is downstream of %s, and nothing was changed: %w; if it is no longer used, run `millrace pipeline delete %[1]s`", name, first.Name, err)
		}
		return o, nil
	}, nil
}

// plan returns the plan of each pipeline that is rewound.
func (f *rewindFlags) plan(ctx context.Context, o engine.Options, to time.Time, reader engine.ReaderOptions) ([]*engine.RewindPlan, error) {
	if f.downstream {
		return engine.PlanRewindDownstream(ctx, o, to, reader)
	}
	plan, err := engine.PlanRewind(ctx, o, to)
	if err != nil && !f.only && !f.acceptGap {
		// Readers are named before a gap, since a rewind with --downstream may have none.
		o.State = &engine.StatePolicy{AcceptGap: true}
		plan, _ = engine.PlanRewind(ctx, o, to)
	}
	if plan != nil && len(plan.Readers) > 0 && !f.only {
		return nil, fmt.Errorf("pipeline %s would write results again, and %s would count them twice, so nothing was changed:\n"+
			"to rewind all that read it too, add --downstream; to rewind %[1]s alone all the same, add --only", plan.Pipeline, pipelinesText(plan.Readers))
	}
	return []*engine.RewindPlan{plan}, err
}

func pipelinesText(names []string) string {
	if len(names) == 1 {
		return "pipeline " + names[0]
	}
	return "pipelines " + strings.Join(names, ", ")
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

// print shows the plans of a rewind to a time.
func (f *rewindFlags) print(plans []*engine.RewindPlan, to time.Time) (err error) {
	switch {
	case f.output == "json" && f.downstream:
		err = term.PrintJSON(f.term, plans)
	case f.output == "json":
		err = term.PrintJSON(f.term, plans[0])
	default:
		for i := 0; i < len(plans) && err == nil; i++ {
			err = f.printPlan(plans[i], f.title(plans[i], to, i == 0))
		}
	}
	for i, plan := range plans {
		file := "this file"
		if i > 0 {
			file = "the file of " + plan.Pipeline
		}
		if plan.Edited {
			f.term.Warn("notice", file+" is not the version that ran last; the state is rebuilt for this file, so start the workers with it")
		}
	}
	return err
}

func (f *rewindFlags) title(plan *engine.RewindPlan, asked time.Time, first bool) string {
	title := fmt.Sprintf("A rewind of %s to %s", plan.Pipeline, rewindTimeText(plan.To))
	switch {
	case !f.downstream || asked.IsZero():
	case plan.To.IsZero():
		title += ", since it has no rewind point early enough"
	default:
		title += ", its last rewind point that is early enough"
	}
	if first {
		return title
	}
	return "\n" + title
}

func (f *rewindFlags) printPlan(plan *engine.RewindPlan, title string) error {
	if _, err := fmt.Fprintf(f.term, "%s:\n", title); err != nil {
		return err
	}
	rows := [][]string{{"COMPONENT", "OFFSETS FOR STATE", "OFFSETS AGAIN", "WHAT HAPPENS"}}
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
	if len(plan.Readers) > 0 {
		_, err := fmt.Fprintf(f.term, "\nWarning: %s will count results twice.\n", pipelinesText(plan.Readers))
		return err
	}
	return nil
}
