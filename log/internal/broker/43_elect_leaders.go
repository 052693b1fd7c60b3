package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// ElectLeaders (key 43) requests preferred or unclean leader elections (KIP-460).
func init() {
	register(spec{
		key:    43,
		levels: []levelRange{{level: 1, min: 0, max: 2}},
		changes: []change{
			{0, "the preferred leaders"},
			{1, "the type of the election; an error code for the whole response"},
			{2, "flexible"},
		},
		deviations: []string{"Preferred leaders return by themselves a few seconds after their node is in sync. An unclean election takes the live replica with the latest leader epoch, then the longest log (KIP-966)."},
	}, electLeaders)
}

// Types of elections.
const (
	electPreferred = 0
	electUnclean   = 1
)

func electLeaders(ctx context.Context, c *call, req *kmsg.ElectLeadersRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ElectLeadersResponse)
	if req.Version == 0 {
		req.ElectionType = electPreferred
	}
	ctx, cancel := withTimeout(ctx, req.TimeoutMillis)
	defer cancel()
	var err error
	switch {
	case !c.allowedOnCluster(acl.Alter):
		err = kerr.ClusterAuthorizationFailed
	case req.ElectionType != electPreferred && req.ElectionType != electUnclean:
		err = kerr.InvalidRequest
	default:
		resp.Topics, err = elect(ctx, c, req)
	}
	resp.ErrorCode, _ = errorCode(err)
	if err != nil && req.Version == 0 { // version 0 has no top-level error code
		resp.Topics = failElections(req, resp.ErrorCode)
	}
	return resp, nil
}

// elect holds the elections. A request for all partitions leaves out those that need none.
func elect(ctx context.Context, c *call, req *kmsg.ElectLeadersRequest) ([]kmsg.ElectLeadersResponseTopic, error) {
	if err := c.opts.Meta.Barrier(ctx); err != nil {
		return nil, err
	}
	im, asked := c.image(), req.Topics
	if asked == nil {
		for t := range im.Topics() {
			asked = append(asked, kmsg.ElectLeadersRequestTopic{Topic: t.Name, Partitions: indexesOf(t)})
		}
	}
	var batch partitionBatch
	for _, rt := range asked {
		for _, index := range rt.Partitions {
			batch.add(im, rt.Topic, index)
		}
	}
	election := meta.ElectLeaders{Unclean: req.ElectionType == electUnclean, Partitions: batch.refs}
	if election.Unclean {
		c.uncharged(func() { election.LogEnds = c.opts.Replicas.Survey(ctx, im, batch.refs) })
	}
	if err := batch.send(ctx, c, election); err != nil {
		return nil, err
	}
	var topics []kmsg.ElectLeadersResponseTopic
	for _, rt := range asked {
		et := kmsg.ElectLeadersResponseTopic{Topic: rt.Topic}
		for _, index := range rt.Partitions {
			ep := kmsg.ElectLeadersResponseTopicPartition{Partition: index}
			ep.ErrorCode, ep.ErrorMessage = errorCode(batch.next())
			if req.Topics != nil || ep.ErrorCode != kerr.ElectionNotNeeded.Code {
				et.Partitions = append(et.Partitions, ep)
			}
		}
		if req.Topics != nil || len(et.Partitions) > 0 {
			topics = append(topics, et)
		}
	}
	return topics, nil
}

// failElections gives every partition of a request the same error.
func failElections(req *kmsg.ElectLeadersRequest, code int16) []kmsg.ElectLeadersResponseTopic {
	topics := []kmsg.ElectLeadersResponseTopic{}
	for _, rt := range req.Topics {
		et := kmsg.NewElectLeadersResponseTopic()
		et.Topic, et.Partitions = rt.Topic, []kmsg.ElectLeadersResponseTopicPartition{}
		for _, index := range rt.Partitions {
			ep := kmsg.NewElectLeadersResponseTopicPartition()
			ep.Partition, ep.ErrorCode = index, code
			et.Partitions = append(et.Partitions, ep)
		}
		topics = append(topics, et)
	}
	return topics
}
