package differential

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/kafka/record"
)

const (
	queuePartitions = 2 // only the second gets transactions
	deliveryLimit   = 5 // the default
	manyRecords     = 500
)

// shareVersions are those of a sequence's consumers. The first has neither renewals nor the mode record_limit.
var shareVersions = []*kversion.Versions{kversion.V4_1_0(), kversion.V4_4_0(), kversion.V4_4_0()}

// shareRequests are those of share groups. A broker is free to spread redeliveries over several responses,
// so most fetches repeat until nothing is left, and their sum is compared. No lock expires.
var shareRequests = mix{prefix: "q", sequences: 4, prepare: (*side).prepareQueue, kinds: []kind{
	{8, enqueue}, {3, enqueueInTransaction}, {12, shareDrain}, {4, shareLimit}, {20, shareAcknowledge}, {8, badAcknowledge},
	{1, acknowledgeAgain}, {3, closeSession}, {4, badEpoch}, {3, shareLag},
	{3, shareJoin}, {3, shareHeartbeat}, {6, shareLeave}, {3, describeShareGroup}, {3, alterShareOffsets}, {2, deleteShareOffsets},
	{2, deleteShareGroup},
}}

func (n names) jobs() string    { return n.prefix + "jobs" }
func (n names) workers() string { return n.prefix + "workers" }

func (d drawer) consumer() int { return d.IntN(len(shareVersions)) }

// prepareQueue creates the topic and the group, and returns once both partitions have delivered.
func (s *side) prepareQueue(ctx context.Context, seed uint64) {
	s.readsCommitted = seed%2 == 0
	rr := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: s.names.workers()}
	rr.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "share.record.lock.duration.ms", Value: new("60000")},
	}
	isolation := "read_uncommitted" // Kafka's default, but not ours
	if s.readsCommitted {
		isolation = "read_committed"
	}
	rr.Configs = append(rr.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.isolation.level", Value: &isolation})
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{rr}}
	s.must(code(mustAsk[*kmsg.IncrementalAlterConfigsResponse](ctx, s, newest, req).Resources[0].ErrorCode))
	s.must(s.create(ctx, newest, s.names.jobs(), queuePartitions, 1, false)) // a broker that knows the topic has the configs too
	for i, versions := range shareVersions {
		c := &consumer{side: s, id: fmt.Sprintf("consumer%013dA", i), client: s.connect(versions)} // a UUID in base64
		s.consumers = append(s.consumers, c)
		s.must(c.join(ctx, s.names.workers()))
	}
	for p := range s.unfinished {
		s.unfinished[p] = map[int64]delivery{}
		s.expect(p, 1, s.send(ctx, newest, s.names.jobs(), int32(p), nil, batch(record.Plain(), 1, 0)))
	}
	s.must(s.consumers[0].drain(ctx, manyRecords, 0))
}

// expect adds the n records of a produce request to the queue, and returns its answer.
func (s *side) expect(partition, n int, produced string) string {
	var first int64
	if _, err := fmt.Sscanf(produced, "ok offset=%d", &first); err != nil {
		s.t.Fatalf("%s: produce: %s", s.name, produced)
	}
	for i := range int64(n) {
		s.unfinished[partition][first+i] = delivery{}
	}
	return produced
}

func enqueue(d drawer) op {
	p, n := d.IntN(queuePartitions), d.IntN(6)+1
	return op{fmt.Sprintf("enqueue %d to %d", n, p), func(ctx context.Context, s *side) string {
		return s.expect(p, n, s.send(ctx, newest, s.names.jobs(), int32(p), nil, batch(record.Plain(), n, 0)))
	}}
}

