package admincmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/placement"
	"github.com/millrace/millrace/internal/text/bytesize"
)

// moveFlags are shared by the commands that reassign partitions.
type moveFlags struct {
	ask            term.Consent
	dryRun, noWait bool
}

func (f *moveFlags) flags(c *cobra.Command) {
	f.ask.AddFlag(c)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would be done")
	c.Flags().BoolVar(&f.noWait, "no-wait", false, "return once the cluster has begun")
}

func (k clusterCommands) rebalance() *cobra.Command {
	var f moveFlags
	var cancel bool
	c := &cobra.Command{
		Use:   "rebalance",
		Short: "Distribute replicas and leaders evenly over the nodes",
		Long: `Distribute replicas and leaders evenly over the nodes and racks. The command prints its plan, asks,
and shows the progress; --dry-run lists every partition of the plan. Clients continue meanwhile.

Ctrl-C leaves the moves running. --cancel returns every partition that is still moving to its
old replicas; those that have arrived stay.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) error {
				if cancel {
					return cancelMoves(ctx, c.OutOrStdout(), ctl, f.dryRun)
				}
				p, err := planRebalance(ctx, ctl, s)
				if err != nil {
					return err
				}
				if len(p.moves) == 0 {
					_, err := fmt.Fprintln(c.OutOrStdout(), "the cluster is balanced; nothing to move")
					return err
				}
				return k.carryOut(ctx, c, ctl, p, &f)
			})
		},
	}
	f.flags(c)
	c.Flags().BoolVar(&cancel, "cancel", false, "cancel all reassignments in progress")
	return c
}

func (k clusterCommands) alterTopic() *cobra.Command {
	var f moveFlags
	var replicas int
	c := &cobra.Command{
		Use:   "alter TOPIC... --replicas COUNT",
		Short: "Change the replication factor of topics",
		Long: `Change the replication factor of topics while clients use them. Like millrace cluster rebalance,
the command prints its plan, asks, and shows the progress.`,
		Args: term.SomeArgs("a topic name"),
		RunE: func(c *cobra.Command, topics []string) error {
			if replicas < 1 {
				return term.Usagef("%s needs --replicas, at least 1 (for other changes see millrace config set and millrace topic add-partitions)", c.CommandPath())
			}
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) error {
				p, err := planResize(ctx, ctl, s, topics, replicas)
				if err != nil {
					return err
				}
				if len(p.moves) == 0 {
					_, err := fmt.Fprintf(c.OutOrStdout(), "every partition has %s already\n", term.Plural(replicas, "replica", "replicas"))
					return err
				}
				return k.carryOut(ctx, c, ctl, p, &f)
			})
		},
	}
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	f.flags(c)
	c.Flags().IntVarP(&replicas, "replicas", "r", 0, "the new replication factor")
	return c
}

// movePlan is a set of moves with the cluster that they were planned for.
type movePlan struct {
	status     *clusterapi.Status
	partitions []placement.Partition
	moves      []placement.Move
}

func planRebalance(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status) (*movePlan, error) {
	if n := s.Replication.Reassigning; n > 0 {
		return nil, stillMoving(term.Plural(n, "partition is", "partitions are"))
	}
	for _, n := range s.Nodes {
		if n.State != clusterapi.Up {
			return nil, fmt.Errorf("node %d is %s: rebalance once it is up, or after millrace cluster retire %[1]d --dead", n.ID, n.State)
		}
	}
	all, err := allPartitions(ctx, ctl, s)
	if err != nil {
		return nil, err
	}
	return &movePlan{s, all, placement.Rebalance(clusterctl.Targets(s), all)}, nil
}

// partitionLister is the part of a clusterctl.Client that allPartitions needs.
type partitionLister interface {
	Status(context.Context) (*clusterapi.Status, error)
	Partitions(context.Context) ([]placement.Partition, error)
}

// allPartitions fails if the user sees fewer partitions than the status counts. A topic that is deleted between the
// two requests looks the same, so it first repeats both.
func allPartitions(ctx context.Context, ctl partitionLister, s *clusterapi.Status) ([]placement.Partition, error) {
	const attempts = 5
	for attempt := 1; ; attempt++ {
		all, err := ctl.Partitions(ctx)
		if err != nil || len(all) >= s.Replication.Partitions {
			return all, err
		}
		if attempt == attempts {
			return nil, fmt.Errorf("this user sees %d of %d partitions: a plan needs DESCRIBE on all topics", len(all), s.Replication.Partitions)
		}
		if s, err = ctl.Status(ctx); err != nil {
			return nil, err
		}
	}
}

func planResize(ctx context.Context, ctl *clusterctl.Client, s *clusterapi.Status, topics []string, replicas int) (*movePlan, error) {
	nodes := clusterctl.Targets(s)
	if up := len(slices.DeleteFunc(slices.Clone(nodes), func(n placement.Node) bool { return n.Down })); up < replicas {
		return nil, fmt.Errorf("--replicas %d: only %s up to take one; start or add nodes first (see millrace cluster info)", replicas, term.Plural(up, "node is", "nodes are"))
	}
	moving, err := ctl.Reassignments(ctx)
	if err != nil {
		return nil, err
	}
	all, err := ctl.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	wanted := map[string]int{}
	for _, topic := range topics {
		if !slices.ContainsFunc(all, func(p placement.Partition) bool { return p.Topic == topic }) {
			return nil, fmt.Errorf("topic %s does not exist (see millrace topic list)", topic)
		}
		if slices.ContainsFunc(moving, func(r clusterctl.Reassignment) bool { return r.Topic == topic }) {
			return nil, stillMoving("topic " + topic + " is")
		}
		wanted[topic] = replicas
	}
	return &movePlan{s, all, placement.Resize(nodes, all, func(p placement.Partition) int { return wanted[p.Topic] })}, nil
}

func stillMoving(subject string) error {
	return fmt.Errorf("%s still moving: first run millrace cluster wait, or millrace cluster rebalance --cancel", subject)
}

// carryOut prints a plan, asks, starts it and shows its progress.
func (k clusterCommands) carryOut(ctx context.Context, c *cobra.Command, ctl *clusterctl.Client, p *movePlan, f *moveFlags) error {
	out := c.OutOrStdout()
	if err := p.print(out, ctl.Sizes(ctx, p.status), f.dryRun); err != nil || f.dryRun {
		return err
	}
	if err := f.ask.Confirm(c, "Start?"); err != nil {
		return err
	}
	if accepted, err := ctl.Reassign(ctx, p.moves); err != nil && accepted > 0 {
		return fmt.Errorf("%w; the other %d have started", err, accepted)
	} else if err != nil {
		return err
	}
	if f.noWait {
		_, err := fmt.Fprintln(out, "started; millrace cluster wait shows the progress")
		return err
	}
	targets := map[client.TopicPartition][]int32{}
	for _, m := range p.moves {
		targets[nameOf(m.Partition)] = m.Target
	}
	w := watcher{ctl: ctl, term: k.term, undo: "millrace cluster rebalance --cancel"}
	_, err := w.until(ctx, func(s *clusterapi.Status) (string, error) {
		moving, err := w.moving(ctx, s, func(r clusterctl.Reassignment) bool { return targets[r.TopicPartition] != nil })
		return withObstacle(moving, s), err
	})
	if err != nil {
		return err
	}
	return finishMoves(ctx, out, ctl, targets)
}

// finishMoves checks that the partitions have arrived, and gives them their planned leaders.
func finishMoves(ctx context.Context, out io.Writer, ctl *clusterctl.Client, targets map[client.TopicPartition][]int32) error {
	all, err := ctl.Partitions(ctx)
	if err != nil {
		return err
	}
	arrived, err := arrivals(all, targets)
	if err != nil {
		return err
	}
	_, _ = ctl.Elect(ctx, false, arrived) // this only saves time: the controller restores preferred leaders, too
	_, err = fmt.Fprintf(out, "reassigned %s\n", term.Plural(len(arrived), "partition", "partitions"))
	return err
}

// arrivals returns the planned partitions that still exist, or an error if one is not on its target.
func arrivals(all []placement.Partition, targets map[client.TopicPartition][]int32) (arrived []client.TopicPartition, err error) {
	planned := 0
	for _, p := range all {
		if target, ok := targets[nameOf(p)]; ok {
			planned++
			if slices.Equal(p.Replicas, target) {
				arrived = append(arrived, nameOf(p))
			}
		}
	}
	if len(arrived) < planned {
		return nil, fmt.Errorf("reassigned %d of %d partitions; the others were canceled or reassigned meanwhile", len(arrived), planned)
	}
	return arrived, nil
}

// print shows what the plan does to each node and, if detailed, to each partition.
func (p *movePlan) print(out io.Writer, sizes clusterctl.Sizes, detailed bool) error {
	before, after := nodeLoads{}, nodeLoads{}
	for _, part := range p.partitions {
		before.add(part.Replicas, 1)
		after.add(part.Replicas, 1)
	}
	var total int64
	receives := map[int32]int64{}
	rows := [][]string{{"TOPIC", "PARTITION", "FROM", "TO", "COPIES"}}
	for _, m := range p.moves {
		after.add(m.Partition.Replicas, -1)
		after.add(m.Target, 1)
		name, adding := nameOf(m.Partition), without(m.Target, m.Partition.Replicas)
		for _, node := range adding {
			receives[node] += sizes.Missing(name, []int32{node})
		}
		bytes := sizes.Missing(name, adding)
		total += bytes
		rows = append(rows, []string{name.Topic, fmt.Sprint(name.Partition), fmt.Sprint(m.Partition.Replicas), fmt.Sprint(m.Target), bytesize.Format(bytes)})
	}
	if detailed {
		if err := term.PrintTable(out, rows); err != nil {
			return err
		}
		fmt.Fprintln(out)
	}
	rows = [][]string{{"NODE", "LEADS", "REPLICAS", "RECEIVES", "FREE", ""}}
	for _, n := range p.status.Nodes {
		b := before[n.ID]
		a := after[n.ID]
		free := "-"
		note := ""
		if n.DiskTotalBytes > 0 {
			free = bytesize.Format(n.DiskTotalBytes - n.DiskUsedBytes)
			if n.DiskUsedBytes+receives[n.ID] > n.DiskTotalBytes {
				note = "does not fit"
			}
		}
		rows = append(rows, []string{
			fmt.Sprint(n.ID), fmt.Sprintf("%d -> %d", b.leads, a.leads), fmt.Sprintf("%d -> %d", b.replicas, a.replicas),
			bytesize.Format(receives[n.ID]), free, note,
		})
	}
	if err := term.PrintTable(out, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s to reassign, %s to copy\n", term.Plural(len(p.moves), "partition", "partitions"), bytesize.Format(total))
	return err
}

// nodeLoads counts replicas and preferred leaders by node.
type nodeLoads map[int32]struct{ leads, replicas int }

func (l nodeLoads) add(replicas []int32, count int) {
	for i, node := range replicas {
		load := l[node]
		load.replicas += count
		if i == 0 {
			load.leads += count
		}
		l[node] = load
	}
}

func cancelMoves(ctx context.Context, out io.Writer, ctl *clusterctl.Client, dryRun bool) error {
	all, err := ctl.Reassignments(ctx)
	if err != nil {
		return err
	}
	if len(all) == 0 || dryRun {
		_, err := fmt.Fprintf(out, "%s to cancel\n", term.Plural(len(all), "reassignment", "reassignments"))
		return err
	}
	var moves []placement.Move
	for _, r := range all {
		moves = append(moves, placement.Move{Partition: placement.Partition{Topic: r.Topic, Index: r.Partition}})
	}
	canceled, err := ctl.Reassign(ctx, moves)
	if canceled > 0 || err == nil {
		fmt.Fprintf(out, "canceled %s\n", term.Plural(canceled, "reassignment", "reassignments"))
	}
	return err
}

func nameOf(p placement.Partition) client.TopicPartition {
	return client.TopicPartition{Topic: p.Topic, Partition: p.Index}
}

// without returns the nodes that are not among others.
func without(nodes, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(nodes), func(n int32) bool { return slices.Contains(others, n) })
}
