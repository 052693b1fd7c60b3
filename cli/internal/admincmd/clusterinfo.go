package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/clusterctl"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/text/bytesize"
)

// clusterInfo is the output of cluster info.
type clusterInfo struct {
	ID         string             `json:"id"`
	Controller int32              `json:"controller"`
	Brokers    []brokerInfo       `json:"brokers"`
	Topics     int                `json:"topics"` // excluding internal topics
	Partitions int                `json:"partitions"`
	internal   int                // partitions of internal topics
	Features   []featureInfo      `json:"features"`
	Quorum     *quorumInfo        `json:"quorum,omitempty"` // nil if unavailable
	Offline    []offlinePartition `json:"offline,omitempty"`

	// The rest needs Millrace nodes, and DESCRIBE on the cluster.
	Nodes        []clusterapi.Node       `json:"nodes,omitempty"`
	Replication  *clusterapi.Replication `json:"replication,omitempty"`
	Cuts         []clusterapi.Cut        `json:"cuts,omitempty"`
	Backup       *clusterapi.Backup      `json:"backup,omitempty"`
	Problems     []string                `json:"problems,omitempty"`
	since        map[string]time.Time    // by problem
	Unreplicated []string                `json:"unreplicated_topics,omitempty"`
	// FewReplicas lists the other topics that have fewer than DefaultReplicas.
	FewReplicas     []string `json:"topics_with_few_replicas,omitempty"`
	DefaultReplicas int      `json:"default_replicas,omitempty"`
	Rotating        bool     `json:"rotating_authority,omitempty"`
	// Stale means that there is no majority, so leaders and in-sync replicas are out of date.
	Stale bool `json:"stale,omitempty"`
}

type brokerInfo struct {
	ID   int32  `json:"id"`
	Host string `json:"host"`
	Port int32  `json:"port"`
	Rack string `json:"rack,omitempty"`
}

type featureInfo struct {
	Name      string   `json:"name"`
	Finalized int16    `json:"finalized"` // 0 is off
	Supported [2]int16 `json:"supported"`
}

// quorumInfo is the state of the metadata quorum (KIP-595).
type quorumInfo struct {
	Leader        int32   `json:"leader"`
	LeaderEpoch   int32   `json:"leader_epoch"`
	HighWatermark int64   `json:"high_watermark"`
	Voters        []int32 `json:"voters"`
	Observers     []int32 `json:"observers,omitempty"`
}

// offlinePartition is a partition without a leader.
type offlinePartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

func (k clusterCommands) info() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "info",
		Short: "Show the nodes, their problems, features and the metadata quorum",
		Long: `Show the nodes, their problems, features and the metadata quorum, as the first of --brokers
that reaches a controller sees them. If none does, one answers from the last metadata that it has.
If --brokers belong to different clusters, that is listed as a problem and the exit status is 1.`,
		Args: term.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return k.connect(c, func(ctx context.Context, ctl *clusterctl.Client) error {
				info, err := describeCluster(ctx, ctl)
				if err != nil {
					return err
				}
				split := ctl.CheckOneCluster(ctx)
				if split != nil {
					info.Problems = append([]string{split.Error()}, info.Problems...)
				}
				if output == "json" {
					return cmp.Or(term.PrintJSON(c.OutOrStdout(), info), split)
				}
				return cmp.Or(printCluster(c, info), split)
			})
		},
	}
	term.OutputFlag(c, &output)
	return c
}

func describeCluster(ctx context.Context, ctl *clusterctl.Client) (info clusterInfo, err error) {
	if info.Features, err = describeFeatures(ctx, ctl); err != nil {
		return info, err
	}
	if slices.ContainsFunc(info.Features, func(f featureInfo) bool { return f.Name == clusterapi.VersionFeature }) {
		switch s, err := ctl.Status(ctx); {
		case err == nil:
			info.Controller = s.Controller
			info.Nodes = s.Nodes
			info.Replication = &s.Replication
			info.Problems = s.Problems()
			info.Cuts = s.Cuts
			info.Backup = s.Backup
			info.Stale = s.LacksMajority()
			info.since = map[string]time.Time{}
			for _, p := range s.Diagnose() {
				info.since[p.Text] = p.Since
			}
			info.DefaultReplicas, info.Rotating = cmp.Or(s.DefaultReplicas, min(3, len(s.Nodes))), s.Rotating
		case !errors.Is(err, clusterctl.ErrNoStatus) && !errors.Is(err, kerr.ClusterAuthorizationFailed):
			return info, err
		}
	}
	m, err := ctl.Metadata(ctx) // after Status, which may choose another broker
	if err != nil {
		return info, err
	}
	info.ID = deref(m.ClusterID)
	if info.Nodes == nil {
		info.Controller = m.ControllerID
	}
	for _, b := range m.Brokers {
		info.Brokers = append(info.Brokers, brokerInfo{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: deref(b.Rack)})
	}
	for _, t := range m.Topics {
		info.addTopic(t)
	}
	info.Quorum = describeQuorum(ctx, ctl)
	return info, nil
}

