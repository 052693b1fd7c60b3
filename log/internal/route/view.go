// Package route connects a node to partition leaders and coordinators, wherever they are.
//
//   - View tells how far the node can trust its metadata about who leads.
//   - Gate guards the logs that the node leads: it verifies transactional batches with their
//     coordinator and appends markers.
//   - Markers takes a coordinator's markers to the Gates of the leaders.
//   - Shares takes the states of share groups from leaders to coordinators.
//   - Requests does for in-process clients what a Kafka client does for itself.
//   - Links carries all of that through a third node while the direct link is broken.
//
// What is local is a function call, so a lone node runs the same code without a network.
// Only package peer carries the rest; no client listener serves it.
package route

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

// ErrCutOff means that the node has lost contact with the controller.
var ErrCutOff = errors.New("this node is cut off from the controller")

// Metadata is a node's copy of the cluster's metadata.
type Metadata interface {
	Image() *meta.Image
	Watch() (changed <-chan struct{}, stop func())
	Barrier(context.Context) error
}

// Network carries calls between nodes, as a peer.Network does.
type Network interface {
	Handle(method string, h peer.Handler)
	Call(ctx context.Context, to int32, method string, request []byte) ([]byte, error)
}

// ViewOptions configures a View. Peers is nil on a lone node, which needs only NodeID and Meta.
type ViewOptions struct {
	NodeID int32
	Meta   Metadata
	Peers  Network
	// SessionTimeout is the silence after which the controller fences a node.
	SessionTimeout time.Duration
	Logger         *slog.Logger
}

// View is a node's metadata together with what the node knows of its age. It is safe for
// concurrent use.
//
// A node that is cut off never hears that it was replaced. Clients that can still reach it
// would wait there forever, for records and commits that now happen elsewhere. Yet it must
// not simply stop: it looks no different to the last survivor, or to a leader whose quorum
// is down while its followers are fine. So the node narrows the question down:
//
//  1. It keeps confirming its metadata with the controller. It is cut off when that has
//     failed for two thirds of the session timeout, shortly before it is fenced.
//  2. While cut off, it asks the other nodes how new their metadata is. A node that answers
//     and knows no more than this one has not been elected to anything.
//  3. A partition is in doubt if any other node could have been elected for it.
//
// Safety never depends on these timeouts. What must be current calls Refresh.
type View struct {
	opts    ViewOptions
	wake    chan struct{} // capacity 1: a round has callers
	changed chan struct{} // capacity 1: witnesses has changed

	// witnesses lists the nodes of rule 2, including this one. It is nil unless cut off.
	witnesses atomic.Pointer[[]int32]
	// unheard means that the last search for witnesses met only silence. A node that has stopped
	// refuses connections instead, so the others may be serving without this one.
	unheard atomic.Bool

	mu   sync.Mutex
	next *round // has not started, so it serves everybody who asks now
}

// round is one confirmation with the controller.
type round struct {
	done chan struct{}
	err  error
}

// NewView returns a View. In a cluster it needs Run.
func NewView(o ViewOptions) *View {
	v := &View{opts: o, wake: make(chan struct{}, 1), changed: make(chan struct{}, 1), next: &round{done: make(chan struct{})}}
	if o.Peers != nil {
		o.Peers.Handle(methodIndex, func(context.Context, int32, []byte) ([]byte, error) {
			return binary.BigEndian.AppendUint64(nil, v.image().Index()), nil
		})
	}
	return v
}

// Run keeps confirming the metadata until ctx ends.
func (v *View) Run(ctx context.Context) {
	if v.Alone() {
		return
	}
	ticker := time.NewTicker(v.opts.SessionTimeout / 12)
	defer ticker.Stop()
	for confirmed := time.Now(); ctx.Err() == nil; {
		switch err := v.confirm(ctx); {
		case err == nil:
			confirmed = time.Now()
			v.setWitnesses(nil)
		case ctx.Err() == nil && time.Since(confirmed) >= v.opts.SessionTimeout*2/3:
			v.setWitnesses(new(v.findWitnesses(ctx)))
		}
		select {
		case <-ticker.C:
		case <-v.wake:
		case <-ctx.Done():
		}
	}
	v.next.err = ErrCutOff // for all later callers
	close(v.next.done)
}

// Alone reports whether the node has no network to other nodes.
func (v *View) Alone() bool { return v.opts.Peers == nil }

