package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/route"
	"github.com/millrace/millrace/log/internal/wire"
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
			"While the previous transaction is completing, every version gets NOT_ENOUGH_REPLICAS, which all clients retry; Kafka answers CONCURRENT_TRANSACTIONS from version 12.",
			"A node that is cut off from the controller and from an in-sync replica answers NOT_LEADER_OR_FOLLOWER, also with acks=1; Kafka takes such records and later loses them.",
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
		return denyProduce(req, resp)
	}
	now := time.Now()
	deadline := now.Add(time.Duration(min(max(req.TimeoutMillis, 0), maxProduceMillis)) * time.Millisecond)
	// A client that sends with acks=0 and closes still wants its records appended: the
	// append does not end with the connection.
	appendCtx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(time.Second))
	defer cancel()

	var all []appended
	var unverified []batchWrite
	var err error
	for i := range req.Topics {
		rt := &req.Topics[i]
		pt := kmsg.NewProduceResponseTopic()
		pt.Topic, pt.TopicID = rt.Topic, rt.TopicID
		pt.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(rt.Partitions))
		t, unknown := c.authorizedTopic(acl.Write, req.Version >= 13, rt.TopicID, rt.Topic)
		all = slices.Grow(all, len(rt.Partitions))
		var rules batchRules
		if unknown == nil {
			rules = rulesOf(t, now)
		}
		for j := range rt.Partitions {
			pp := &pt.Partitions[j]
			*pp = newProduceResponsePartition(rt.Partitions[j].Partition)
			a := appended{resp: pp, topic: t}
			if unknown != nil {
				failProduce(pp, unknown)
			} else {
				w := batchWrite{topic: t, req: &rt.Partitions[j], position: len(all)}
				if a.pending, err = w.begin(appendCtx, c, req, &rules, pp); err == route.ErrUnverified {
					unverified = append(unverified, w)
				} else if err != nil {
					w.fail(c, pp, err)
				}
			}
			all = append(all, a)
		}
		resp.Topics = append(resp.Topics, pt)
	}
	requestCommit(all)
	verifyAndAppend(appendCtx, c, req, unverified, all)
	if req.Acks == 0 {
		return result{}, firstFailure(all) // there is no other way to tell the client
	}
	return result{later: func(ctx context.Context) kmsg.Response {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if !c.opts.View.Alone() {
			var stop context.CancelFunc
			ctx, stop = route.Until(ctx, func() error { return c.anyInDoubt(all) })
			defer stop()
		}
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
			p := &req.Topics[i].Partitions[j]
			if imported, _ := importOf(p); imported != nil {
				continue // it needs CLUSTER_ACTION instead
			}
			if h, err := record.ParseHeader(p.Records); err == nil && h.Transactional() {
				return req.TransactionID != nil && c.allowed(acl.Write, acl.TransactionalID, *req.TransactionID)
			}
		}
	}
	return true
}

// denyProduce fails every partition with TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
func denyProduce(req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) (result, error) {
	err := meta.Errorf(kerr.TransactionalIDAuthorizationFailed, "not authorized to use this transactional id")
	for _, rt := range req.Topics {
		pt := kmsg.NewProduceResponseTopic()
		pt.Topic = rt.Topic
		pt.TopicID = rt.TopicID
		pt.Partitions = []kmsg.ProduceResponseTopicPartition{}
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
	p.Partition = index
	p.BaseOffset = -1
	p.LogAppendTime = -1
	p.LogStartOffset = -1
	p.ErrorRecords = []kmsg.ProduceResponseTopicPartitionErrorRecord{}
	return p
}

// batchWrite is one partition's batch on its way to the log.
type batchWrite struct {
	topic    *meta.Topic
	req      *kmsg.ProduceRequestTopicPartition
	position int // among the request's partitions

	// Set by begin.
	leader      *replica.Partition
	leaderEpoch int32 // noEpoch unless the batch is transactional
	header      record.Header
}

// begin validates the batch and calls start.
func (w *batchWrite) begin(ctx context.Context, c *call, req *kmsg.ProduceRequest, rules *batchRules,
	pp *kmsg.ProduceResponseTopicPartition,
) (_ *replica.Pending, err error) {
	w.leader, err = c.leader(w.topic, w.req.Partition, noEpoch)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil, kerr.UnknownTopicOrPartition
	case req.Acks < -1 || req.Acks > 1:
		return nil, meta.Errorf(kerr.InvalidRequiredAcks, "acks is %d: use 0, 1 or -1", req.Acks)
	case w.topic.Internal:
		return nil, meta.Errorf(kerr.InvalidTopicException, "clients cannot write to internal topics")
	case err != nil:
		return nil, err
	case c.inDoubt(w.topic, w.req.Partition):
		return nil, errInDoubt
	}
	pp.LogStartOffset = w.leader.LogStart()
	switch imported, err := importOf(w.req); {
	case err != nil:
		return nil, meta.Errorf(kerr.InvalidRequest, "%v", err)
	case imported != nil || w.topic.Importing():
		return w.startImport(ctx, c, imported)
	}
	if w.header, err = checkBatch(w.req.Records, rules, req.Version); err != nil {
		return nil, err
	}
	w.leaderEpoch = noEpoch
	if !w.header.Transactional() {
		return w.start(ctx, c, req)
	}
	if req.TransactionID == nil {
		return nil, meta.Errorf(kerr.TransactionalIDAuthorizationFailed, "transactional records without a transactional id")
	}
	w.leaderEpoch = w.leader.LeaderEpoch()
	return w.startInTransaction(ctx, c, req)
}

