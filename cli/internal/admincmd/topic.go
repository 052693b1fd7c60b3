package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

type topicCommands struct {
	term   *term.Terminal
	remote *remote.Cluster
}

// Topic returns the commands that manage topics.
func Topic(t *term.Terminal) *cobra.Command {
	k := topicCommands{t, remote.New(t)}
	return k.remote.Parent("topic", "Create, list, describe, alter, expand, trim and delete topics",
		k.create(), k.list(), k.describe(), clusterCommands(k).alterTopic(), k.addPartitions(), k.trim(), k.delete())
}

func (k topicCommands) create() *cobra.Command {
	spec := client.TopicSpec{}
	var configs []string
	c := &cobra.Command{
		Use:   "create TOPIC",
		Short: "Create a topic",
		Args:  term.ExactArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			spec.Name, spec.Configs = args[0], map[string]string{}
			for _, flag := range []string{"partitions", "replicas"} {
				if f := c.Flags().Lookup(flag); f.Changed && (f.Value.String() == "0" || strings.HasPrefix(f.Value.String(), "-")) {
					return term.Usagef("--%s %s: must be at least 1", flag, f.Value)
				}
			}
			for _, kv := range configs {
				k, v, ok := strings.Cut(kv, "=")
				if !ok {
					return term.Usagef("--config %q: write key=value", kv)
				}
				spec.Configs[k] = v
			}
			return k.remote.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				if err := cl.CreateTopics(ctx, spec); err != nil {
					return err
				}
				if slices.ContainsFunc(configs, isLocalLimit) && !strings.EqualFold(spec.Configs[tieringKey], "true") {
					warnUntiered(k.term, spec.Name)
				}
				_, err := fmt.Fprintf(c.OutOrStdout(), "created %s\n", spec.Name)
				return err
			})
		},
	}
	remote.RequiresACL(c, "create", "topic")
	c.Flags().Int32VarP(&spec.Partitions, "partitions", "p", 0, "number of partitions (default: the broker's)")
	c.Flags().Int16VarP(&spec.ReplicationFactor, "replicas", "r", 0, "replication factor (default: the broker's)")
	c.Flags().StringArrayVarP(&configs, "config", "c", nil, "a setting, key=value; repeatable")
	return c
}

// topicInfo is a topic as list and describe show it.
type topicInfo struct {
	Name       string            `json:"name"`
	ID         string            `json:"id"`
	Internal   bool              `json:"internal,omitempty"`
	Partitions []partitionInfo   `json:"partitions"`
	Configs    map[string]string `json:"configs,omitempty"`
	// HiddenConfigs is set if the user is not authorized to see Configs.
	HiddenConfigs bool `json:"hidden_configs,omitempty"`
}

type partitionInfo struct {
	Partition   int32   `json:"partition"`
	Leader      int32   `json:"leader"`
	LeaderEpoch int32   `json:"leader_epoch"`
	Replicas    []int32 `json:"replicas"`
	ISR         []int32 `json:"isr"`
	Start       *int64  `json:"start,omitempty"`
	End         *int64  `json:"end,omitempty"`
	Adding      []int32 `json:"adding,omitempty"` // by a reassignment
	Removing    []int32 `json:"removing,omitempty"`
	Error       string  `json:"error,omitempty"` // why the leader gave no offsets

	*logview.Size // only of a tiered partition
}

func describeTopic(t *client.Topic) topicInfo {
	info := topicInfo{Name: t.Name, ID: fmt.Sprintf("%x", t.ID[:]), Internal: t.Internal}
	for i, p := range t.Partitions {
		info.Partitions = append(info.Partitions, partitionInfo{
			Partition: int32(i), Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
		})
	}
	return info
}

func (k topicCommands) list() *cobra.Command {
	var output string
	var internal bool
	c := &cobra.Command{
		Use:   "list",
		Short: "List topics",
		Args:  term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.remote.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				topics, err := cl.ListTopics(ctx)
				if err != nil {
					return err
				}
				infos := []topicInfo{}
				rows := [][]string{{"NAME", "PARTITIONS", "REPLICAS"}}
				for _, t := range topics {
					if t.Internal && !internal {
						continue
					}
					infos = append(infos, describeTopic(t))
					replicas := 0
					if len(t.Partitions) > 0 {
						replicas = len(t.Partitions[0].Replicas)
					}
					rows = append(rows, []string{t.Name, fmt.Sprint(len(t.Partitions)), fmt.Sprint(replicas)})
				}
				return term.PrintList(c.OutOrStdout(), output, infos, rows)
			})
		},
	}
	c.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	term.OutputFlag(c, &output)
	return c
}

func (k topicCommands) describe() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "describe TOPIC",
		Short: "Show a topic's partitions, offsets and settings",
		Args:  term.ExactArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				cl := client.New(conn.Cluster(), client.Options{Logger: k.term.Logger()})
				info, err := fullTopic(ctx, cl, clusterctl.New(conn), args[0])
				if err != nil {
					return err
				}
				info.addTier(ctx, conn.Cluster())
				if output == "json" {
					return term.PrintJSON(c.OutOrStdout(), info)
				}
				return printTopic(c, info)
			})
		},
	}
	remote.RequiresACL(c, "describe", "topic")
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	term.OutputFlag(c, &output)
	return c
}

