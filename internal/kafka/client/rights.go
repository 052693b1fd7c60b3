package client

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Operations is the bit set of a client's authorized operations on a resource (KIP-430).
type Operations int32

// Some operations.
const (
	ReadOperation   = Operations(1 << kmsg.ACLOperationRead)
	WriteOperation  = Operations(1 << kmsg.ACLOperationWrite)
	CreateOperation = Operations(1 << kmsg.ACLOperationCreate)
	DeleteOperation = Operations(1 << kmsg.ACLOperationDelete)
)

// everyOperation is assumed if a broker reports none; a denied request then fails on its own.
const everyOperation = Operations(-1)

// TopicRights holds a client's permissions on a topic, as far as the broker reports them.
type TopicRights struct {
	// Missing means that the topic does not exist and the client is authorized to know that.
	Missing bool
	// Allowed is empty if the client cannot describe the topic. If the broker reports no
	// operations, all are assumed for an existing topic and none for a missing one.
	Allowed Operations
}

// TopicRights returns this client's permissions on topics. It makes one attempt.
func (c *Client) TopicRights(ctx context.Context, names ...string) (map[string]TopicRights, error) {
	req := topicsRequest(names)
	req.IncludeTopicAuthorizedOperations = true
	resp, err := req.RequestWith(ctx, c.cluster)
	if err == nil {
		err = brokerError(resp.ErrorCode, nil, "ask for metadata")
	}
	if err != nil {
		return nil, fmt.Errorf("ask for the rights on topics: %w", err)
	}
	rights := map[string]TopicRights{}
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		r := TopicRights{Missing: t.ErrorCode == kerr.UnknownTopicOrPartition.Code, Allowed: Operations(t.AuthorizedOperations)}
		switch {
		case t.ErrorCode == kerr.TopicAuthorizationFailed.Code:
			r.Allowed = 0
		case r.Missing && r.Allowed == math.MinInt32: // Kafka's value for "not reported"
			r.Allowed = 0
		case !r.Missing && (r.Allowed == math.MinInt32 || r.Allowed == 0): // a visible topic allows at least Describe
			r.Allowed = everyOperation
		}
		rights[*t.Topic] = r
	}
	return rights, nil
}
