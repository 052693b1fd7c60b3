package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// These scenarios compare three nodes that each hold every partition with one node, under
// acks=all. Each node is a process. CPU time is the sum over the nodes without the client, so
// the ratio of one node to three is the cost of replication.

const (
	clusterTopic = "events"
	// clusterTimeout ends a measurement that does not finish, since clients retry forever.
	clusterTimeout = 5 * time.Minute
)

// clusterLog measures produce, fetch and latency with each number of partitions.
func clusterLog(ctx context.Context, b *fixture) error {
	counts := peerPartitions
	if b.quick {
		counts = counts[1:2]
	}
	for _, partitions := range counts {
		err := b.withNodes(ctx, 1, partitions, func(ctx context.Context, one nodes) error {
			return b.withNodes(ctx, 3, partitions, func(ctx context.Context, three nodes) error {
				return b.compareNodes(ctx, partitions, one, three)
			})
		})
		if err != nil {
			return fmt.Errorf("%d partitions: %w", partitions, err)
		}
	}
	return nil
}

func (b *fixture) compareNodes(ctx context.Context, partitions int32, one, three nodes) error {
	defer func(name string) { b.scenario = name }(b.scenario)
	n, probes := b.rows/32, 5*latencyRate
	if b.quick {
		probes = latencyRate / 10
	}
	values := firstEvents(1 << 14)
	var produce, fetch []side
	for i, ns := range []nodes{one, three} {
		p := peer{[]string{"one node", "three nodes"}[i], ns[0].addr}
		// Latency comes first, because its consumer expects an empty topic.
		if err := b.latency(ctx, p.addr, fmt.Sprintf("%s, %d part.", p.name, partitions), clusterTopic, clusterTopic, probes, latencyRate); err != nil {
			return err
		}
		all := probes + n*(b.pairs+1)
		produce = append(produce, side{name: p.name, events: n, cost: ns.cost, run: func() error { return p.produce(ctx, clusterTopic, n, values) }})
		fetch = append(fetch, side{name: p.name, events: all, cost: ns.cost, run: func() error { return p.fetch(ctx, clusterTopic, all) }})
	}
	b.scenario = fmt.Sprint("cluster_produce_", partitions)
	if err := b.profileNodes(three, func() error { return b.compare(produce...) }); err != nil {
		return err
	}
	if !b.quick && partitions > 1 {
		time.Sleep(7 * time.Second) // the nodes still sync the segments of what they journaled
	}
	b.scenario = fmt.Sprint("cluster_fetch_", partitions)
	return b.compare(fetch...)
}

// profileNodes runs do, with a CPU profile of each node if -cpuprofile is set.
func (b *fixture) profileNodes(ns nodes, do func() error) error {
	if b.cpuProfile == "" {
		return do()
	}
	for i, p := range ns {
		if _, err := p.ask(fmt.Sprintf("profile %s.%s.%d", b.cpuProfile, b.scenario, i+1)); err != nil {
			return err
		}
	}
	err := do()
	for _, p := range ns {
		_, stopErr := p.ask("profiled")
		err = errors.Join(err, stopErr)
	}
	return err
}

// clusterFailOver kills the first of three nodes, which leads a third of the partitions and
// normally the metadata quorum. It measures the time until each partition has acknowledged a record.
func clusterFailOver(ctx context.Context, b *fixture) error {
	counts := []int32{10, 1000}
	if b.quick {
		counts = counts[:1]
	}
	for _, partitions := range counts {
		err := b.withNodes(ctx, 3, partitions, func(ctx context.Context, ns nodes) error { return b.failOver(ctx, ns, partitions) })
		if err != nil {
			return fmt.Errorf("%d partitions: %w", partitions, err)
		}
	}
	return nil
}

