package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/txn"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/record"
)

// Produce (key 0) appends record batches verbatim.
//
// Versions 0 to 2 carry obsolete formats. They are advertised anyway: librdkafka before
// 2.11 sends uncompressed data to a broker that does not list them (KAFKA-18659).
func init() {
	registerLater(spec{
		key:    wire.KeyProduce,
		served: 3,
		levels: []levelRange{{level: 1, min: 0, max: 13}},
		changes: []change{
			{0, "versions 0 to 2 are only advertised: librdkafka before 2.11 sends uncompressed data to a broker that does not list them (KAFKA-18659); refused by closing the connection"},
			{3, "record batches of format 2; transactional id"},
			{5, "log start offset in the answer"},
			{7, "zstd"},
			{8, "errors of single records, error messages (KIP-467)"},
			{9, "flexible"},
			{10, "the new leader in the response, if it has moved (KIP-951)"},
			{11, "clients that know TRANSACTION_ABORTABLE (KIP-890)"},
			{12, "transaction version 2: producing adds the partition to the transaction"},
			{13, "topic ids instead of names"},
		},
		deviations: []string{
			"A batch's header, checksum and counts are always validated. Its records are decompressed only if the topic is compacted (keys) or bounds old timestamps; consumers detect other malformed records.",
			"A batch that is decompressed to be checked, compacted or searched may expand to 128 MiB; Kafka has no limit.",
			"There is one batch for each partition, as every client sends it.",
		},
	}, produce)
}

// maxProduceMillis bounds how long a Produce may wait for its commit.
const maxProduceMillis = 5 * 60_000

// appended is one partition of a Produce that awaits its acknowledgement.
type appended struct {
	resp    *kmsg.ProduceResponseTopicPartition
	topic   *meta.Topic
	pending *replica.Pending // nil if it failed
}

func produce(ctx context.Context, c *call, req *kmsg.ProduceRequest) (result, error) {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	resp.Topics = []kmsg.ProduceResponseTopic{}
	if !mayWriteTransactions(c, req) {
		return denyProduce(c, req, resp)
	}
	now := time.Now()
	deadline := now.Add(time.Duration(min(max(req.TimeoutMillis, 0), maxProduceMillis)) * time.Millisecond)
	// A client that sends with acks=0 and closes still wants its records appended: the
	// append does not end with the connection.
	appendCtx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(time.Second))
	defer cancel()

	var all []appended
	for i := range req.Topics {
		rt := &req.Topics[i]
		pt := kmsg.NewProduceResponseTopic()
		pt.Topic, pt.TopicID = rt.Topic, rt.TopicID
		pt.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(rt.Partitions))
		t, unknown := c.authorizedTopic(acl.Write, req.Version >= 13, rt.TopicID, rt.Topic)
		var rules batchRules
		if unknown == nil {
			rules = rulesOf(t, now)
		}
		for j := range rt.Partitions {
			pp := &pt.Partitions[j]
			*pp = newProduceResponsePartition(rt.Partitions[j].Partition)
			a := appended{resp: pp, topic: t}
			var err error = unknown
			if unknown == nil {
				a.pending, err = appendBatch(appendCtx, c, req, t, &rules, &rt.Partitions[j], pp)
			}
			if err != nil {
				a.pending = nil
				failProduce(pp, err)
			}
			all = append(all, a)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	if req.Acks == 0 {
		return result{}, firstFailure(all) // there is no other way to tell the client
	}
	return result{later: func(ctx context.Context) kmsg.Response {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		for i := range all {
			all[i].acknowledge(ctx)
		}
		hintLeaders(c, resp, all)
		return resp
	}}, nil
}

// mayWriteTransactions authorizes the transactional id if any batch is transactional.
func mayWriteTransactions(c *call, req *kmsg.ProduceRequest) bool {
	if c.opts.Authorizer == nil {
		return true
	}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			if h, err := record.ParseHeader(req.Topics[i].Partitions[j].Records); err == nil && h.Transactional() {
				return req.TransactionID != nil && c.allowed(acl.Write, acl.TransactionalID, *req.TransactionID)
			}
		}
	}
	return true
}

