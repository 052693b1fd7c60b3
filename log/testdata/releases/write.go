//go:build ignore

// Write has a released program write the data directories that README.md describes.
//
//	go run write.go PROGRAM OUTPUT ARCHIVE...
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var ctx = context.Background()

func main() {
	var wg sync.WaitGroup
	for _, name := range os.Args[3:] {
		wg.Go(func() { write(must(filepath.Abs(os.Args[1])), name, filepath.Join(os.Args[2], name+".tar.gz")) })
	}
	wg.Wait()
}

func write(program, name, archive string) {
	n := &cluster{program: program, dir: must(os.MkdirTemp("", name)), nodes: []*node{{data: "data", addr: freeAddress()}}}
	defer os.RemoveAll(n.dir)
	if strings.HasPrefix(name, "cluster-") {
		n.nodes = nil
		for id := 1; id <= 3; id++ {
			n.nodes = append(n.nodes, &node{data: fmt.Sprint("n", id), addr: freeAddress(), peer: freeAddress()})
		}
	}

	check(os.Mkdir(filepath.Join(n.dir, "tier"), 0o755))
	defer n.stop(syscall.SIGKILL)
	n.start()
	n.create("orders", 2, "segment.bytes=1024")
	n.orders(0, 20)
	n.stop(syscall.SIGTERM) // for a second leader epoch
	n.start()
	n.security()
	n.compacted()
	n.orders(20, 40)
	var start kadm.Offsets
	start.AddOffset("orders", 1, 5, -1)
	check(must(n.admin.DeleteRecords(ctx, start)).Error())
	n.group("classic", 7)
	n.group("consumer", 11, kgo.ServerSideBalancer())
	n.tiered()
	n.shareGroup()
	n.transactions()
	n.imported()
	n.backUp()
	if name == "journal" {
		n.wide()
	}
	if strings.HasSuffix(name, "stopped") {
		n.stop(syscall.SIGTERM)
	} else {
		n.stop(syscall.SIGKILL)
	}
	tar := exec.Command("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0",
		"-I", "gzip -9n", "-cf", archive, "-C", n.dir, "tier")
	for _, node := range n.nodes {
		tar.Args = append(tar.Args, node.data)
	}
	check(tar.Run())
}

// cluster is one node or three.
type cluster struct {
	program, dir string
	nodes        []*node
	admin        *kadm.Client
}

type node struct {
	data, addr, peer string
	cmd              *exec.Cmd
}

func freeAddress() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	return l.Addr().String()
}

func (n *cluster) start() {
	cl := n.client()
	for i, node := range n.nodes {
		args := []string{"server", "--data", node.data, "--listen", node.addr, "--admin-listen", "none",
			"--authorize", "--super-user", "User:ANONYMOUS", "--registry-listen", "none",
			"--tier", "tier", "--config", "log.retention.check.interval.ms=200"}
		if node.peer != "" {
			args = append(args, "--node-listen", node.peer)
		}
		if i > 0 && node.cmd == nil {
			args = append(args, "--join", n.run("cluster", "invite", "--timeout", "1m"))
		}
		node.cmd = exec.Command(n.program, args...)
		node.cmd.Dir, node.cmd.Stderr = n.dir, os.Stderr
		check(node.cmd.Start())
	}
	for cl.Ping(ctx) != nil {
		time.Sleep(50 * time.Millisecond)
	}
	if len(n.nodes) > 1 {
		n.run("cluster", "wait", "--nodes", fmt.Sprint(len(n.nodes)))
	}
	n.admin = kadm.NewClient(cl)
}

// run returns the output of a command.
func (n *cluster) run(args ...string) string {
	return string(must(exec.Command(n.program, append(args, "--brokers", n.nodes[0].addr)...).Output()))
}

func (n *cluster) stop(s os.Signal) {
	for _, node := range n.nodes {
		_ = node.cmd.Process.Signal(s) // it may have ended
	}
	for _, node := range n.nodes {
		_ = node.cmd.Wait()
	}
}

func (n *cluster) client(opts ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(opts, kgo.SeedBrokers(n.nodes[0].addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...))
}

func (n *cluster) create(topic string, partitions int32, configs ...string) {
	m := map[string]*string{"retention.ms": new("-1")}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		m[key] = &value
	}
	must(n.admin.CreateTopic(ctx, partitions, int16(len(n.nodes)), m, topic))
}

