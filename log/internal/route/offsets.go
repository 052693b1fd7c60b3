package route

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/server"
)

// OffsetQuery is a network client's OffsetFetch for one group.
type OffsetQuery struct {
	Caller  server.Caller
	Group   string
	Request *kmsg.OffsetFetchRequest
	// Began is when the node began to handle the client's request.
	Began time.Time
	// Local asks this node's coordinator.
	Local func(context.Context) (kmsg.Response, error)
}

// FetchOffsets answers q wherever the group's coordinator is, and waits for one if necessary.
//
// librdkafka never repeats an OffsetFetch that fails only because the coordinator has moved or is
// not available; its consumer then reads nothing. The wait is one and a half session timeouts,
// 9 s. That outlasts a fail-over, and ends before franz-go gives the connection up, which would
// keep it from learning of the new coordinator. For that reason a node that hears nobody does not
// wait at all. If no coordinator appears, the answer is one that librdkafka does repeat.
func (r *Requests) FetchOffsets(ctx context.Context, q OffsetQuery) (kmsg.Response, error) {
	resp, err := q.Local(ctx)
	if err != nil || !lacksCoordinator(resp) {
		return resp, err
	}
	holding, cancel := context.WithDeadline(ctx, q.Began.Add(r.view.opts.SessionTimeout*3/2))
	defer cancel()
	for attempt := 0; holding.Err() == nil && !r.view.isolated(); attempt++ {
		if answer, err := r.askCoordinator(holding, q, attempt); err == nil && !lacksCoordinator(answer) {
			return answer, nil
		}
		_ = wait.For(holding, pollInterval)
	}
	markUnstable(q.Request, resp.(*kmsg.OffsetFetchResponse))
	return resp, nil
}

// markUnstable adds the requested partitions to a response that lacks a coordinator, each with
// UNSTABLE_OFFSET_COMMIT, which exists from version 7. For that code librdkafka repeats the request
// without limit. Other clients act on the group's error, which stays, and look for the coordinator.
func markUnstable(req *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
	code := kerr.UnstableOffsetCommit.Code
	switch {
	case req.Version == 7:
		for _, t := range req.Topics {
			rt := kmsg.OffsetFetchResponseTopic{Topic: t.Topic, Partitions: []kmsg.OffsetFetchResponseTopicPartition{}}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.OffsetFetchResponseTopicPartition{Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, rt)
		}
	case req.Version > 7:
		for _, t := range req.Groups[0].Topics {
			rt := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{}}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code})
			}
			resp.Groups[0].Topics = append(resp.Groups[0].Topics, rt)
		}
	}
}

// askCoordinator makes one attempt. The receiver takes the request for one of an in-process
// client, and so neither holds it nor passes it on.
func (r *Requests) askCoordinator(ctx context.Context, q OffsetQuery, attempt int) (kmsg.Response, error) {
	im := r.view.image()
	node := coordinator(im, topicname.ConsumerOffsets, q.Group)
	if r.view.CutOff() { // the metadata may be old: try the replicas in turn
		if p := coordinatorPartition(im, topicname.ConsumerOffsets, q.Group); p != nil && len(p.Replicas) > 0 {
			node = p.Replicas[attempt%len(p.Replicas)].NodeID
		}
	}
	if node < 0 || node == r.view.opts.NodeID {
		return q.Local(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, r.view.opts.SessionTimeout/3) // another node may take over
	defer cancel()
	return r.forward(ctx, node, q.Caller, q.Request)
}

// lacksCoordinator reports whether the response for one group only says to ask elsewhere or later.
func lacksCoordinator(resp kmsg.Response) bool {
	r := resp.(*kmsg.OffsetFetchResponse)
	code := r.ErrorCode
	if len(r.Groups) > 0 {
		code = r.Groups[0].ErrorCode
	} else if code == 0 && len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
		code = r.Topics[0].Partitions[0].ErrorCode // version 1 has no other place for it
	}
	return code == kerr.NotCoordinator.Code || code == kerr.CoordinatorNotAvailable.Code || code == kerr.CoordinatorLoadInProgress.Code
}
