package admincmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/importer"
	"github.com/millrace/millrace/cli/internal/profile"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/bytesize"
	"github.com/millrace/millrace/internal/wait"
)

// How often an import shows its progress on a terminal, and elsewhere.
const (
	importRedraw = time.Second
	importReport = 10 * time.Second
)

// errDryRun stands in for the answer to a question.
var errDryRun = errors.New("dry run")

// importCommand is cluster import and its flags.
type importCommand struct {
	clusterCommands
	source, sourceProfile string
	topics                []string
	follow, dryRun        bool
	verify, cutOver       bool
	acceptLoss            bool
	output                string
	ask                   term.Consent
}

func (k clusterCommands) importFrom() *cobra.Command {
	f := &importCommand{clusterCommands: k}
	c := &cobra.Command{
		Use:   "import --source BROKERS",
		Short: "Move a Kafka or Millrace cluster into this one",
		Long: `Copy the topics of another cluster, with their configs and at the same offsets.
The command only reads the source. It ends once it has caught up, and can be
stopped and run again at any point. Until the cut-over, the imported topics
refuse producers.

--cut-over asks whether the source's clients have stopped. It then copies the
last records, the groups' offsets, ACLs and quotas, and opens the topics.
Passwords cannot move. The connection flags apply to the target only.

From a drill of this cluster ("millrace cluster restore --tier-read-only"), only
deleted topics and their groups' offsets return. Clients can keep running, and
see those topics after the cut-over.`,
		Example: `  millrace cluster import --source kafka:9092 -b new:9092 --follow
  millrace cluster import --source kafka:9092 -b new:9092 --verify
  millrace cluster import --source kafka:9092 -b new:9092 --cut-over
  millrace cluster import --source-profile old --topic 'shop.*' --dry-run`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := f.check(); err != nil {
				return err
			}
			k.remote.ClientID = clusterapi.ImportClient
			err := k.remote.WithConnection(c, func(ctx context.Context, target *client.Connection) error { return f.run(ctx, c, target) })
			if errors.Is(err, context.Canceled) {
				return errors.New("stopped before the end: run the command again")
			}
			return err
		},
	}
	flags := c.Flags()
	flags.StringVar(&f.source, "source", "", "brokers of the cluster to import (host:port,...)")
	flags.StringVar(&f.sourceProfile, "source-profile", "", "profile with the source's brokers, TLS and login")
	flags.StringArrayVarP(&f.topics, "topic", "t", nil, "a topic, or a pattern with * and ?; !PATTERN excludes; repeatable (default: all)")
	flags.BoolVar(&f.follow, "follow", false, "keep copying until stopped or cut over")
	flags.BoolVar(&f.dryRun, "dry-run", false, "only show what would move, and what would not")
	flags.BoolVar(&f.verify, "verify", false, "only compare configs, offsets and records; exit with 1 if they differ")
	flags.BoolVar(&f.cutOver, "cut-over", false, "finish the import, and open its topics to producers")
	flags.BoolVar(&f.acceptLoss, "accept-data-loss", false, "with --cut-over, if the source is gone: open the topics as they are")
	term.OutputFlag(c, &f.output)
	f.ask.AddFlag(c)
	return c
}

func (f *importCommand) check() error {
	switch {
	case f.follow && f.verify || f.cutOver && (f.follow || f.verify):
		return term.Usagef("use only one of --follow, --verify and --cut-over")
	case f.acceptLoss && !f.cutOver:
		return term.Usagef("--accept-data-loss needs --cut-over")
	case !f.acceptLoss && f.source == "" && (f.sourceProfile == "" || f.sourceProfile == profile.None):
		return term.Usagef("name the cluster to import with --source or --source-profile")
	}
	if err := topicname.Patterns(f.topics).Check(); err != nil {
		return term.Usagef("%v", err)
	}
	return nil
}

func (f *importCommand) run(ctx context.Context, c *cobra.Command, target *client.Connection) error {
	if err := checkImportTarget(ctx, clusterctl.New(target)); err != nil {
		return fmt.Errorf("the target: %w", err)
	}
	o := importer.Options{Topics: f.topics, Notify: func(text string) { f.term.Warn("notice", text) }}
	if f.acceptLoss {
		return f.abandon(ctx, c, importer.New(nil, target.Cluster(), o))
	}
	source, err := f.remote.ConnectOther(ctx, f.source, f.sourceProfile)
	if err != nil {
		return fmt.Errorf(`the source: %w; its connection flags belong in a profile ("millrace profile create"), which --source-profile names`, err)
	}
	defer source.Close()
	im := importer.New(source.Cluster(), target.Cluster(), o)
	if f.verify {
		topics, err := im.Verify(ctx)
		if err != nil {
			return err
		}
		return f.print(c, map[string][]string{"topics": topics}, "no differences in "+term.Plural(len(topics), "topic", "topics"))
	}
	switch err := im.Plan(ctx); {
	case err != nil:
		return fmt.Errorf("nothing was changed: %w", err)
	case f.cutOver:
		return f.finish(ctx, c, im)
	case f.dryRun:
		return term.PrintList(c.OutOrStdout(), f.output, im.Progress(), importRows(im.Progress(), nil, 0))
	}
	return f.copy(ctx, c, im)
}

// checkImportTarget refuses brokers that would ignore the offsets of an import.
func checkImportTarget(ctx context.Context, ctl *clusterctl.Client) error {
	const level = 4
	if _, err := ctl.Prepare(ctx); err != nil {
		return err
	}
	features, err := describeFeatures(ctx, ctl)
	if err == nil && !slices.ContainsFunc(features, func(f featureInfo) bool { return f.Name == clusterapi.VersionFeature && f.Finalized >= level }) {
		return fmt.Errorf(`an import needs a higher feature level: upgrade every node, and run "millrace cluster finalize %d"`, level)
	}
	return err
}

