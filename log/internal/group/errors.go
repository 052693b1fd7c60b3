package group

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// refused is why a request of the consumer protocol is not served, in words too: its
// responses have a place for them.
type refused struct {
	kind *kerr.Error
	why  string
}

func refuse(kind *kerr.Error, format string, args ...any) error {
	return &refused{kind, fmt.Sprintf(format, args...)}
}

// Error is the sentence for the client.
func (r *refused) Error() string { return r.why }

// Unwrap is the error of the protocol.
func (r *refused) Unwrap() error { return r.kind }

// code is the error code of an error that wraps a Kafka error, 0 for nil.
func code(err error) int16 {
	if err == nil {
		return 0
	}
	var k *kerr.Error
	if !errors.As(err, &k) {
		return kerr.UnknownServerError.Code
	}
	return k.Code
}

// Refuse is the answer to a request that the coordinator is not asked: err at every
// place where clients of its version look for one. A request for several groups has
// one here, or none.
func Refuse(req kmsg.Request, err *kerr.Error) kmsg.Response { return refusal(req, err.Code) }

// refusal is a response that says nothing but the error code, at every place where
// clients of its version look for one. A request for several groups has one here.
func refusal(req kmsg.Request, code int16) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.JoinGroupRequest:
		resp := joinResponse(req)
		resp.ErrorCode, resp.MemberID = code, req.MemberID
		return resp
	case *kmsg.SyncGroupRequest:
		resp := req.ResponseKind().(*kmsg.SyncGroupResponse)
		resp.ErrorCode, resp.MemberAssignment = code, []byte{}
		return resp
	case *kmsg.HeartbeatRequest:
		resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
		resp.ErrorCode = code
		return resp
	case *kmsg.LeaveGroupRequest:
		resp := req.ResponseKind().(*kmsg.LeaveGroupResponse)
		resp.ErrorCode, resp.Members = code, []kmsg.LeaveGroupResponseMember{}
		return resp
	case *kmsg.OffsetDeleteRequest:
		resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
		resp.ErrorCode, resp.Topics = code, []kmsg.OffsetDeleteResponseTopic{}
		return resp
	case *kmsg.ListGroupsRequest:
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode, resp.Groups = code, []kmsg.ListGroupsResponseGroup{}
		return resp
	case *kmsg.DescribeGroupsRequest:
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		d := kmsg.NewDescribeGroupsResponseGroup()
		d.ErrorCode, d.Group, d.Members = code, req.Groups[0], []kmsg.DescribeGroupsResponseGroupMember{}
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{d}
		return resp
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return consumerRefusal(req, code, kerr.ErrorForCode(code).(*kerr.Error).Description)
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{consumerUnknown(req.Groups[0], code, kerr.ErrorForCode(code).(*kerr.Error).Description)}
		return resp
	case *kmsg.DeleteGroupsRequest:
		resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
		d := kmsg.NewDeleteGroupsResponseGroup()
		d.ErrorCode, d.Group = code, req.Groups[0]
		resp.Groups = []kmsg.DeleteGroupsResponseGroup{d}
		return resp
	}
	return offsetRefusal(req, code)
}

// offsetRefusal is refusal for commits and fetches.
func offsetRefusal(req kmsg.Request, code int16) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		return commitResponse(req, nil, func(topicInfo, kmsg.OffsetCommitRequestTopicPartition) int16 { return code })
	case *kmsg.TxnOffsetCommitRequest:
		return txnCommitResponse(req, nil, func(topicInfo, kmsg.TxnOffsetCommitRequestTopicPartition) int16 { return code })
	case *kmsg.OffsetFetchRequest:
		return fetchRefusal(req, kerr.ErrorForCode(code).(*kerr.Error))
	}
	panic(fmt.Sprintf("group coordinator: no refusal for %T", req))
}

func consumerRefusal(req *kmsg.ConsumerGroupHeartbeatRequest, code int16, why string) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.ErrorCode, resp.ErrorMessage = code, &why
	return resp
}

// fetchRefusal answers a fetch for one group with an error and nothing else.
func fetchRefusal(req *kmsg.OffsetFetchRequest, err *kerr.Error) *kmsg.OffsetFetchResponse {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.Topics, resp.ErrorCode = []kmsg.OffsetFetchResponseTopic{}, err.Code
	if req.Version >= 8 {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group, g.ErrorCode, g.Topics = req.Groups[0].Group, err.Code, []kmsg.OffsetFetchResponseGroupTopic{}
		resp.Groups = []kmsg.OffsetFetchResponseGroup{g}
		return resp
	}
	if req.Version >= 2 {
		return resp
	}
	for _, t := range req.Topics { // version 1 has errors only here
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, []kmsg.OffsetFetchResponseTopicPartition{}
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetFetchResponseTopicPartition()
			rp.Partition, rp.Offset, rp.LeaderEpoch = p, -1, -1
			rp.Metadata, rp.ErrorCode = new(""), err.Code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
