package group

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestError is a Kafka error with a message, for consumer protocol responses.
type requestError struct {
	kind   *kerr.Error
	reason string
}

func errorf(kind *kerr.Error, format string, args ...any) error {
	return &requestError{kind, fmt.Sprintf(format, args...)}
}

// Error returns the message for the client.
func (r *requestError) Error() string { return r.reason }

// Unwrap returns the Kafka error.
func (r *requestError) Unwrap() error { return r.kind }

// errorCode returns the code of the Kafka error that err wraps, or 0 for nil.
func errorCode(err error) int16 {
	if err == nil {
		return 0
	}
	if k, ok := errors.AsType[*kerr.Error](err); ok {
		return k.Code
	}
	return kerr.UnknownServerError.Code
}

// codeAndMessage returns the two error fields of a response. err may be nil.
func codeAndMessage(err error) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	if k, bare := err.(*kerr.Error); bare {
		return k.Code, new(k.Description)
	}
	return errorCode(err), new(err.Error())
}

// ErrorResponse returns the error response for a request that the broker rejects without calling
// the coordinator. See errorResponse.
func ErrorResponse(req kmsg.Request, err *kerr.Error) kmsg.Response {
	return errorResponse(req, err.Code)
}

// errorResponse returns a response with code in every field where clients of that version
// look for it. A batched request must name exactly one group.
func errorResponse(req kmsg.Request, code int16) kmsg.Response {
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
		d.ErrorCode = code
		d.Group = req.Groups[0]
		d.Members = []kmsg.DescribeGroupsResponseGroupMember{}
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{d}
		return resp
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return consumerErrorResponse(req, code, kerr.ErrorForCode(code).(*kerr.Error).Description)
	case *kmsg.ConsumerGroupDescribeRequest:
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{consumerDescribeError(req.Groups[0], code, kerr.ErrorForCode(code).(*kerr.Error).Description)}
		return resp
	case *kmsg.ShareGroupHeartbeatRequest:
		resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(kerr.ErrorForCode(code))
		return resp
	case *kmsg.AlterShareGroupOffsetsRequest:
		resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(kerr.ErrorForCode(code))
		return resp
	case *kmsg.DeleteShareGroupOffsetsRequest:
		resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(kerr.ErrorForCode(code))
		return resp
	case *kmsg.ShareGroupDescribeRequest:
		resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
		resp.Groups = append(resp.Groups, shareDescription(req.GroupIDs[0], kerr.ErrorForCode(code)))
		return resp
	case *kmsg.DeleteGroupsRequest:
		resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
		d := kmsg.NewDeleteGroupsResponseGroup()
		d.ErrorCode, d.Group = code, req.Groups[0]
		resp.Groups = []kmsg.DeleteGroupsResponseGroup{d}
		return resp
	case *kmsg.OffsetCommitRequest:
		return commitResponse(req, nil, func(topicInfo, kmsg.OffsetCommitRequestTopicPartition) int16 { return code })
	case *kmsg.TxnOffsetCommitRequest:
		return txnCommitResponse(req, nil, func(topicInfo, kmsg.TxnOffsetCommitRequestTopicPartition) int16 { return code })
	case *kmsg.OffsetFetchRequest:
		return fetchErrorResponse(req, kerr.ErrorForCode(code).(*kerr.Error))
	}
	panic(fmt.Sprintf("group coordinator: no error response for %T", req))
}

func consumerErrorResponse(req *kmsg.ConsumerGroupHeartbeatRequest, code int16, reason string) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.ErrorCode, resp.ErrorMessage = code, &reason
	return resp
}

// fetchErrorResponse is errorResponse for an OffsetFetch.
func fetchErrorResponse(req *kmsg.OffsetFetchRequest, err *kerr.Error) *kmsg.OffsetFetchResponse {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.Topics, resp.ErrorCode = []kmsg.OffsetFetchResponseTopic{}, err.Code
	if req.Version >= 8 {
		g := kmsg.NewOffsetFetchResponseGroup()
		g.Group = req.Groups[0].Group
		g.ErrorCode = err.Code
		g.Topics = []kmsg.OffsetFetchResponseGroupTopic{}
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
			rp.Partition = p
			rp.Offset = -1
			rp.LeaderEpoch = -1
			rp.Metadata, rp.ErrorCode = new(""), err.Code
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
