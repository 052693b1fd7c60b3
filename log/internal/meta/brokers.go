package meta

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// SameBoot is the Broker.PreviousEpoch of a node whose process died while the machine kept
// running. The kernel still had everything that it wrote, so nothing is lost.
const SameBoot = -2

// pendingEpoch stands in the controller's image for the epoch of an uncommitted registration.
const pendingEpoch = math.MaxInt64

// Broker is the registration of a node that serves partitions.
type Broker struct {
	NodeID    int32
	Directory ID
	// Incarnation changes with every process start.
	Incarnation ID
	// Epoch is the log index of this registration. It is 0 in a proposal; apply fills it in.
	Epoch int64
	// PreviousEpoch is the previous incarnation's epoch if it shut down cleanly, with
	// everything it acknowledged on disk; otherwise SameBoot or -1.
	PreviousEpoch int64
	Rack          string
	Listeners     []Listener
	Features      []FeatureRange
	// SyncPolicy is the node's default: always, interval or os.
	SyncPolicy string

	// Fenced means that the node is down or still starting: it leads nothing and is in no
	// ISR. A node of a cluster registers fenced, and its heartbeats unfence it.
	Fenced bool
	// Draining means that the node is shutting down. Its next registration ends that.
	Draining bool
	// Impaired means that the node's disk is full or stuck, or that its metadata is stale.
	Impaired bool
	// Retiring means that the node's replicas are moving away. It outlasts restarts.
	Retiring bool
	// Skewed means that most other nodes contradict the node's clock. As a leader it would stamp
	// records and offsets with times by which its successor might delete them.
	Skewed bool

	Tags []field.Tag
}

// Listener is an address at which a broker is reached.
type Listener struct {
	Name     string
	Host     string
	Port     int32
	Protocol string // PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL
}

// FeatureRange is the range of feature levels that a broker supports.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// TypeBroker identifies Broker in the log.
const TypeBroker RecordType = 3

func init() { registerRecord(func() Record { return new(Broker) }) }

// Type implements Record.
func (*Broker) Type() RecordType { return TypeBroker }

func (r *Broker) extended() bool {
	return r.Fenced || r.Draining || r.Impaired || r.Retiring || r.Skewed
}

func (r *Broker) encode(e *field.Encoder) {
	e.Varint(int64(r.NodeID))
	e.ID(r.Directory)
	e.ID(r.Incarnation)
	e.Varint(r.Epoch)
	e.Varint(r.PreviousEpoch)
	e.Text(r.Rack)
	field.EncodeList(e, r.Listeners, func(l Listener) {
		e.Text(l.Name)
		e.Text(l.Host)
		e.Varint(int64(l.Port))
		e.Text(l.Protocol)
	})
	field.EncodeList(e, r.Features, func(f FeatureRange) {
		e.Text(f.Name)
		e.Varint(int64(f.Min))
		e.Varint(int64(f.Max))
	})
	e.Text(r.SyncPolicy)
	if r.extended() {
		e.Bool(r.Fenced)
		e.Bool(r.Draining)
		e.Bool(r.Impaired)
		e.Bool(r.Retiring)
		e.Bool(r.Skewed)
	}
	e.Tags(r.Tags)
}

func (r *Broker) decode(d *field.Decoder) {
	r.NodeID = d.Int32()
	r.Directory = d.ID()
	r.Incarnation = d.ID()
	r.Epoch = d.Varint()
	r.PreviousEpoch = d.Varint()
	r.Rack = d.Text()
	r.Listeners = field.DecodeList(d, 4, func() Listener {
		return Listener{Name: d.Text(), Host: d.Text(), Port: d.Int32(), Protocol: d.Text()}
	})
	r.Features = field.DecodeList(d, 3, func() FeatureRange {
		return FeatureRange{Name: d.Text(), Min: d.Int16(), Max: d.Int16()}
	})
	r.SyncPolicy = d.Text()
	if d.Extended {
		r.Fenced = d.Bool()
		r.Draining = d.Bool()
		r.Impaired = d.Bool()
		r.Retiring = d.Bool()
		r.Skewed = d.Bool()
	}
	r.Tags = d.Tags()
}

func (r *Broker) apply(b *batch) error {
	if r.Epoch == 0 {
		registered := *r
		registered.Epoch = int64(b.index)
		r = &registered
	}
	b.brokers = treeSet(b.brokers, r.NodeID, r)
	return nil
}

// decide registers a broker. The same batch creates missing internal topics and ends the
// leader epochs of the previous incarnation.
func (req RegisterBroker) decide(c *Controller) (any, []Record, error) {
	b := req.Broker
	old := c.image.Broker(b.NodeID)
	if old != nil && old.Incarnation == b.Incarnation && old.Directory == b.Directory {
		return nil, nil, nil // a retry
	}
	if err := c.checkRegistration(&b, old, req.KnownEpoch); err != nil {
		return nil, nil, err
	}
	b.Epoch, b.Fenced = 0, b.Fenced && c.clustered()
	b.Draining = false
	b.Impaired = false
	b.Skewed = false
	b.Retiring = old != nil && old.Retiring
	intact := old == nil || b.PreviousEpoch == old.Epoch || b.PreviousEpoch == SameBoot || old.SyncPolicy == "always"
	if b.Fenced && intact {
		c.report.info("node is starting", "node", b.NodeID)
	} else if b.Fenced {
		c.report.warn("node is starting after a crash of its machine and may have lost unsynced records", "node", b.NodeID, "sync", old.SyncPolicy)
	}
	c.sessions.renew(b.NodeID)
	records, err := reviseReplicasOf(c.image, b.NodeID, []Record{&b}, func(r *revision) { r.rejoin(&b, intact) })
	if err == nil {
		records, err = c.internalTopics(c.withDecoySecret(records))
	}
	return nil, records, err
}

