package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/route"
)

// TxnOffsetCommit (key 28) stores offsets that take effect when the transaction commits.
func init() {
	register(spec{
		key:    28,
		levels: []levelRange{{level: 1, min: 0, max: 6}},
		changes: []change{
			{0, "offsets of a group in a transaction"},
			{2, "leader epoch of the committed offset (KIP-320)"},
			{3, "flexible; the group's generation and member fence zombies (KIP-447)"},
			{4, "clients that know TRANSACTION_ABORTABLE (KIP-890)"},
			{5, "transaction version 2: committing adds the group's offsets partition to the transaction"},
			{6, "topic ids instead of names"},
		},
	}, txnOffsetCommit)
}

func txnOffsetCommit(ctx context.Context, c *call, req *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	switch {
	case !c.allowed(acl.Write, acl.TransactionalID, req.TransactionalID):
		return group.ErrorResponse(req, kerr.TransactionalIDAuthorizationFailed), nil
	case !c.allowed(acl.Read, acl.Group, req.Group):
		return group.ErrorResponse(req, kerr.GroupAuthorizationFailed), nil
	}
	for _, t := range req.Topics {
		awaitTopic(c, req.Version >= 6, t.TopicID, t.Topic)
	}
	allowed, denied := splitAuthorized(c, acl.Read, req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) (string, bool) {
		return c.topicName(req.Version >= 6, t.TopicID, t.Topic)
	})
	if len(denied) == 0 {
		return commitInTxn(ctx, c, req)
	}
	part := *req
	part.Topics = denied
	failed := group.ErrorResponse(&part, kerr.TopicAuthorizationFailed).(*kmsg.TxnOffsetCommitResponse)
	if len(allowed) == 0 {
		return failed, nil
	}
	part.Topics = allowed
	resp, err := commitInTxn(ctx, c, &part)
	if err == nil {
		answer := resp.(*kmsg.TxnOffsetCommitResponse)
		answer.Topics = append(answer.Topics, failed.Topics...)
	}
	return resp, err
}

// commitInTxn admits the group's offsets partition to the transaction, then passes the
// offsets to the group coordinator. If no listed partition exists, no transaction begins.
func commitInTxn(ctx context.Context, c *call, req *kmsg.TxnOffsetCommitRequest) (kmsg.Response, error) {
	if !anyExists(c, req) {
		return failUnknownPartitions(c, req), nil
	}
	producer := route.Producer{TransactionalID: req.TransactionalID, ID: req.ProducerID, Epoch: req.ProducerEpoch, Version: 1}
	if req.Version >= 5 {
		producer.Version = 2
	}
	p, err := c.opts.Replicas.PartitionByName(topicname.ConsumerOffsets, c.opts.Groups.Partition(req.Group))
	if err != nil {
		return group.ErrorResponse(req, kerr.NotCoordinator), nil
	}
	offsets := route.Leadership{Topic: p.TopicID(), Partition: p.Index(), LeaderEpoch: p.LeaderEpoch()}
	var resp kmsg.Response
	commit := func() (err error) {
		resp, err = c.opts.Groups.CommitInTransaction(ctx, offsets.LeaderEpoch, c.sender(), req)
		return err
	}
	c.uncharged(func() {
		if err = c.opts.Gate.Admit(ctx, producer, offsets, commit); err != route.ErrUnverified {
			return
		}
		if err = c.opts.Gate.Verify(ctx, producer, []route.Leadership{offsets})[0]; err == nil {
			err = c.opts.Gate.Admit(ctx, producer, offsets, commit)
		}
	})
	switch err {
	case route.ErrUnverified, kerr.NotCoordinator, kerr.ConcurrentTransactions:
		// These are about the transaction's coordinator. Every client retries this one.
		err = kerr.CoordinatorNotAvailable
	}
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return group.ErrorResponse(req, code), nil
	}
	return resp, err
}

// anyExists reports whether the commit names a partition that exists.
func anyExists(c *call, req *kmsg.TxnOffsetCommitRequest) bool {
	for _, rt := range req.Topics {
		t, unknown := c.topic(req.Version >= 6, rt.TopicID, rt.Topic)
		if unknown != nil {
			continue
		}
		for _, rp := range rt.Partitions {
			if rp.Partition >= 0 && int(rp.Partition) < len(t.Partitions) {
				return true
			}
		}
	}
	return false
}

// failUnknownPartitions answers a commit for partitions that do not exist.
func failUnknownPartitions(c *call, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	resp := group.ErrorResponse(req, kerr.UnknownTopicOrPartition).(*kmsg.TxnOffsetCommitResponse)
	for i, rt := range resp.Topics {
		if _, unknown := c.topic(req.Version >= 6, rt.TopicID, rt.Topic); unknown == kerr.UnknownTopicID {
			for j := range rt.Partitions {
				resp.Topics[i].Partitions[j].ErrorCode = unknown.Code
			}
		}
	}
	return resp
}
