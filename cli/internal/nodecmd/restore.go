package nodecmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log"
)

// backupTimeLayout has the milliseconds by which --at selects exactly that backup.
const backupTimeLayout = "2006-01-02T15:04:05.000Z07:00"

var errDryRun = errors.New("dry run")

// restoreCommand holds the flags of cluster restore.
type restoreCommand struct {
	options  log.RestoreOptions
	tier     TierFlags
	ask      term.Consent
	data, at string
	dryRun   bool
}

// Restore returns the command cluster restore.
func Restore(t *term.Terminal) *cobra.Command {
	var r restoreCommand
	c := &cobra.Command{
		Use:   "restore --data DIR --tier STORE",
		Short: "Fill an empty data directory from a backup in the tier",
		Long: `Bring back topics, users, schemas, groups and pipelines as they were at one instant, after all
disks are lost. The cluster must have run with --tier and backup.interval.ms. Afterwards start
a server on the directory with the same --tier, and any other nodes empty.

The command refuses while the old cluster runs, and otherwise takes over its tier. For a drill
beside the original, pass --tier-read-only here and to the server. If the command is
interrupted, run it again.

To bring back a deleted topic, restore a drill with --topic, start a server on it, and run
"millrace cluster import --cut-over" with that server as its source.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			t.SetGrace(term.StopGrace)
			return r.run(c)
		},
	}
	c.Flags().StringVar(&r.data, "data", "", "the new data directory, which must be empty")
	r.tier.addForWriting(c, "the old cluster's --tier: s3://BUCKET/PATH or a directory")
	c.Flags().StringVar(&r.at, "at", "", "use the last backup up to this time, such as 2026-01-31T12:00:00Z or -2h (default: the newest)")
	c.Flags().StringArrayVarP(&r.options.Topics, "topic", "t", nil, "a topic, or a pattern with * and ?; !PATTERN excludes; repeatable (default: all)")
	c.Flags().StringVar(&r.options.ClusterID, "cluster", "", "the cluster's id, if the tier has backups of several")
	c.Flags().BoolVar(&r.options.TierReadOnly, "tier-read-only", false, "for a drill: write nothing to the tier, and leave it to its owner")
	c.Flags().BoolVar(&r.options.Adopt, "adopt", false, "keep tiered records that are newer than the backup; can tear transactions and repeat results")
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "only show what would be restored")
	r.ask.AddFlag(c)
	return c
}

func (r *restoreCommand) run(c *cobra.Command) error {
	o := r.options
	at, valid := logview.ParseTime(r.at, time.Now(), nil)
	switch {
	case r.data == "" || r.tier.Store == nil:
		return term.Usagef("%s needs --data, an empty directory, and the old cluster's --tier", c.CommandPath())
	case c.Flags().Changed("at") && !valid:
		return term.Usagef("--at %q: use a time like 2026-01-31T12:00:00Z, or a duration ago like -2h", r.at)
	}
	if err := topicname.Patterns(o.Topics).Check(); err != nil {
		return term.Usagef("%v", err)
	}
	if err := checkOnlyLog(r.data); err != nil {
		return err
	}
	o.DataDir = launch.LogDir(r.data)
	o.Tier = r.tier.Store
	o.At = at
	o.Progress = func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }
	o.Confirm = func(plan log.RestorePlan) error {
		r.printPlan(c.OutOrStdout(), plan)
		if r.dryRun {
			return errDryRun
		}
		return r.ask.Confirm(c, "Restore it?")
	}
	plan, err := log.Restore(c.Context(), o)
	switch {
	case errors.Is(err, errDryRun):
		return nil
	case err != nil && c.Context().Err() != nil:
		return errors.New("the restore was interrupted: run it again")
	case err != nil:
		return err
	}
	flags := "the same --tier"
	if o.TierReadOnly {
		flags += " and --tier-read-only"
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "restored the backup of %s; start a server on %s with %s\n", plan.Time.Format(backupTimeLayout), r.data, flags)
	return err
}

func (r *restoreCommand) printPlan(w io.Writer, plan log.RestorePlan) {
	fmt.Fprintf(w, "cluster  %s\n", plan.ClusterID)
	fmt.Fprintf(w, "backup   %s (the oldest is %s)\n", plan.Time.Format(backupTimeLayout), plan.Oldest.Format(backupTimeLayout))
	fmt.Fprintf(w, "content  %s, %s, up to %s to download\n", term.Plural(plan.Topics, "topic", "topics"),
		term.Plural(plan.Partitions, "partition", "partitions"), bytesize.Format(plan.Bytes))
	if r.dryRun || len(r.options.Topics) > 0 {
		for _, name := range plan.TopicNames {
			fmt.Fprintf(w, "topic    %s\n", name)
		}
	}
	if r.options.TierReadOnly {
		fmt.Fprintln(w, "tier     stays with its owner")
	} else {
		fmt.Fprintln(w, "tier     passes to the restored cluster")
	}
	for _, warning := range plan.Warnings {
		fmt.Fprintf(w, "warning  %s\n", warning)
	}
}

// checkOnlyLog refuses a --data that has other files than a log, which log.Restore checks, and pipelines' caches.
func checkOnlyLog(data string) error {
	names, err := vfs.OS().List(data)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if !slices.Contains([]string{"log", "state", "lost+found"}, name) {
			return fmt.Errorf("%s is not empty (it holds %q), and a restore overwrites nothing: use an empty directory", data, name)
		}
	}
	return err
}
