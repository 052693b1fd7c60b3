package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// errMustAbort: the coordinator refuses to commit and waits for the abort.
var errMustAbort = fmt.Errorf("the coordinator refuses to commit: %w", ErrAbortable)

// CheckTransactions returns ErrUnsupported if the cluster has no transactions.
func (c *Client) CheckTransactions(ctx context.Context) error {
	_, err := c.transactionVersion(ctx)
	return err
}

// transactionVersion asks which transaction protocol is in effect.
func (c *Client) transactionVersion(ctx context.Context) (int, error) {
	var resp *kmsg.ApiVersionsResponse
	err := retry(ctx, nil, func() (err error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "millrace", "1"
		if resp, err = req.RequestWith(ctx, c.cluster); err != nil {
			return err
		}
		return brokerError(resp.ErrorCode, nil, "ask for versions")
	})
	if err != nil {
		return 0, err
	}
	for _, need := range []kmsg.Key{kmsg.InitProducerID, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
		if !slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == need.Int16() }) {
			return 0, fmt.Errorf("%w (%s)", ErrUnsupported, need.Name())
		}
	}
	return transactionVersion(resp), nil
}

// initProducerID requests a producer id, for txnID if not nil. It retries transient errors.
func (c *Client) initProducerID(ctx context.Context, txnID *string, timeout time.Duration) (identity, error) {
	what := "ask for a producer id"
	if txnID != nil {
		what = "initialise transactional id " + *txnID
	}
	var id identity
	warn := func(err error) { c.logger.Warn("no producer id yet, still trying", "what", what, "error", err) }
	err := retry(ctx, warn, func() error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = txnID, int32(timeout.Milliseconds())
		req.ProducerID, req.ProducerEpoch = -1, -1
		resp, err := req.RequestWith(ctx, c.cluster)
		if err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		id = identity{resp.ProducerID, resp.ProducerEpoch}
		return brokerError(resp.ErrorCode, nil, "%s", what)
	})
	return id, err
}

// endTxn retries one EndTxn until the response is definitive, and returns the identity
// for the next transaction.
func (p *TxnProducer) endTxn(ctx context.Context, commit bool) (identity, error) {
	id := p.a.identity()
	next := id
	err := p.retry(ctx, func() error {
		req := kmsg.NewPtrEndTxnRequest()
		req.TransactionalID = p.o.TransactionalID
		req.ProducerID = id.id
		req.ProducerEpoch = id.epoch
		req.Commit = commit
		resp, err := req.RequestWith(ctx, p.c.cluster)
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.TransactionAbortable.Code {
			return errMustAbort
		}
		if err := brokerError(resp.ErrorCode, nil, "end transaction"); err != nil {
			return err
		}
		if resp.Version >= endTxnV2 && resp.ProducerID >= 0 {
			next = identity{resp.ProducerID, resp.ProducerEpoch}
		}
		return nil
	})
	return next, err
}

// addOffsets adds a group to a transaction of version 1.
func (p *TxnProducer) addOffsets(ctx context.Context, group string) error {
	id := p.a.identity()
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID = p.o.TransactionalID
	req.ProducerID = id.id
	req.ProducerEpoch = id.epoch
	req.Group = group
	resp, err := req.RequestWith(ctx, p.c.cluster)
	if err != nil {
		return err
	}
	return brokerError(resp.ErrorCode, nil, "add the group to the transaction")
}

func (p *TxnProducer) sendOffsets(ctx context.Context, g GroupMeta, offsets map[TopicPartition]Committed) error {
	id := p.a.identity()
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = p.o.TransactionalID
	req.ProducerID = id.id
	req.ProducerEpoch = id.epoch
	req.Group = g.Group
	req.Generation = g.Generation
	req.MemberID = g.Member
	req.InstanceID = optional(g.Instance)
	for topic, parts := range byTopic(slices.Collect(maps.Keys(offsets))) {
		topicID, err := p.c.topicID(ctx, topic)
		if err != nil {
			return err
		}
		t := kmsg.NewTxnOffsetCommitRequestTopic()
		t.Topic, t.TopicID = topic, topicID
		for _, n := range parts {
			o := offsets[TopicPartition{topic, n}]
			tp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
			tp.Partition = n
			tp.Offset = o.Offset
			tp.LeaderEpoch = o.LeaderEpoch
			tp.Metadata = &o.Metadata
			t.Partitions = append(t.Partitions, tp)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, p.c.cluster)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, tp := range t.Partitions {
			if tp.ErrorCode != 0 {
				return p.c.partitionError(tp.ErrorCode, t.Topic, t.TopicID, tp.Partition)
			}
		}
	}
	return nil
}

// addPartitionsToTxn adds partitions to a version 1 transaction, using the client
// format of the request (up to v3).
func (c *Client) addPartitionsToTxn(ctx context.Context, txnID string, id identity, queues []*queue) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = txnID
	req.ProducerID = id.id
	req.ProducerEpoch = id.epoch
	at := map[string]int{}
	for _, q := range queues {
		i, ok := at[q.tp.Topic]
		if !ok {
			i = len(req.Topics)
			at[q.tp.Topic] = i
			t := kmsg.NewAddPartitionsToTxnRequestTopic()
			t.Topic = q.tp.Topic
			req.Topics = append(req.Topics, t)
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, q.tp.Partition)
	}
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return err
	}
	if err := brokerError(resp.ErrorCode, nil, "add partitions to the transaction"); err != nil {
		return err
	}
	return worst(resp)
}

// worst returns the most serious partition error. If one partition fails, the others
// report OPERATION_NOT_ATTEMPTED.
func worst(resp *kmsg.AddPartitionsToTxnResponse) error {
	var found error
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := brokerError(p.ErrorCode, nil, "add %s/%d to the transaction", t.Topic, p.Partition)
			if err == nil {
				continue
			}
			if found == nil || errors.Is(found, kerr.OperationNotAttempted) || errors.Is(found, ErrRetriable) {
				found = err
			}
		}
	}
	return found
}
