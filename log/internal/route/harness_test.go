package route

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/txn"
)

const sessionTimeout = 6 * time.Second

var ordersID, offsetsID, statesID = meta.ID{1}, meta.ID{2}, meta.ID{3}

// threeNodes returns metadata in which node 1 + i%3 leads partition i of every topic.
func threeNodes(t *testing.T) *meta.Image {
	records := []meta.Record{&meta.Broker{NodeID: 1}, &meta.Broker{NodeID: 2}, &meta.Broker{NodeID: 3}}
	for id, name := range map[meta.ID]string{ordersID: "orders", offsetsID: topicname.ConsumerOffsets, statesID: topicname.TransactionState} {
		records = append(records, &meta.TopicRecord{ID: id, Name: name})
		for i := range int32(meta.InternalPartitions) {
			records = append(records, &meta.Partition{Topic: id, Index: i, Leader: 1 + i%3, Replicas: []meta.Replica{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}}})
		}
	}
	return apply(t, meta.NewImage(), records...)
}

func apply(t *testing.T, im *meta.Image, records ...meta.Record) *meta.Image {
	t.Helper()
	im, err := im.Apply(im.Index()+1, records)
	if err != nil {
		t.Fatal(err)
	}
	return im
}

// elect begins leader epoch 1 of a partition.
func elect(topic meta.ID, partition, leader int32) meta.Record {
	return &meta.Partition{Topic: topic, Index: partition, Leader: leader, LeaderEpoch: 1, Epoch: 1}
}

// keyOf returns a group or transactional id that a node of threeNodes coordinates.
func keyOf(node int32) string {
	for i := 0; ; i++ {
		if key := strconv.Itoa(i); 1+coord.PartitionFor(key, meta.InternalPartitions)%3 == node {
			return key
		}
	}
}

// cluster holds nodes 1 to 3.
type cluster map[int32]*node

// node is the parts of this package on fakes of all that they need. A test sets the functions
// before the calls that reach them.
type node struct {
	view     *View
	gate     *Gate
	markers  *Markers
	requests *Requests

	add   func(txn.Add) (txn.AddResult, error)
	mark  func(coord.Marker) error
	serve func(server.Caller, kmsg.Request) (kmsg.Response, error)

	t        *testing.T
	id       int32
	others   cluster
	handlers map[string]peer.Handler

	mu       sync.Mutex
	image    *meta.Image
	watchers []chan struct{}
	silent   bool // it answers no call
	cutOff   bool // it does not reach the controller
	barriers int
	methods  []string // of the calls that it was sent
}

// inCluster runs a test in fake time.
func inCluster(t *testing.T, test func(*testing.T, cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c, im := cluster{}, threeNodes(t)
		for id := int32(1); id <= 3; id++ {
			n := &node{t: t, id: id, others: c, image: im, handlers: map[string]peer.Handler{}}
			n.view = NewView(ViewOptions{NodeID: id, Meta: n, Peers: n, SessionTimeout: sessionTimeout, Logger: slog.New(slog.DiscardHandler)})
			n.gate = NewGate(n.view, nil, func(_ context.Context, _ int32, m coord.Marker) error { return n.mark(m) })
			n.gate.Start(func(_ context.Context, a txn.Add) (txn.AddResult, error) { return n.add(a) })
			n.markers = NewMarkers(n.gate)
			n.requests = NewRequests(n.view, func(_ context.Context, caller server.Caller, req kmsg.Request) (kmsg.Response, error) {
				return n.serve(caller, req)
			})
			c[id] = n
		}
		test(t, c)
	})
}

// learn applies records to this node's metadata only.
func (n *node) learn(records ...meta.Record) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.image = apply(n.t, n.image, records...)
	for _, w := range n.watchers {
		mailbox.Notify(w)
	}
}

func (n *node) set(flag *bool, to bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	*flag = to
}

func (n *node) received() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.methods)
}

func (n *node) Image() *meta.Image {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.image
}

func (n *node) Watch() (<-chan struct{}, func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	w := make(chan struct{}, 1)
	n.watchers = append(n.watchers, w)
	return w, func() {}
}

const barrierTime = 10 * time.Millisecond

func (n *node) Barrier(ctx context.Context) error {
	time.Sleep(barrierTime)
	n.mu.Lock()
	n.barriers++
	cutOff := n.cutOff
	n.mu.Unlock()
	if cutOff {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (n *node) Handle(method string, h peer.Handler) { n.handlers[method] = h }

func (n *node) Call(ctx context.Context, id int32, method string, request []byte) ([]byte, error) {
	to := n.others[id]
	to.mu.Lock()
	to.methods = append(to.methods, method)
	silent := to.silent
	to.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return to.handlers[method](ctx, n.id, request)
}

// begin runs f until it ends or blocks. The channel has its result once it has ended.
func begin[T any](f func() T) chan T {
	result := make(chan T, 1)
	go func() { result <- f() }()
	synctest.Wait()
	return result
}
