package workercmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/launch"
)

// deleteFlags holds the flags of pipeline delete.
type deleteFlags struct {
	*target
	consent   term.Consent
	keepSlots bool
}

func deleteCommand(t *term.Terminal) *cobra.Command {
	f := deleteFlags{target: newTarget(t)}
	c := &cobra.Command{
		Use:   "delete PIPELINE|FILE",
		Short: "Delete a stopped pipeline's state, positions and replication slots",
		Long: `Delete all that a pipeline owns: its internal topics, its group, its replication slots, and its
state in --data. The topics, tables and files of its sources and sinks stay. The command shows
all this and asks first.

Stop the workers before. A later run of the file starts from scratch, and refuses
files and topics that still have its results. After a failure or a
crash, repeat the command.

Replication slots are found through the pipeline's file. Pass the file instead of the name if it
is no longer where the workers read it.`,
		Example: `  millrace pipeline delete shop --brokers kafka-1:9092 --dry-run
  millrace pipeline delete shop.yaml --data data`,
		Args: term.ExactArgs("a pipeline's name or file"),
		RunE: func(c *cobra.Command, args []string) error {
			return f.with(c, args[0], func(ctx context.Context, p *pipeline) error { return f.delete(ctx, c, p) })
		},
	}
	f.addFlags(c)
	f.cluster.AddRegistryFlags(c)
	f.consent.AddFlag(c)
	c.Flags().BoolVar(&f.readOnly, "dry-run", false, "only show what would be deleted")
	c.Flags().BoolVar(&f.keepSlots, "keep-slots", false, "leave replication slots and publications, as when their database is gone")
	return c
}

// removal is all that the command deletes.
type removal struct {
	log   *engine.Deletion // nil if the log has nothing of the pipeline
	slots *engine.Options  // set if sources have left something on other systems
	files []string
}

func (f *deleteFlags) delete(ctx context.Context, c *cobra.Command, p *pipeline) error {
	r, err := f.plan(ctx, p)
	if err != nil {
		return err
	}
	if r.log == nil && r.files == nil {
		_, err := fmt.Fprintf(f.term, "nothing to delete: no pipeline %s is on this log (see millrace pipeline list)\n", term.Printable(p.Name))
		return err
	}
	if err := term.PrintTable(f.term, term.WrapLastColumn(f.preview(p.Name, r), f.term.OutWidth())); err != nil || f.readOnly {
		return err
	}
	if err := f.consent.Confirm(c, fmt.Sprintf("Delete pipeline %s? That cannot be undone.", p.Name)); err != nil {
		return err
	}
	elsewhere := func() error {
		if err := f.cleanUp(ctx, r.slots); err != nil {
			return err
		}
		for _, path := range r.files {
			if err := os.RemoveAll(path); err != nil {
				return err
			}
		}
		return nil
	}
	if r.log == nil {
		err = elsewhere()
	} else {
		err = r.log.Run(ctx, elsewhere)
	}
	if err == nil {
		_, err = fmt.Fprintf(f.term, "deleted pipeline %s\n", p.Name)
	}
	return err
}

func (f *deleteFlags) plan(ctx context.Context, p *pipeline) (r removal, err error) {
	if f.data != "" {
		r.files = launch.FilesOf(f.data, p.Name)
	}
	r.log, err = engine.PlanDeletion(ctx, p.Cluster, p.Name, f.cluster.Security.Principal())
	switch {
	case errors.Is(err, engine.ErrUnknownPipeline): // so a slot of that name is another log's
		return r, nil
	case err != nil || f.keepSlots || len(r.log.Connected) == 0:
		return r, err
	}
	o, err := p.options(ctx)
	if err != nil {
		return r, fmt.Errorf("cannot drop the replication slot of source %s: %w, or leave the slot with --keep-slots", r.log.Connected[0], err)
	}
	r.slots = &o
	return r, nil
}

// preview returns a table of what goes and what stays.
func (f *deleteFlags) preview(name string, r removal) [][]string {
	rows := [][]string{{"WHAT", "FATE", "WHICH"}}
	add := func(what, fate string, which ...string) {
		if len(which) > 0 {
			rows = append(rows, []string{what, fate, strings.Join(which, ", ")})
		}
	}
	add("state on disk", "deleted", r.files...)
	if r.log == nil {
		return rows
	}
	add("state", "deleted", r.log.Operators...)
	add("internal topics", "deleted", r.log.Topics...)
	if r.log.KeepsGroup {
		add("group", "kept", name+", which has the offsets of another program")
	} else {
		add("group", "deleted", name)
	}
	slots := prefixed("of source ", r.log.Connected)
	if f.keepSlots {
		add("replication slots", "kept", slots...)
	} else {
		add("replication slots", "deleted", slots...)
	}
	for _, sink := range slices.Sorted(maps.Keys(r.log.Undelivered)) {
		add("undelivered rows", "LOST", fmt.Sprintf("%s for sink %s; run the pipeline to deliver them", term.Quantity(r.log.Undelivered[sink], "row"), sink))
	}
	for _, source := range slices.Sorted(maps.Keys(r.log.Unread)) {
		add("unread input", "LOST", fmt.Sprintf("about %s that source %s has accepted; run the pipeline to read them", term.Quantity(r.log.Unread[source], "record"), source))
	}
	if r.log.Lost {
		add("its last worker", "lost", "it did not stop cleanly; if it is only frozen or cut off, it ends when it returns, and a restart would begin from scratch")
	}
	add("sources and sinks", "kept", "their topics, tables and files, with all that the pipeline has written")
	if r.log.LateRows != "" {
		add("late rows", "kept", fmt.Sprintf("in topic %s, until you run `millrace topic delete %[1]s`", r.log.LateRows))
	}
	if r.log.Remains != "" {
		add("a list of its results", "kept", "in topic "+r.log.Remains+", so that no later pipeline writes those rows again")
	}
	if len(r.log.Outdated) > 0 {
		add("what rewinds have outdated", "kept", "in "+strings.Join(r.log.Outdated, ", ")+", so that later pipelines skip those records")
	}
	if len(r.log.Namesakes) > 0 {
		add("other topics", "kept", strings.Join(r.log.Namesakes, ", ")+", since nothing but the name shows them to be the pipeline's")
	}
	if len(r.log.Operators) > 0 && r.files == nil {
		add("state on disk", "kept", fmt.Sprintf("state/%s in each worker's --data, which is a cache; give --data to delete it", name))
	}
	return rows
}

func prefixed(prefix string, names []string) (all []string) {
	for _, name := range names {
		all = append(all, prefix+name)
	}
	return all
}

// cleanUp removes what the sources of o, which may be nil, have left on other systems.
func (f *deleteFlags) cleanUp(ctx context.Context, o *engine.Options) error {
	if o == nil {
		return nil
	}
	removed, err := engine.Cleanup(ctx, *o)
	for _, thing := range removed {
		fmt.Fprintln(f.term, term.Printable(thing))
	}
	if err != nil {
		return fmt.Errorf("%w; no state was deleted: repeat the command, or leave the slots with --keep-slots", err)
	}
	return nil
}