// rejoin accounts for the restart of a replica. If it may have lost acknowledged records, it
// leaves the ISR and the ELR even as their last member, because another replica may have more
// (KIP-966). A partition's only replica has no such rival.
func (r *revision) rejoin(b *Broker, intact bool) {
	sole := r.lastComplete(b.NodeID) && slices.Equal(r.original(), []int32{b.NodeID})
	switch {
	case intact:
	case !sole:
		r.distrust(b.NodeID)
	case len(r.Adding) > 0: // they may have copied what is now lost
		r.UncleanEpoch, r.restart = r.LeaderEpoch+1, true
	}
	if r.Leader == b.NodeID {
		r.restart = true // its log may be shorter now
		r.Fresh = r.Fresh && b.Fenced
	}
}

// SetListener adds a listener to a broker's registration, or replaces the one with its name.
// The response is nil or an *Error.
type SetListener struct {
	NodeID      int32
	BrokerEpoch int64
	Listener    Listener
}

func init() { registerRequest[SetListener, any](idempotent) }

func (req SetListener) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	b := *c.image.Broker(req.NodeID)
	b.Listeners = slices.DeleteFunc(slices.Clone(b.Listeners), func(l Listener) bool { return l.Name == req.Listener.Name })
	b.Listeners = append(b.Listeners, req.Listener)
	return nil, []Record{&b}, nil
}

func (c *Controller) checkRegistration(b, old *Broker, known int64) error {
	switch {
	case b.NodeID < 1:
		return Errorf(kerr.InvalidRequest, "node ids start at 1, not %d", b.NodeID)
	case b.Directory.IsZero() || b.Incarnation.IsZero():
		return Errorf(kerr.InvalidRequest, "node %d registers without directory id or incarnation", b.NodeID)
	case c.image.Retired(b.NodeID):
		return Errorf(kerr.BrokerIDNotRegistered, "node %d was retired: join with an empty data directory and a new invitation", b.NodeID)
	case old != nil && old.Directory != b.Directory:
		return Errorf(kerr.DuplicateBrokerRegistration, "node id %d belongs to data directory %s, this one is %s: give this node another id",
			b.NodeID, old.Directory, b.Directory)
	case old == nil && known != 0 || old != nil && known != old.Epoch:
		return Errorf(kerr.StaleBrokerEpoch, "node %d is not registered with epoch %d", b.NodeID, known)
	}
	level := c.image.Feature(FeatureVersion)
	for _, f := range b.Features {
		if f.Name == FeatureVersion && f.Min <= level && level <= f.Max {
			return nil
		}
	}
	return Errorf(kerr.UnsupportedVersion, "node %d cannot run at %s %d, which is finalized", b.NodeID, FeatureVersion, level)
}

// internalConfigs configures the internal topics. Segments are small because every
// start replays the uncompacted active segment. It also replays the marker of each transaction that
// compaction still keeps. Coordinators read these topics from their start, and a follower that has
// missed a tombstone copies its partition again, so an hour of them is enough.
var internalConfigs = []ConfigValue{
	{Key: "cleanup.policy", Value: "compact"},
	{Key: "delete.retention.ms", Value: "3600000"},
	{Key: "min.cleanable.dirty.ratio", Value: "0.2"},
	{Key: "segment.bytes", Value: "16777216"},
}

// internalTopics appends records that create the internal topics on the first node.
func (c *Controller) internalTopics(records []Record) ([]Record, error) {
	registered, err := c.image.Apply(c.image.Index()+1, records)
	if err != nil {
		return nil, err
	}
	before := c.image
	c.image = registered
	defer func() { c.image = before }()
	for _, name := range []string{topicname.ConsumerOffsets, topicname.TransactionState} {
		if c.image.TopicByName(name) != nil {
			continue
		}
		_, topic, err := c.createTopic(NewTopic{Name: name, Partitions: InternalPartitions, ReplicationFactor: 1,
			Configs: internalConfigs}, true)
		if err != nil {
			return nil, err
		}
		records = append(records, topic...)
	}
	return records, nil
}

func (c *Controller) checkBrokerEpoch(node int32, epoch int64) error {
	switch b := c.image.Broker(node); {
	case b == nil:
		return Errorf(kerr.BrokerIDNotRegistered, "node %d is not registered", node)
	case b.Epoch == pendingEpoch:
		return Errorf(kerr.StaleBrokerEpoch, "node %d is registering again", node)
	case b.Epoch != epoch:
		return Errorf(kerr.StaleBrokerEpoch, "node %d has registered since, with epoch %d, not %d", node, b.Epoch, epoch)
	}
	return nil
}
