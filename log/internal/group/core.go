package group

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// Core is the state machine of one __consumer_offsets partition. It routes requests to
// each group's membership and to the offsetStore. One goroutine steps it, so none of these
// types has a lock.
//
// A coordinator that keeps a written and a pending state per group tends to have bugs
// where the two meet. Core keeps one state. A step applies a change and appends it,
// responses that could reveal the change wait for the commit, and if the append fails the
// driver discards the core and replays the log. Nothing is ever rolled back.
//
//  1. Every durable change is appended by the step that makes it, and replaying that batch
//     makes the same change.
//  2. A response that depends on a group's state waits for the group's latest append
//     (group.token). Heartbeat is exempt: it reveals only whether to rejoin.
//  3. An assignment is sent only after its generation is committed, so a generation lost
//     in a reset had no effect.
//  4. Offset commits are ordered by log position, whenever their transactions end.
//  5. The core makes every write to the partition, including markers, so it knows their
//     order.
type Core struct {
	env     *env
	groups  map[string]*group
	offsets *offsetStore
	sweep   []string // groups that the current offset expiry sweep has yet to visit

	// replayed collects consumer groups during replay, where a compacted log can
	// interleave the records of both protocols. The first Step installs them and sets
	// replayed to nil.
	replayed       map[string]*consumerState
	replayedShares map[string]*shareGroup // likewise
	skipped        int                    // replayed records of unknown kinds
}

// NewCore returns an empty core, ready for Replay and then Step. wall is the wall-clock
// time at now = 0, for record timestamps. rng generates member IDs.
func NewCore(cfg Config, wall time.Time, rng *rand.Rand) *Core {
	e := &env{cfg: cfg.WithDefaults(), rng: rng, wallMs: wall.UnixMilli(), latest: emptyCatalog{}}
	return &Core{env: e, groups: map[string]*group{}, offsets: newOffsetStore(e), replayed: map[string]*consumerState{},
		replayedShares: map[string]*shareGroup{}}
}

// WriteMarker is the input that ends a transaction. The core replies with nil or
// coord.ErrMarkerFenced.
type WriteMarker struct {
	ID     uint64
	Marker coord.Marker
}

// Step implements core.Core. Inputs are coord.Request, WriteMarker, core.Tick and core.Done.
func (c *Core) Step(now time.Duration, in core.Input, out *core.Duties) {
	c.env.now, c.env.out = now, out
	if c.replayed != nil {
		c.begin(now)
	}
	switch in := in.(type) {
	case coord.Request:
		c.request(in)
	case WriteMarker:
		c.writeMarker(in)
	case updateShare:
		c.updateShare(in)
	case listTopics:
		c.env.out.Add(core.Reply{ID: in.id, Response: c.topicRefs()})
	case topicsDeleted:
		c.topicsDeleted(in)
	case listIDs:
		c.env.out.Add(core.Reply{ID: in.id, Response: sortedKeys(c.groups)})
	case summarize:
		c.summarize(in)
	case core.Tick, core.Done:
	default:
		panic(fmt.Sprintf("group core: unknown input %T", in))
	}
	for key, ok := c.env.timers.Due(now); ok; key, ok = c.env.timers.Due(now) {
		c.expire(key)
	}
	if len(c.env.batch) > 0 {
		panic("group core: records were staged but not flushed")
	}
	c.env.flushNotices()
	out.WakeAt = c.env.timers.Next()
	c.env.out = nil
}

func (c *Core) request(r coord.Request) {
	c.env.updateSettings(r.Topics)
	switch req := r.Body.(type) {
	case *kmsg.JoinGroupRequest:
		c.join(r, req)
	case *kmsg.SyncGroupRequest:
		c.sync(r, req)
	case *kmsg.HeartbeatRequest:
		c.heartbeat(r, req)
	case *kmsg.LeaveGroupRequest:
		c.leave(r, req)
	case *kmsg.OffsetCommitRequest:
		c.commit(r, req)
	case *kmsg.OffsetFetchRequest:
		c.fetch(r, req)
	case *kmsg.OffsetDeleteRequest:
		c.deleteOffsets(r, req)
	case *kmsg.TxnOffsetCommitRequest:
		c.txnCommit(r, req)
	case *kmsg.DescribeGroupsRequest:
		c.describe(r, req)
	case *kmsg.ListGroupsRequest:
		c.list(r, req)
	case *kmsg.DeleteGroupsRequest:
		c.deleteGroups(r, req)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		c.consumerHeartbeat(r, req)
	case *kmsg.ConsumerGroupDescribeRequest:
		c.consumerDescribe(r, req)
	case *kmsg.ShareGroupHeartbeatRequest:
		c.shareHeartbeat(r, req)
	case *kmsg.ShareGroupDescribeRequest:
		c.shareDescribe(r, req)
	case *kmsg.AlterShareGroupOffsetsRequest:
		c.alterShareOffsets(r, req)
	case *kmsg.DeleteShareGroupOffsetsRequest:
		c.deleteShareOffsets(r, req)
	default:
		panic(fmt.Sprintf("group core: no handler for %T", r.Body))
	}
}

func (c *Core) expire(key timerKey) {
	switch g := c.groups[key.group]; {
	case key.kind == producerTimer:
		c.offsets.expireProducers()
	case key.kind == expiryTimer:
		c.expireOffsets()
	case g != nil:
		g.membership.expire(key)
		c.removeIfUnused(g)
	}
}

// group returns a group, creating it if needed.
func (c *Core) group(id string) *group {
	g := c.groups[id]
	if g == nil {
		g = &group{env: c.env, offsets: c.offsets, id: id}
		g.resetToClassic()
		c.groups[id] = g
	}
	return g
}

// removeIfUnused drops a group that has no members, offsets or records. g may be nil.
func (c *Core) removeIfUnused(g *group) {
	if cl := g.classic(); cl != nil && cl.empty() && !cl.written && !c.offsets.has(g.id) {
		delete(c.groups, g.id)
	}
}