// fullTopic fetches a topic's partitions, configs and offsets.
func fullTopic(ctx context.Context, cl *client.Client, ctl *clusterctl.Client, name string) (topicInfo, error) {
	t, err := cl.DescribeTopic(ctx, name)
	if err != nil {
		return topicInfo{}, err
	}
	info := describeTopic(t)
	// A user who can read a topic may still lack DESCRIBE_CONFIGS.
	info.Configs, err = cl.TopicConfigs(ctx, name)
	if refused, ok := errors.AsType[*client.BrokerError](err); ok && refused.Code == kerr.TopicAuthorizationFailed.Code {
		info.HiddenConfigs = true
	} else if err != nil {
		return info, err
	}
	info.addOffsets(ctx, cl)
	info.addReassignments(ctx, ctl)
	return info, ctx.Err()
}

// offsetsTimeout is how long topic describe waits for a leader.
const offsetsTimeout = 5 * time.Second

// addOffsets asks each leader separately, so that one that is down hides only its own offsets.
func (t *topicInfo) addOffsets(ctx context.Context, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, offsetsTimeout)
	defer cancel()
	byLeader := map[int32][]client.TopicPartition{}
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			byLeader[p.Leader] = append(byLeader[p.Leader], client.TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
	}
	var asking sync.WaitGroup
	for _, led := range byLeader {
		asking.Go(func() {
			starts, startErr := cl.ListOffsets(ctx, client.Earliest, led...)
			ends, endErr := cl.ListOffsets(ctx, client.HighWatermark, led...)
			for _, tp := range led {
				p := &t.Partitions[tp.Partition]
				if err := cmp.Or(startErr, endErr); err != nil {
					p.Error = err.Error()
				} else {
					p.Start, p.End = new(starts[tp]), new(ends[tp])
				}
			}
		})
	}
	asking.Wait()
}

// addReassignments adds the replicas that are moving, if the user may list them.
func (t *topicInfo) addReassignments(ctx context.Context, ctl *clusterctl.Client) {
	all, _ := ctl.Reassignments(ctx)
	for _, r := range all {
		if r.Topic == t.Name && r.Partition >= 0 && int(r.Partition) < len(t.Partitions) {
			p := &t.Partitions[r.Partition]
			p.Adding, p.Removing = r.Adding, r.Removing
		}
	}
}

// note says what is unusual about a partition, or returns "".
func (p *partitionInfo) note() string {
	var notes []string
	if p.Leader < 0 {
		notes = append(notes, "no leader")
	}
	if behind := without(without(p.Replicas, p.ISR), p.Adding); len(behind) > 0 {
		notes = append(notes, fmt.Sprint("out of sync ", behind))
	}
	if len(p.Adding) > 0 {
		notes = append(notes, fmt.Sprint("adding ", p.Adding))
	}
	if len(p.Removing) > 0 {
		notes = append(notes, fmt.Sprint("removing ", p.Removing))
	}
	if p.Error != "" {
		notes = append(notes, p.Error)
	}
	return strings.Join(notes, ", ")
}

func printTopic(c *cobra.Command, info topicInfo) error {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "name  %s\nid    %s\n\n", info.Name, info.ID)
	rows := [][]string{{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END", ""}}
	for _, p := range info.Partitions {
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.Leader), fmt.Sprint(p.LeaderEpoch),
			fmt.Sprint(p.Replicas), fmt.Sprint(p.ISR), offsetText(p.Start), offsetText(p.End), p.note(),
		})
	}
	if err := term.PrintTable(out, rows); err != nil {
		return err
	}
	if err := info.printTier(out); err != nil {
		return err
	}
	if info.HiddenConfigs {
		_, err := fmt.Fprintln(out, "\nthe settings are not shown: this user lacks DESCRIBE_CONFIGS on the topic")
		return err
	}
	if len(info.Configs) == 0 {
		return nil
	}
	settings := [][]string{{"SETTING", "VALUE"}}
	for _, k := range sortedKeys(info.Configs) {
		settings = append(settings, []string{k, info.Configs[k]})
	}
	fmt.Fprintln(out)
	return term.PrintTable(out, settings)
}

func (k topicCommands) delete() *cobra.Command {
	c := &cobra.Command{
		Use:   "delete TOPIC...",
		Short: "Delete topics and everything in them",
		Args:  term.SomeArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			return k.remote.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				var errs []error
				for _, topic := range args {
					if err := cl.DeleteTopics(ctx, topic); err != nil {
						errs = append(errs, err)
						continue
					}
					fmt.Fprintf(c.OutOrStdout(), "deleted %s\n", topic)
				}
				return errors.Join(errs...)
			})
		},
	}
	remote.RequiresACL(c, "delete", "topic")
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	return c
}
