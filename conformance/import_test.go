package conformance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
)

const movingPipeline = `
pipeline: recount
sources:
  rows: {topic: live, schema: {id: int64}}
operators:
  keyed: {from: rows, set: {known: id >= 0}}
  sums: {from: keyed, aggregate: {by: [known], compute: {n: count(), total: sum(id)}}}
sinks:
  totals: {from: sums, topic: totals}
`

// move is Apache Kafka on its way into three nodes.
type move struct {
	*testing.T
	source   *kafka.Cluster
	target   *cluster.Cluster
	from, to *history
	written  atomic.Int64 // rows of the topic live
}

// TestImport moves in over TLS and SASL, with only the rights that the guide lists, while a broker of each side
// and the import are killed.
func TestImport(t *testing.T) {
	t.Setenv("MILLRACE_CONFIG_DIR", t.TempDir())
	m := &move{T: t}
	m.source = kafka.Start(t, kafka.Options{Brokers: 3, Configs: map[string]string{"log.retention.ms": "-1", "log.cleaner.backoff.ms": "500", "auto.create.topics.enable": "true"}})
	m.target = cluster.Start(t, cluster.Options{Flags: []string{"--authorize", "--super-user", "User:ANONYMOUS"}})
	m.from, m.to = &history{Node: &rig.Node{Brokers: m.source.Plain[0]}}, &history{Node: &rig.Node{Brokers: m.target.Brokers()[0]}}
	m.fill()
	worker := m.from.Run(t, movingPipeline)
	stop := m.produce(m.source.Client())
	m.followThroughFaults()
	if out, err := m.run("--cut-over", "--yes"); err == nil || !strings.Contains(out, "group recount has members") {
		t.Fatalf("a cut-over beside clients: %v\n%s", err, out)
	}
	m.must(worker.Stop(syscall.SIGTERM))
	stop()
	m.prints("millrace user create mover", "--cut-over", "--yes")
	m.prints("no differences", "--verify")
	for command, want := range map[string]string{
		"acl list": "User:mover", "quota list": "consumer_byte_rate", "group describe billing -o json": `"committed": 77`, "group describe workers -o json": `"committed": 88`,
	} {
		if out := m.target.Nodes()[0].Run(strings.Fields(command)...); !strings.Contains(out, want) {
			t.Errorf("%s lacks %s:\n%s", command, want, out)
		}
	}

	worker = m.to.Run(t, movingPipeline)
	stop = m.produce(m.target.Client())
	m.awaitMore()
	stop()
	n := m.written.Load()
	rig.Until(t, func() error { return m.to.prints(t, fmt.Sprintf(`"n":%d,"total":%d}`, n, n*(n-1)/2), "recount:totals") })
	m.must(worker.Stop(syscall.SIGTERM))
	m.readByAll()
	m.target.StopAndCompare()
}

func (m *move) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *move) run(flags ...string) (string, error) {
	out, said, err := rig.Millrace(m, append([]string{"cluster", "import", "--source-profile", "old", "--brokers", m.to.Brokers}, flags...)...)
	m.Log(flags, "\n", said, out)
	return out + said, err
}

func (m *move) prints(want string, flags ...string) {
	m.Helper()
	if out, err := m.run(flags...); err != nil || !strings.Contains(out, want) {
		m.Fatalf("want %q: %v", want, err)
	}
}

// atSource repeats a command, since brokers learn of a change one by one.
func (m *move) atSource(commands ...string) {
	for _, command := range commands {
		rig.Until(m, func() error {
			if _, said, err := rig.Millrace(m, append(strings.Fields(command), "--brokers", m.source.Brokers())...); err != nil {
				return errors.New(said)
			}
			return nil
		})
	}
}

