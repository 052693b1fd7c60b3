package admincmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
)

func (k clusterCommands) elect() *cobra.Command {
	var ask term.Consent
	var unclean bool
	c := &cobra.Command{
		Use:   "elect [TOPIC[:PARTITION,...]...]",
		Short: "Elect preferred leaders, or leaders that lack records",
		Long: `Make each partition's first replica its leader, if that replica is in sync. The controller
also does this by itself. Without arguments the command covers all partitions.

--unclean gives partitions without a leader the live replica with the newest log. Acknowledged
records that this replica lacks are lost, even if a node that has them returns later.`,
		RunE: func(c *cobra.Command, args []string) error {
			chosen, err := parsePartitions(args)
			if err != nil {
				return err
			}
			return k.change(c, func(ctx context.Context, ctl *clusterctl.Client, _ *clusterapi.Status) error {
				due, err := dueForElection(ctx, ctl, chosen, unclean)
				if err != nil {
					return err
				}
				if len(due) == 0 {
					_, err := fmt.Fprintln(c.OutOrStdout(), "no partition needs an election")
					return err
				}
				if unclean {
					if err := ask.Confirm(c, fmt.Sprintf("Without a leader: %s.\nElect replicas that may lack acknowledged records, and lose those for good?", someOf(due))); err != nil {
						return err
					}
				}
				elected, err := ctl.Elect(ctx, unclean, due)
				if elected > 0 || err == nil {
					fmt.Fprintf(c.OutOrStdout(), "elected %s\n", term.Plural(elected, "leader", "leaders"))
				}
				return err
			})
		},
	}
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	ask.AddFlag(c)
	c.Flags().BoolVar(&unclean, "unclean", false, "elect out-of-sync replicas where there is no leader; loses records")
	return c
}

// dueForElection returns the chosen partitions whose leader an election would change. An empty
// set chooses all.
func dueForElection(ctx context.Context, ctl *clusterctl.Client, chosen kadm.TopicsSet, unclean bool) ([]client.TopicPartition, error) {
	m, err := ctl.Metadata(ctx)
	if err != nil {
		return nil, err
	}
	for _, want := range chosen.Sorted() {
		i := slices.IndexFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == want.Topic })
		if i < 0 {
			return nil, fmt.Errorf("topic %s does not exist (see millrace topic list)", want.Topic)
		}
		if count := len(m.Topics[i].Partitions); len(want.Partitions) > 0 && int(slices.Max(want.Partitions)) >= count {
			return nil, fmt.Errorf("topic %s has no partition %d; it has %d, numbered from 0", want.Topic, slices.Max(want.Partitions), count)
		}
	}
	var due []client.TopicPartition
	for _, t := range m.Topics {
		indexes, named := chosen[*t.Topic]
		for _, p := range t.Partitions {
			wanted := len(chosen) == 0 || named && len(indexes) == 0 || chosen.Lookup(*t.Topic, p.Partition)
			if wanted && (p.Leader < 0 || !unclean && slices.Index(p.Replicas, p.Leader) > 0) {
				due = append(due, client.TopicPartition{Topic: *t.Topic, Partition: p.Partition})
			}
		}
	}
	return due, nil
}
