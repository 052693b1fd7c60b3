package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

type groupCommands struct {
	term   *term.Terminal
	remote *remote.Cluster
}

// Group returns the commands that manage consumer groups and share groups.
func Group(t *term.Terminal) *cobra.Command {
	k := groupCommands{t, remote.New(t)}
	return k.remote.Parent("group", "List, describe, seek and delete consumer groups and share groups",
		k.list(), k.describe(), k.seek(), k.delete(), k.offsetDelete())
}

func (k groupCommands) list() *cobra.Command {
	var output string
	var states []string
	c := &cobra.Command{
		Use:   "list",
		Short: "List groups",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				infos, err := fromAllBrokers(ctx, conn.Admin(), func(ctx context.Context) ([]logview.ListedGroup, error) {
					v, err := logview.Open(ctx, conn.Cluster(), logview.Options{})
					if err != nil {
						return nil, err
					}
					return v.ListGroups(ctx, states...)
				})
				if err != nil {
					return err
				}
				rows := [][]string{{"GROUP", "TYPE", "STATE", "PROTOCOL", "COORDINATOR"}}
				for _, g := range infos {
					rows = append(rows, []string{g.Group, g.Type, g.State, g.ProtocolType, fmt.Sprint(g.Coordinator)})
				}
				return term.PrintList(c.OutOrStdout(), output, infos, rows)
			})
		},
	}
	term.OutputFlag(c, &output)
	c.Flags().StringSliceVarP(&states, "state", "s", nil, "only groups in these states (Stable, Empty, ...)")
	term.CompleteFlag(c, "state", cobra.FixedCompletions([]string{"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "Dead"}, cobra.ShellCompDirectiveNoFileComp))
	return c
}

func (k groupCommands) describe() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show groups' members, offsets and lag",
		Long: `Show groups' members, offsets and lag. The lag counts the offsets that are left to read, which
include transaction markers and aborted records. A partition without a commit counts from its start.`,
		Args: term.SomeArgs("a group name"),
		RunE: func(c *cobra.Command, args []string) error {
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				v, err := logview.Open(ctx, conn.Cluster(), logview.Options{})
				if err != nil {
					return err
				}
				groups := []logview.Group{}
				var errs []error
				for _, name := range args {
					g, err := v.Group(ctx, name)
					if errors.Is(err, logview.ErrNoGroup) {
						err = fmt.Errorf("%w (see millrace group list)", err)
					}
					if err != nil {
						errs = append(errs, fmt.Errorf("group %s: %w", name, err))
						continue
					}
					groups = append(groups, g)
				}
				if output == "json" {
					return errors.Join(append(errs, term.PrintJSON(c.OutOrStdout(), groups))...)
				}
				for i, g := range groups {
					if i > 0 {
						fmt.Fprintln(c.OutOrStdout())
					}
					errs = append(errs, printGroup(c, g))
				}
				return errors.Join(errs...)
			})
		},
	}
	remote.RequiresACL(c, "describe", "group")
	c.ValidArgsFunction = k.remote.CompleteWith(groupNames)
	term.OutputFlag(c, &output)
	return c
}

func printGroup(c *cobra.Command, g logview.Group) error {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "group        %s\ntype         %s\nstate        %s\n", term.Printable(g.Group), g.Type, g.State)
	if g.Assignor != "" {
		fmt.Fprintf(out, "assignor     %s\n", term.Printable(g.Assignor))
	}
	fmt.Fprintf(out, "coordinator  %d\nmembers      %d\nlag          %s\n", g.Coordinator, len(g.Members), offsetText(g.Lag))
	if len(g.Partitions) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	rows := consumerRows
	if g.Type == logview.Share {
		rows = shareRows
	}
	if err := term.PrintTable(out, rows(g)); err != nil {
		return err
	}
	for _, p := range g.Partitions {
		if p.Error != "" {
			fmt.Fprintf(out, "%s/%d: %s\n", p.Topic, p.Partition, p.Error)
		}
		if p.DeletedUncommitted > 0 {
			fmt.Fprintf(out, "%s/%d: offsets %d to %d were deleted before the group committed them, and are no lag; they are lost to it unless a member has fetched them\n", p.Topic, p.Partition, *p.Committed, *p.Start-1)
		}
	}
	return nil
}

func consumerRows(g logview.Group) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", "COMMITTED", "START", "END", "LAG", "MEMBER", "CLIENT", "HOST"}}
	for _, p := range g.Partitions {
		rows = append(rows, []string{
			p.Topic, fmt.Sprint(p.Partition), offsetText(p.Committed), offsetText(p.Start), offsetText(p.End), offsetText(p.Lag),
			p.Member, p.ClientID, p.Host,
		})
	}
	return rows
}

func shareRows(g logview.Group) [][]string {
	rows := [][]string{{"TOPIC", "PARTITION", "FIRST-UNFINISHED", "START", "END", "LAG", "MEMBERS"}}
	for _, p := range g.Partitions {
		members := 0
		for _, m := range g.Members {
			if slices.Contains(m.Assigned[p.Topic], p.Partition) {
				members++
			}
		}
		rows = append(rows, []string{
			p.Topic, fmt.Sprint(p.Partition), offsetText(p.Committed), offsetText(p.Start), offsetText(p.End), offsetText(p.Lag), fmt.Sprint(members),
		})
	}
	return rows
}

// offsetText formats an offset or lag, or "-" for nil.
func offsetText(o *int64) string {
	if o == nil {
		return "-"
	}
	return fmt.Sprint(*o)
}

