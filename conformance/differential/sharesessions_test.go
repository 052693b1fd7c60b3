package differential

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
)

// The types of an acknowledgement.
const (
	gap int8 = iota
	accept
	release
	reject
	renew
)

// The epochs that open and close a share session.
const opening, closing = 0, -1

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func ack(first, last int64, types ...int8) ackBatch {
	return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
}

// acks are the acknowledgements of a request, by partition.
type acks [queuePartitions][]ackBatch

func (a acks) has(kind int8) bool {
	return slices.ContainsFunc(slices.Concat(a[:]...), func(b ackBatch) bool { return slices.Contains(b.AcknowledgeTypes, kind) })
}

// consumer is a share consumer with its own connections.
type consumer struct {
	*side
	id     string
	client int   // index of side.clients
	epoch  int32 // of its next request
}

// fetch sends a ShareFetch for all partitions. It then acknowledges what c does not keep.
func (c *consumer) fetch(ctx context.Context, epoch int32, a acks, maxRecords int32, mode int8) (answer string, acquired int) {
	req := kmsg.NewPtrShareFetchRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck = new(c.names.workers()), &c.id, epoch, a.has(renew)
	req.MaxBytes = 0
	if !req.IsRenewAck {
		req.MaxBytes, req.MaxRecords, req.BatchSize, req.ShareAcquireMode = 1<<20, maxRecords, maxRecords, mode
	}
	rt := kmsg.ShareFetchRequestTopic{TopicID: c.topics[c.names.jobs()]}
	for p, batches := range a {
		rp := kmsg.ShareFetchRequestTopicPartition{Partition: int32(p)}
		for _, b := range batches {
			rp.AcknowledgementBatches = append(rp.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
		}
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	resp := mustAsk[*kmsg.ShareFetchResponse](ctx, c.side, c.client, req)
	if resp.ErrorCode != 0 {
		return code(resp.ErrorCode), 0
	}
	var unkept acks
	codes := map[int32]int16{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[p.Partition] = p.AcknowledgeErrorCode
		}
	}
	answer = c.answered(epoch, a, codes)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				answer += fmt.Sprintf(" fetch of %d: %s", p.Partition, code(p.ErrorCode))
			}
			acquired += len(p.AcquiredRecords)
			unkept[p.Partition] = c.acquire(p)
		}
	}
	if unkept.has(gap) || unkept.has(release) {
		if got := c.acknowledge(ctx, c.epoch, unkept); got != "ok" {
			answer += ", then " + got
		}
	}
	return answer, acquired
}

// acquire makes c the owner of the acquired records. It returns a gap for each offset without a record, and
// a release for a record's last two attempts, of which a node gives a member only one at a time.
func (c *consumer) acquire(p kmsg.ShareFetchResponseTopicPartition) (unkept []ackBatch) {
	sent := map[int64]bool{}
	for rest := p.Records; len(rest) > 0; {
		var b kmsg.RecordBatch
		err := b.ReadFrom(rest)
		if err == nil {
			_, rest, err = record.Split(rest)
		}
		if err != nil {
			c.t.Fatalf("%s: %v", c.name, err)
		}
		const control = 1 << 5
		for i := range int64(b.NumRecords) {
			sent[b.FirstOffset+i] = b.Attributes&control == 0
		}
	}
	for _, r := range p.AcquiredRecords {
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			if !sent[offset] {
				unkept = append(unkept, ack(offset, offset, gap))
				continue
			}
			c.unfinished[p.Partition][offset] = delivery{c, r.DeliveryCount}
			if r.DeliveryCount >= deliveryLimit-1 {
				unkept = append(unkept, ack(offset, offset, release))
				c.lastAttempts++
			}
		}
	}
	return unkept
}

// drain fetches until every unfinished record has an owner, and the broker has no more.
func (c *consumer) drain(ctx context.Context, maxRecords int32, mode int8) (answer string) {
	c.await("delivery of "+c.owned(nil), func() bool {
		var acquired int
		answer, acquired = c.fetch(ctx, c.epoch, acks{}, maxRecords, mode)
		return answer != "ok" || acquired == 0 && c.owned(nil) == ""
	})
	return fmt.Sprintf("%s%s, %d last attempts", answer, c.owned(c), c.lastAttempts)
}

// acknowledge sends a ShareAcknowledge.
func (c *consumer) acknowledge(ctx context.Context, epoch int32, a acks) string {
	req := kmsg.NewPtrShareAcknowledgeRequest()
	req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck = new(c.names.workers()), &c.id, epoch, a.has(renew)
	rt := kmsg.ShareAcknowledgeRequestTopic{TopicID: c.topics[c.names.jobs()]}
	for p, batches := range a {
		if len(batches) > 0 {
			rt.Partitions = append(rt.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{Partition: int32(p), AcknowledgementBatches: batches})
		}
	}
	req.Topics = append(req.Topics, rt)
	resp := mustAsk[*kmsg.ShareAcknowledgeResponse](ctx, c.side, c.client, req)
	if resp.ErrorCode != 0 {
		return code(resp.ErrorCode)
	}
	codes := map[int32]int16{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[p.Partition] = p.ErrorCode
		}
	}
	return c.answered(epoch, a, codes)
}

// answered advances the share session, and applies the acknowledgements that succeeded. It returns the others' errors.
func (c *consumer) answered(epoch int32, a acks, codes map[int32]int16) string {
	var failed []string
	for p, batches := range a {
		if got, ok := codes[int32(p)]; !ok && len(batches) > 0 {
			failed, batches = append(failed, fmt.Sprint(p, ":unanswered")), nil
		} else if got != 0 {
			failed, batches = append(failed, fmt.Sprint(p, ":", code(got))), nil
		}
		for _, offset := range c.offsets(p, c) {
			i := slices.IndexFunc(batches, func(b ackBatch) bool { return b.FirstOffset <= offset && offset <= b.LastOffset })
			if i >= 0 {
				types := batches[i].AcknowledgeTypes
				c.apply(p, offset, types[int(offset-batches[i].FirstOffset)%len(types)])
			} else if epoch == closing {
				c.apply(p, offset, release)
			}
		}
	}
	if c.epoch = epoch + 1; len(failed) > 0 {
		return strings.Join(failed, " ")
	}
	return "ok"
}

// queue is what a broker's answers imply about the unfinished records. It tells a sequence what to wait for,
// since Kafka loads states and releases records in the background.
type queue struct {
	readsCommitted bool
	consumers      []*consumer
	unfinished     [queuePartitions]map[int64]delivery
	lastAttempts   int // so far
}

type delivery struct {
	owner *consumer // nil while the record is available
	count int16
}

func (q *queue) apply(partition int, offset int64, kind int8) {
	if count := q.unfinished[partition][offset].count; kind == release && count < deliveryLimit {
		q.unfinished[partition][offset] = delivery{count: count}
	} else if kind != renew {
		delete(q.unfinished[partition], offset)
	}
}

// offsets returns an owner's offsets in order.
func (q *queue) offsets(partition int, owner *consumer) []int64 {
	records := q.unfinished[partition]
	return slices.DeleteFunc(slices.Sorted(maps.Keys(records)), func(offset int64) bool { return records[offset].owner != owner })
}

// owned lists an owner's records as " partition/offset#count".
func (q *queue) owned(owner *consumer) string {
	var text strings.Builder
	for p, records := range q.unfinished {
		for _, offset := range q.offsets(p, owner) {
			fmt.Fprintf(&text, " %d/%d#%d", p, offset, records[offset].count)
		}
	}
	return text.String()
}