func enqueueInTransaction(d drawer) op {
	txn, n, commit := d.txn(), d.recordCount(), d.IntN(2) == 0
	return op{fmt.Sprintf("enqueuetxn %d commit=%v", n, commit), func(ctx context.Context, s *side) string {
		s.must(s.patiently(func() string { return s.initProducer(ctx, newest, txn, &txn) }))
		got := s.patiently(func() string {
			return s.send(ctx, newest, s.names.jobs(), 1, &txn, batch(s.producer(txn).sequenced(0, 0, true), n, 0))
		})
		if commit || !s.readsCommitted {
			s.expect(1, n, got)
		}
		return got + " " + s.end(ctx, txn, 0, commit)
	}}
}

func shareDrain(d drawer) op {
	i, maxRecords, mode := d.consumer(), []int32{2, 5, manyRecords}[d.IntN(3)], int8(d.IntN(2))
	return op{fmt.Sprintf("drain c%d max=%d mode=%d", i, maxRecords, mode), func(ctx context.Context, s *side) string {
		return s.consumers[i].drain(ctx, maxRecords, mode)
	}}
}

// shareLimit compares a single response, which has new records of one partition to choose from.
func shareLimit(d drawer) op {
	i, maxRecords, mode, sizes := d.consumer(), d.Int32N(7)+1, int8(d.IntN(2)), []int{d.recordCount(), d.recordCount(), d.recordCount()}
	return op{fmt.Sprintf("limit c%d max=%d mode=%d batches=%v", i, maxRecords, mode, sizes), func(ctx context.Context, s *side) (answer string) {
		c := s.consumers[i]
		s.must(c.drain(ctx, manyRecords, 0))
		for _, n := range sizes {
			s.expect(0, n, s.send(ctx, newest, s.names.jobs(), 0, nil, batch(record.Plain(), n, 0)))
		}
		before := s.owned(nil)
		s.await("delivery", func() bool {
			answer, _ = c.fetch(ctx, c.epoch, acks{}, maxRecords, mode)
			return answer != "ok" || s.owned(nil) != before
		})
		return answer + " leaves" + s.owned(nil)
	}}
}

// choose acknowledges most of c's records with the given types. Neighbours often share a batch, which has one type
// for each offset, or one for all.
func (c *consumer) choose(seed uint64, types ...int8) (a acks) {
	rng := rand.New(rand.NewPCG(seed, 0))
	for p := range a {
		for offsets := c.offsets(p, c); len(offsets) > 0; {
			b, perOffset := ack(offsets[0], offsets[0], types[rng.IntN(len(types))]), rng.IntN(2) == 0
			for offsets = offsets[1:]; len(offsets) > 0 && offsets[0] == b.LastOffset+1 && rng.IntN(4) > 0; offsets = offsets[1:] {
				if b.LastOffset++; perOffset {
					b.AcknowledgeTypes = append(b.AcknowledgeTypes, types[rng.IntN(len(types))])
				}
			}
			if rng.IntN(4) > 0 {
				a[p] = append(a[p], b)
			}
		}
	}
	return a
}

// submit sends acknowledgements alone or in a fetch. That fetch may acquire what it has just released, so a drain follows.
func (c *consumer) submit(ctx context.Context, a acks, inFetch bool) string {
	if !inFetch {
		return c.acknowledge(ctx, c.epoch, a)
	}
	answer, _ := c.fetch(ctx, c.epoch, a, manyRecords, 0)
	if !a.has(renew) {
		c.must(c.drain(ctx, manyRecords, 0))
	}
	return answer
}

func shareAcknowledge(d drawer) op {
	i, seed, inFetch, types := d.consumer(), d.Uint64(), d.IntN(2) == 0, []int8{accept, reject, release, release, release, release}
	if i > 0 && d.IntN(4) == 0 {
		types = append(types, renew, renew)
	}
	return op{fmt.Sprintf("acknowledge c%d fetch=%v", i, inFetch), func(ctx context.Context, s *side) string {
		c := s.consumers[i]
		a := c.choose(seed, types...)
		return fmt.Sprint(a, " ", c.submit(ctx, a, inFetch), s.owned(c))
	}}
}

