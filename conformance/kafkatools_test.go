package conformance

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The classes behind kafka-reassign-partitions.sh, kafka-leader-election.sh, kafka-metadata-quorum.sh,
// kafka-groups.sh, kafka-share-groups.sh and kafka-console-share-consumer.sh.
const (
	reassignTool      = "reassign.ReassignPartitionsCommand"
	electionTool      = "LeaderElectionCommand"
	quorumTool        = "MetadataQuorumCommand"
	groupsTool        = "GroupsCommand"
	shareTool         = "consumer.group.ShareGroupCommand"
	shareConsumerTool = "consumer.ConsoleShareConsumer"
)

// Apache Kafka's own tools move a partition, cancel a move and elect leaders.
func TestKafkaToolsOnCluster(t *testing.T) {
	c := startCluster(t, cluster.Options{})
	k := installTools(t, c)
	cl := c.Client(kgo.DefaultProduceTopic("moved"))
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, map[string]*string{"min.insync.replicas": new("1")}, "moved"); err != nil {
		t.Fatal(err)
	}
	produce := func(value string) {
		t.Helper()
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce("before")
	source := c.Leader("moved", 0)
	a, b := c.Others(source)[0], c.Others(source)[1]
	k.run("CurrentVoters", quorumTool, "describe", "--status")
	k.run("Proposed partition reassignment", reassignTool, "--generate", "--broker-list", "1,2,3",
		"--topics-to-move-json-file", k.file(`{"version":1,"topics":[{"topic":"moved"}]}`))

	// The throttle keeps this move from finishing.
	ballast := c.Client(kgo.DefaultProduceTopic("moved"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	const ballastRecords = 30
	for range ballastRecords {
		if err := ballast.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 500_000))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	k.run("Successfully started", reassignTool, "--execute", "--throttle", "10000", k.plan(a, b))
	k.run(fmt.Sprintf("removing: %d.", source.ID()), reassignTool, "--list")
	k.run("Successfully cancelled", reassignTool, "--cancel", k.plan(a, b))
	k.await(source, source)

	k.run("Successfully started", reassignTool, "--execute", k.plan(a, b))
	k.await(a, a, b)
	k.run("moved-0 is completed", reassignTool, "--verify", k.plan(a, b))

	// The controller returns leadership to the first replica by itself, and may be faster than the tool.
	k.run("Successfully started", reassignTool, "--execute", k.plan(b, a))
	k.run("moved-0", electionTool, "--election-type", "preferred", "--topic", "moved", "--partition", "0")
	if leader := c.Leader("moved", 0); leader != b {
		t.Fatalf("%v leads after the preferred election, want %v", leader, b)
	}

	// An unclean election gives up what only b has.
	a.Kill()
	c.AwaitFailover(a)
	produce("lost")
	b.Kill()
	a.Start()
	c.Await("the partition to lose its leader", func() error {
		return c.View().All(func(p cluster.Partition) bool { return p.Topic != "moved" || p.Leader < 0 })
	})
	k.run("Successfully completed leader election (UNCLEAN)", electionTool, "--election-type", "unclean", "--topic", "moved", "--partition", "0")
	produce("after")
	b.Start()
	c.AwaitInSync()
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	if got := values(t, ctx, c.Client(kgo.ConsumeTopics("moved")), ballastRecords+2)[ballastRecords:]; !slices.Equal(got, []string{"after", "before"}) {
		t.Errorf("the topic has %.20q", got)
	}
	c.StopAndCompare()
}

// Apache Kafka's own tools consume in a share group, and describe, reset and delete it.
func TestKafkaShareToolsOnCluster(t *testing.T) {
	c := startCluster(t, cluster.Options{})
	k, q := installTools(t, c), newQueue(t, endpoint{broker: c.Brokers()[0], nodes: 3}, "jobs")
	q.create()
	q.enqueue(10)
	q.configure("workers", "read_committed")
	group := func(want string, args ...string) {
		t.Helper()
		k.run(want, shareTool, append(args, "--group", "workers")...)
	}
	k.run("total of 10 messages", shareConsumerTool, "--group", "workers", "--topic", "jobs", "--max-messages", "10")
	k.run("workers Share share", groupsTool, "--list")
	k.run("workers Empty", shareTool, "--list", "--state")
	q.enqueue(4)
	group("workers jobs 0 5 2 workers jobs 1 5 2", "--describe")
	group("workers jobs 1 0", "--reset-offsets", "--topic", "jobs", "--to-earliest", "--execute")
	group("workers jobs 0 0 7 workers jobs 1 0 7", "--describe")

	member := q.connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	values(t, ctx, member, len(q.records))
	group("jobs:0,1", "--describe", "--members")
	group("Stable 1", "--describe", "--state")
	member.Close()

	group("jobs Successful", "--delete-offsets", "--topic", "jobs")
	group("was successful", "--delete")
}

type kafkaTools struct {
	t   *testing.T
	c   *cluster.Cluster
	dir string
}

func installTools(t *testing.T, c *cluster.Cluster) *kafkaTools {
	install.Need(t, "java")
	install.Need(t, "mvn")
	return &kafkaTools{t, c, install.Once(t, "kafkatools", []string{"kafkatools/pom.xml"},
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"})}
}

// run runs a tool, which must succeed and print the wanted text, in which a space stands for any white space.
func (k *kafkaTools) run(want, class string, args ...string) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), testwait.Limit)
	defer cancel()
	out, err := exec.CommandContext(ctx, "java", append([]string{"-XX:TieredStopAtLevel=1", "-cp", filepath.Join(k.dir, "jars", "*"),
		"org.apache.kafka.tools." + class, "--bootstrap-server", strings.Join(k.c.Brokers(), ",")}, args...)...).CombinedOutput()
	if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		k.t.Fatalf("%s %s: %v, want %q in:\n%s", class, strings.Join(args, " "), err, want, tail(strings.SplitAfter(string(out), "\n")))
	}
}

// plan returns the flag for a reassignment to two nodes.
func (k *kafkaTools) plan(first, second *cluster.Node) string {
	return "--reassignment-json-file=" + k.file(fmt.Sprintf(`{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[%d,%d]}]}`, first.ID(), second.ID()))
}

func (k *kafkaTools) file(content string) string {
	path := filepath.Join(k.t.TempDir(), "input.json")
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		k.t.Fatal(err)
	}
	return path
}

func (k *kafkaTools) await(leader *cluster.Node, replicas ...*cluster.Node) {
	k.t.Helper()
	k.c.Await(fmt.Sprintf("%v to lead %v", leader, replicas), func() error {
		return k.c.View().All(func(p cluster.Partition) bool {
			return p.Topic != "moved" || p.Leader == leader.ID() &&
				slices.EqualFunc(p.Replicas, replicas, func(id int32, n *cluster.Node) bool { return id == n.ID() })
		})
	})
}
