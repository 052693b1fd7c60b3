package meta

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/twmb/franz-go/pkg/kerr"
)

// ControllerOptions configures a Controller.
type ControllerOptions struct {
	// ClusterID is assigned when a new cluster is bootstrapped.
	ClusterID ID
	// Source generates topic ids and replica placements. It must not be shared.
	Source *rand.Rand
	// DefaultPartitions is the default partition count of a topic; 0 means 1.
	DefaultPartitions int32
	// MaxPartitions bounds the partitions of all topics together; 0 is 20 000.
	MaxPartitions int
	// MaxACLs bounds the access control entries; 0 is 50 000.
	MaxACLs int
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
//  2. A change is answered only after its records are committed and applied. A
//     rejection is answered immediately.
//  3. A failed commit ends the generation: the Controller answers NOT_CONTROLLER until
//     the next Lead delivers a committed image.
//  4. Each request produces one batch, which is applied atomically.
type Controller struct {
	opts       ControllerOptions
	leading    bool
	generation uint32
	sequence   uint32
	image      *Image
	// registering holds the nodes with a pending registration. Their broker epoch is the
	// entry's index, which is known only on commit.
	registering map[core.Token]int32
}

// NewController returns a Controller that waits for a Lead.
func NewController(o ControllerOptions) *Controller {
	if o.DefaultPartitions <= 0 {
		o.DefaultPartitions = 1
	}
	if o.MaxPartitions <= 0 {
		o.MaxPartitions = 20_000
	}
	if o.MaxACLs <= 0 {
		o.MaxACLs = defaultMaxACLs
	}
	return &Controller{opts: o, image: NewImage(), registering: map[core.Token]int32{}}
}

// Step handles Lead, Resign, Request, core.Tick and core.Done.
func (c *Controller) Step(now time.Duration, in core.Input, out *core.Duties) {
	switch in := in.(type) {
	case core.Tick:
	case core.Done:
		c.done(in)
	case Resign:
		c.leading = false
	case Lead:
		c.leading, c.generation, c.sequence, c.image = true, in.Generation, 0, in.Image
		clear(c.registering)
		if c.image.ClusterID().IsZero() {
			c.propose(out, c.bootstrap())
		}
	case Request:
		c.request(in, out)
	default:
		panic(fmt.Sprintf("meta: the controller has no input %T", in))
	}
}

// done handles the outcome of a proposal; BaseOffset is the index of its entry.
func (c *Controller) done(d core.Done) {
	if generationOf(d.Token) != c.generation {
		return
	}
	if d.Err != nil {
		c.leading = false
		return
	}
	if node, ok := c.registering[d.Token]; ok {
		delete(c.registering, d.Token)
		c.image = c.image.withBrokerEpoch(node, d.BaseOffset)
	}
}

// generationOf returns the generation in which a token was issued.
func generationOf(t core.Token) uint32 { return uint32(t >> 32) }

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
		out.Add(core.Reply{ID: r.ID, Response: response})
		return
	}
	token, err := c.propose(out, records)
	if err != nil {
		out.Add(core.Reply{ID: r.ID, Response: Errorf(kerr.InvalidRequest, "%v", err)})
		return
	}
	if reg, ok := r.Body.(RegisterBroker); ok {
		c.registering[token] = reg.Broker.NodeID
	}
	out.AddAfter(token, core.Reply{ID: r.ID, Response: response})
}

func (req ProposeRecords) decide(*Controller) (any, []Record, error) { return nil, req.Records, nil }

// propose applies records to the image and proposes them. It fails if they are invalid.
func (c *Controller) propose(out *core.Duties, records []Record) (core.Token, error) {
	next, err := c.image.Apply(c.image.Index()+1, records)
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
	c.image = next
	c.sequence++
	token := core.Token(uint64(c.generation)<<32 | uint64(c.sequence))
	out.Add(core.Propose{Token: token, Records: encoded})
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
	if r := (*Error)(nil); errors.As(err, &r) {
		return r
	}
	return Errorf(kerr.InvalidRequest, "%v", err)
}
