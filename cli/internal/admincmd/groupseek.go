package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
)

// seekFlags holds the flags of group seek.
type seekFlags struct {
	to      string
	toGroup string
	topics  []string
	share   bool
	dryRun  bool
	output  string
}

func (k groupCommands) seek() *cobra.Command {
	var f seekFlags
	c := &cobra.Command{
		Use:   "seek GROUP --to WHERE | --to-group OTHER",
		Short: "Set a group's committed offsets",
		Long: `Set a group's committed offsets. The group must have no members: stop its consumers first.

WHERE is one of
  start, end                the partition's start or end offset
  12345                     an offset, clamped to each partition's range
  2026-01-31T12:00:00Z      the first record at or after that time (RFC 3339)
  "2026-01-31 12:00"        the same, in UTC
  @1769860800               the same, in Unix seconds or milliseconds
  -2h30m                    the same, relative to now

Without --topic it applies to all partitions of every topic in which the group has an offset.
--dry-run also shows how many committed records a consumer would read.

A share group gets every record from the new offsets on, also those that it has finished. A group
that does not exist is created as a consumer group, or with --share as a share group.

A pipeline's group has the pipeline's name, and its next run continues at the new offsets. To
reprocess input, use "millrace pipeline rewind", which sets the state back too. After a seek back,
state would count rows twice: run then needs --drop-state or --moved-offsets.`,
		Example: `  millrace group seek billing --to start
  millrace group seek billing --to -1h --topic orders --dry-run
  millrace group seek billing-new --to-group billing
  millrace group seek workers --share --to start --topic jobs`,
		Args: term.ExactArgs("a group name"),
		RunE: func(c *cobra.Command, args []string) error {
			if (f.to == "") == (f.toGroup == "") {
				return term.Usagef("%s needs either --to or --to-group", c.CommandPath())
			}
			target, err := logview.ParseTarget(cmp.Or(f.to, "start"), time.Now())
			if err != nil {
				return term.Usagef("--to %q: %v", f.to, err)
			}
			chosen, err := parsePartitions(f.topics)
			if err != nil {
				return err
			}
			return k.remote.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				results, err := f.seek(ctx, k.term, conn, logview.Reset{Group: args[0], To: target, CopyOf: f.toGroup, Share: f.share}, chosen)
				if len(results) > 0 {
					err = errors.Join(err, f.print(c, results))
				}
				return err
			})
		},
	}
	remote.RequiresACL(c, "read", "group")
	c.ValidArgsFunction = k.remote.CompleteWith(groupNames)
	term.OutputFlag(c, &f.output)
	flags := c.Flags()
	flags.StringVar(&f.to, "to", "", "start, end, an offset, a time, or a duration ago")
	flags.StringVar(&f.toGroup, "to-group", "", "copy another group's offsets")
	flags.StringArrayVarP(&f.topics, "topic", "t", nil, "a topic, or TOPIC:PARTITION,...; repeatable (default: all with committed offsets)")
	flags.BoolVar(&f.share, "share", false, "create the group as a share group if it does not exist")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would change")
	term.CompleteFlag(c, "to", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	term.CompleteFlag(c, "topic", k.remote.CompleteWith(remote.TopicNames))
	term.CompleteFlag(c, "to-group", k.remote.CompleteWith(groupNames))
	return c
}

func (f *seekFlags) print(c *cobra.Command, results []logview.Move) error {
	rows := [][]string{{"TOPIC", "PARTITION", "PRIOR", "NEW", "ERROR"}}
	if f.dryRun {
		rows[0][4] = "RECORDS-TO-READ"
	}
	for _, r := range results {
		last := r.Error
		if e := r.Effect; e != nil && (e.Counted || e.Reads == 0) {
			last = fmt.Sprint(e.Reads)
		} else if e != nil {
			last = fmt.Sprint("at most ", e.Reads)
		}
		rows = append(rows, []string{r.Topic, fmt.Sprint(r.Partition), offsetText(r.Prior), fmt.Sprint(r.New), last})
	}
	return term.PrintList(c.OutOrStdout(), f.output, results, rows)
}

// seek finds the new offsets of the chosen partitions and commits them.
func (f *seekFlags) seek(ctx context.Context, t *term.Terminal, conn *client.Connection, reset logview.Reset, chosen kadm.TopicsSet) ([]logview.Move, error) {
	if err := expandPartitions(ctx, conn.Admin(), chosen); err != nil {
		return nil, err
	}
	chosen.Each(func(topic string, p int32) {
		reset.Partitions = append(reset.Partitions, client.TopicPartition{Topic: topic, Partition: p})
	})
	v, err := logview.Open(ctx, conn.Cluster(), logview.Options{})
	if err != nil {
		return nil, err
	}
	moves, err := v.Plan(ctx, reset)
	if errors.Is(err, logview.ErrNoOffsets) {
		return nil, fmt.Errorf("%w: name the topics with --topic", err)
	}
	if v.IsPipeline(reset.Group) && slices.ContainsFunc(moves, func(m logview.Move) bool { return m.Prior != nil && m.New < *m.Prior }) {
		t.Warn("notice", reset.Group+" is a pipeline, and will write results for these records again. To set its state back too, use `millrace pipeline rewind "+reset.Group+
			" --to TIME` instead. Otherwise, if it has state, its next run needs "+
			"--drop-state all to recompute from here, --moved-offsets accept to keep the state, or --moved-offsets undo to go back")
	}
	if err != nil {
		return moves, err
	}
	if f.dryRun {
		if at := reset.To.Time(); !at.IsZero() {
			t.Warn("notice", "--to means "+at.Format(time.RFC3339Nano))
		}
		v.Measure(ctx, moves)
		return moves, nil
	}
	commit := v.Commit
	if f.share {
		commit = v.CommitShare
	}
	failed, err := commit(ctx, reset.Group, moves)
	if err != nil {
		return nil, err
	}
	if failed > 0 {
		err = fmt.Errorf("failed to seek %s of %d", term.Plural(failed, "partition", "partitions"), len(moves))
	}
	return moves, err
}
