package route

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/millrace/millrace/log/internal/peer"
)

// Outage says that this node does not reach another.
type Outage struct {
	Node int32
	// Since is when the first unanswered ping was sent.
	Since time.Time
	// Via is a node that reaches both and relays the calls, or 0.
	Via int32
}

// Links is a Network that gets around a broken link. It is safe for concurrent use.
//
// Two nodes that both reach the controller stay in service when the link between them breaks,
// and each keeps leading partitions. Replication does without the link, since a follower can
// leave the ISR. A transaction cannot: its coordinator must reach the leaders. So:
//
//  1. A node pings every other node six times per session timeout.
//  2. When a ping fails, it repeats the ping through a third node. If that works, all calls
//     take the same way until a direct ping succeeds again.
//  3. A call is relayed once at most, and never repeated. Only the methods that were registered
//     here are relayed; their handlers must not depend on who calls.
//
// A node too old to relay fails the ping of rule 2. It can still be the target.
type Links struct {
	opts    ViewOptions
	methods sync.Map // the names of rule 3

	mu      sync.Mutex
	outages map[int32]Outage
}

var _ Network = (*Links)(nil)

// NewLinks returns Links over o.Peers, which need Run, and begins to relay for other nodes.
// The nodes' Views answer the pings.
func NewLinks(o ViewOptions) *Links {
	l := &Links{opts: o}
	o.Peers.Handle(methodRelay, l.serveRelay)
	return l
}

// Handle serves a method, and lets other nodes call it on a third one through this node.
func (l *Links) Handle(method string, h peer.Handler) {
	l.methods.Store(method, true)
	l.opts.Peers.Handle(method, h)
}

// Call sends a request by the way that worked last. After an error the outcome is unknown.
func (l *Links) Call(ctx context.Context, to int32, method string, request []byte) ([]byte, error) {
	if via := l.current()[to].Via; via != 0 {
		return l.relay(ctx, via, to, method, request)
	}
	return l.opts.Peers.Call(ctx, to, method, request)
}

// Outages returns the nodes that have been silent for half a session timeout, in id order.
// It first pings them briefly, so that a node that has just returned is not among them.
func (l *Links) Outages(ctx context.Context) (list []Outage) {
	ctx, cancel := context.WithTimeout(ctx, l.opts.SessionTimeout/24)
	defer cancel()
	outages := l.current()
	lasting := slices.DeleteFunc(slices.Sorted(maps.Keys(outages)), func(node int32) bool {
		return time.Since(outages[node].Since) < l.opts.SessionTimeout/2
	})
	_, silent := l.ping(ctx, lasting, l.direct)
	for _, node := range silent {
		list = append(list, outages[node])
	}
	return list
}

// Run pings the other nodes until ctx ends.
func (l *Links) Run(ctx context.Context) {
	ticker := time.NewTicker(l.opts.SessionTimeout / 6)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			l.survey(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// current returns the outages, which the caller must not change.
func (l *Links) current() map[int32]Outage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.outages
}

// survey runs one round of pings.
func (l *Links) survey(ctx context.Context) {
	var others []int32
	for b := range l.opts.Meta.Image().Brokers() {
		if b.NodeID != l.opts.NodeID {
			others = append(others, b.NodeID)
		}
	}
	began, before := time.Now(), l.current()
	reached, silent := l.ping(ctx, others, l.direct)
	outages := map[int32]Outage{}
	for _, node := range silent {
		o, known := before[node]
		if !known {
			o = Outage{Node: node, Since: began}
		}
		if len(reached) > 0 && !slices.Contains(reached, o.Via) {
			o.Via = reached[rand.IntN(len(reached))] // one a round, since the node is probably down
		}
		outages[node] = o
	}
	_, lost := l.ping(ctx, silent, func(ctx context.Context, node int32) ([]byte, error) {
		return l.relay(ctx, outages[node].Via, node, methodIndex, nil)
	})
	for _, node := range lost {
		outages[node] = Outage{Node: node, Since: outages[node].Since}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.outages = outages
}

// ping calls nodes concurrently, and sorts them by whether they answer in time.
func (l *Links) ping(ctx context.Context, nodes []int32, call func(context.Context, int32) ([]byte, error)) (reached, silent []int32) {
	ctx, cancel := context.WithTimeout(ctx, l.opts.SessionTimeout/3)
	defer cancel()
	errs := make([]error, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() { _, errs[i] = call(ctx, node) })
	}
	calls.Wait()
	for i, node := range nodes {
		if errs[i] == nil {
			reached = append(reached, node)
		} else {
			silent = append(silent, node)
		}
	}
	return reached, silent
}

func (l *Links) direct(ctx context.Context, node int32) ([]byte, error) {
	return l.opts.Peers.Call(ctx, node, methodIndex, nil)
}

// relay has node via make a call:
//
//	target int32, method (compact string), the method's request
func (l *Links) relay(ctx context.Context, via, to int32, method string, request []byte) ([]byte, error) {
	if via == 0 {
		return nil, fmt.Errorf("no node can relay to node %d", to)
	}
	header := kbin.AppendCompactString(binary.BigEndian.AppendUint32(nil, uint32(to)), method)
	return l.opts.Peers.Call(ctx, via, methodRelay, append(header, request...))
}

func (l *Links) serveRelay(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	b := kbin.Reader{Src: request}
	to, method := b.Int32(), b.CompactString()
	if !b.Ok() || l.opts.Meta.Image().Broker(to) == nil {
		return nil, errMalformed
	}
	if _, ok := l.methods.Load(method); !ok {
		return nil, fmt.Errorf("the method %q is not relayed", method)
	}
	return l.opts.Peers.Call(ctx, to, method, b.Src)
}
