package admincmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
)

func (k topicCommands) addPartitions() *cobra.Command {
	var total int
	c := &cobra.Command{
		Use:   "add-partitions TOPIC... --to COUNT",
		Short: "Add partitions to topics",
		Long: `Add partitions to topics. Existing records do not move, but a key may map to a different
partition afterwards. First check anything that relies on per-key ordering or keyed state.`,
		Args: term.SomeArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			if total < 1 {
				return term.Usagef("%s needs --to, the new partition count", c.CommandPath())
			}
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				responses, err := adm.UpdatePartitions(ctx, total, args...)
				if err != nil {
					return err
				}
				var errs []error
				for _, x := range responses.Sorted() {
					if x.Err != nil {
						errs = append(errs, fmt.Errorf("topic %s: %w", x.Topic, clusterctl.WithMessage(x.Err, x.ErrMessage)))
						continue
					}
					fmt.Fprintf(c.OutOrStdout(), "%s has %s\n", x.Topic, term.Plural(total, "partition", "partitions"))
				}
				return errors.Join(errs...)
			})
		},
	}
	remote.RequiresACL(c, "alter", "topic")
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	c.Flags().IntVar(&total, "to", 0, "the new partition count")
	return c
}

func (k topicCommands) trim() *cobra.Command {
	var before string
	var dryRun bool
	c := &cobra.Command{
		Use:   "trim TOPIC[:PARTITION,...]... --before OFFSET",
		Short: "Delete the records before an offset",
		Long: `Delete the records before an offset, or all records with --before end. This takes effect
immediately for all consumers.`,
		Args: term.SomeArgs("a topic"),
		RunE: func(c *cobra.Command, args []string) error {
			offset, err := strconv.ParseInt(before, 10, 64)
			if before == "end" {
				offset, err = -1, nil // -1 means the high watermark
			}
			if err != nil || before != "end" && offset < 0 {
				return term.Usagef("--before %q: write an offset, or end", before)
			}
			chosen, err := parsePartitions(args)
			if err != nil {
				return err
			}
			return k.remote.WithAdmin(c, func(ctx context.Context, adm *kadm.Client) error {
				return trim(ctx, c, adm, chosen, offset, dryRun)
			})
		},
	}
	remote.RequiresACL(c, "delete", "topic")
	c.ValidArgsFunction = k.remote.CompleteWith(remote.TopicNames)
	c.Flags().StringVar(&before, "before", "", "an offset, or end for the high watermark")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only show what would be deleted")
	return c
}

func trim(ctx context.Context, c *cobra.Command, adm *kadm.Client, chosen kadm.TopicsSet, before int64, dryRun bool) error {
	if err := expandPartitions(ctx, adm, chosen); err != nil {
		return err
	}
	starts, err := adm.ListStartOffsets(ctx, chosen.Topics()...)
	if err != nil {
		return err
	}
	ends, err := adm.ListEndOffsets(ctx, chosen.Topics()...)
	if err != nil {
		return err
	}
	var responses kadm.DeleteRecordsResponses
	if !dryRun {
		offsets := kadm.Offsets{}
		chosen.Each(func(topic string, p int32) { offsets.AddOffset(topic, p, before, -1) })
		if responses, err = adm.DeleteRecords(ctx, offsets); err != nil {
			return err
		}
	}
	rows := [][]string{{"TOPIC", "PARTITION", "PRIOR-START", "START"}}
	var errs []error
	for _, list := range chosen.Sorted() {
		for _, p := range list.Partitions {
			prior, _ := starts.Lookup(list.Topic, p)
			end, _ := ends.Lookup(list.Topic, p)
			resp, done := responses.Lookup(list.Topic, p)
			switch {
			case !done && before > end.Offset, errors.Is(resp.Err, kerr.OffsetOutOfRange):
				errs = append(errs, fmt.Errorf("%s/%d ends at %d: cannot trim to %d", list.Topic, p, end.Offset, before))
				continue
			case errors.Is(resp.Err, kerr.PolicyViolation):
				errs = append(errs, fmt.Errorf("%s/%d: %w A topic can be trimmed only if its cleanup.policy includes delete, and no import is under way", list.Topic, p, resp.Err))
				continue
			case resp.Err != nil:
				errs = append(errs, fmt.Errorf("%s/%d: %w", list.Topic, p, resp.Err))
				continue
			}
			start := resp.LowWatermark
			if !done && before < 0 {
				start = end.Offset
			} else if !done {
				start = max(before, prior.Offset)
			}
			rows = append(rows, []string{list.Topic, fmt.Sprint(p), fmt.Sprint(prior.Offset), fmt.Sprint(start)})
		}
	}
	return errors.Join(append(errs, term.PrintTable(c.OutOrStdout(), rows))...)
}
