package admincmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

func (k clusterCommands) claimTier() *cobra.Command {
	c := &cobra.Command{
		Use:   "claim-tier",
		Short: "Make this cluster the owner of its tier",
		Long: `Make this cluster the one that uploads to its tier and deletes there: after you have
restored its data directory or its bucket from a copy, or replaced the bucket. Any other
cluster that owns the tier loses it.

The command first lists the offsets that are missing from the tier, and those that
another owner has uploaded beyond a partition's end. The latter are given up, unless
you pass --adopt. A claim takes up to three minutes. If it is interrupted, no cluster
owns the tier: run it again.`,
		Args: term.NoArgs,
	}
	var ask term.Consent
	var adopt, dryRun bool
	c.RunE = func(c *cobra.Command, _ []string) error {
		return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, _ *clusterapi.Status) error {
			out := c.OutOrStdout()
			plan, err := ctl.ClaimTier(ctx, clusterapi.ClaimRequest{Adopt: adopt}, true)
			if err != nil {
				return err
			}
			printClaim(out, plan)
			if adopt {
				fmt.Fprintln(out, "warning: adopted records are newer than the rest of the cluster, so they can tear transactions, and a pipeline can repeat its results")
			}
			if dryRun {
				_, err = fmt.Fprintln(out, "the tier can be claimed; nothing was changed")
				return err
			}
			if err := ask.Confirm(c, "Claim the tier? Any other cluster loses it, and this one may delete objects that the other needs."); err != nil {
				return err
			}
			fmt.Fprintf(out, "waiting %v for any other owner to stop\n", time.Duration(plan.WaitMs)*time.Millisecond)
			done, err := ctl.ClaimTier(ctx, clusterapi.ClaimRequest{Adopt: adopt}, false)
			if err != nil {
				return err
			}
			for _, finding := range done.Findings {
				if !slices.Contains(plan.Findings, finding) {
					fmt.Fprintln(out, term.Printable(finding.Text))
				}
			}
			_, err = fmt.Fprintln(out, "this cluster owns", term.Printable(done.Store))
			return err
		})
	}
	ask.AddFlag(c)
	c.Flags().BoolVar(&adopt, "adopt", false, "keep the records that are beyond the partitions' ends")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only compare the tier with this cluster")
	return c
}

func printClaim(out io.Writer, plan *clusterapi.Claim) {
	if plan.Marker != "" {
		fmt.Fprintf(out, "the last marker of %s was written %s\n", term.Printable(plan.Store), term.Printable(plan.Marker))
	}
	for _, finding := range plan.Findings {
		fmt.Fprintln(out, term.Printable(finding.Text))
	}
	if plan.Unlisted > 0 {
		fmt.Fprintln(out, "topics that you may not describe have", term.Plural(plan.Unlisted, "difference", "differences"))
	} else if len(plan.Findings) == 0 {
		fmt.Fprintln(out, "no object is missing, or beyond a partition's end")
	}
}
