package meta

import (
	"time"

	"github.com/millrace/millrace/log/internal/core"
)

// Heartbeat keeps a node unfenced. A node sends the first once its partitions are open and it
// has reported those that are lost. The response is a HeartbeatResponse or an *Error.
type Heartbeat struct {
	NodeID      int32
	BrokerEpoch int64
	// Applied is the index of the node's image.
	Applied uint64
	// TimeMs is the node's time of day in Unix milliseconds.
	TimeMs int64
	// Stopping asks for a controlled shutdown; see Broker.Draining.
	Stopping bool
	Health
}

// Health is what a node reports about its disk and replicas.
type Health struct {
	// LongestSync is the age of the oldest sync that has not returned.
	LongestSync                   time.Duration
	DiskFull                      bool
	DiskUsedBytes, DiskTotalBytes int64
	// BacklogPartitions counts the replicas that are catching up, BacklogBytes what they lack.
	BacklogPartitions int
	BacklogBytes      int64
}

// HeartbeatResponse tells a node how its clock compares with the others.
type HeartbeatResponse struct {
	// ClockOffset is how far the clock is ahead of the nearest majority of clocks.
	ClockOffset time.Duration
	// ClockTrusted means that most clocks agree with it, including that of another node if
	// the cluster has one. Otherwise the node must delete nothing by time.
	ClockTrusted bool
}

func init() { registerRequest[Heartbeat, HeartbeatResponse](urgent) }

func (req Heartbeat) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	if c.sessions.overdue(req.NodeID) {
		c.reviewAt = 0 // returnLeaders may have passed the node over
	}
	b, s := c.image.Broker(req.NodeID), c.sessions.renew(req.NodeID)
	s.last, s.originMs = &req, req.TimeMs-c.sessions.now.Milliseconds()
	current := req.Applied >= max(s.awaited, uint64(b.Epoch))
	if current {
		s.awaited, s.awaitedSince = c.committed, c.sessions.clock
	}
	response := c.sessions.judgeClock(c.image, b.NodeID)
	if !c.clustered() {
		return response, nil, nil
	}
	impairment := c.sessions.impairment(c.image, b)
	state := b.state()
	state.Draining = b.Draining || req.Stopping
	state.Fenced = b.Fenced && (!current || state.Draining)
	state.Impaired = impairment != "" && !state.Fenced
	state.Skewed = !response.ClockTrusted && (b.Skewed || c.sessions.anyClockTrusted(c.image))
	switch {
	case state.Draining != b.Draining:
		c.report.info("node is shutting down", "node", b.NodeID)
	case state.Impaired && !b.Impaired:
		c.report.warn("node is impaired and keeps only what no other can take over", "node", b.NodeID, "reason", impairment)
	case state.Skewed && !b.Skewed:
		c.report.warn("node has a wrong clock and leads only what no other can take over", "node", b.NodeID, "ahead_by", response.ClockOffset.Round(time.Second))
	case state.Fenced != b.Fenced:
		c.report.info("node is up", "node", b.NodeID)
	case state.Impaired != b.Impaired, state.Skewed != b.Skewed:
		c.report.info("node has recovered", "node", b.NodeID)
	default:
		return response, nil, nil
	}
	s.changed = c.sessions.clock
	records, err := reviseReplicasOf(c.image, b.NodeID, []Record{state}, nil)
	if err == nil && b.Fenced && !state.Fenced {
		// Until the next review the cluster would look settled, with too few internal replicas.
		records, err = withDueMoves(c.image, records)
	}
	return response, records, err
}

// Probe is the message of a core.Send that asks the host to connect to a silent node. A refused
// connection means that the process is gone, so its session need not run out. The host answers
// with Refused in that case, and otherwise not at all.
type Probe struct {
	NodeID  int32
	contact uint64 // the answer is void if the node was heard since
}

// Refused is the Controller's input for a Probe whose connection was refused.
type Refused struct{ Probe }

// checkSessions probes and fences silent nodes.
func (c *Controller) checkSessions(out *core.Duties) {
	for b := range c.image.Brokers() {
		switch s := c.sessions.of(b.NodeID); {
		case b.Fenced:
		case c.sessions.silence(b.NodeID) >= c.opts.Timing.SessionTimeout:
			c.fence(out, b, "no heartbeat for "+c.opts.Timing.SessionTimeout.String())
		case c.sessions.clock >= s.probeAt:
			s.probeAt = c.sessions.clock + c.opts.Timing.HeartbeatInterval
			out.Add(core.Send{Message: Probe{b.NodeID, s.contact}})
		}
	}
}

func (c *Controller) refused(out *core.Duties, p Probe) {
	if b := c.image.Broker(p.NodeID); c.clustered() && b.up() && c.sessions.of(p.NodeID).contact == p.contact {
		c.fence(out, b, "its address refuses connections")
	}
}

// fence takes a node out of all ISRs and elects new leaders for its partitions, in one batch.
func (c *Controller) fence(out *core.Duties, b *Broker, reason string) {
	c.initiate(out, func() ([]Record, error) {
		if b.Draining {
			c.report.info("node has shut down", "node", b.NodeID)
		} else {
			c.report.warn("node is down and was fenced", "node", b.NodeID, "reason", reason)
		}
		c.sessions.of(b.NodeID).awaited = c.committed + 1
		state := b.state()
		state.Fenced, state.Impaired = true, false
		return reviseReplicasOf(c.image, b.NodeID, []Record{state}, nil)
	})
}

// DescribeNodes asks for the latest heartbeats. The response is a []NodeStatus in id order.
type DescribeNodes struct{}

// NodeStatus is what the controller has heard from a broker.
type NodeStatus struct {
	NodeID int32
	// Heard is false if this controller has had no heartbeat from the node. Silence then
	// counts from the controller's election, and the fields after it are zero.
	Heard       bool
	Silence     time.Duration
	Applied     uint64
	ClockOffset time.Duration
	Health
}

func init() { registerRequest[DescribeNodes, []NodeStatus](idempotent | urgent) }

func (DescribeNodes) decide(c *Controller) (any, []Record, error) {
	var nodes []NodeStatus
	for b := range c.image.Brokers() {
		n := NodeStatus{NodeID: b.NodeID, Silence: c.sessions.silence(b.NodeID)}
		if last := c.sessions.of(b.NodeID).last; last != nil {
			n.Heard = true
			n.Applied = last.Applied
			n.Health = last.Health
			n.ClockOffset = c.sessions.judgeClock(c.image, b.NodeID).ClockOffset
		}
		nodes = append(nodes, n)
	}
	return nodes, nil, nil
}
