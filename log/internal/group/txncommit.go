package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// TxnOffsetCommit, versions 0-6. 2: leader epochs. 3: member, generation and instance, to
// fence a consumer that lost its partitions (KIP-447). 5: the broker first adds the
// offsets partition to the transaction (KIP-890). 6: topic IDs instead of names.

func (c *Core) txnCommit(r coord.Request, req *kmsg.TxnOffsetCommitRequest) {
	g, err := c.txnCommitGroup(r, req)
	resp := txnCommitResponse(req, r.Topics, func(t topicInfo, p kmsg.TxnOffsetCommitRequestTopicPartition) int16 {
		if err := c.env.cfg.checkOffset(t, p.Partition, p.Metadata, err); err != nil {
			return errorCode(err)
		}
		o := committed{offset: p.Offset, leaderEpoch: p.LeaderEpoch, metadata: text(p.Metadata),
			commitMs: c.env.wall(), expireMs: -1, topicID: t.id}
		k := offsetKey{req.Group, t.name, p.Partition}
		c.offsets.stageOffset(k, &o)
		c.offsets.addPending(req.ProducerID, req.ProducerEpoch, k, o)
		return 0
	})
	if len(c.env.batch) > 0 {
		c.env.emit(coord.Batch{TimestampMs: c.env.wall(), ProducerID: req.ProducerID,
			ProducerEpoch: req.ProducerEpoch, Transactional: true, Records: c.env.batch}, g)
	}
	c.removeIfUnused(g)
	c.env.reply(g, r, resp)
}

// txnCommitResponse builds a response, calling one for each partition's error code.
func txnCommitResponse(req *kmsg.TxnOffsetCommitRequest, topics coord.Topics, one func(topicInfo, kmsg.TxnOffsetCommitRequestTopicPartition) int16) *kmsg.TxnOffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	resp.Topics = []kmsg.TxnOffsetCommitResponseTopic{}
	for _, t := range req.Topics {
		rt := kmsg.NewTxnOffsetCommitResponseTopic()
		rt.Topic = t.Topic
		rt.TopicID = t.TopicID
		rt.Partitions = []kmsg.TxnOffsetCommitResponseTopicPartition{}
		known := resolve(topics, req.Version >= 6, t.Topic, t.TopicID)
		for _, p := range t.Partitions {
			rp := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, one(known, p)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func (c *Core) txnCommitGroup(r coord.Request, req *kmsg.TxnOffsetCommitRequest) (*group, error) {
	if req.Group == "" {
		return nil, kerr.InvalidGroupID
	}
	if req.ProducerID < 0 || req.ProducerEpoch < 0 {
		return nil, kerr.InvalidProducerIDMapping
	}
	size := 0
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			size += offsetRecordOverhead + len(req.Group) + len(t.Topic) + len(text(p.Metadata))
		}
	}
	if size > c.env.cfg.MaxCommitBytes {
		return nil, kerr.InvalidCommitOffsetSize
	}
	if p := c.offsets.producers[req.ProducerID]; p != nil && req.ProducerEpoch < p.epoch {
		return nil, kerr.InvalidProducerEpoch
	}
	g := c.groups[req.Group]
	if g == nil {
		if req.Generation >= 0 {
			return nil, kerr.IllegalGeneration
		}
		return c.group(req.Group), nil
	}
	return g, g.membership.validateTxnCommit(r, req)
}