// badAcknowledge spoils the acknowledgement of a record that the consumer owns. None of it may apply.
func badAcknowledge(d drawer) op {
	faults := []string{"reversed", "overlap", "no types", "too many types", "unknown type", "foreign", "undelivered"}
	i, p, fault, inFetch := d.consumer(), d.IntN(queuePartitions), faults[d.IntN(len(faults))], d.IntN(2) == 0
	return op{fmt.Sprintf("badack c%d %s fetch=%v", i, fault, inFetch), func(ctx context.Context, s *side) string {
		c := s.consumers[i]
		own, foreign := s.offsets(p, c), s.offsets(p, s.consumers[(i+1)%len(s.consumers)])
		if len(own) == 0 || fault == "foreign" && len(foreign) == 0 {
			return "no record"
		}
		var a acks
		switch at := own[0]; fault {
		case "reversed":
			a[p] = []ackBatch{ack(at, at, accept), ack(at+2, at+1, accept)}
		case "overlap":
			a[p] = []ackBatch{ack(at, at+1, accept), ack(at, at, accept)}
		case "no types":
			a[p] = []ackBatch{ack(at, at)}
		case "too many types":
			a[p] = []ackBatch{ack(at, at, accept, accept)}
		case "unknown type":
			a[p] = []ackBatch{ack(at, at, renew+1)}
		case "foreign":
			if a[p] = []ackBatch{ack(at, at, accept), ack(foreign[0], foreign[0], accept)}; foreign[0] < at {
				slices.Reverse(a[p])
			}
		case "undelivered":
			a[p] = []ackBatch{ack(at, at, accept), ack(1<<40, 1<<40, accept)}
		}
		return c.submit(ctx, a, inFetch)
	}}
}

func acknowledgeAgain(d drawer) op {
	i := d.consumer()
	return op{fmt.Sprintf("ackagain c%d", i), func(ctx context.Context, s *side) string {
		if _, ok := s.unfinished[0][0]; ok {
			return "unfinished"
		}
		return s.consumers[i].submit(ctx, acks{{ack(0, 0, accept)}}, false)
	}}
}

// closeSession lets another consumer take over what the share session has released.
func closeSession(d drawer) op {
	i, seed, inFetch := d.consumer(), d.Uint64(), d.IntN(2) == 0
	return op{fmt.Sprintf("close c%d fetch=%v", i, inFetch), func(ctx context.Context, s *side) (answer string) {
		c := s.consumers[i]
		if a := c.choose(seed, accept, release); inFetch {
			answer, _ = c.fetch(ctx, closing, a, manyRecords, 0)
		} else {
			answer = c.acknowledge(ctx, closing, a)
		}
		return answer + ", then " + s.consumers[(i+1)%len(s.consumers)].drain(ctx, manyRecords, 0)
	}}
}

// badEpoch skips an epoch, or acknowledges in the request that opens a share session.
func badEpoch(d drawer) op {
	i, opens, inFetch := d.consumer(), d.IntN(3) == 0, d.IntN(2) == 0
	return op{fmt.Sprintf("badepoch c%d opens=%v fetch=%v", i, opens, inFetch), func(ctx context.Context, s *side) string {
		c := s.consumers[i]
		epoch, a := c.epoch+1, acks{{ack(0, 0, accept)}}
		if opens {
			epoch = opening
		}
		if !inFetch {
			return c.acknowledge(ctx, epoch, a)
		}
		answer, _ := c.fetch(ctx, epoch, a, manyRecords, 0)
		return answer
	}}
}

// shareLag waits until the partition without markers reports its unfinished records as lag. The start offset
// is not compared: Kafka stores it with a later write.
func shareLag(drawer) op {
	return op{"lag", func(ctx context.Context, s *side) string {
		want := int64(len(s.unfinished[0]))
		s.await(fmt.Sprint("lag of ", want), func() bool {
			got := s.shareOffset(ctx, s.names.workers(), 0)
			return got.Lag == want || s.name == "kafka" && got.Lag == -1 // it has none before the first acknowledgement
		})
		return fmt.Sprint(want)
	}}
}
