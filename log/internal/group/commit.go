package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
)

// OffsetCommit, versions 2-10. 2-4: per-commit retention. 6: leader epochs (KIP-320). 7:
// static members. 9: consumer protocol members (KIP-848); an unknown group is
// GROUP_ID_NOT_FOUND. 10: topic IDs instead of names.

func (c *Core) commit(r coord.Request, req *kmsg.OffsetCommitRequest) {
	returning := asImport(r, req.Topics, func(view coord.Topics, t kmsg.OffsetCommitRequestTopic) topicInfo {
		return resolve(view, req.Version >= 10, t.Topic, t.TopicID)
	})
	if returning != nil {
		r.Topics = returning
	}
	g, err := c.commitGroup(r, req, returning != nil)
	resp := commitResponse(req, r.Topics, func(t topicInfo, p kmsg.OffsetCommitRequestTopicPartition) int16 {
		if t.isHidden(r.Topics) {
			// The position is in a deleted topic. A Java consumer would repeat a refused commit until it replaced the restored offset.
			return errorCode(err)
		}
		if err := c.env.cfg.checkOffset(t, p.Partition, p.Metadata, err); err != nil {
			return errorCode(err)
		}
		o := committed{offset: p.Offset, leaderEpoch: p.LeaderEpoch, metadata: text(p.Metadata),
			commitMs: c.env.wall(), expireMs: -1, topicID: t.id}
		if req.Version <= 4 && req.RetentionTimeMillis >= 0 {
			o.expireMs = o.commitMs + req.RetentionTimeMillis
			if f, ok := r.Topics.(Formats); !ok || !f.TaggedExpiry() {
				o.topicID = [16]byte{}
			}
		}
		k := offsetKey{req.Group, t.name, p.Partition}
		c.offsets.stageOffset(k, &o)
		c.offsets.store(k, o)
		return 0
	})
	if g != nil {
		g.flush()
		c.removeIfUnused(g)
	}
	c.env.reply(g, r, resp)
}

// commitResponse builds a response, calling one for each partition's error code.
func commitResponse(req *kmsg.OffsetCommitRequest, topics coord.Topics, one func(topicInfo, kmsg.OffsetCommitRequestTopicPartition) int16) *kmsg.OffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	resp.Topics = []kmsg.OffsetCommitResponseTopic{}
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetCommitResponseTopic()
		rt.Topic = t.Topic
		rt.TopicID = t.TopicID
		rt.Partitions = []kmsg.OffsetCommitResponseTopicPartition{}
		known := resolve(topics, req.Version >= 10, t.Topic, t.TopicID)
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetCommitResponseTopicPartition()
			rp.Partition, rp.ErrorCode = p.Partition, one(known, p)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// commitGroup validates a commit and returns its group, which it creates for a standalone
// consumer. Old clients without a group.id commit to the group "", which cannot be joined
// but stores offsets like any other.
func (c *Core) commitGroup(r coord.Request, req *kmsg.OffsetCommitRequest, returning bool) (*group, error) {
	g := c.groups[req.Group]
	switch {
	case g == nil && req.Generation < 0:
		return c.group(req.Group), c.env.cfg.checkCommitSize(req)
	case g == nil && req.Version >= 9:
		return nil, kerr.GroupIDNotFound
	case g == nil:
		return nil, kerr.IllegalGeneration
	case returning && g.share() == nil:
		return g, c.env.cfg.checkCommitSize(req)
	}
	if err := g.membership.validateCommit(r, req); err != nil {
		return g, err
	}
	return g, c.env.cfg.checkCommitSize(req)
}

// checkCommitSize rejects an oversized commit before any record is built.
func (c *Config) checkCommitSize(req *kmsg.OffsetCommitRequest) error {
	size := 0
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			size += offsetRecordOverhead + len(req.Group) + len(t.Topic) + len(text(p.Metadata))
		}
	}
	if size > c.MaxCommitBytes {
		return kerr.InvalidCommitOffsetSize
	}
	return nil
}

// checkOffset validates one partition. An unknown partition takes precedence over err, the
// error of the whole request.
func (c *Config) checkOffset(t topicInfo, partition int32, metadata *string, err error) error {
	switch {
	case t.err != nil:
		return t.err
	case partition < 0 || partition >= t.partitions:
		return kerr.UnknownTopicOrPartition
	case err != nil:
		return err
	case len(text(metadata)) > c.MaxMetadataBytes:
		return kerr.OffsetMetadataTooLarge
	}
	return nil
}

// topicInfo is the result of looking up a request's topic in the metadata.
type topicInfo struct {
	name       string
	id         [16]byte
	partitions int32
	err        error
}

// resolve looks a topic up by id or by name.
func resolve(topics coord.Topics, byID bool, name string, id [16]byte) topicInfo {
	if topics == nil && byID {
		return topicInfo{err: kerr.UnknownTopicID}
	}
	if topics == nil {
		return topicInfo{name: name, partitions: 1<<31 - 1}
	}
	if byID {
		var ok bool
		if name, ok = topics.Name(id); !ok {
			return topicInfo{err: kerr.UnknownTopicID}
		}
	}
	id, n, ok := topics.Topic(name)
	if !ok {
		return topicInfo{err: kerr.UnknownTopicOrPartition}
	}
	return topicInfo{name: name, id: id, partitions: n}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