func (b *fixture) failOver(ctx context.Context, ns nodes, partitions int32) error {
	cl, err := ns[1].eagerClient()
	if err != nil {
		return err
	}
	defer cl.Close()
	write := func() error {
		records := make([]*kgo.Record, partitions)
		for p := range partitions {
			records[p] = &kgo.Record{Topic: clusterTopic, Partition: p}
		}
		return cl.ProduceSync(ctx, records...).FirstErr()
	}
	if err := write(); err != nil {
		return err
	}
	got, err := side{cost: ns[1:].cost, run: func() error { return errors.Join(ns[0].kill(), write()) }}.measureElsewhere()
	b.report.Steps = append(b.report.Steps, step{int(partitions), "kill -9 one node of three, write a record to each", got.wall, got.cpu})
	return err
}

// eagerClient returns a client whose pauses between retries do not dominate a measurement.
func (p *process) eagerClient() (*kgo.Client, error) {
	const pause = 50 * time.Millisecond
	return p.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(pause),
		kgo.RetryBackoffFn(func(int) time.Duration { return pause }))
}

// nodes is a lone node or a cluster.
type nodes []*process

// withNodes runs do on new nodes that have clusterTopic, and removes them.
func (b *fixture) withNodes(ctx context.Context, size int, partitions int32, do func(context.Context, nodes) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	dir := b.data + "/" + b.unique("nodes")
	var ns nodes
	defer func() {
		for _, p := range ns {
			_ = p.kill() // it may be dead already
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	for i := range size {
		env := []string{childSyncEnv + "=" + b.sync}
		if size > 1 {
			env = append(env, childListenEnv+"=127.0.0.1:0")
		}
		if i > 0 {
			reply, err := ns[0].ask("invite")
			if err != nil {
				return err
			}
			env = append(env, childJoinEnv+"="+reply.Invitation)
		}
		p, err := startProcess(fmt.Sprint(dir, "/", i+1), env...)
		if err != nil {
			return err
		}
		ns = append(ns, p)
	}
	if err := ns.createTopic(ctx, partitions); err != nil {
		return err
	}
	return do(ctx, ns)
}

// createTopic creates clusterTopic once the cluster has formed, and waits until every node has
// opened its replicas.
func (ns nodes) createTopic(ctx context.Context, partitions int32) error {
	cl, err := ns[0].eagerClient()
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	if err := poll(ctx, "copies of the internal topics", func() bool {
		topics, err := admin.ListTopicsWithInternal(ctx)
		inSync := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(ns) })
		return inSync
	}); err != nil {
		return err
	}
	if err := poll(ctx, "the voters", func() bool { return voters(ctx, cl) == len(ns) }); err != nil {
		return err
	}
	if _, err := admin.CreateTopic(ctx, partitions, int16(len(ns)), nil, clusterTopic); err != nil {
		return err
	}
	return poll(ctx, "the replicas", func() bool {
		dirs, err := admin.DescribeAllLogDirs(ctx, nil)
		open := 0
		dirs.Each(func(d kadm.DescribedLogDir) { open += len(d.Topics[clusterTopic]) })
		return err == nil && open == int(partitions)*len(ns)
	})
}

// voters returns the size of the metadata quorum, or 0 if it is unknown.
func voters(ctx context.Context, cl *kgo.Client) int {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil || len(resp.Topics) == 0 {
		return 0
	}
	return len(resp.Topics[0].Partitions[0].CurrentVoters)
}

func poll(ctx context.Context, what string, done func() bool) error {
	for ; !done(); time.Sleep(50 * time.Millisecond) {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("wait for %s: %w", what, err)
		}
	}
	return nil
}

// cost returns the usage of all nodes so far.
func (ns nodes) cost() (cpu time.Duration, allocs uint64, err error) {
	for _, p := range ns {
		reply, err := p.ask("cost")
		if err != nil {
			return 0, 0, err
		}
		cpu, allocs = cpu+reply.CPU, allocs+reply.Allocs
	}
	return cpu, allocs, nil
}
