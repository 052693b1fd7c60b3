package conformance

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/rig"
)

// Each client runs a consumer for each of shareModes, in the group CLIENT-MODE, and prints "delivery MODE VALUE COUNT"
// for each record. An implicit consumer accepts everything. An explicit one reads only committed records, and
// acknowledges by verdict; Java's also renews some locks.
var (
	shareClients = []string{"java", "librdkafka", "franz"}
	shareModes   = []string{"implicit", "explicit", "explicit", "explicit"}
)

const deliveryLimit = 5

func verdict(offset int64, count int32) kgo.AckStatus {
	switch {
	case offset == 13 || offset%100 == 11 && count == 1:
		return kgo.AckRelease
	case offset%100 == 12:
		return kgo.AckReject
	}
	return kgo.AckAccept
}

// The share consumers of Java, librdkafka and franz-go work off a backlog, and then records that they have waited for.
func TestShareConsumers(t *testing.T) {
	installJava(t) // not from parallel subtests
	installLibrdkafka(t)
	t.Run("sasl_ssl", func(t *testing.T) {
		t.Parallel()
		workOffJobs(t, secure(t, "SCRAM-SHA-512"), func() {})
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := cluster.Start(t, cluster.Options{})
		workOffJobs(t, endpoint{broker: c.Brokers()[0], nodes: 3}, func() {
			leader := c.Leader("jobs", 0)
			if leader.Addr == c.Brokers()[0] { // the only address that the clients were given
				leader = c.Leader("jobs", 1)
			}
			leader.Kill()
			c.AwaitFailover(leader)
		})
	})
}

func workOffJobs(t *testing.T, at endpoint, halfway func()) {
	q := newQueue(t, at, "jobs")
	q.create()
	q.enqueue(400)
	q.start()
	q.awaitFinished()
	halfway()
	q.enqueue(400)
	q.awaitFinished()
	q.check(func(int) bool { return false })
}

// queue is a topic with the share consumers of all clients.
type queue struct {
	t        *testing.T
	at       endpoint
	topic    string
	client   *kgo.Client
	records  []*kgo.Record // with distinct values
	programs []*rig.Process
	stops    map[string]func() (printed string) // by client
}

func newQueue(t *testing.T, at endpoint, topic string) *queue {
	q := &queue{t: t, at: at, topic: topic}
	q.client = q.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return q
}

func (q *queue) connect(opts ...kgo.Opt) *kgo.Client { return (&franz{at: q.at}).client(q.t, opts...) }

// partitions are fewer than the explicit consumers. With only one, no assignment changes, so no client
// gives back what it has fetched ahead, and the delivery counts are exact.
func (q *queue) partitions() int32 { return int32(min(q.at.nodes, 2)) }

func (q *queue) create() {
	if _, err := kadm.NewClient(q.client).CreateTopic(q.t.Context(), q.partitions(), int16(q.at.nodes), nil, q.topic); err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) enqueue(n int) {
	for range n {
		id := len(q.records)
		q.records = append(q.records, &kgo.Record{Topic: q.topic, Partition: int32(id) % q.partitions(), Value: fmt.Append(nil, "job", id)})
	}
	for records := range slices.Chunk(q.records[len(q.records)-n:], 50) {
		if err := q.client.ProduceSync(q.t.Context(), records...).FirstErr(); err != nil {
			q.t.Fatal(err)
		}
	}
}

func (q *queue) start() {
	for _, client := range shareClients {
		q.configure(client+"-implicit", "read_uncommitted")
		q.configure(client+"-explicit", "read_committed")
	}
	dir, java := installJava(q.t)
	q.stops = map[string]func() string{
		"java":       q.startProgram(dir, "java", append(java, "Share")...),
		"librdkafka": q.startProgram(installLibrdkafka(q.t), filepath.Join("venv", "bin", "python"), "share.py"),
		"franz":      q.startFranz(),
	}
}