func (info *clusterInfo) addTopic(t kmsg.MetadataResponseTopic) {
	fewest := math.MaxInt
	for _, p := range t.Partitions {
		fewest = min(fewest, len(p.Replicas))
		if p.Leader < 0 {
			info.Offline = append(info.Offline, offlinePartition{*t.Topic, p.Partition})
		}
	}
	if t.IsInternal {
		info.internal += len(t.Partitions)
		return
	}
	info.Topics++
	info.Partitions += len(t.Partitions)
	if fewest == 1 && len(info.Nodes) > 1 {
		info.Unreplicated = append(info.Unreplicated, *t.Topic)
	} else if fewest < info.DefaultReplicas {
		info.FewReplicas = append(info.FewReplicas, *t.Topic)
	}
}

func describeFeatures(ctx context.Context, broker kmsg.Requestor) ([]featureInfo, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "unknown" // brokers reject empty ones
	v, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	features := []featureInfo{}
	for _, s := range v.SupportedFeatures {
		f := featureInfo{Name: s.Name, Supported: [2]int16{s.MinVersion, s.MaxVersion}}
		for _, x := range v.FinalizedFeatures {
			if x.Name == s.Name {
				f.Finalized = x.MaxVersionLevel
			}
		}
		features = append(features, f)
	}
	slices.SortFunc(features, func(x, y featureInfo) int { return strings.Compare(x.Name, y.Name) })
	return features, nil
}

// describeQuorum returns nil if DescribeQuorum is unsupported or not authorized.
func describeQuorum(ctx context.Context, broker kmsg.Requestor) *quorumInfo {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = topicname.ClusterMetadata
	topic.Partitions = []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
	req.Topics = append(req.Topics, topic)
	q, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil
	}
	if q.ErrorCode != 0 || len(q.Topics) != 1 || len(q.Topics[0].Partitions) != 1 || q.Topics[0].Partitions[0].ErrorCode != 0 {
		return nil
	}
	p := q.Topics[0].Partitions[0]
	info := &quorumInfo{Leader: p.LeaderID, LeaderEpoch: p.LeaderEpoch, HighWatermark: p.HighWatermark}
	for _, v := range p.CurrentVoters {
		info.Voters = append(info.Voters, v.ReplicaID)
	}
	for _, o := range p.Observers {
		info.Observers = append(info.Observers, o.ReplicaID)
	}
	return info
}

func printCluster(c *cobra.Command, info clusterInfo) error {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "cluster     %s\ncontroller  %s\ntopics      %s\n", info.ID, nodeText(info.Controller), topicsText(info))
	if q := info.Quorum; q != nil {
		fmt.Fprintf(out, "quorum      leader %s in term %d, voters %v, committed up to %d\n", nodeText(q.Leader), q.LeaderEpoch, q.Voters, q.HighWatermark)
	}
	if info.Replication != nil {
		printTier(out, info.Nodes)
		printBackup(out, info.Backup)
		printHealth(out, info)
		fmt.Fprintln(out)
		if err := printNodes(out, info); err != nil {
			return err
		}
	}
	fmt.Fprintln(out)
	rows := [][]string{{"BROKER", "HOST", "PORT", "RACK"}}
	for _, b := range info.Brokers {
		rows = append(rows, []string{fmt.Sprint(b.ID), b.Host, fmt.Sprint(b.Port), b.Rack})
	}
	if err := term.PrintTable(out, rows); err != nil {
		return err
	}
	if len(info.Features) > 0 {
		fmt.Fprintln(out)
		rows = [][]string{{"FEATURE", "FINALIZED", "SUPPORTED"}}
		for _, f := range info.Features {
			rows = append(rows, []string{f.Name, fmt.Sprint(f.Finalized), fmt.Sprintf("%d to %d", f.Supported[0], f.Supported[1])})
		}
		if err := term.PrintTable(out, rows); err != nil {
			return err
		}
	}
	for _, o := range info.Offline {
		fmt.Fprintf(out, "\n%s/%d has no leader", o.Topic, o.Partition)
	}
	if len(info.Offline) > 0 {
		fmt.Fprintln(out)
	}
	return nil
}

// topicsText also gives the total with internal topics, since problems and nodes count those.
func topicsText(info clusterInfo) string {
	text := fmt.Sprintf("%d, with %s", info.Topics, term.Plural(info.Partitions, "partition", "partitions"))
	if info.internal > 0 {
		text += fmt.Sprintf(" (%d including internal topics)", info.Partitions+info.internal)
	}
	return text
}

// nodeText formats a node id, of which -1 stands for none.
func nodeText(id int32) string {
	if id < 0 {
		return "none"
	}
	return fmt.Sprint(id)
}