// start starts the append.
func (w *batchWrite) start(ctx context.Context, c *call, req *kmsg.ProduceRequest) (*replica.Pending, error) {
	header := w.header
	pending, err := w.leader.Start(ctx, w.req.Records, replica.AppendOptions{
		Origin: replica.FromClient, Acks: replica.Acks(req.Acks), LeaderEpoch: w.leaderEpoch, Header: &header, Deferred: true,
		FromZero: header.Transactional() && req.Version >= 12 || c.firstBatches.awaited(w.topic.ID, w.req.Partition, &header),
	})
	switch {
	case errors.Is(err, kerr.FencedLeaderEpoch): // our epoch, not the client's
		return nil, kerr.NotLeaderForPartition
	case err != nil:
		return nil, inconsistent(w.req.Records, header, err)
	}
	c.countProduced(w.topic, header, len(w.req.Records))
	return pending, nil
}

// startInTransaction is start, unless it returns route.ErrUnverified.
func (w *batchWrite) startInTransaction(ctx context.Context, c *call, req *kmsg.ProduceRequest) (pending *replica.Pending, err error) {
	err = c.opts.Gate.Admit(ctx, w.producer(req), w.leadership(), func() (err error) {
		pending, err = w.start(ctx, c, req)
		return err
	})
	return pending, err
}

func (w *batchWrite) producer(req *kmsg.ProduceRequest) route.Producer {
	p := route.Producer{TransactionalID: *req.TransactionID, ID: w.header.ProducerID, Epoch: w.header.ProducerEpoch, Version: 1}
	if req.Version >= 12 {
		p.Version = 2
	}
	return p
}

func (w *batchWrite) leadership() route.Leadership {
	return route.Leadership{Topic: w.topic.ID, Partition: w.req.Partition, LeaderEpoch: w.leaderEpoch}
}

func (w *batchWrite) fail(c *call, pp *kmsg.ProduceResponseTopicPartition, err error) {
	c.firstBatches.refuse(w.topic.ID, w.req.Partition, w.req.Records, err)
	failProduce(pp, err)
}

// verifyAndAppend starts the batches that are their transaction's first in a partition, after
// one question to the coordinator. As in Kafka, they must all have the same producer.
func verifyAndAppend(ctx context.Context, c *call, req *kmsg.ProduceRequest, writes []batchWrite, all []appended) {
	if len(writes) == 0 {
		return
	}
	producer := writes[0].producer(req)
	partitions := make([]route.Leadership, len(writes))
	for i := range writes {
		partitions[i] = writes[i].leadership()
	}
	var errs []error
	if slices.ContainsFunc(writes, func(w batchWrite) bool { return w.producer(req) != producer }) {
		errs = slices.Repeat([]error{meta.Errorf(kerr.InvalidProducerIDMapping, "the transactional batches of a request must have one producer id and epoch")}, len(writes))
	} else {
		c.uncharged(func() { errs = c.opts.Gate.Verify(ctx, producer, partitions) })
	}
	for i, err := range errs {
		w, a := &writes[i], &all[writes[i].position]
		if err == nil {
			a.pending, err = w.startInTransaction(ctx, c, req)
		}
		if err != nil {
			w.fail(c, a.resp, producerError(err))
		}
	}
	requestCommit(all)
}

// requestCommit starts one sync for all batches that have been appended.
func requestCommit(all []appended) {
	for _, a := range slices.Backward(all) {
		if a.pending != nil {
			a.pending.RequestCommit()
			return
		}
	}
}

// anyInDoubt ends the wait for commits that may never come.
func (b *Broker) anyInDoubt(all []appended) error {
	for _, a := range all {
		if a.pending != nil && b.inDoubt(a.topic, a.resp.Partition) {
			return errInDoubt
		}
	}
	return nil
}

// producerError maps an error of the transaction coordinator to a Produce error, as Kafka
// does: an unavailable coordinator is retriable, and fencing is an invalid epoch.
func producerError(err error) error {
	if err == route.ErrUnverified { // the retry learns from the coordinator what has happened
		return meta.Errorf(kerr.NotEnoughReplicas, "the transaction or the leader epoch ended while the batch was verified")
	}
	switch code, _ := errors.AsType[*kerr.Error](err); code {
	case kerr.ProducerFenced:
		return kerr.InvalidProducerEpoch
	case kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator:
		return meta.Errorf(kerr.NotEnoughReplicas, "the transaction coordinator is unavailable: %s", code.Message)
	case kerr.ConcurrentTransactions:
		return meta.Errorf(kerr.NotEnoughReplicas, "the previous transaction is still completing")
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
		if errors.Is(err, context.Canceled) {
			err = cmp.Or(context.Cause(ctx), err)
		}
		failProduce(a.resp, err)
		return
	}
	a.resp.BaseOffset = r.BaseOffset
	a.resp.LogAppendTime = r.AppendTimeMs
	a.resp.LogStartOffset = r.LogStart
}

// failProduce fills in an error.
func failProduce(pp *kmsg.ProduceResponseTopicPartition, err error) {
	if bad, ok := errors.AsType[*badRecords](err); ok {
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
	var hints leaderHints
	for _, a := range all {
		if p := hints.add(c, a.topic, a.resp.Partition, a.resp.ErrorCode); p != nil {
			a.resp.CurrentLeader.LeaderID, a.resp.CurrentLeader.LeaderEpoch = p.Leader, p.LeaderEpoch
		}
	}
	for _, b := range hints {
		resp.Brokers = append(resp.Brokers, kmsg.ProduceResponseBroker(b))
	}
}
