package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/bench/internal/events"
	"github.com/millrace/millrace/internal/kafka/record"
)

// This scenario measures the CPU time and allocations of a node in its own process, under a very
// cheap client or franz-go. With -against, each load alternates between this build and another:
//
//	go run ./bench -only node -load franz-go -sync os -against HEAD~1

// load is a client workload.
type load struct {
	name   string
	events int // of one run
	// partitions is the size of the topic that is created for it; 0 for none.
	partitions int
	// begin sets up the load. end releases its resources.
	begin func(ctx context.Context, t *target) (run func() error, end func(), err error)
}

// target is a node under load.
type target struct {
	*process
	wire  *wire
	topic string // the current load's topic
}

// The partitions of the widest loads, and the groups that send heartbeats.
const wide, groups = 1000, 200

// nodeLoadsOf lists the loads; quick ones have few requests.
func nodeLoadsOf(quick bool) []load {
	n := func(requests int) int {
		if quick {
			return max(requests/100, 20)
		}
		return requests
	}
	return []load{
		producing("produce, 1 partition of 1 event", 1, 1, n(20_000)),
		producing("produce, 10 of 100", 10, 100, n(1000)),
		producing("produce, 100 of 1", 100, 1, n(500)),
		producing("produce, 1000 of 1", wide, 1, n(100)),
		producing("produce, 1 of 4500", 1, 4500, n(300)),
		fetching("fetch, 1 partition of 1 event", 1, 1, n(20_000)),
		fetching("fetch, 100 of 1", 100, 1, n(500)),
		fetching("fetch, 1000 of 1", wide, 1, n(100)),
		fetching("fetch, 1 of 4500", 1, 4500, n(500)),
		clientProducing("franz-go: produce, 1 partition", 1, n(1_000_000)),
		clientProducing("franz-go: produce, 100 partitions", wide/10, n(1_000_000)),
		clientFetching("franz-go: fetch, 1 partition", 1, n(1_000_000)),
		clientFetching("franz-go: fetch, 100 partitions", wide/10, n(1_000_000)),
		waiting("wait, 1000 partitions, nothing", n(100)),
		tailing("wait, 1000 partitions, 1 event", n(300)),
		followingAll("follow 1000 partitions, 1 event", n(300)),
		heartbeats("heartbeat, 200 groups", n(100)),
		transactions("transaction of 1 event", n(300)),
	}
}

// nodeLoads measures each load.
func nodeLoads(ctx context.Context, b *fixture) (err error) {
	exes, err := b.builds()
	if err != nil {
		return err
	}
	names := []string{"this build", otherBuild}
	var nodes []*target
	defer func() {
		for _, n := range nodes {
			n.wire.close()
			err = errors.Join(err, n.stop())
		}
	}()
	for i, exe := range exes {
		p, err := startProcessOf(exe, fmt.Sprintf("%s/node-%d", b.data, i), childSyncEnv+"="+b.sync)
		if err != nil {
			return err
		}
		w, err := dialWire(p.addr)
		if err != nil {
			return errors.Join(err, p.kill())
		}
		nodes = append(nodes, &target{process: p, wire: w})
	}
	scenario := b.scenario
	defer func() { b.scenario = scenario }()
	for _, l := range nodeLoadsOf(b.quick) {
		if strings.HasPrefix(l.name, b.load) {
			b.scenario = l.name
			if err := b.nodeLoad(ctx, l, names, nodes); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
	}
	return nil
}

func (b *fixture) nodeLoad(ctx context.Context, l load, names []string, targets []*target) error {
	var sides []side
	for i, n := range targets {
		n.topic = b.unique("load")
		if l.partitions > 0 {
			if err := n.create(l.partitions); err != nil {
				return err
			}
		}
		run, end, err := l.begin(ctx, n)
		if err != nil {
			return err
		}
		defer end()
		s := side{name: names[i], events: l.events, run: run, cost: nodes{n.process}.cost}
		if b.cpuProfile != "" && i == 0 {
			file := fmt.Sprintf("%s.%s", b.cpuProfile, strings.NewReplacer(",", "", ":", "", " ", "_").Replace(l.name))
			s.prepare = func() error { return n.command("profile " + file) }
			s.check = func() error { return n.command("profiled") }
		}
		sides = append(sides, s)
	}
	return b.compare(sides...)
}

func (t *target) command(line string) error {
	_, err := t.ask(line)
	return err
}

// create creates the load's topic, with configs of the form key=value.
func (t *target) create(partitions int, configs ...string) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 5, 60_000
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic = t.topic
	rt.NumPartitions = int32(partitions)
	rt.ReplicationFactor = 1
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, rt)
	_, err := t.wire.ask(req)
	return err
}

