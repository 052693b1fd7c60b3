// Package logview describes a cluster's topics, groups, nodes, users and ACLs, and resets the
// offsets of groups. The command line and the console share it, and its types are their JSON.
//
// It needs only a client.Cluster, so the brokers' ACLs apply and it works on Apache Kafka.
//
//	v, err := logview.Open(ctx, cluster, logview.Options{Timeout: 3 * time.Second})
//	topics, missing := v.Topics(ctx), v.Missing()
package logview

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Options configures a View.
type Options struct {
	// Timeout is how long a node may take to answer. Zero waits, also through a fail-over.
	Timeout time.Duration
	// Topic restricts the View to one topic; "" means all.
	Topic string
	// HideSplits omits a pipeline's splits and shards topics from its group. The pipeline commits offsets
	// there only to store its epoch, which a reset would erase.
	HideSplits bool
}

// View is one look at a cluster. It serves one command or HTTP request, from one goroutine.
//
// A client retries until every node has answered. That suits a program, but people look at a
// cluster most urgently when part of it is down. So a View reports what it can get:
//
//  1. It reads the metadata once.
//  2. It asks all nodes in parallel, in a number of requests that does not depend on the
//     number of topics, partitions or groups.
//  3. A node that fails to answer is not asked again, so it costs one Timeout.
//  4. An unknown number is nil, never zero, and Missing names the nodes that are to blame.
type View struct {
	cluster client.Cluster
	opts    Options
	meta    *kmsg.MetadataResponse
	topics  map[string]*kmsg.MetadataResponseTopic // partitions in order
	names   map[[16]byte]string                    // of topics, by id
	silent  map[int32]error
	missing []string
}

// Open reads the cluster's metadata.
func Open(ctx context.Context, cluster client.Cluster, o Options) (*View, error) {
	v := &View{cluster: cluster, opts: o, topics: map[string]*kmsg.MetadataResponseTopic{},
		names: map[[16]byte]string{}, silent: map[int32]error{}}
	req := kmsg.NewPtrMetadataRequest()
	if o.Topic != "" {
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: &o.Topic}}
	}
	var err error
	if v.meta, err = req.RequestWith(ctx, v.anyNode()); err == nil {
		err = kerr.ErrorForCode(v.meta.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's metadata: %w", err)
	}
	for _, t := range v.meta.Topics {
		if t.Topic == nil || len(t.Partitions) == 0 {
			continue
		}
		t.Partitions = slices.SortedFunc(slices.Values(t.Partitions), func(a, b kmsg.MetadataResponseTopicPartition) int {
			return cmp.Compare(a.Partition, b.Partition)
		})
		v.topics[*t.Topic], v.names[t.TopicID] = &t, *t.Topic
	}
	return v, nil
}

// Missing explains what the results so far lack, in one sentence for each cause.
func (v *View) Missing() []string { return append([]string{}, v.missing...) }

func (v *View) note(format string, args ...any) {
	if s := fmt.Sprintf(format, args...); !slices.Contains(v.missing, s) {
		v.missing = append(v.missing, s)
	}
}

// anyNode returns a requestor that leaves the routing to the cluster's client.
func (v *View) anyNode() kmsg.Requestor { return timed{v.cluster, v.opts.Timeout} }

// toAll returns a new request for every live node.
func toAll[Q kmsg.Request](v *View, request func() Q) map[int32]Q {
	requests := map[int32]Q{}
	for _, b := range v.meta.Brokers {
		requests[b.NodeID] = request()
	}
	return requests
}

// askNodes sends each node its request, in parallel, and returns the responses that arrive.
func askNodes[R kmsg.Response, Q kmsg.Request](ctx context.Context, v *View, requests map[int32]Q) map[int32]R {
	nodes := slices.DeleteFunc(sortedKeys(requests), func(node int32) bool { return v.silent[node] != nil })
	responses, errs := make([]kmsg.Response, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { responses[i], errs[i] = v.route(node, requests[node]).Request(ctx, requests[node]) })
	}
	asking.Wait()
	answers := map[int32]R{}
	for i, node := range nodes {
		if errs[i] == nil {
			answers[node] = responses[i].(R)
			continue
		}
		v.silent[node] = fmt.Errorf("node %d does not answer: %w", node, errs[i])
		v.note("node %d does not answer, so its partitions and groups are missing (%v)", node, errs[i])
	}
	return answers
}

// route returns the way to a node. The cluster's client knows best how to batch OffsetFetch for
// old brokers, and how to follow a leader if there is time for that.
func (v *View) route(node int32, req kmsg.Request) kmsg.Requestor {
	if key := kmsg.Key(req.Key()); key == kmsg.OffsetFetch || key == kmsg.ListOffsets && v.opts.Timeout == 0 {
		return v.anyNode()
	}
	return timed{v.cluster.Broker(node), v.opts.Timeout}
}

// timed is a requestor that gives up after a timeout, unless that is zero.
type timed struct {
	to      kmsg.Requestor
	timeout time.Duration
}

// Request implements kmsg.Requestor. kgo ignores the context while it connects, so Request may
// leave req behind until kgo's own timeout. The caller must not reuse req.
func (t timed) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if t.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, t.timeout, explain(context.DeadlineExceeded, "timed out after %v", t.timeout))
		defer cancel()
	}
	var resp kmsg.Response
	done := make(chan error, 1)
	go func() {
		var err error
		resp, err = t.to.Request(ctx, req)
		done <- err
	}()
	select {
	case err := <-done:
		return resp, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// explained is an error whose text replaces that of its cause.
type explained struct {
	cause error
	text  string
}

func explain(cause error, format string, args ...any) error {
	return explained{cause, fmt.Sprintf(format, args...)}
}

func (e explained) Error() string { return e.text }
func (e explained) Unwrap() error { return e.cause }

// codeError returns the error for a response's code. If access was denied, it names the right
// that the request needs, such as "DESCRIBE on the cluster".
func codeError(code int16, right string) error {
	err := kerr.ErrorForCode(code)
	for _, denied := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed} {
		if errors.Is(err, denied) {
			return explain(err, "this user lacks %s (%s)", right, denied.Message)
		}
	}
	return err
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func sortedPartitions[V any](m map[client.TopicPartition]V) []client.TopicPartition {
	return slices.SortedFunc(maps.Keys(m), func(a, b client.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}