// Refresh returns once the node's metadata has every change that was committed before the
// call. Concurrent calls share a round trip. The error is ErrCutOff or ctx's error.
func (v *View) Refresh(ctx context.Context) error {
	if v.Alone() {
		return nil
	}
	if v.CutOff() {
		return ErrCutOff
	}
	v.mu.Lock()
	r := v.next
	v.mu.Unlock()
	mailbox.Notify(v.wake)
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// CutOff reports whether the node has lost contact with the controller.
func (v *View) CutOff() bool { return v.witnesses.Load() != nil }

// isolated reports whether the node is cut off and hears nothing from any other.
func (v *View) isolated() bool { return v.CutOff() && v.unheard.Load() }

// InDoubt reports whether a partition may have a leader that this node has not heard of.
func (v *View) InDoubt(p *meta.Partition) bool {
	witnesses := v.witnesses.Load()
	if witnesses == nil {
		return false
	}
	unknown := func(node int32) bool { return !slices.Contains(*witnesses, node) }
	return slices.ContainsFunc(p.ISR, unknown) || slices.ContainsFunc(p.ELR, unknown)
}

// Changed signals to a single receiver that InDoubt may answer differently.
func (v *View) Changed() <-chan struct{} { return v.changed }

// pollInterval is how often Until checks. Nearly all requests end before the first check.
const pollInterval = 100 * time.Millisecond

// Until returns a context that also ends, with that cause, once check returns an error.
// check runs on another goroutine, possibly once more after the context has ended.
func Until(ctx context.Context, check func() error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var poll func()
	poll = func() {
		if err := check(); err != nil {
			cancel(err)
		} else if ctx.Err() == nil {
			time.AfterFunc(pollInterval, poll)
		}
	}
	first := time.AfterFunc(pollInterval, poll)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}

func (v *View) image() *meta.Image { return v.opts.Meta.Image() }

// confirm runs the next round.
func (v *View) confirm(ctx context.Context) error {
	v.mu.Lock()
	r := v.next
	v.next = &round{done: make(chan struct{})}
	v.mu.Unlock()
	defer close(r.done)
	ctx, cancel := context.WithTimeout(ctx, v.opts.SessionTimeout/3)
	defer cancel()
	if v.opts.Meta.Barrier(ctx) != nil {
		r.err = ErrCutOff
	}
	return r.err
}

func (v *View) findWitnesses(ctx context.Context) []int32 {
	ctx, cancel := context.WithTimeout(ctx, v.opts.SessionTimeout/6)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	var heard atomic.Bool
	witnesses := []int32{v.opts.NodeID}
	for b := range v.image().Brokers() {
		if b.NodeID == v.opts.NodeID {
			continue
		}
		asking.Go(func() {
			index, err := v.opts.Peers.Call(ctx, b.NodeID, methodIndex, nil)
			if timeout, ok := errors.AsType[net.Error](err); !ok || !timeout.Timeout() {
				heard.Store(true)
			}
			if err == nil && len(index) == 8 && binary.BigEndian.Uint64(index) <= v.image().Index() {
				mu.Lock()
				defer mu.Unlock()
				witnesses = append(witnesses, b.NodeID)
			}
		})
	}
	asking.Wait()
	v.unheard.Store(!heard.Load())
	return witnesses
}

func (v *View) setWitnesses(now *[]int32) {
	switch before := v.witnesses.Swap(now); {
	case before == nil && now == nil:
		return
	case before == nil:
		v.opts.Logger.Warn("cut off from the controller: partitions that another node may have taken over are read-only here", "nodes_in_reach", len(*now)-1)
	case now == nil:
		v.opts.Logger.Info("back in contact with the controller")
	}
	mailbox.Notify(v.changed)
}

// await returns once the node's metadata is as new as that of a message's sender.
func (v *View) await(ctx context.Context, index uint64) error {
	if v.image().Index() >= index {
		return nil
	}
	changed, stop := v.opts.Meta.Watch()
	defer stop()
	for v.image().Index() < index {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// call sends a request to another node. It gives up once that node is fenced: whatever it
// led has moved then.
func (v *View) call(ctx context.Context, node int32, method string, request []byte) ([]byte, error) {
	if v.Alone() || v.image().Broker(node) == nil {
		return nil, fmt.Errorf("there is no broker %d in this cluster", node)
	}
	ctx, cancel := Until(ctx, func() error {
		if b := v.image().Broker(node); b == nil || b.Fenced {
			return fmt.Errorf("node %d is down", node)
		}
		return nil
	})
	defer cancel()
	response, err := v.opts.Peers.Call(ctx, node, method, request)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	return response, nil
}

// partition returns a partition's state by topic name, or nil.
func partition(im *meta.Image, topic string, index int32) *meta.Partition {
	if t := im.TopicByName(topic); t != nil {
		return im.Partition(t.ID, index)
	}
	return nil
}

// leader returns a partition's leader, or -1.
func leader(im *meta.Image, topic string, index int32) int32 {
	if p := partition(im, topic, index); p != nil {
		return p.Leader
	}
	return -1
}

// coordinatorPartition returns the partition of an internal topic that holds a key, or nil.
func coordinatorPartition(im *meta.Image, topic, key string) *meta.Partition {
	return partition(im, topic, coord.PartitionFor(key, meta.InternalPartitions))
}

// coordinator returns the node that coordinates a key of an internal topic, or -1.
func coordinator(im *meta.Image, topic, key string) int32 {
	return leader(im, topic, coord.PartitionFor(key, meta.InternalPartitions))
}