// denyProduce fails every partition with TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
func denyProduce(c *call, req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) (result, error) {
	err := meta.Errorf(kerr.TransactionalIDAuthorizationFailed, "not authorized to use this transactional id")
	for _, rt := range req.Topics {
		pt := kmsg.NewProduceResponseTopic()
		pt.Topic, pt.TopicID, pt.Partitions = rt.Topic, rt.TopicID, []kmsg.ProduceResponseTopicPartition{}
		for _, rp := range rt.Partitions {
			pp := newProduceResponsePartition(rp.Partition)
			failProduce(&pp, err)
			pt.Partitions = append(pt.Partitions, pp)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	if req.Acks == 0 {
		return result{}, fmt.Errorf("acks=0: %w", err)
	}
	return result{now: resp}, nil
}

// newProduceResponsePartition returns a result without offsets or an error.
func newProduceResponsePartition(index int32) kmsg.ProduceResponseTopicPartition {
	p := kmsg.NewProduceResponseTopicPartition()
	p.Partition, p.BaseOffset, p.LogAppendTime, p.LogStartOffset = index, -1, -1, -1
	p.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{}
	return p
}

// appendBatch validates one partition's batch and starts its append.
func appendBatch(ctx context.Context, c *call, req *kmsg.ProduceRequest, t *meta.Topic, rules *batchRules,
	rp *kmsg.ProduceRequestTopicPartition, pp *kmsg.ProduceResponseTopicPartition,
) (*replica.Pending, error) {
	if rp.Partition < 0 || int(rp.Partition) >= len(t.Partitions) {
		return nil, kerr.UnknownTopicOrPartition
	}
	if req.Acks < -1 || req.Acks > 1 {
		return nil, meta.Errorf(kerr.InvalidRequiredAcks, "acks is %d: use 0, 1 or -1", req.Acks)
	}
	if t.Internal {
		return nil, meta.Errorf(kerr.InvalidTopicException, "clients cannot write to internal topics")
	}
	p, err := c.leader(t, rp.Partition, noEpoch)
	if err != nil {
		return nil, err
	}
	pp.LogStartOffset = p.LogStart()
	batch, err := checkBatch(rp.Records, rules, req.Version)
	if err != nil {
		return nil, err
	}
	if batch.Transactional() {
		if req.TransactionID == nil {
			return nil, meta.Errorf(kerr.TransactionalIDAuthorizationFailed, "transactional records without a transactional id")
		}
		write := txn.Write{
			TransactionalID: *req.TransactionID, ProducerID: batch.ProducerID, ProducerEpoch: batch.ProducerEpoch,
			Topic: t.Name, Partition: rp.Partition, Version: 1,
		}
		if req.Version >= 12 {
			write.Version = 2
		}
		release, err := c.opts.Transactions.Admit(ctx, write)
		if err != nil {
			return nil, producerError(err, write.Version)
		}
		defer release()
	}
	pending, err := p.Start(ctx, rp.Records, replica.AppendOptions{
		Origin: replica.FromClient, Acks: replica.Acks(req.Acks), LeaderEpoch: noEpoch,
		FromZero: batch.Transactional() && req.Version >= 12, Header: &batch,
	})
	if err != nil {
		return nil, inconsistent(rp.Records, batch, err)
	}
	c.countProduced(t, batch, len(rp.Records))
	return pending, nil
}

// producerError maps an error of the transaction coordinator to a Produce error, as Kafka
// does: an unavailable coordinator is retriable, and fencing is an invalid epoch.
func producerError(err error, version int16) error {
	var code *kerr.Error
	if !errors.As(err, &code) {
		return err
	}
	switch code {
	case kerr.ProducerFenced:
		return kerr.InvalidProducerEpoch
	case kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		return meta.Errorf(kerr.NotEnoughReplicas, "the transaction coordinator is unavailable: %s", code.Message)
	case kerr.ConcurrentTransactions:
		if version < 2 {
			return meta.Errorf(kerr.NotEnoughReplicas, "the previous transaction is still completing")
		}
	}
	return err
}

// acknowledge waits for the append and fills in its outcome.
func (a *appended) acknowledge(ctx context.Context) {
	if a.pending == nil {
		return
	}
	r, err := a.pending.Wait(ctx)
	if err != nil {
		failProduce(a.resp, err)
		return
	}
	a.resp.BaseOffset, a.resp.LogAppendTime, a.resp.LogStartOffset = r.BaseOffset, r.AppendTimeMs, r.LogStart
}

// failProduce fills in an error.
func failProduce(pp *kmsg.ProduceResponseTopicPartition, err error) {
	var bad *badRecords
	if errors.As(err, &bad) {
		pp.ErrorRecords = bad.records
	}
	pp.BaseOffset = -1
	pp.ErrorCode, pp.ErrorMessage = errorCode(err)
}

// firstFailure returns the first partition error of a Produce with acks=0.
func firstFailure(all []appended) error {
	for _, a := range all {
		if a.resp.ErrorCode != 0 {
			return fmt.Errorf("acks=0, partition %d: %w", a.resp.Partition, kerr.ErrorForCode(a.resp.ErrorCode))
		}
	}
	return nil
}

// hintLeaders adds the current leader to partitions sent to the wrong node (KIP-951).
func hintLeaders(c *call, resp *kmsg.ProduceResponse, all []appended) {
	if resp.Version < 10 {
		return
	}
	listed := map[int32]bool{}
	for _, a := range all {
		leader, epoch, ok := leaderHint(a.topic, a.resp.Partition, a.resp.ErrorCode)
		if !ok {
			continue
		}
		a.resp.CurrentLeader.LeaderID, a.resp.CurrentLeader.LeaderEpoch = leader, epoch
		if b := c.image().Broker(leader); b != nil && !listed[leader] {
			listed[leader] = true
			if e, ok := c.endpoint(b); ok {
				pb := kmsg.NewProduceResponseBroker()
				pb.NodeID, pb.Host, pb.Port = leader, e.Host, e.Port
				resp.Brokers = append(resp.Brokers, pb)
			}
		}
	}
}