func (f *importCommand) copy(ctx context.Context, c *cobra.Command, im *importer.Importer) error {
	began := time.Now()
	stop := f.showProgress(ctx, im)
	err := im.Copy(ctx, f.follow)
	stop()
	if f.follow && errors.Is(err, context.Canceled) {
		err = nil
	}
	rows := importRows(im.Progress(), nil, time.Since(began))
	if f.redraw(rows) {
		return err
	}
	return errors.Join(err, term.PrintList(c.OutOrStdout(), f.output, im.Progress(), rows))
}

func (f *importCommand) finish(ctx context.Context, c *cobra.Command, im *importer.Importer) error {
	if f.dryRun {
		moved, obstacles, err := im.Pending(ctx)
		if err != nil {
			return err
		}
		for _, obstacle := range obstacles {
			f.term.Warn("notice", "the source is still in use: "+obstacle.Error())
		}
		return f.printMoved(c, moved)
	}
	stop := f.showProgress(ctx, im)
	moved, err := im.CutOver(ctx, func(m importer.Moved) error {
		stop()
		if im.FromDrill() {
			f.term.Warn("notice", "records and offsets that are newer than the drill's backup do not return, nor do the results that pipelines have written since")
			return f.ask.Confirm(c, "Bring back "+strings.Join(m.Topics, ", ")+"?")
		}
		return f.ask.Confirm(c, "The cut-over moves "+describeMoved(m)+". Later records of the source cannot follow.\n"+
			"Have the producers, consumers and pipelines of these topics stopped?")
	})
	stop()
	if err != nil {
		return err
	}
	return f.printMoved(c, moved)
}

func (f *importCommand) abandon(ctx context.Context, c *cobra.Command, im *importer.Importer) error {
	moved, err := im.Abandon(ctx, func(m importer.Moved) error {
		if f.dryRun {
			return errDryRun
		}
		return f.ask.Confirm(c, "Records that were not copied, groups' offsets, ACLs and quotas stay behind, and transactions can be incomplete.\n"+
			"Open "+strings.Join(m.Topics, ", ")+" without the source?")
	})
	if err != nil && err != errDryRun {
		return err
	}
	return f.printMoved(c, moved)
}

func (f *importCommand) printMoved(c *cobra.Command, m importer.Moved) error {
	text := "cut over " + describeMoved(m) + "; start the clients on this cluster"
	switch {
	case len(m.Topics) == 0:
		text = "no topic is left to cut over"
	case f.dryRun:
		text = "would cut over " + describeMoved(m)
	case slices.Contains(m.Topics, "_schemas"):
		text += "\nif another registry wrote _schemas, let the built-in one take over, at the address of --registry-listen:\n" +
			`  curl -X PUT 'http://127.0.0.1:8081/mode?force=true' -d '{"mode": "READWRITE"}'`
	}
	return f.print(c, m, text)
}

func describeMoved(m importer.Moved) string {
	return fmt.Sprintf("%s, %s, %s and %s", term.Plural(len(m.Topics), "topic", "topics"), term.Plural(m.Groups, "group", "groups"),
		term.Plural(m.ACLs, "ACL", "ACLs"), term.Plural(m.Quotas, "quota", "quotas"))
}

func (f *importCommand) print(c *cobra.Command, value any, text string) error {
	if f.output == "json" {
		return term.PrintJSON(c.OutOrStdout(), value)
	}
	_, err := fmt.Fprintln(c.OutOrStdout(), text)
	return err
}

// showProgress redraws the table of topics until stop, which may be called twice. Where that is not possible, it
// reports the topics that have changed or lag.
func (f *importCommand) showProgress(ctx context.Context, im *importer.Importer) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var showing sync.WaitGroup
	showing.Go(func() {
		shownAt, shown := time.Now(), map[string]int64{}
		for wait.For(ctx, importRedraw) == nil {
			topics := im.Progress()
			rows := importRows(topics, shown, time.Since(shownAt))
			drawn := f.redraw(rows)
			if !drawn && time.Since(shownAt) < importReport {
				continue
			}
			before := shown
			shownAt, shown = time.Now(), map[string]int64{}
			for i, t := range topics {
				row := rows[i+1]
				if !drawn && (t.Lag > 0 || t.Bytes != before[t.Topic]) {
					f.term.Notify("notice", fmt.Sprintf("%s: %s copied, %s, lag %d", t.Topic, row[3], row[4], t.Lag))
				}
				shown[t.Topic] = t.Bytes
			}
		}
	})
	return func() {
		cancel()
		showing.Wait()
	}
}

// redraw reports whether it could replace the table on a terminal.
func (f *importCommand) redraw(rows [][]string) bool {
	var table strings.Builder
	return f.output != "json" && len(rows) < f.term.OutHeight() && term.PrintTable(&table, rows) == nil &&
		f.term.Redraw(strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n")) == nil
}

// importRows returns the table of topics. before holds the bytes that each had when elapsed began.
func importRows(topics []importer.Progress, before map[string]int64, elapsed time.Duration) [][]string {
	rows := [][]string{{"TOPIC", "STATE", "PARTITIONS", "COPIED", "RATE", "LAG"}}
	for _, t := range topics {
		rate := float64(max(t.Bytes-before[t.Topic], 0)) / max(elapsed, time.Millisecond).Seconds()
		rows = append(rows, []string{t.Topic, string(t.State), fmt.Sprint(t.Partitions), bytesize.Format(t.Bytes), bytesize.Format(int64(rate)) + "/s", fmt.Sprint(t.Lag)})
	}
	return rows
}
