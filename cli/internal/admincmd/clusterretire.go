package admincmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

func (k clusterCommands) retire() *cobra.Command {
	r := retirement{term: k.term}
	c := &cobra.Command{
		Use:   "retire NODE",
		Short: "Move everything off a node and remove it from the cluster",
		Long: `Move a node's leaders and replicas to the other nodes, then remove it from the cluster for good.
The node exits with status 0, and refuses to start on its data directory again. Ctrl-C leaves the
retirement running; --cancel keeps the node.

--dead removes a node that will not return. Its replicas are rebuilt from the remaining ones as
soon as a node can take them, so its replacement can join before or after.`,
		Args: term.ExactArgs("a node id"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			switch {
			case err != nil || id < 1:
				return term.Usagef("%q is not a node id (see millrace cluster info)", args[0])
			case r.how.AcceptLoss && !r.how.Dead:
				return term.Usagef("--accept-data-loss needs --dead: a running node hands over its data")
			case r.how.Cancel && r.how.Dead:
				return term.Usagef("--cancel and --dead contradict each other: use one")
			}
			r.node = int32(id)
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) error {
				return r.run(ctx, c, ctl, s)
			})
		},
	}
	r.flags(c)
	c.Flags().BoolVar(&r.how.Dead, "dead", false, "remove a node that is down for good")
	c.Flags().BoolVar(&r.how.AcceptLoss, "accept-data-loss", false, "with --dead, even if it has the last in-sync replica of a partition")
	c.Flags().BoolVar(&r.how.Cancel, "cancel", false, "stop a retirement and keep the node")
	return c
}

// retirement is one run of cluster retire.
type retirement struct {
	moveFlags
	term *term.Terminal
	node int32
	how  clusterapi.RetireRequest
}

func (r *retirement) run(ctx context.Context, c *cobra.Command, ctl *clusterctl.Client, s *clusterapi.Status) error {
	out, n := c.OutOrStdout(), s.Node(r.node)
	switch {
	case n == nil:
		return fmt.Errorf("the cluster has no node %d (see millrace cluster info)", r.node)
	case len(s.Nodes) == 1:
		return fmt.Errorf("node %d is the only node: add another first, with millrace cluster invite", r.node)
	}
	check := r.how
	check.ValidateOnly = true
	if err := ctl.Retire(ctx, r.node, check); err != nil {
		return err
	}
	fmt.Fprintf(out, "node %d at %s is %s, %s\n", n.ID, n.Address, n.State, holdings(n))
	if r.dryRun {
		return nil
	}
	if !r.how.Cancel && (r.how.Dead || !n.Retiring) {
		if err := r.ask.Confirm(c, r.question(len(s.Nodes)-1)); err != nil {
			return err
		}
	}
	if err := ctl.Retire(ctx, r.node, r.how); err != nil {
		return err
	}
	switch {
	case r.how.Cancel:
		fmt.Fprintf(out, "node %d stays; millrace cluster rebalance gives it replicas again\n", r.node)
	case r.noWait:
		fmt.Fprintln(out, "started; millrace cluster wait shows the progress")
	default:
		return r.follow(ctx, c, ctl)
	}
	return nil
}

func (r *retirement) question(remaining int) string {
	warnings := ""
	if remaining < 3 {
		warnings += "Fewer than three nodes will remain, so any failure will be an outage.\n"
	}
	if r.how.AcceptLoss {
		warnings += "Records that only this node has will be lost.\n"
	}
	return warnings + "Remove it from the cluster for good?"
}

// follow waits until the node is gone and its replicas and vote have arrived elsewhere.
func (r *retirement) follow(ctx context.Context, c *cobra.Command, ctl *clusterctl.Client) error {
	w := watcher{ctl: ctl, term: r.term}
	if !r.how.Dead {
		w.undo = fmt.Sprintf("millrace cluster retire %d --cancel", r.node)
	}
	s, err := w.until(ctx, func(s *clusterapi.Status) (string, error) {
		pending, err := w.moving(ctx, s, func(m clusterctl.Reassignment) bool { return slices.Contains(m.Removing, r.node) })
		if n := s.Node(r.node); n != nil && n.Retiring {
			pending = joinClauses(fmt.Sprintf("node %d %s", n.ID, holdings(n)), pending)
		}
		if slices.Contains(s.RetiredVoters, r.node) {
			pending = joinClauses("1 vote to move", pending)
		}
		return withObstacle(pending, s), err
	})
	if err != nil {
		return err
	}
	if s.Node(r.node) != nil {
		return fmt.Errorf("the retirement of node %d was canceled meanwhile", r.node)
	}
	out := c.OutOrStdout()
	fmt.Fprintf(out, "node %d is retired\n", r.node)
	if n := s.Replication.UnderReplicated; n > 0 && r.how.Dead {
		fmt.Fprintf(out, "%s a replica until a node can take it: add one with millrace cluster invite\n", term.Plural(n, "partition lacks", "partitions lack"))
	}
	return nil
}

func holdings(n *clusterapi.Node) string {
	return fmt.Sprintf("leads %s and has %s", term.Plural(n.Leads, "partition", "partitions"), term.Plural(n.Replicas, "replica", "replicas"))
}