func send(cl *kgo.Client, topic string, partition int32, key string, value []byte) {
	check(cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: value}).FirstErr())
}

func (n *cluster) orders(from, to int) {
	cl := n.client()
	for i := from; i < to; i++ {
		for p := range int32(2) {
			send(cl, "orders", p, fmt.Sprint("k", i), fmt.Appendf(nil, "order-%d-%d", p, i))
		}
	}
}

func (n *cluster) security() {
	check(must(n.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "ann-test-password"},
		{User: "bob", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "bob-test-password"},
	})).Error())
	for _, b := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:ann").Topics("orders").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Deny("User:bob").Topics("pay").Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternPrefixed),
	} {
		check(must(n.admin.CreateACLs(ctx, b))[0].Err)
	}
	check(must(n.admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("ann")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}}))[0].Err)
}

func (n *cluster) compacted() {
	n.create("prices", 1, "cleanup.policy=compact", "segment.bytes=1024", "min.cleanable.dirty.ratio=0.01",
		fmt.Sprint("delete.retention.ms=", int64(math.MaxInt32)*1000))
	cl := n.client()
	send(cl, "prices", 0, "gone", []byte("soon"))
	send(cl, "prices", 0, "gone", nil)
	for i := 2; i < 60; i++ {
		send(cl, "prices", 0, fmt.Sprint("k", i%5), fmt.Append(nil, "price-", i))
	}
	for len(must(filepath.Glob(n.dir+"/*/log/topics/*/0/cleaner"))) < len(n.nodes) {
		time.Sleep(time.Second)
	}
}

// group leaves a member in the group.
func (n *cluster) group(name string, offset int64, opts ...kgo.Opt) {
	cl := n.client(append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
	check(cl.PollFetches(ctx).Err())
	check(cl.CommitRecords(ctx, &kgo.Record{Topic: "orders", Offset: offset - 1, LeaderEpoch: -1}))
}

func (n *cluster) transactions() {
	n.create("payments", 1)
	cl := n.client(kgo.TransactionalID("payer"), kgo.TransactionTimeout(15*time.Minute))
	for _, outcome := range []string{"committed", "aborted", "open"} {
		check(cl.BeginTransaction())
		send(cl, "payments", 0, "k", []byte(outcome))
		if outcome != "open" {
			check(cl.EndTransaction(ctx, outcome == "committed"))
		}
	}
	send(n.client(), "payments", 0, "k", []byte("plain"))
}

// tiered leaves the offsets 2 to 23 of history only in the tier, and 24 to 26 only on the disks.
func (n *cluster) tiered() {
	n.create("history", 1, "remote.storage.enable=true", "segment.bytes=1024", "local.retention.ms=1")
	cl := n.client()
	events := func(from, to int) {
		for i := from; i < to; i++ {
			send(cl, "history", 0, "k", fmt.Appendf(nil, "event-%-100d", i))
		}
	}
	events(0, 10)
	txn := n.client(kgo.TransactionalID("historian"))
	for _, outcome := range []string{"aborted", "committed"} {
		check(txn.BeginTransaction())
		send(txn, "history", 0, "k", []byte(outcome))
		check(txn.EndTransaction(ctx, outcome == "committed"))
	}
	for must(n.admin.ListEndOffsets(ctx, "history"))["history"][0].Offset < 14 { // the last marker
		time.Sleep(50 * time.Millisecond)
	}
	events(14, 24)
	for must(n.admin.ListLocalLogStartOffsets(ctx, "history"))["history"][0].Offset < 24 {
		time.Sleep(200 * time.Millisecond)
	}
	n.run("config", "set", "topic/history", "local.retention.ms=-1")
	time.Sleep(time.Second) // until every node has the change, and the leader's local start
	events(24, 27)
	var start kadm.Offsets
	start.AddOffset("history", 0, 2, -1)
	check(must(n.admin.DeleteRecords(ctx, start)).Error())
}

// imported leaves the topic arrived after its cut-over, and arriving before it.
func (n *cluster) imported() {
	source := &cluster{program: n.program, dir: filepath.Join(n.dir, "source"), nodes: []*node{{data: "data", addr: freeAddress()}}}
	check(os.MkdirAll(filepath.Join(source.dir, "tier"), 0o755))
	source.start()
	defer source.stop(syscall.SIGKILL)
	cl := source.client(kgo.TransactionalID("mover"))
	for _, topic := range []string{"arrived", "arriving"} {
		source.create(topic, 1)
		for _, outcome := range []string{"deleted", "aborted", "committed"} {
			check(cl.BeginTransaction())
			send(cl, topic, 0, "k", []byte(outcome))
			check(cl.EndTransaction(ctx, outcome != "aborted"))
		}
		source.run("topic", "trim", topic, "--before", "2")
	}
	check(cl.BeginTransaction())
	send(cl, "arriving", 0, "k", []byte("open"))
	n.run("cluster", "import", "--source", source.nodes[0].addr)
	n.run("cluster", "import", "--source", source.nodes[0].addr, "--topic", "arrived", "--cut-over", "--yes")
}

// backUp leaves one backup in the tier.
func (n *cluster) backUp() {
	n.run("config", "set", "broker", "backup.interval.ms=3600000")
	var info struct{ Backup struct{ Time time.Time } }
	for info.Backup.Time.IsZero() {
		time.Sleep(200 * time.Millisecond)
		check(json.Unmarshal([]byte(n.run("cluster", "info", "-o", "json")), &info))
	}
}

// shareGroup leaves a member in the group, with a lock on offset 7.
func (n *cluster) shareGroup() {
	n.create("jobs", 1)
	n.run("config", "set", "group/workers", "share.auto.offset.reset=earliest", "share.delivery.count.limit=8")
	cl := n.client()
	for i := range 12 {
		send(cl, "jobs", 0, "k", fmt.Append(nil, "job-", i))
	}
	join := kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "first", SubscribedTopicNames: []string{"jobs"}}
	check(kerr.ErrorForCode(must(join.RequestWith(ctx, cl)).ErrorCode))
	jobs := must(n.admin.ListTopics(ctx, "jobs"))["jobs"]
	m := member{leader: cl.Broker(int(jobs.Partitions[0].Leader)), topic: jobs.ID}

	const accept, release, reject = 1, 2, 3
	m.acquire(9)
	m.acknowledge(accept, 0, 1, 6, 8)
	m.acknowledge(reject, 3)
	m.acknowledge(release, 4, 5)
	m.acquire(2)
	m.acknowledge(accept, 5)
	m.acknowledge(release, 2, 4)
}

