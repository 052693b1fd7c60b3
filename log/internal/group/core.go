package group

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/core"
)

// Core is the groups of one partition of __consumer_offsets.
//
// The obvious coordinator keeps groups in a map under a lock, writes a record when
// something worth keeping happens, and takes care that what it has told nobody can
// be undone: two states per group, the written one and the intended one. Every
// coordinator that was built so has had bugs where the two met. Here there is one
// state. A change is made at once and appended in the same step; whoever could see
// it is answered once the append is committed; and if an append fails, the driver
// throws the whole core away and replays the log. So nothing is ever undone.
//
//  1. Every change that must outlive the process is in the batch that the same step
//     appends, and Replay of that batch makes the same change.
//  2. A reply that depends on a group's state waits for the group's newest append
//     (group.token). Only heartbeats do not: all they show is whether to rejoin.
//  3. An assignment is handed out only after the generation it belongs to is
//     committed, so a generation that a reset loses had no effect.
//  4. Commits of a partition order by their place in the log, whether their
//     transaction was decided early or late.
//  5. Every write to the partition comes from here, markers included, so the core
//     knows the order of everything in it.
type Core struct {
	env     *env
	groups  map[string]*group
	offsets *offsetStore
	sweep   []string // groups that the current offset expiry sweep has yet to visit

	// replayed collects consumer groups during replay, where a compacted log can
	// interleave the records of both protocols. The first Step installs them and sets
	// replayed to nil.
	replayed map[string]*consumerState
	skipped  int // replayed records of unknown kinds
}

// NewCore returns a core without groups. wall is the time of day when now is 0; it
// dates records. Member ids are drawn from rng. Replay may follow, then Step.
func NewCore(cfg Config, wallClock time.Time, rng *rand.Rand) *Core {
	cfg.setDefaults()
	e := &env{cfg: cfg, rng: rng, wallMs: wallClock.UnixMilli(), latest: emptyCatalog{}}
	return &Core{env: e, groups: map[string]*group{}, offsets: newOffsetStore(e), replayed: map[string]*consumerState{}}
}

// TopicsDeleted is the input that drops the committed offsets of topics. The core
// replies nil.
type TopicsDeleted struct {
	ID    uint64
	Names []string
}

// WriteMarker is the input that ends a transaction. The core replies with an error
// as coord.MarkerWriter has them, or nil.
type WriteMarker struct {
	ID     uint64
	Marker coord.Marker
}

// Step implements core.Core. Inputs are coord.Request, WriteMarker, TopicsDeleted,
// core.Tick and core.Done.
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
	case TopicsDeleted:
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
		panic("group core: records were noted and not appended")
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

// group returns a group, made if it does not exist.
func (c *Core) group(id string) *group {
	g := c.groups[id]
	if g == nil {
		g = &group{env: c.env, offsets: c.offsets, id: id}
		g.resetToClassic()
		c.groups[id] = g
	}
	return g
}

// removeIfUnused forgets a group of which nothing is left, neither here nor in the log.
func (c *Core) removeIfUnused(g *group) {
	if cl := g.classic(); cl != nil && cl.empty() && !cl.written && !c.offsets.has(g.id) {
		delete(c.groups, g.id)
	}
}
