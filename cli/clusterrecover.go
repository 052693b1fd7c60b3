package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/log"
)

func (k clusterCommands) recover() *cobra.Command {
	var data string
	var keep []int32
	var dryRun bool
	var ask consent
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
		Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if data == "" {
				return usagef("%s needs --data: the directory of a surviving node", c.CommandPath())
			}
			k.app.grace.Store(int64(stopGrace))
			plan, err := log.PlanRecovery(logDir(data), keep)
			if err != nil {
				return err
			}
			out := c.OutOrStdout()
			if _, err := fmt.Fprintln(out, strings.TrimSpace(plan.String())); err != nil || dryRun {
				return err
			}
			if err := ask.expect(c, "\nThis cannot be undone. To continue, type the cluster's id:", plan.ClusterID); err != nil {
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
	ask.flag(c)
	return c
}
