// Package client is a batch-oriented Kafka client. It provides leader discovery, raw
// fetches with read_committed, idempotent and transactional producers, group membership
// and topic creation. It works with any Cluster: the in-process log, another Millrace
// node or Apache Kafka.
package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Cluster is a set of brokers that answer requests. It may be used concurrently.
//
// A call borrows the request's bytes and never modifies them. Even after ctx is done,
// it returns only once nothing refers to them. Response bytes may be retained; they are
// immutable, never pooled and possibly shared. The implementation picks the highest
// request version that both sides support, so callers set both topic names and ids.
type Cluster interface {
	// Request routes req to the controller, a coordinator or any broker, depending on its
	// type, and may retry it. Produce and Fetch use Broker instead.
	Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error)
	// Broker returns a requestor for one broker. It does not retry.
	Broker(id int32) kmsg.Requestor
}
