package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// The first request versions of transaction protocol 2 (KIP-890, part 2). Earlier
// versions add partitions and offsets with separate requests.
const (
	produceV2         = 12
	txnOffsetCommitV2 = 5
	endTxnV2          = 5
)

// kgoCluster implements Cluster with a franz-go client, which handles connections,
// authentication and the routing of all requests except Produce and Fetch. It works
// around three things that kgo does to requests that it treats as its own producer's:
//
//   - it overwrites Acks of a raw ProduceRequest with its own option;
//   - it negotiates the highest version, which in a cluster that has not
//     finalized transaction.version=2 would mix both transaction protocols;
//   - it returns when ctx ends although it may still read the request's bytes.
type kgoCluster struct {
	cl       *kgo.Client
	watchdog watchdog
	spares   spares
	// txnVersion is the transaction protocol in the latest ApiVersions response; 0 if unknown.
	txnVersion atomic.Int32
}

// FromKgo adapts a franz-go client to a Cluster. The caller still owns cl and closes it
// last. cl needs only seeds and security options; producer and consumer options have no
// effect. A connection serves one request at a time and JoinGroup blocks until all
// members join, so each member of a group needs its own client.
//
// Fetch, Produce and InitProducerId use further connections, which close with cl. They are
// dialled and authenticated like cl's, but its hooks and logger do not see them.
func FromKgo(cl *kgo.Client) Cluster { return newKgoCluster(cl, nil) }

func newKgoCluster(cl *kgo.Client, d *dialer) *kgoCluster {
	return &kgoCluster{cl: cl, watchdog: watchdog{cl: cl, dialer: d}, spares: spares{cl: cl, brokers: map[int32]*brokerSpares{}}}
}

// Request implements Cluster.
func (k *kgoCluster) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		resp, err := k.watchdog.metadata(ctx, r)
		if err == nil {
			for _, b := range resp.(*kmsg.MetadataResponse).Brokers {
				k.spares.locate(b.NodeID, b.Host, b.Port)
			}
		}
		return resp, lookUpError(err)
	case *kmsg.InitProducerIDRequest:
		if r.TransactionalID != nil {
			return k.atKey(ctx, txnCoordinator, *r.TransactionalID, req)
		}
	case *kmsg.ApiVersionsRequest:
		resp, err := k.watchdog.do(ctx, anyBroker, k.cl, req)
		if err == nil {
			k.learn(resp.(*kmsg.ApiVersionsResponse))
		}
		return resp, err
	case *kmsg.EndTxnRequest:
		if k.oldTransactions(ctx) {
			return k.atKey(ctx, txnCoordinator, r.TransactionalID, capped{req, endTxnV2 - 1})
		}
	case *kmsg.TxnOffsetCommitRequest:
		if k.oldTransactions(ctx) {
			return k.atKey(ctx, groupCoordinator, r.Group, capped{req, txnOffsetCommitV2 - 1})
		}
	}
	resp, err := k.watchdog.do(ctx, anyBroker, k.cl, req)
	return resp, lookUpError(err)
}

// lookUpError converts the bare error code from kgo's own coordinator or controller
// lookup into a BrokerError, and marks a lost connection as retriable.
func lookUpError(err error) error {
	if brokerErr, ok := errors.AsType[*kerr.Error](err); ok {
		return brokerError(brokerErr.Code, nil, "find the coordinator")
	}
	if kgo.IsRetryableBrokerErr(err) {
		return fmt.Errorf("%w (%w)", err, ErrRetriable)
	}
	return err
}

// Broker implements Cluster.
func (k *kgoCluster) Broker(id int32) kmsg.Requestor {
	return kgoBroker{k: k, id: id, broker: k.cl.Broker(int(id))}
}

// learn records the transaction protocol in effect. It also lowers the response's
// version ranges to cl's limits, so that callers see the versions that will be sent.
func (k *kgoCluster) learn(resp *kmsg.ApiVersionsResponse) {
	if limit, ok := k.cl.OptValue(kgo.MaxVersions).(*kversion.Versions); ok && limit != nil {
		for i := range resp.ApiKeys {
			key := &resp.ApiKeys[i]
			if m, ok := limit.LookupMaxKeyVersion(key.ApiKey); ok {
				key.MaxVersion = min(key.MaxVersion, m)
			}
		}
	}
	k.txnVersion.Store(int32(transactionVersion(resp)))
}

func (k *kgoCluster) oldTransactions(ctx context.Context) bool {
	if k.txnVersion.Load() == 0 {
		_, _ = k.Request(ctx, kmsg.NewPtrApiVersionsRequest()) // if this fails, so will the request, which is retried
	}
	return k.txnVersion.Load() == 1
}

// The kinds of coordinator in FindCoordinator.
const groupCoordinator, txnCoordinator = 0, 1