// batch returns a record batch of n events.
func batch(n int) []byte {
	var b record.Builder
	for i := range n {
		b.Append(time.Now().UnixMilli(), nil, events.Bid(nil, i), nil)
	}
	return b.Finish(record.Plain())
}

// produce builds a request with one batch of events for each partition.
func (t *target) produce(partitions []int32, events int) *kmsg.ProduceRequest {
	req := produceRequest(t.topic, partitions, batch(events))
	req.Version = 9
	return req
}

// produceRequest builds a request that writes the same records to each partition, with acks=all.
func produceRequest(topic string, partitions []int32, records []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 60_000
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	for _, p := range partitions {
		rp := kmsg.NewProduceRequestTopicPartition()
		rp.Partition, rp.Records = p, records
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	return req
}

// fetch builds a request for up to partitionBytes from each partition's offset.
func (t *target) fetch(offsets []int64, partitionBytes, waitMillis int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.MaxWaitMillis = waitMillis
	req.MinBytes = 1
	req.MaxBytes = 64 << 20
	req.ReplicaID, req.SessionEpoch = -1, -1
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic = t.topic
	for p, offset := range offsets {
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition = int32(p)
		rp.FetchOffset = offset
		rp.PartitionMaxBytes = partitionBytes
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	return req
}

// upTo returns 0 to n-1.
func upTo(n int) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

// producing repeats one request that writes the same events to all partitions.
func producing(name string, partitions, events, requests int) load {
	return load{name, partitions * events * requests, partitions, func(_ context.Context, t *target) (func() error, func(), error) {
		req := t.produce(upTo(partitions), events)
		return func() error { return t.wire.repeat(req, requests, 5) }, func() {}, nil
	}}
}

// fetching reads the first batch of each partition.
func fetching(name string, partitions, events, requests int) load {
	return load{name, partitions * events * requests, partitions, func(_ context.Context, t *target) (func() error, func(), error) {
		produce := t.produce(upTo(partitions), events)
		if err := t.wire.repeat(produce, 3, 1); err != nil {
			return nil, nil, err
		}
		req := t.fetch(make([]int64, partitions), int32(len(produce.Topics[0].Partitions[0].Records)), 0)
		return func() error { return t.wire.repeat(req, requests, 1) }, func() {}, nil
	}}
}

// waiting long-polls idle partitions from twenty consumers. Each partition of a fetch is one event.
func waiting(name string, requests int) load {
	const consumers = 20
	return load{name, consumers * wide * requests / consumers, wide, func(_ context.Context, t *target) (func() error, func(), error) {
		var wires []*wire
		end := func() {
			for _, w := range wires {
				w.close()
			}
		}
		for range consumers {
			w, err := dialWire(t.addr)
			if err != nil {
				end()
				return nil, nil, err
			}
			wires = append(wires, w)
		}
		req := t.fetch(make([]int64, wide), 1<<20, 200)
		return func() error {
			failed := make([]error, consumers)
			var all sync.WaitGroup
			for i, w := range wires {
				all.Go(func() { failed[i] = w.repeat(req, requests/consumers, 1) })
			}
			all.Wait()
			return errors.Join(failed...)
		}, end, nil
	}}
}

// tailing long-polls a thousand partitions while one of them receives an event.
func tailing(name string, requests int) load {
	return load{name, requests, wide, func(_ context.Context, t *target) (func() error, func(), error) {
		reader, err := dialWire(t.addr)
		if err != nil {
			return nil, nil, err
		}
		offsets := make([]int64, wide)
		i := 0
		return func() error {
			for range requests {
				p := int32(i * 7 % wide)
				i++
				req := t.fetch(offsets, 1<<20, 10_000)
				if _, err := reader.nc.Write(frame(req)); err != nil {
					return err
				}
				if _, err := t.wire.ask(t.produce([]int32{p}, 1)); err != nil {
					return err
				}
				resp, err := reader.answer(req)
				if err != nil {
					return err
				}
				if got := resp.(*kmsg.FetchResponse).Topics[0].Partitions[p]; len(got.RecordBatches) == 0 {
					return fmt.Errorf("partition %d has nothing at %d", p, offsets[p])
				}
				offsets[p]++
			}
			return nil
		}, reader.close, nil
	}}
}

// followingAll is like tailing, but uses a fetch session (KIP-227) if granted, as most clients do.
func followingAll(name string, requests int) load {
	return load{name, requests, wide, func(ctx context.Context, t *target) (func() error, func(), error) {
		cl, err := t.client(kgo.ConsumeTopics(t.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(10*time.Second))
		if err != nil {
			return nil, nil, err
		}
		i := 0
		return func() error {
			for range requests {
				if _, err := t.wire.ask(t.produce([]int32{int32(i * 7 % wide)}, 1)); err != nil {
					return err
				}
				i++
				for got := 0; got == 0; {
					fetches := cl.PollFetches(ctx)
					if err := fetches.Err(); err != nil {
						return err
					}
					got = fetches.NumRecords()
				}
			}
			return nil
		}, cl.Close, nil
	}}
}

// heartbeats sends heartbeats for single-member groups.
func heartbeats(name string, rounds int) load {
	return load{name, groups * rounds, 0, func(_ context.Context, t *target) (func() error, func(), error) {
		var beats []*kmsg.HeartbeatRequest
		for i := range groups {
			beat, err := t.join(t.topic + "-" + strconv.Itoa(i))
			if err != nil {
				return nil, nil, err
			}
			beats = append(beats, beat)
		}
		return func() error {
			for _, beat := range beats {
				if err := t.wire.repeat(beat, rounds, 5); err != nil {
					return err
				}
			}
			return nil
		}, func() {}, nil
	}}
}

// join creates a single-member group and returns its heartbeat request.
func (t *target) join(group string) (*kmsg.HeartbeatRequest, error) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version = 3
	req.Group = group
	req.ProtocolType = "consumer"
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = 300_000, 300_000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "range", []byte{}
	req.Protocols = append(req.Protocols, p)
	resp, err := t.wire.ask(req)
	if err != nil {
		return nil, err
	}
	joined := resp.(*kmsg.JoinGroupResponse)
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Version = 2
	sync.Group = group
	sync.Generation = joined.Generation
	sync.MemberID = joined.MemberID
	if _, err := t.wire.ask(sync); err != nil {
		return nil, err
	}
	beat := kmsg.NewPtrHeartbeatRequest()
	beat.Version = 2
	beat.Group = group
	beat.Generation = joined.Generation
	beat.MemberID = joined.MemberID
	return beat, nil
}

// transactions commits one event at a time.
func transactions(name string, n int) load {
	return load{name, n, 1, func(ctx context.Context, t *target) (func() error, func(), error) {
		cl, err := t.client(kgo.TransactionalID(t.topic), kgo.DefaultProduceTopic(t.topic), kgo.ProducerLinger(0))
		if err != nil {
			return nil, nil, err
		}
		value := events.Bid(nil, 0)
		return func() error {
			for range n {
				if err := cl.BeginTransaction(); err != nil {
					return err
				}
				if err := cl.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
					return err
				}
				if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
					return err
				}
			}
			return nil
		}, cl.Close, nil
	}}
}