// member sends its own requests, since a client would also acquire records ahead.
type member struct {
	leader *kgo.Broker
	topic  [16]byte
	epoch  int32
}

func (m *member) acquire(records int32) {
	for records > 0 {
		req := kmsg.ShareFetchRequest{
			GroupID: new("workers"), MemberID: new("first"), ShareSessionEpoch: m.epoch,
			MaxWaitMillis: 1000, MaxBytes: 1 << 20, MaxRecords: records, ShareAcquireMode: 1,
			Topics: []kmsg.ShareFetchRequestTopic{{TopicID: m.topic, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}},
		}
		m.epoch++
		resp := must(req.RequestWith(ctx, m.leader))
		check(kerr.ErrorForCode(resp.ErrorCode))
		for _, topic := range resp.Topics {
			for _, r := range topic.Partitions[0].AcquiredRecords {
				records -= int32(r.LastOffset - r.FirstOffset + 1)
			}
		}
	}
}

func (m *member) acknowledge(how int8, offsets ...int64) {
	var p kmsg.ShareAcknowledgeRequestTopicPartition
	for _, offset := range offsets {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{how},
		})
	}
	req := kmsg.ShareAcknowledgeRequest{
		GroupID: new("workers"), MemberID: new("first"), ShareSessionEpoch: m.epoch,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: m.topic, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p}}},
	}
	m.epoch++
	resp := must(req.RequestWith(ctx, m.leader))
	check(kerr.ErrorForCode(resp.ErrorCode))
	check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// wide writes more than a journal file holds, to so many partitions that the node prefers
// the journal to syncing segments.
func (n *cluster) wide() {
	n.create("wide", 16)
	cl := n.client()
	for i := range 160 {
		var records []*kgo.Record
		for p := range int32(16) {
			records = append(records, &kgo.Record{Topic: "wide", Partition: p, Value: fmt.Appendf(nil, "%-8000d", i)})
		}
		check(cl.ProduceSync(ctx, records...).FirstErr())
		if i < 5 {
			time.Sleep(200 * time.Millisecond) // the node prepares journal files on demand
		}
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
