//go:build ignore

// Write has a released program write the data directories that README.md describes.
//
//	go run write.go PROGRAM OUTPUT
package main

import (
	"context"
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
	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func main() {
	var wg sync.WaitGroup
	for _, name := range []string{"stopped", "killed", "journal"} {
		wg.Go(func() { write(must(filepath.Abs(os.Args[1])), name, filepath.Join(os.Args[2], name+".tar.gz")) })
	}
	wg.Wait()
}

func write(program, name, archive string) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	n := &node{program: program, dir: must(os.MkdirTemp("", name)), addr: l.Addr().String()}
	check(l.Close())
	defer os.RemoveAll(n.dir)

	n.start()
	defer func() { _ = n.cmd.Process.Kill() }()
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
	n.transactions()
	if name == "journal" {
		n.wide()
	}
	if name == "stopped" {
		n.stop(syscall.SIGTERM)
	} else {
		n.stop(syscall.SIGKILL)
	}
	check(exec.Command("tar", "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0",
		"-I", "gzip -9n", "-cf", archive, "-C", n.dir, "data").Run())
}

type node struct {
	program, dir, addr string
	cmd                *exec.Cmd
	admin              *kadm.Client
}

func (n *node) start() {
	n.cmd = exec.Command(n.program, "server", "--data", "data", "--listen", n.addr, "--admin-listen", "none",
		"--authorize", "--super-user", "User:ANONYMOUS")
	n.cmd.Dir, n.cmd.Stderr = n.dir, os.Stderr
	check(n.cmd.Start())
	cl := n.client()
	for cl.Ping(ctx) != nil {
		time.Sleep(50 * time.Millisecond)
	}
	n.admin = kadm.NewClient(cl)
}

func (n *node) stop(s os.Signal) {
	check(n.cmd.Process.Signal(s))
	_ = n.cmd.Wait()
}

func (n *node) client(opts ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(opts, kgo.SeedBrokers(n.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...))
}

func (n *node) create(topic string, partitions int32, configs ...string) {
	m := map[string]*string{"retention.ms": new("-1")}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		m[key] = &value
	}
	must(n.admin.CreateTopic(ctx, partitions, 1, m, topic))
}

func send(cl *kgo.Client, topic string, partition int32, key string, value []byte) {
	check(cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Value: value}).FirstErr())
}

func (n *node) orders(from, to int) {
	cl := n.client()
	for i := from; i < to; i++ {
		for p := range int32(2) {
			send(cl, "orders", p, fmt.Sprint("k", i), fmt.Appendf(nil, "order-%d-%d", p, i))
		}
	}
}

func (n *node) security() {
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

func (n *node) compacted() {
	n.create("prices", 1, "cleanup.policy=compact", "segment.bytes=1024", "min.cleanable.dirty.ratio=0.01",
		fmt.Sprint("delete.retention.ms=", int64(math.MaxInt32)*1000))
	cl := n.client()
	send(cl, "prices", 0, "gone", []byte("soon"))
	send(cl, "prices", 0, "gone", nil)
	for i := 2; i < 60; i++ {
		send(cl, "prices", 0, fmt.Sprint("k", i%5), fmt.Append(nil, "price-", i))
	}
	for len(must(filepath.Glob(n.dir+"/data/log/topics/*/0/cleaner"))) == 0 {
		time.Sleep(time.Second)
	}
}

// group leaves a member in the group.
func (n *node) group(name string, offset int64, opts ...kgo.Opt) {
	cl := n.client(append(opts, kgo.ConsumerGroup(name), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
	check(cl.PollFetches(ctx).Err())
	check(cl.CommitRecords(ctx, &kgo.Record{Topic: "orders", Offset: offset - 1, LeaderEpoch: -1}))
}

func (n *node) transactions() {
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

// wide writes more than a journal file holds, to so many partitions that the node prefers
// the journal to syncing segments.
func (n *node) wide() {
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