// printNodes prints one line for each member of the cluster.
func printNodes(out io.Writer, info clusterInfo) error {
	rows := [][]string{{"NODE", "STATUS", "VOTES", "LEADS", "REPLICAS", "DISK", "ADDRESS", "CATCHING UP"}}
	for _, n := range info.Nodes {
		state := string(n.State)
		votes := "no"
		leads := fmt.Sprint(n.Leads)
		disk := "-"
		behind := "-"
		if n.State == clusterapi.Up && n.ID == info.Controller {
			state = "controller"
		} else if n.State == clusterapi.Down && n.SilenceMs >= 1000 {
			state += fmt.Sprint(" ", time.Duration(n.SilenceMs/1000)*time.Second)
		}
		if n.Retiring {
			state += ", retiring"
		}
		if n.Voter {
			votes = "yes"
		}
		if n.DiskTotalBytes > 0 {
			disk = fmt.Sprintf("%3d%%", 100*n.DiskUsedBytes/n.DiskTotalBytes)
		}
		if info.Stale {
			leads = "-"
		} else if n.OutOfSync > 0 && n.Answers() {
			behind = term.Plural(n.OutOfSync, "partition", "partitions")
			if n.BacklogBytes > 0 {
				behind += ", " + bytesize.Format(n.BacklogBytes)
			}
		}
		rows = append(rows, []string{fmt.Sprint(n.ID), state, votes, leads, fmt.Sprint(n.Replicas), disk, cmp.Or(n.Address, "-"), behind})
	}
	return term.PrintTable(out, rows)
}

// printTier names the tier if any node can use it. The problems say why others cannot.
func printTier(out io.Writer, nodes []clusterapi.Node) {
	ready := slices.DeleteFunc(slices.Clone(nodes), func(n clusterapi.Node) bool { return n.TierStore == "" })
	if len(ready) > 0 {
		fmt.Fprintf(out, "tier        %s, ready on %d of %s\n", ready[0].TierStore, len(ready), term.Plural(len(nodes), "node", "nodes"))
	}
}

func printBackup(out io.Writer, b *clusterapi.Backup) {
	if b == nil {
		return
	}
	text := "none yet"
	if !b.Time.IsZero() {
		text = fmt.Sprintf("%s UTC, %s ago", b.Time.UTC().Format(time.DateTime), (time.Duration(b.AgeMs) * time.Millisecond).Round(time.Second))
	}
	if b.IntervalMs == 0 {
		text += "; backups are off"
	}
	fmt.Fprintf(out, "backup      %s\n", text)
}

// printHealth prints the problems, then what is not wrong but worth knowing.
func printHealth(out io.Writer, info clusterInfo) {
	const indent = "\n            "
	if len(info.Problems) == 0 {
		fmt.Fprintln(out, "problems    none")
	} else {
		fmt.Fprintf(out, "problems    %s\n", strings.Join(datedProblems(info), indent))
	}
	var notes []string
	if info.Stale {
		notes = append(notes, "without a majority, leaders and in-sync replicas are unknown",
			"start the other nodes; if they run, this one is cut off: add them to --brokers")
	}
	if n := info.Replication.Reassigning; n > 0 {
		notes = append(notes, term.Plural(n, "partition is", "partitions are")+" moving: millrace cluster wait shows the progress")
	}
	if len(info.Nodes) == 2 {
		notes = append(notes, "two nodes keep a copy, but neither can fail without an outage: add a third")
	}
	if n := len(info.Unreplicated); n > 0 {
		notes = append(notes, fmt.Sprintf("%s one replica (%s): millrace topic alter TOPIC --replicas %d",
			term.Plural(n, "topic has", "topics have"), someOf(info.Unreplicated), min(3, len(info.Nodes))))
	}
	if n := len(info.FewReplicas); n > 0 {
		notes = append(notes, fmt.Sprintf("%s fewer than %d replicas (%s): millrace topic alter TOPIC --replicas %[2]d",
			term.Plural(n, "topic has", "topics have"), info.DefaultReplicas, someOf(info.FewReplicas)))
	}
	if info.Rotating {
		notes = append(notes, "a rotation is unfinished, so the old authority is still trusted: millrace cluster rotate-ca")
	}
	if len(notes) > 0 {
		fmt.Fprintf(out, "notes       %s\n", strings.Join(notes, indent))
	}
}

// datedProblems adds to the problems since when they last, where that is known.
func datedProblems(info clusterInfo) (lines []string) {
	for _, text := range info.Problems {
		if since := info.since[text]; !since.IsZero() {
			text += ", since " + since.Local().Format("2006-01-02 15:04:05 MST")
		}
		lines = append(lines, text)
	}
	return lines
}

// someOf lists the first few of many names.
func someOf[T any](all []T) string {
	const shown = 5
	var names []string
	for _, x := range all[:min(shown, len(all))] {
		names = append(names, fmt.Sprint(x))
	}
	if len(all) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(all)-shown)
	}
	return strings.Join(names, ", ")
}
