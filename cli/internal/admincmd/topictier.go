package admincmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/text/bytesize"
)

const tieringKey = "remote.storage.enable"

func (t *topicInfo) tiered() bool { return t.Configs[tieringKey] == "true" }

// addTier adds the sizes of a tiered topic's partitions, as far as their leaders report them.
func (t *topicInfo) addTier(ctx context.Context, cluster client.Cluster) {
	if !t.tiered() && !t.HiddenConfigs {
		return
	}
	v, err := logview.Open(ctx, cluster, logview.Options{Topic: t.Name, Timeout: offsetsTimeout})
	if err != nil {
		return // printTier says that they are missing
	}
	sizes := v.Sizes(ctx)
	for i, p := range t.Partitions {
		if size := sizes[client.TopicPartition{Topic: t.Name, Partition: p.Partition}]; size.Tier != nil {
			t.Partitions[i].Size = &size
		}
	}
}

func (t *topicInfo) printTier(out io.Writer) error {
	rows, known := [][]string{{"PARTITION", "LOCAL START", "LOCAL", "TIERED", "TO UPLOAD", "UPLOAD LAG"}}, false
	for _, p := range t.Partitions {
		if p.Size == nil {
			rows = append(rows, []string{fmt.Sprint(p.Partition), "-", "-", "-", "-", "-"})
			continue
		}
		known = true
		lag := time.Duration(p.Tier.UploadLagMs) * time.Millisecond
		rows = append(rows, []string{fmt.Sprint(p.Partition), fmt.Sprint(p.Tier.LocalStart), bytesize.Format(*p.SizeBytes),
			bytesize.Format(p.Tier.SizeBytes), bytesize.Format(p.Tier.BacklogBytes), lag.Round(time.Second).String()})
	}
	switch {
	case known:
		fmt.Fprintln(out)
		return term.PrintTable(out, rows)
	case t.tiered():
		_, err := fmt.Fprintln(out, "\nthe sizes in the tier are not shown: they need DESCRIBE on the cluster, and an answer from a Millrace leader")
		return err
	}
	return nil
}

func isLocalLimit(setting string) bool { return strings.HasPrefix(setting, "local.retention.") }

// setsOnlyLocalLimit is false if changes also switch tiering, which a broker may not show at once.
func setsOnlyLocalLimit(changes []kadm.AlterConfig) bool {
	return slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return c.Op == kadm.SetConfig && isLocalLimit(c.Name) }) &&
		!slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return c.Name == tieringKey })
}

// isUntiered is false if the topic's configs cannot be read.
func isUntiered(ctx context.Context, adm *kadm.Client, topic string) bool {
	described, _ := adm.DescribeTopicConfigs(ctx, topic)
	return len(described) == 1 && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
		return c.Key == tieringKey && c.MaybeValue() == "false"
	})
}

// warnUntiered follows a local limit that a broker has accepted and will ignore, as Kafka does.
func warnUntiered(t *term.Terminal, topic string) {
	t.Warn("notice", fmt.Sprintf("local.retention.* has no effect, since %s is not tiered: set %s=true, or use retention.ms and retention.bytes", topic, tieringKey))
}
