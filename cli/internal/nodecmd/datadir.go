package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log"
)

// Log returns the commands that inspect a data directory.
func Log() *cobra.Command {
	return term.Parent("log", "Inspect a data directory", logVerify())
}

func logVerify() *cobra.Command {
	var output string
	var tier TierFlags
	c := &cobra.Command{
		Use:   "verify DATA-DIR",
		Short: "Check a stopped node's data for corruption",
		Long: `Verify the checksum of every record batch, index and metadata entry (topics, users, ACLs)
in a data directory, and check that the partition directories match the metadata. Each
finding has a location and a remedy. The command changes nothing but needs exclusive
access: stop the node first. The exit status is 1 if anything is damaged.

The objects of tiered topics are checked only with --tier.`,
		Args: term.ExactArgs("a data directory"),
		RunE: func(c *cobra.Command, args []string) error {
			r, err := log.VerifyWithTier(c.Context(), logDir(args[0]), tier.Store)
			if err != nil {
				return err
			}
			if output == "json" {
				err = term.PrintJSON(c.OutOrStdout(), r)
			} else {
				err = printVerified(c.OutOrStdout(), &r)
			}
			if err == nil && r.Damage() > 0 {
				checked := "the data directory"
				if tier.Store != nil {
					checked += " or its tier"
				}
				err = fmt.Errorf("%s is damaged: %s", checked, term.Plural(r.Damage(), "finding", "findings"))
			}
			return err
		},
	}
	tier.add(c, "the node's --tier: also download and check all objects of tiered topics")
	term.OutputFlag(c, &output)
	return c
}

// logDir returns the log directory, given either a node's --data or the log directory itself.
func logDir(dir string) string {
	if info, err := os.Stat(filepath.Join(dir, "log", "node")); err == nil && info.Mode().IsRegular() {
		return filepath.Join(dir, "log")
	}
	return dir
}

// printVerified prints the findings, then the totals.
func printVerified(w io.Writer, r *log.VerifyReport) error {
	for _, f := range r.Findings {
		if f.Partition != "" {
			fmt.Fprintf(w, "%s: partition %s", f.Kind, f.Partition)
		} else {
			fmt.Fprintf(w, "%s: %s", f.Kind, r.Dir)
		}
		if f.FirstOffset >= 0 {
			fmt.Fprintf(w, ", offsets %d to %d", f.FirstOffset, f.EndOffset-1)
		}
		fmt.Fprintf(w, "\n  where: %s, byte %d\n  what:  %s\n  do:    %s\n", f.File, f.Position, f.What, f.Do)
	}
	_, err := fmt.Fprintf(w, "read %s, %s, %s, metadata of %s (%s in the metadata log), %d bytes: %s\n",
		term.Plural(r.Partitions, "partition", "partitions"), term.Plural(r.Segments, "segment", "segments"), term.Plural(int(r.Batches), "batch", "batches"),
		term.Plural(r.Topics, "topic", "topics"), term.Plural(r.MetadataEntries, "change", "changes"), r.Bytes, term.Plural(r.Damage(), "damaged place", "damaged places"))
	return err
}

// WithReadOnlyLog runs do on the log in a data directory without modifying any file. tier may be nil.
func WithReadOnlyLog(ctx context.Context, data string, tier log.TierStore, logger *slog.Logger, do func(context.Context, client.Cluster) error) error {
	return withLog(ctx, data, tier, vfs.Scratch(vfs.OS(), logDir(data)), logger, do)
}

// WithStoppedLog is WithReadOnlyLog, but what do writes stays.
func WithStoppedLog(ctx context.Context, data string, tier log.TierStore, logger *slog.Logger, do func(context.Context, client.Cluster) error) error {
	return withLog(ctx, data, tier, vfs.OS(), logger, do)
}

func withLog(ctx context.Context, data string, tier log.TierStore, files vfs.FS, logger *slog.Logger, do func(context.Context, client.Cluster) error) error {
	dir := logDir(data)
	if _, err := os.Stat(dir); err != nil {
		return term.Usage(err)
	}
	// A member would vote and acknowledge records in memory, and the cluster would then refuse
	// its real directory as an old copy.
	if _, err := os.Stat(filepath.Join(dir, "cluster")); err == nil {
		return term.Usagef("%s belongs to a cluster, whose nodes hold the state together: connect to it with --brokers", data)
	}
	const never = 365 * 24 * time.Hour // the node's settings are unknown here, so nothing may expire
	n, err := log.Open(ctx, log.Options{
		DataDir: dir, FS: files, NoAutoCreate: true, Logger: logger, Tier: tier, TierReadOnly: true,
		OffsetsRetention: -1, RetentionInterval: never, CompactionInterval: never,
	})
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s is in use by another process: stop it, or connect to it with --brokers", data)
	} else if err != nil {
		return err
	}
	err = do(ctx, client.FailUnreadable(n.Session(log.SessionOptions{ClientID: "millrace-cli", Principal: log.EnginePrincipal})))
	if errors.Is(err, client.ErrUnreadable) && tier == nil {
		err = fmt.Errorf("%w; if the topic is tiered, add the --tier that %s was run with", err, data)
	}
	return errors.Join(err, n.Close(context.WithoutCancel(ctx)))
}

// Recover returns the command cluster recover.
func Recover(t *term.Terminal) *cobra.Command {
	var data string
	var keep []int32
	var dryRun bool
	var ask term.Consent
	c := &cobra.Command{
		Use:   "recover --data DIR",
		Short: "Rebuild the metadata quorum after most voters are lost for good",
		Long: `Make one surviving node the only voter, after a majority of the voters is lost for good. If
they can still be started, start them instead: recovery can lose recent changes and records,
and bars every node that is not kept.

Stop all nodes. If several survive, run --dry-run on each, recover the one with the highest term
and index, and name the others with --keep. The command shows what may be missing and asks for
the cluster's id.

If a node has served on an old copy of its directory, recover the node whose records you want,
whatever its term, and keep no other.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if data == "" {
				return term.Usagef("%s needs --data: the directory of a surviving node", c.CommandPath())
			}
			t.SetGrace(term.StopGrace)
			plan, err := log.PlanRecovery(logDir(data), keep)
			if err != nil {
				return err
			}
			out := c.OutOrStdout()
			if _, err := fmt.Fprintln(out, strings.TrimSpace(plan.String())); err != nil || dryRun {
				return err
			}
			if err := ask.Expect(c, "\nThis cannot be undone. To continue, type the cluster's id:", plan.ClusterID); err != nil {
				return err
			}
			if plan, err = log.Recover(logDir(data), keep); err != nil {
				return err
			}
			fmt.Fprintf(out, "\nnode %d is now the only voter. Start the surviving nodes, then remove the lost ones and invite new ones:\n", plan.NodeID)
			for _, node := range plan.Lost {
				fmt.Fprintf(out, "  millrace cluster retire %d --dead --no-wait\n", node)
			}
			return nil
		},
	}
	c.Flags().StringVar(&data, "data", "", "data directory of a surviving node")
	c.Flags().Int32SliceVar(&keep, "keep", nil, "ids of the other surviving nodes")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only show what recovery would do")
	ask.AddFlag(c)
	return c
}
