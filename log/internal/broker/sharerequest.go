package broker

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/share"
)

const (
	// acknowledgeWait is how long acknowledgements wait for the coordinator. Clients give up after 10 s or more.
	acknowledgeWait = 5 * time.Second
	// maxShareMemberID is the length of a UUID, which is Kafka's limit.
	maxShareMemberID = 36
	// maxShareGroupID is the coordinator's limit.
	maxShareGroupID = 255
)

// shareRequest is what ShareFetch and ShareAcknowledge have in common: a session, and partitions
// with acknowledgements.
type shareRequest struct {
	c        *call
	member   share.Member
	settings share.Settings
	session  *share.Session
	parts    []*sharePart
	byRef    map[share.Ref]*sharePart
	hints    leaderHints
}

// sharePart is one partition of a shareRequest.
type sharePart struct {
	share.Ref
	topic  *meta.Topic
	leader *replica.Partition

	acks   []share.Ack
	commit share.Commit
	ackErr error

	shareRead
}

// newShareRequest checks and authorizes the group and member. It does not ask whether the member
// is in the group: librdkafka still fetches after it has left.
func newShareRequest(c *call, group, member *string) (*shareRequest, error) {
	switch {
	case group == nil || *group == "" || len(*group) > maxShareGroupID:
		return nil, meta.Errorf(kerr.InvalidRequest, "a share group's id must have 1 to %d bytes", maxShareGroupID)
	case !c.allowed(acl.Read, acl.Group, *group):
		return nil, kerr.GroupAuthorizationFailed
	case member == nil || *member == "" || len(*member) > maxShareMemberID:
		return nil, meta.Errorf(kerr.InvalidRequest, "the member id must have 1 to %d bytes", maxShareMemberID)
	}
	return &shareRequest{
		c: c, member: share.Member{Principal: c.Caller.Principal, Group: *group, ID: *member},
		settings: c.shareSettings(*group), byRef: map[share.Ref]*sharePart{},
	}, nil
}

// part finds or adds a partition.
func (r *shareRequest) part(topic [16]byte, index int32) *sharePart {
	ref := share.Ref{Topic: topic, Partition: index}
	p := r.byRef[ref]
	if p == nil {
		p = &sharePart{Ref: ref}
		r.byRef[ref], r.parts = p, append(r.parts, p)
	}
	return p
}

// locate authorizes a partition and finds its leader.
func (r *shareRequest) locate(p *sharePart) (err error) {
	t, unknown := r.c.authorizedTopic(acl.Read, true, p.Topic, "")
	if unknown != nil {
		return unknown
	}
	p.topic = t
	if r.c.inDoubt(t, p.Partition) {
		return errInDoubt
	}
	p.leader, err = r.c.leader(t, p.Partition, noEpoch)
	return err
}

// acknowledge applies the acknowledgements, closes the session if the epoch says so, and waits for the outcomes.
func (r *shareRequest) acknowledge(ctx context.Context, epoch int32, renews bool) {
	for _, p := range r.parts {
		if len(p.acks) > 0 {
			p.commit, p.ackErr = r.apply(p, renews)
		}
	}
	if epoch == share.CloseEpoch {
		r.session.Close()
	}
	// A node that shuts down still confirms what it has applied.
	ctx, cancel := context.WithTimeout(cmp.Or(r.c.Connection, ctx), acknowledgeWait)
	defer cancel()
	r.c.uncharged(func() {
		for _, p := range r.parts {
			if p.ackErr == nil {
				p.ackErr = p.commit.Wait(ctx)
			}
		}
	})
}

func (r *shareRequest) apply(p *sharePart, renews bool) (share.Commit, error) {
	if err := share.CheckAcks(p.acks, renews); err != nil {
		return share.Commit{}, err
	}
	if err := r.locate(p); err != nil {
		return share.Commit{}, err
	}
	return r.session.Acknowledge(p.Ref, r.settings, p.acks)
}

// hint returns the leader to which a partition's error code points, or -1 and -1.
func (r *shareRequest) hint(p *sharePart, code int16) kmsg.ShareFetchResponseTopicPartitionCurrentLeader {
	if state := r.hints.add(r.c, p.topic, p.Partition, code); state != nil {
		return kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: state.Leader, LeaderEpoch: state.LeaderEpoch}
	}
	return kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: -1, LeaderEpoch: -1}
}

// partsByTopic groups partitions by topic, in order of first appearance.
func partsByTopic(parts []*sharePart) (topics [][]*sharePart) {
	index := map[[16]byte]int{}
	for _, p := range parts {
		i, ok := index[p.Topic]
		if !ok {
			i, topics = len(topics), append(topics, nil)
			index[p.Topic] = i
		}
		topics[i] = append(topics[i], p)
	}
	return topics
}

// shareErrorCode is errorCode with the coordinator's refusals, as codes that clients retry.
func shareErrorCode(err error) (int16, *string) {
	code, message := errorCode(err)
	switch {
	case errors.Is(err, share.ErrNoState):
		code = kerr.UnknownTopicOrPartition.Code
	case errors.Is(err, share.ErrFenced), errors.Is(err, share.ErrStale):
		code = kerr.NotLeaderForPartition.Code
	}
	return code, message
}
