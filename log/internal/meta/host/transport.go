package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/field"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/plain"
)

const (
	// streamRaft carries one direction of raft's messages between two members:
	//
	//	frame = the sender's Stamp.Saves uvarint | raftpb.Message, or nothing as a sign of life
	streamRaft = "raft"
	// beaconTicks is the interval between signs of life.
	beaconTicks = quorum.ElectionTicks / 2
	// redialTicks is the longest pause between dials. It is short so that a restarted node
	// soon hears from the leader.
	redialTicks = 2
	// maxLinkQueue bounds the messages waiting for one member, at four times raft's window.
	maxLinkQueue = 256
)

// plainCodec encodes greetings and descriptions of the quorum.
var plainCodec plain.Codec

// transport connects a loop with those of other nodes. It never blocks the loop: it drops
// what it cannot deliver, and raft sends it again. It is the node's peer.Membership.
type transport struct {
	self    uint64 // raft id
	history quorum.History
	view    func() *view
	inbox   chan<- inbound
	logger  *slog.Logger
	peers   *peer.Network
	witness *quorum.Witness
	// callers maps raft ids to the node ids of their hellos. A member must answer a leader
	// that its own image does not list yet.
	callers sync.Map

	links   map[uint64]*link // by raft id; owned by the loop's goroutine
	senders sync.WaitGroup
}

// link is the queue to one member.
type link struct {
	node   int32
	raftID uint64
	queue  chan outbound
	stop   context.CancelFunc
}

// outbound is a frame to send. A nil message is a sign of life.
type outbound struct {
	saves   uint64
	message *raftpb.Message
}

// inbound is news of a member: a message, a refused connection, or else a sign of life.
type inbound struct {
	from    uint64
	message *raftpb.Message
	refused bool
}

// Addresses implements peer.Membership. It includes a retired node that raft still needs.
func (t *transport) Addresses() map[int32]string {
	v, addresses := t.view(), map[int32]string{}
	for id, n := range v.image.Roster().All() {
		if v.Has(id) || !v.image.Retired(id) {
			addresses[id] = n.Address
		}
	}
	return addresses
}

// Greeting implements peer.Membership.
func (t *transport) Greeting() []byte {
	return plainCodec.Encode(quorum.NewGreeting(t.history, t.view().image))
}

// Admit implements peer.Membership.
func (t *transport) Admit(h peer.Hello) error {
	g, err := decodeGreeting(h)
	if err != nil {
		return err
	}
	v := t.view()
	if r := t.witness.Admit(v.image, v.Quorum, meta.Node{NodeID: h.Node, Directory: h.Directory}, g); r != nil {
		return r
	}
	return nil
}

func decodeGreeting(h peer.Hello) (g quorum.Greeting, err error) {
	if plainCodec.Decode(h.Greeting, &g) != nil || len(g.History.Starts) == 0 {
		return g, fmt.Errorf("the hello of node %d does not describe its metadata log", h.Node)
	}
	return g, nil
}

// receive passes a connection's messages to the loop.
func (t *transport) receive(_ context.Context, c *peer.Conn) {
	g, err := decodeGreeting(c.Hello())
	if err != nil {
		return
	}
	from := meta.ID(c.Hello().Directory).RaftID()
	t.callers.Store(from, c.Node())
	small := make([]byte, 4<<10) // a snapshot's buffer is not worth keeping
	for {
		frame, err := c.ReadFrame(small)
		if err != nil {
			return
		}
		saves, message, err := decodeRaftFrame(frame, from, t.self)
		if err != nil {
			t.logger.Warn("closed a connection after an invalid raft message", "other", c.Node(), "error", err)
			return
		}
		t.witness.Saw(c.Node(), g.History, saves, message)
		mailbox.Offer(t.inbox, inbound{from: from, message: message})
	}
}

func decodeRaftFrame(frame []byte, from, to uint64) (saves uint64, message *raftpb.Message, err error) {
	d := field.Decoder{B: frame}
	saves = d.Uvarint()
	if len(d.B) == 0 {
		return saves, nil, d.Err
	}
	message = new(raftpb.Message)
	if err := proto.Unmarshal(d.B, message); err != nil {
		return 0, nil, err
	}
	// A former leader relays reads under the name of the member that asked.
	if message.GetTo() != to || message.GetFrom() != from && message.GetType() != raftpb.MsgReadIndex {
		return 0, nil, fmt.Errorf("it goes from %x to %x, the connection from %x to %x", message.GetFrom(), message.GetTo(), from, to)
	}
	return saves, message, nil
}

// send queues a frame for a member, which it looks up in im.
func (t *transport) send(im *meta.Image, to uint64, out outbound) {
	l := t.links[to]
	if l == nil {
		node, _ := im.Identify(to)
		if caller, ok := t.callers.Load(to); ok {
			node = caller.(int32)
		}
		if node < 0 {
			return
		}
		ctx, stop := context.WithCancel(context.Background())
		l = &link{node: node, raftID: to, queue: make(chan outbound, maxLinkQueue), stop: stop}
		t.links[to] = l
		t.senders.Go(func() { t.connect(ctx, l) })
	}
	mailbox.Offer(l.queue, out)
}

// beacon sends a sign of life wherever one end is a voter. So every node can count the
// reachable voters, and an election finds its connections open.
func (t *transport) beacon(v *view, saves uint64) {
	voters := slices.Concat(v.Voters, v.Outgoing)
	for _, m := range v.Members {
		if id := m.Directory.RaftID(); id != t.self && (slices.Contains(voters, id) || slices.Contains(voters, t.self)) {
			t.send(v.image, id, outbound{saves: saves})
		}
	}
}

// dropRemoved disconnects the removed nodes that raft no longer needs. When one dials again,
// Admit tells it why.
func (t *transport) dropRemoved(v *view) {
	for id, n := range v.image.Roster().All() {
		raftID := n.Directory.RaftID()
		if v.Has(id) || !v.image.Retired(id) && !v.image.Roster().Lost(id) {
			continue
		}
		if l := t.links[raftID]; l != nil {
			l.stop()
			delete(t.links, raftID)
		}
		t.peers.Disconnect(id)
	}
}

// connect keeps a link connected until ctx ends. It redials promptly after losing a connection,
// because a refused dial is the earliest proof that a leader is dead.
func (t *transport) connect(ctx context.Context, l *link) {
	for failures := 0; ctx.Err() == nil; failures++ {
		c, err := t.peers.Dial(ctx, l.node, streamRaft)
		pause := quorum.TickInterval * time.Duration(min(failures, redialTicks))
		switch {
		case err == nil:
			l.write(ctx, c)
			failures, pause = 0, quorum.TickInterval/10
		case errors.Is(err, peer.ErrRefused):
			mailbox.Offer(t.inbox, inbound{from: l.raftID, refused: true})
			pause = quorum.TickInterval
		}
		for range len(l.queue) {
			<-l.queue
		}
		_ = wait.For(ctx, pause)
	}
}

// write sends the queue until the connection or ctx ends.
func (l *link) write(ctx context.Context, c *peer.Conn) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	for {
		select {
		case out := <-l.queue:
			frame, err := proto.MarshalOptions{}.MarshalAppend(binary.AppendUvarint(nil, out.saves), out.message)
			if err != nil || c.WriteFrame(frame) != nil {
				return
			}
		case <-c.Done():
			return
		}
	}
}

// close ends all links. The loop must have ended.
func (t *transport) close() {
	for _, l := range t.links {
		l.stop()
	}
	t.senders.Wait()
}