func (k groupCommands) delete() *cobra.Command {
	c := &cobra.Command{
		Use:   "delete GROUP...",
		Short: "Delete groups and their offsets",
		Long:  "Delete groups and their offsets. A group must have no members.",
		Args:  term.SomeArgs("a group name"),
		RunE: func(c *cobra.Command, args []string) error {
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				responses, err := adm.DeleteGroups(ctx, args...)
				if err != nil {
					return err
				}
				var errs []error
				for _, d := range responses.Sorted() {
					switch {
					case errors.Is(d.Err, kerr.NonEmptyGroup):
						errs = append(errs, fmt.Errorf("group %s has members: stop its consumers or its pipeline first; after a kill, wait for their session timeout", d.Group))
					case d.Err != nil:
						errs = append(errs, fmt.Errorf("group %s: %w", d.Group, clusterctl.WithMessage(d.Err, d.ErrMessage)))
					default:
						fmt.Fprintf(c.OutOrStdout(), "deleted %s\n", d.Group)
					}
				}
				return errors.Join(errs...)
			})
		},
	}
	remote.RequiresACL(c, "delete", "group")
	c.ValidArgsFunction = k.remote.CompleteWith(groupNames)
	return c
}

func (k groupCommands) offsetDelete() *cobra.Command {
	var topics []string
	c := &cobra.Command{
		Use:   "offset-delete GROUP --topic TOPIC[:PARTITION,...]",
		Short: "Delete a group's offsets for the given topics",
		Long:  "Delete a group's offsets for the given topics. The group must not be subscribed to them.\nA share group must have no members, and forgets whole topics.",
		Args:  term.ExactArgs("a group name"),
		RunE: func(c *cobra.Command, args []string) error {
			if len(topics) == 0 {
				return term.Usagef("%s needs --topic", c.CommandPath())
			}
			chosen, err := parsePartitions(topics)
			if err != nil {
				return err
			}
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				if err := deleteOffsets(ctx, conn, args[0], chosen); err != nil {
					return err
				}
				_, err := fmt.Fprintf(c.OutOrStdout(), "deleted the offsets of %s for %s\n", args[0], term.Plural(len(chosen), "topic", "topics"))
				return err
			})
		},
	}
	c.ValidArgsFunction = k.remote.CompleteWith(groupNames)
	c.Flags().StringArrayVarP(&topics, "topic", "t", nil, "a topic, or TOPIC:PARTITION,...; repeatable")
	term.CompleteFlag(c, "topic", k.remote.CompleteWith(remote.TopicNames))
	return c
}

func deleteOffsets(ctx context.Context, conn *client.Connection, group string, chosen kadm.TopicsSet) error {
	v, err := logview.Open(ctx, conn.Cluster(), logview.Options{})
	if err != nil {
		return err
	}
	share, err := v.IsShareGroup(ctx, group)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // the members' other topics do not matter
		return err
	}
	for topic, partitions := range chosen {
		if share && len(partitions) > 0 {
			return term.Usagef("%s is a share group, whose offsets are deleted by topic: write --topic %s", group, topic)
		}
	}
	if err := expandPartitions(ctx, conn.Admin(), chosen); err != nil {
		return err
	}
	if share {
		return v.DeleteShareOffsets(ctx, group, sortedKeys(chosen))
	}
	responses, err := conn.Admin().DeleteOffsets(ctx, group, chosen)
	responses.EachError(func(topic string, partition int32, failure error) {
		err = errors.Join(err, fmt.Errorf("%s/%d: %w", topic, partition, failure))
	})
	return err
}

// parsePartitions parses TOPIC and TOPIC:0,1,2. A bare topic gets an empty set, meaning all.
func parsePartitions(args []string) (kadm.TopicsSet, error) {
	set := kadm.TopicsSet{}
	for _, arg := range args {
		topic, list, some := strings.Cut(arg, ":")
		if topic == "" {
			return nil, term.Usagef("%q: write TOPIC or TOPIC:PARTITION,...", arg)
		}
		set.Add(topic)
		if !some {
			continue
		}
		for _, p := range strings.Split(list, ",") {
			n, err := parsePartition(p)
			if err != nil {
				return nil, term.Usagef("%q: %v", arg, err)
			}
			set.Add(topic, n)
		}
	}
	return set, nil
}

func parsePartition(s string) (int32, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%q is not a partition", s)
	}
	return int32(n), nil
}

// expandPartitions fills in all partitions of bare topics. It fails on an unknown topic or partition.
func expandPartitions(ctx context.Context, adm *kadm.Client, set kadm.TopicsSet) error {
	if len(set) == 0 {
		return nil
	}
	details, err := adm.ListTopics(ctx, set.Topics()...)
	if err != nil {
		return err
	}
	for _, topic := range sortedKeys(set) {
		d := details[topic]
		if errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("topic %s does not exist (see millrace topic list)", topic)
		}
		if d.Err != nil {
			return fmt.Errorf("topic %s: %w", topic, d.Err)
		}
		for _, p := range sortedKeys(set[topic]) {
			if _, ok := d.Partitions[p]; !ok {
				return fmt.Errorf("topic %s has no partition %d; it has %d, numbered from 0", topic, p, len(d.Partitions))
			}
		}
		if len(set[topic]) == 0 {
			set.Add(topic, sortedKeys(d.Partitions)...)
		}
	}
	return nil
}

func groupNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	groups, err := adm.ListGroups(ctx)
	return groups.Groups(), err
}