func (m *move) fill() {
	password := rig.WriteFile(m, "password", "a-password-for-the-test")
	m.atSource("topic create history --partitions 1", "topic create live --partitions 3",
		"topic create table --partitions 1 -c cleanup.policy=compact -c segment.ms=1000 -c min.cleanable.dirty.ratio=0.01",
		"user create mover --mechanism SCRAM-SHA-512 --new-password-file "+password,
		"acl create --allow User:mover --operation read,describe_configs --topic *",
		"acl create --allow User:mover --operation describe,describe_configs --group * --cluster",
		"quota set user/mover consumer_byte_rate=100000000")
	rig.Must(m, "profile", "create", "old", "--brokers", strings.Join(m.source.Secure, ","), "--tls-ca", m.source.CA,
		"--user", "mover", "--sasl-mechanism", "SCRAM-SHA-512", "--password-file", password)
	rig.Until(m, func() error { // a JVM's first handshake can outlast a command's timeout
		if _, said, err := rig.Millrace(m, "topic", "list", "--profile", "old"); err != nil {
			return errors.New(said)
		}
		return nil
	})
	m.must(m.source.Client().ProduceSync(m.Context(), &kgo.Record{Topic: "history"}, &kgo.Record{Topic: "history"}).FirstErr())
	m.from.writeRows(m.T, kgo.ProducerBatchCompression(kgo.GzipCompression())) // the codec that every client has
	m.to.records = m.from.records
	var start kadm.Offsets
	start.AddOffset("history", 0, 2, -1)
	deleted, err := kadm.NewClient(m.source.Client()).DeleteRecords(m.Context(), start)
	m.must(errors.Join(err, deleted.Error()))
	m.atSource("group seek billing --to 77 --topic history", "group seek workers --share --to 88 --topic history")
}

// produce writes to the topics live and table until stop.
func (m *move) produce(cl *kgo.Client) (stop func()) {
	ctx, cancel := context.WithCancel(m.Context())
	var producing sync.WaitGroup
	producing.Go(func() {
		for ctx.Err() == nil {
			id := m.written.Load()
			key, value := fmt.Append(nil, id%20), fmt.Appendf(nil, `{"id":%d}`, id)
			if err := cl.ProduceSync(m.Context(), &kgo.Record{Topic: "live", Key: key, Value: value}, &kgo.Record{Topic: "table", Key: key, Value: value}).FirstErr(); err != nil {
				m.Error(err)
				return
			}
			m.written.Add(1)
		}
	})
	stop = func() {
		cancel()
		producing.Wait()
	}
	m.Cleanup(stop)
	return stop
}

// awaitMore waits until the target has rows that are not yet written.
func (m *move) awaitMore() {
	want, admin := m.written.Load()+40, kadm.NewClient(m.target.Client())
	m.target.Await("more rows", func() error {
		ends, err := admin.ListEndOffsets(m.Context(), "live")
		var sum int64
		ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
		if sum < want {
			return errors.Join(fmt.Errorf("%d of %d", sum, want), err)
		}
		return nil
	})
}

func (m *move) followThroughFaults() {
	follow := func() *cluster.Process {
		return m.target.Spawn("import", "cluster", "import", "--source-profile", "old", "--follow")
	}
	m.prints("history", "--dry-run")
	importing := follow()
	m.awaitMore()
	importing.Kill()
	importing = follow()
	m.awaitMore()

	broker := m.source.Machines[2] // each leads a partition of live
	broker.Kill()
	m.awaitMore()
	leader := m.target.Leader("live", 0)
	leader.Kill()
	m.awaitMore()
	leader.Start()
	m.target.AwaitInSync()
	importing.Stop()
	m.Log(importing.Output())
}

func (m *move) readByAll() {
	h := m.to
	for name, read := range map[string]func(*testing.T, string, int64) string{"java": h.java, "librdkafka": h.librdkafka, "kcat": h.kcat, "franz-go": h.franz} {
		m.Run(name, h.readBy(read))
	}
	var all, committed []string
	for id, r := range h.records {
		all = append(all, fmt.Sprintf("%d %s", r.Offset, r.Value))
		if !isAborted(id) {
			committed = append(committed, all[id])
		}
	}
	reads := func(name string, follow follower, isolation string, want []string) {
		m.Run(name, func(t *testing.T) {
			var got []string
			for line := range follow(h, t, isolation) {
				if got = append(got, line); len(got) == len(want) {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q\nwant %q", got, want)
			}
		})
	}
	reads("sarama", (*history).followSarama, "read_committed", committed)
	reads("kafka-go", (*history).followKafkaGo, "default", all) // it does not drop aborted records
	reads("kafkajs", (*history).followKafkajs, "default", committed)
	// @platformatic/kafka drops only the last aborted transaction that a producer has in a fetch.
	reads("platformatic", (*history).followPlatformatic, "read_uncommitted", all)
}