func (q *queue) configure(group, isolation string) {
	req := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.isolation.level", Value: &isolation},
			{Name: "share.record.lock.duration.ms", Value: new("60000")}, // so that none expires on a busy machine
		},
	}}}
	resp, err := req.RequestWith(q.t.Context(), q.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	}
	if err != nil {
		q.t.Fatal(err)
	}
}

func (q *queue) startProgram(dir, name string, args ...string) (stop func() string) {
	cmd := exec.Command(name, slices.Concat(args, []string{q.topic}, shareModes)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), q.at.env()...)
	input, err := cmd.StdinPipe()
	if err != nil {
		q.t.Fatal(err)
	}
	p := rig.Start(q.t, name, func() *exec.Cmd { return cmd })
	q.programs = append(q.programs, p)
	return func() string {
		if err := errors.Join(input.Close(), p.Wait()); err != nil {
			q.t.Errorf("%s: %v", name, err)
		}
		return p.Output()
	}
}

func (q *queue) startFranz() (stop func() string) {
	var wg sync.WaitGroup
	q.t.Cleanup(wg.Wait)
	clients, printed := make([]*kgo.Client, len(shareModes)), make([][]byte, len(shareModes))
	for i, mode := range shareModes {
		clients[i] = q.connect(kgo.ShareGroup("franz-"+mode), kgo.ConsumeTopics(q.topic))
		wg.Go(func() {
			for closed := false; !closed && q.t.Context().Err() == nil; {
				fetches := clients[i].PollFetches(q.t.Context())
				for r := range fetches.RecordsAll() {
					if printed[i] = fmt.Appendf(printed[i], "delivery %s %s %d\n", mode, r.Value, r.DeliveryCount()); mode == "explicit" {
						r.Ack(verdict(r.Offset, r.DeliveryCount()))
					}
				}
				closed = fetches.IsClientClosed()
			}
		})
	}
	return func() string {
		for _, cl := range clients {
			wg.Go(cl.Close)
		}
		wg.Wait()
		return string(slices.Concat(printed...))
	}
}

// awaitFinished waits until every group's start offsets have passed all records.
func (q *queue) awaitFinished() {
	for _, client := range shareClients {
		for _, mode := range shareModes[:2] {
			group := client + "-" + mode
			rig.Until(q.t, func() error {
				if slices.ContainsFunc(q.programs, (*rig.Process).Ended) {
					q.t.Fatal("a consumer has ended")
				}
				described, err := kadm.NewClient(q.client).DescribeShareGroupOffsets(q.t.Context(), group)
				for _, r := range q.records {
					if o, _ := described[group].Offsets.Lookup(q.topic, r.Partition); o.StartOffset <= r.Offset {
						return errors.Join(fmt.Errorf("%s has not finished offset %d of partition %d", group, r.Offset, r.Partition), err, described.Error())
					}
				}
				return nil
			})
		}
	}
}

// check stops the consumers, and compares each record's deliveries with its verdicts. In a cluster a delivery
// may repeat, since leaders can move at any time.
func (q *queue) check(aborted func(id int) bool) {
	for client, stop := range q.stops {
		counts := map[[2]string][]int32{}
		for line := range strings.Lines(stop()) {
			var key [2]string
			var count int32
			if _, err := fmt.Sscanf(line, "delivery %s %s %d", &key[0], &key[1], &count); err == nil {
				counts[key] = append(counts[key], count)
			}
		}
		for _, mode := range shareModes[:2] {
			for id, r := range q.records {
				want := []int32{1}
				for count := int32(1); mode == "explicit" && verdict(r.Offset, count) == kgo.AckRelease && count < deliveryLimit; count++ {
					want = append(want, count+1)
				}
				if mode == "explicit" && aborted(id) {
					want = nil
				}
				got := slices.Sorted(slices.Values(counts[[2]string{mode, string(r.Value)}]))
				if !slices.Equal(got, want) && (q.at.nodes == 1 || len(got) == 0) {
					q.t.Errorf("%s-%s got offset %d of partition %d with the counts %v, want %v", client, mode, r.Offset, r.Partition, got, want)
					break
				}
			}
		}
	}
}
