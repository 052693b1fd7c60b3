package shard

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Rights checks the ACLs that a shard needs, and names those that are missing.
type Rights struct {
	*Options
	last *committed.Epoch
}

// onTopics returns the rights on the topics of needs. A topic that expires need not be trimmed, so DELETE counts as
// granted there.
func (r Rights) onTopics(ctx context.Context, needs access.Needs) (map[string]client.TopicRights, error) {
	have, err := r.Client.TopicRights(ctx, needs.TopicNames()...)
	for _, t := range needs.Topics {
		if has := have[t.Name]; t.Trims && has.Allowed != 0 && has.Allowed&client.DeleteOperation == 0 && r.Client.TopicExpires(ctx, t.Name) {
			has.Allowed |= client.DeleteOperation
			have[t.Name] = has
		}
	}
	return have, err
}

func (r Rights) check(ctx context.Context, needs access.Needs) error {
	have, err := r.onTopics(ctx, needs)
	if err != nil {
		return err
	}
	return needs.Check(have)
}

func (r Rights) needs() access.Needs {
	topics := r.Plan.Topics()
	for _, n := range r.Plan.Outboxes() {
		topics = append(topics, plan.Trimmed(r.Plan.OutboxTopic(r.last.Names.Of(n))))
	}
	for _, topic := range r.last.Topics.Matched() {
		topics = append(topics, plan.Topic{Name: topic, Reads: true})
	}
	if r.Plan.HasLateTopic() && r.last.FoundNone() { // see createLaterTopics
		topics = append(topics, plan.Topic{Name: r.Plan.LateTopic(), Reads: true, Writes: true, Own: true})
	}
	if r.last.Layout.Distributed() {
		topics = append(topics, r.Plan.DistributedTopics()...)
	}
	return r.needsOf(topics)
}

// distributedNeeds returns the additional topics and transactional IDs that a layout of that many shards needs.
func (r Rights) distributedNeeds(shards int) access.Needs {
	n := r.needsOf(r.Plan.DistributedTopics())
	for shard := 1; shard < shards; shard++ {
		n.ShardIDs = append(n.ShardIDs, r.shardID(shard))
	}
	return n
}

func (r Rights) needsOf(topics []plan.Topic) access.Needs {
	n := access.Needs{Pipeline: r.Plan.Graph.Name, Principal: r.Principal, Topics: topics}
	if !r.AtLeastOnce {
		n.TransactionalID = r.transactionalID()
	}
	for _, source := range r.Plan.Intakes() {
		if !source.Source.Intake.Push {
			n.IntakeIDs = append(n.IntakeIDs, r.Plan.IntakeID(source))
		}
	}
	return n
}

// explain adds the missing ACLs among needs to err, if err is an authorization error.
func (r Rights) explain(ctx context.Context, needs access.Needs, err error) error {
	if errors.Is(err, client.ErrNotAuthorized) && !is[*access.RightsMissing](err) {
		have, _ := r.onTopics(ctx, needs) // if this fails, the explanation only omits the topics
		return needs.Explain(err, have, true)
	}
	return err
}

// explainDenial adds the missing ACLs to an authorization error. joined is whether the worker has already used its
// group and its transactional ID.
func (r Rights) explainDenial(ctx context.Context, cause error, joined bool) error {
	if is[*access.RightsMissing](cause) {
		return cause
	}
	needs := r.needs()
	have, err := r.onTopics(ctx, needs)
	if err != nil {
		r.Logger.Warn("cannot determine which ACLs are missing", "error", err)
	}
	return needs.Explain(cause, have, joined)
}

// ExplainDenial adds the missing ACLs to err if it is an authorization error.
func (r Rights) ExplainDenial(ctx context.Context, err error) error {
	return r.explain(ctx, r.needs(), err)
}

// CheckSweeps fails if the pipeline may not read the topics of these sinks. It must read them to find and delete stale
// keys.
func (r Rights) CheckSweeps(ctx context.Context, sinks []*dsl.Node) error {
	var topics []plan.Topic
	for _, n := range sinks {
		if n.Sink.Topic != "" {
			topics = append(topics, plan.Topic{Name: n.Sink.Topic, Reads: true})
		}
	}
	if topics == nil {
		return nil
	}
	needs := r.needsOf(topics)
	have, err := r.Client.TopicRights(ctx, needs.TopicNames()...)
	if err != nil {
		return err
	}
	return needs.CheckTopics(have)
}

// checkMembership fails if the ACLs deny the group or the transactional ID. A worker finds that out by using them, but
// a command would have stopped the workers by then. Other errors are ignored here, since they recur on use.
func (r Rights) checkMembership(ctx context.Context) error {
	var denied []error
	if r.deniesGroup(ctx) {
		denied = append(denied, kerr.GroupAuthorizationFailed)
	}
	if !r.AtLeastOnce && r.deniesID(ctx, r.transactionalID()) {
		denied = append(denied, kerr.TransactionalIDAuthorizationFailed)
	}
	if denied == nil {
		return nil
	}
	return r.needs().Explain(denied[0], nil, len(denied) == 1)
}

func (r Rights) deniesGroup(ctx context.Context) bool {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups, req.IncludeAuthorizedOperations = []string{r.Plan.Graph.Name}, true
	resp, err := req.RequestWith(ctx, r.Client.Cluster())
	if err != nil || len(resp.Groups) != 1 {
		return errors.Is(err, kerr.GroupAuthorizationFailed)
	}
	g := resp.Groups[0] // AuthorizedOperations is not positive if the broker does not report it
	return g.ErrorCode == kerr.GroupAuthorizationFailed.Code || g.AuthorizedOperations > 0 && g.AuthorizedOperations&(1<<kmsg.ACLOperationRead) == 0
}

// deniesID reports whether a transactional ID may not even be described. No request tells whether it may be written.
func (r Rights) deniesID(ctx context.Context, id string) bool {
	const txnCoordinator = 1
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorType = txnCoordinator
	req.CoordinatorKey = id
	req.CoordinatorKeys = []string{id}
	resp, err := req.RequestWith(ctx, r.Client.Cluster())
	if err != nil {
		return errors.Is(err, kerr.TransactionalIDAuthorizationFailed)
	}
	if len(resp.Coordinators) == 1 {
		resp.ErrorCode = resp.Coordinators[0].ErrorCode
	}
	return resp.ErrorCode == kerr.TransactionalIDAuthorizationFailed.Code
}