// atKey finds the coordinator itself, because cl routes only the request types
// that it knows, and only over its own connections.
func (k *kgoCluster) atKey(ctx context.Context, kind int8, key string, req kmsg.Request) (kmsg.Response, error) {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType = kind
	find.CoordinatorKey = key
	find.CoordinatorKeys = []string{key}
	resp, err := find.RequestWith(ctx, k)
	if err != nil {
		return nil, err
	}
	found := kmsg.FindCoordinatorResponseCoordinator{NodeID: resp.NodeID, Host: resp.Host, Port: resp.Port, ErrorCode: resp.ErrorCode}
	if len(resp.Coordinators) == 1 {
		found = resp.Coordinators[0]
	}
	if found.ErrorCode != 0 {
		return nil, brokerError(found.ErrorCode, nil, "find the coordinator of %q", key)
	}
	k.spares.locate(found.NodeID, found.Host, found.Port)
	return k.Broker(found.NodeID).Request(ctx, req)
}

type kgoBroker struct {
	k      *kgoCluster
	id     int32
	broker *kgo.Broker
}

// Request implements kmsg.Requestor.
func (b kgoBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		if r.Acks == 0 {
			return nil, errors.New("produce with acks=0 has no answer; use 1 or -1")
		}
		return b.produce(ctx, r)
	case *kmsg.FetchRequest:
		resp, _, err := b.fetch(ctx, r) // the caller may keep it
		if err != nil {
			return nil, err
		}
		return resp, nil
	case *kmsg.InitProducerIDRequest: // it may wait for the last transaction's markers
		to, release := b.k.spares.borrow(b.id)
		defer release()
		return b.through(ctx, to, req)
	}
	return b.k.watchdog.do(ctx, b.id, b.broker, req)
}

// fetch returns the response, and the pooled buffer that its records are in, if any.
func (b kgoBroker) fetch(ctx context.Context, r *kmsg.FetchRequest) (*kmsg.FetchResponse, []byte, error) {
	to, release := b.k.spares.borrow(b.id)
	defer release()
	req := &pooledFetch{FetchRequest: r, encoded: to.encoded}
	resp, err := b.through(ctx, to, req)
	if err != nil {
		return nil, nil, err
	}
	return cmp.Or(req.response, resp.(*kmsg.FetchResponse)), req.buffer, nil
}

// through sends a request through a spare.
func (b kgoBroker) through(ctx context.Context, to spare, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.k.watchdog.do(ctx, b.id, to, req)
	if errors.Is(err, kgo.ErrClientClosed) && b.k.cl.Context().Err() == nil {
		err = fmt.Errorf("broker %d has another address: %w", b.id, ErrRetriable)
	}
	return resp, err
}

func (b kgoBroker) produce(ctx context.Context, r *kmsg.ProduceRequest) (kmsg.Response, error) {
	limit := r.MaxVersion()
	if len(r.Topics) > 0 && r.Topics[0].TopicID == ([16]byte{}) {
		limit = 12
	}
	if r.TransactionID != nil && b.k.oldTransactions(ctx) {
		limit = produceV2 - 1
	}
	borrowed := &borrowedProduce{ProduceRequest: r, max: limit}
	borrowed.onOrdered, _ = ctx.Value(onOrderedKey{}).(func())
	defer borrowed.release()
	return b.through(ctx, b.k.spares.forProduce(b.id), borrowed)
}

// capped is a request that is sent with at most version max.
type capped struct {
	kmsg.Request
	max int16
}

func (c capped) MaxVersion() int16 { return c.max }

// borrowedProduce is a produce request that borrows the caller's record bytes until
// release. Encoding it later yields no topics.
type borrowedProduce struct {
	*kmsg.ProduceRequest
	max       int16
	onOrdered func() // see onOrderedKey; may be nil

	mu       sync.Mutex
	released bool // guarded by mu
}

func (l *borrowedProduce) MaxVersion() int16 { return l.max }

func (l *borrowedProduce) AppendTo(dst []byte) []byte {
	if l.onOrdered != nil {
		l.onOrdered() // kgo encodes and writes a broker's requests in turn, and has one connection for Produce
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.released {
		empty := *l.ProduceRequest
		empty.Topics = nil
		return empty.AppendTo(dst)
	}
	return l.ProduceRequest.AppendTo(dst)
}

func (l *borrowedProduce) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.released = true
}

// transactionVersion returns 2 if the cluster has finalized transaction.version=2 and
// supports the necessary request versions, and 1 otherwise.
func transactionVersion(resp *kmsg.ApiVersionsResponse) int {
	level := int16(0)
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "transaction.version" {
			level = f.MaxVersionLevel
		}
	}
	if level < 2 {
		return 1
	}
	need := map[int16]int16{0: produceV2, 28: txnOffsetCommitV2, 26: endTxnV2}
	for _, key := range resp.ApiKeys {
		if v, ok := need[key.ApiKey]; ok && key.MaxVersion >= v {
			delete(need, key.ApiKey)
		}
	}
	if len(need) > 0 {
		return 1
	}
	return 2
}
