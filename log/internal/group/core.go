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

// env is what the groups and the offset store of a partition share: the clock, the
// timers, cluster metadata, and the records and replies of the current step.
type env struct {
	cfg    Config
	rng    *rand.Rand
	wallMs int64 // Unix time at now = 0
	timers coord.Timers[timerKey]
	token  core.Token // latest append
	// position increases with every record, replayed or appended, in log order. For a
	// replayed record it is the offset.
	position int64
	latest   coord.Catalog // latest metadata that a request carried
	settings Settings      // latest per-group configs; nil until metadata provides them

	// Valid during a Step.
	now     time.Duration
	out     *core.Duties
	batch   []coord.KV
	notices []any
}

// timerKey names a deadline: of a member's session, or of a whole group.
type timerKey struct {
	kind   timerKind
	group  string
	member string
}

type timerKind uint8

const (
	sessionTimer   timerKind = iota // no sign of life from a member
	pendingTimer                    // a member id was given out and not used
	rebalanceTimer                  // members have not come back to join
	initialTimer                    // the quiet time before a first rebalance is over
	syncTimer                       // members have not asked for their assignment
	producerTimer                   // time to forget idle producers
	expiryTimer                     // time to look for expired offsets

	// Of members of consumer groups.
	revokeTimer     // partitions have not been given up
	rejoinTimer     // a member of the classic protocol has not joined again
	memberSyncTimer // nor asked for what it may read
)

// NewCore returns a core without groups. wall is the time of day when now is 0; it
// dates records. Member ids are drawn from rng. Replay may follow, then Step.
func NewCore(cfg Config, wall time.Time, rng *rand.Rand) *Core {
	cfg.setDefaults()
	e := &env{cfg: cfg, rng: rng, wallMs: wall.UnixMilli(), latest: nowhere{}}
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
	c.env.learn(r.Topics)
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
		c.offsets.forgetProducers()
	case key.kind == expiryTimer:
		c.expireOffsets()
	case g != nil:
		g.membership.expire(key)
		c.tidy(g)
	}
}

// wall is the present time of day in milliseconds, for records.
func (e *env) wall() int64 { return e.wallMs + e.now.Milliseconds() }

// reply answers a request once everything that was appended for g is committed.
// Without a group it answers at once.
func (e *env) reply(g *group, r coord.Request, resp any) {
	var after core.Token
	if g != nil {
		after = g.token
	}
	e.out.AddAfter(after, core.Reply{ID: r.ID, Response: resp})
}

// replyAfterAll responds once every append so far, of any group, is committed.
func (e *env) replyAfterAll(id uint64, resp any) {
	e.out.AddAfter(e.token, core.Reply{ID: id, Response: resp})
}

// note adds a record to the batch of this step; a nil value is a tombstone.
func (e *env) note(key, value []byte) {
	e.batch = append(e.batch, coord.KV{Key: key, Value: value})
	e.position++
}

// append writes what was noted, if anything, on behalf of the groups given.
func (e *env) append(groups ...*group) {
	if len(e.batch) == 0 {
		return
	}
	e.emit(coord.Batch{TimestampMs: e.wall(), ProducerID: -1, ProducerEpoch: -1, Records: e.batch}, groups...)
}

func (e *env) emit(b coord.Batch, groups ...*group) {
	e.token++
	e.out.Add(core.Append{Token: e.token, Batch: b.Encode()})
	e.batch = e.batch[:0]
	for _, g := range groups {
		g.token = e.token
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

// tidy forgets a group of which nothing is left, neither here nor in the log.
func (c *Core) tidy(g *group) {
	if cl := g.classic(); cl != nil && cl.empty() && !cl.written && !c.offsets.has(g.id) {
		delete(c.groups, g.id)
	}
}
