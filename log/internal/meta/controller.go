package meta

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/core"
)

// ControllerOptions configures a Controller.
type ControllerOptions struct {
	// ClusterID is assigned when a new cluster is bootstrapped.
	ClusterID ID
	// Source generates ids and secrets. It must not be shared.
	Source *rand.Rand
	// DefaultPartitions is the default partition count of a topic; 0 means 1.
	DefaultPartitions int32
	// DefaultReplicas is the default replication factor, given enough nodes; 0 means DefaultReplicas.
	DefaultReplicas int
	// MaxPartitions bounds the partitions of all topics together; 0 is 20 000.
	MaxPartitions int
	// MaxACLs bounds the access control entries; 0 is 50 000.
	MaxACLs int
	// Clustered means that nodes send heartbeats. Only then, and only from ClusterLevel on,
	// does the controller act by itself: it fences nodes and moves replicas and leaders.
	Clustered bool
	Timing    Timing
}

// Controller validates metadata requests and turns them into records. It is a pure
// state machine; see package core.
//
// Validating against the committed image is not enough: two concurrent requests would
// both find a name free or a partition epoch unchanged, and the second would fail only
// when applied, on every node. So it validates against the future image:
//
//  1. image is the committed image plus all proposals of this generation, in order.
//     Only the leader proposes, so exactly this commits unless leadership is lost.
//  2. A change is answered only after its records are committed and applied. A request
//     that changes nothing waits for the earlier proposals, which may be the reason.
//     Only the rejection of a whole request is answered immediately.
//  3. A failed commit ends the generation: the Controller answers NOT_CONTROLLER until
//     the next Lead delivers a committed image.
//  4. Each request produces one batch, which is applied atomically. So does each
//     failure of a node, however many partitions it affects.
//  5. Heartbeats and ticks visit partitions only if something has changed.
//
// The rules for partitions stand above revision, those for failure detection above sessions.
type Controller struct {
	opts       ControllerOptions
	leading    bool
	generation uint32
	sequence   uint32
	image      *Image
	// registering holds the nodes with a pending registration. Their broker epoch is the
	// entry's index, which is known only on commit.
	registering map[core.Token]int32
	committed   uint64 // index of the latest entry known to be committed

	sessions      sessions
	placer        placer
	refusedTopics refusedTopics
	report        report // of the decision under way
	tickAt        time.Duration
	reviewAt      time.Duration // when review is due, on the clock of sessions
	moving        bool          // the last review found a reassignment
}

// NewController returns a Controller that waits for a Lead.
func NewController(o ControllerOptions) *Controller {
	o.DefaultPartitions = cmp.Or(o.DefaultPartitions, 1)
	o.DefaultReplicas = cmp.Or(o.DefaultReplicas, DefaultReplicas)
	o.MaxPartitions = cmp.Or(o.MaxPartitions, 20_000)
	o.MaxACLs = cmp.Or(o.MaxACLs, defaultMaxACLs)
	o.Timing = o.Timing.WithDefaults()
	return &Controller{opts: o, refusedTopics: refusedTopics{}, sessions: sessions{timing: o.Timing}, image: NewImage(), registering: map[core.Token]int32{}}
}

// Step handles Lead, Resign, Request, Refused, core.Tick and core.Done. Besides proposals and
// replies, its duties are Notice, ElectionCounts and the core.Send of a Probe.
func (c *Controller) Step(now time.Duration, in core.Input, out *core.Duties) {
	c.sessions.advance(now)
	c.report = report{}
	switch in := in.(type) {
	case core.Tick:
	case Refused:
		c.refused(out, in.Probe)
	case core.Done:
		c.done(in)
	case Resign:
		c.leading = false
	case Lead:
		c.leading = true
		c.generation = in.Generation
		c.sequence = 0
		c.image = in.Image
		clear(c.registering)
		c.committed = in.Image.Index()
		c.tickAt = now
		c.reviewAt = 0
		c.moving = false
		c.sessions.reset(in.Image)
		if c.image.ClusterID().IsZero() {
			c.propose(out, c.bootstrap())
		}
	case Request:
		c.request(in, out)
	default:
		panic(fmt.Sprintf("meta: the controller has no input %T", in))
	}
	if !c.clustered() {
		return
	}
	if now >= c.tickAt {
		c.tickAt = now + c.opts.Timing.HeartbeatInterval/5
		c.checkSessions(out)
		c.review(out)
	}
	out.WakeAt = c.tickAt
}

// clustered reports whether the controller acts by itself.
func (c *Controller) clustered() bool {
	return c.leading && c.opts.Clustered && c.image.Feature(FeatureVersion) >= ClusterLevel
}

// review does the work that follows from earlier changes. It derives that work from the image
// alone, so a new controller continues where the last one stopped.
func (c *Controller) review(out *core.Duties) {
	if c.sessions.clock < c.reviewAt {
		return
	}
	c.reviewAt = math.MaxInt64
	c.initiate(out, c.planMoves)
	c.initiate(out, c.startMoves)
	c.initiate(out, c.finishRetirements)
	c.initiate(out, c.returnLeaders)
}

// initiate proposes a change that nobody has requested.
func (c *Controller) initiate(out *core.Duties, decide func() ([]Record, error)) {
	c.report = report{}
	records, err := decide()
	if err == nil && len(records) > 0 {
		_, err = c.propose(out, records)
	}
	if err != nil { // a panic would take down each successor in turn
		out.Add(Notice{slog.LevelError, "the controller dropped an invalid change of its own: please report this bug", []any{"error", err}})
	}
	for _, n := range c.report.immediate {
		out.Add(n)
	}
}

// done handles the outcome of a proposal; BaseOffset is the index of its entry.
func (c *Controller) done(d core.Done) {
	if GenerationOf(d.Token) != c.generation {
		return
	}
	if d.Err != nil {
		c.leading = false
		return
	}
	c.committed = uint64(d.BaseOffset)
	if node, ok := c.registering[d.Token]; ok {
		delete(c.registering, d.Token)
		if c.image.Broker(node) != nil { // else it was removed meanwhile
			c.image = c.image.withBrokerEpoch(node, d.BaseOffset)
		}
	}
}

// GenerationOf returns the generation in which a token was issued.
func GenerationOf(t core.Token) uint32 { return uint32(t >> 32) }

// bootstrap returns the first records of a new cluster.
func (c *Controller) bootstrap() []Record {
	return []Record{
		&Cluster{ID: c.opts.ClusterID},
		&Feature{Name: FeatureVersion, Level: LatestLevel()},
	}
}

func (c *Controller) request(r Request, out *core.Duties) {
	if !c.leading {
		out.Add(core.Reply{ID: r.ID, Response: Errorf(kerr.NotController, "this node does not lead the metadata quorum")})
		return
	}
	response, records, err := r.Body.decide(c)
	if err != nil {
		response, records = asError(err), nil
	}
	if len(records) == 0 {
		var after core.Token
		if err == nil && !readsSessions(r.Body) {
			after = c.lastToken()
		}
		out.AddAfter(after, core.Reply{ID: r.ID, Response: response})
		return
	}
	token, err := c.propose(out, records)
	if err != nil {
		out.Add(core.Reply{ID: r.ID, Response: asError(err)})
		return
	}
	if reg, ok := r.Body.(RegisterBroker); ok {
		c.registering[token] = reg.Broker.NodeID
		c.image = c.image.withBrokerEpoch(reg.Broker.NodeID, pendingEpoch)
	}
	out.AddAfter(token, core.Reply{ID: r.ID, Response: response})
}

// readsSessions reports whether a response comes from the sessions, which need no commit.
func readsSessions(body RequestBody) bool {
	switch body.(type) {
	case Heartbeat, DescribeNodes:
		return true
	}
	return false
}

// lastToken returns the token of the generation's latest proposal.
func (c *Controller) lastToken() core.Token {
	return core.Token(uint64(c.generation)<<32 | uint64(c.sequence))
}

func (req ProposeRecords) decide(*Controller) (any, []Record, error) { return nil, req.Records, nil }

// propose applies records to the image and proposes them. It fails if they are invalid.
func (c *Controller) propose(out *core.Duties, records []Record) (core.Token, error) {
	next, err := c.image.Apply(c.image.Index()+1, records)
	if err == nil {
		err = checkWritable(next, records)
	}
	if err != nil {
		return 0, err
	}
	encoded := make([][]byte, len(records))
	for i, r := range records {
		encoded[i] = AppendRecord(nil, r)
		// An undecodable record would stop every node permanently.
		if _, _, err := DecodeRecord(encoded[i]); err != nil {
			return 0, err
		}
	}
	c.sequence++
	token := c.lastToken()
	out.Add(core.Propose{Token: token, Records: encoded})
	c.report.publish(out, token, c.image, records)
	c.image, c.reviewAt = next, 0
	return token, nil
}

// each decides the parts of a request in order, each seeing the effect of the earlier
// ones, and returns all their records. A dry run returns no records.
func each[T any](c *Controller, dry bool, parts []T, decide func(T) (ID, []Record, error)) (any, []Record, error) {
	committed := c.image
	// The intermediate images serve only later parts; propose reapplies the whole batch.
	defer func() { c.image = committed }()
	results := make([]TopicResult, len(parts))
	var all []Record
	for i, part := range parts {
		id, records, err := decide(part)
		var next *Image
		if err == nil {
			next, err = c.image.Apply(committed.Index()+1, records)
		}
		if err != nil {
			results[i].Err = asError(err)
			continue
		}
		if results[i].Topic = next.Topic(id); results[i].Topic == nil {
			results[i].Topic = c.image.Topic(id)
		}
		c.image, all = next, append(all, records...)
	}
	if dry {
		all = nil
	}
	return results, all, nil
}

func asError(err error) *Error {
	if r, ok := errors.AsType[*Error](err); ok {
		return r
	}
	return Errorf(kerr.InvalidRequest, "%v", err)
}
