package isr

import (
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/sim"
)

// nemesis injects faults and an operator's commands.
//
// It stays within the promise: a record survives if fewer than min.insync.replicas of its
// copies are lost. So a history either destroys data, on one node at a time, or lowers
// min.insync.replicas and the replication factor to 1, but never both.
type nemesis struct {
	*cluster
	destructive bool
	lossAt      time.Duration // when a loss was last seen unreported
	heldUntil   time.Duration // no proposal of an ISR arrives before this time
	retired     bool
}

// unleash picks a random half of the faults. With all at once, the cluster would rarely be
// healthy enough to reach the states that matter.
func unleash(c *cluster) *nemesis {
	n := &nemesis{cluster: c, destructive: c.Chance(0.6)}
	faults := []func(*broker){n.kill}
	for _, f := range []func(*broker){n.cutPower, n.cutPower, n.shutDown, n.isolate, n.cutLink, n.cutLink, n.stallDisk, n.fillDisk,
		n.damage, n.replaceController, n.setMinInSync, n.move, n.elect, n.addPartition, n.retire} {
		if c.Chance(0.5) {
			faults = append(faults, f)
		}
	}
	c.every(c.Between(300*time.Millisecond, 2*time.Second), func() {
		if c.Phase() == sim.Safety && c.oracle.topic != nil {
			faults[c.Rand.IntN(len(faults))](c.brokers[c.Rand.IntN(nodes)])
		}
	})
	c.every(100*time.Millisecond, func() {
		if slices.ContainsFunc(c.brokers, (*broker).hidesLoss) {
			n.lossAt = c.Now()
		}
	})
	if c.Chance(0.2) {
		c.intercept = n.strikeJoiner
	}
	if c.Chance(0.1) {
		c.brokers[0].clockSkew = 365 * 24 * time.Hour
		c.After(phases.Safety, func() { c.brokers[0].clockSkew = 0 })
	}
	return n
}

// hidesLoss reports whether the node has lost data that the metadata does not account for yet.
func (b *broker) hidesLoss() bool {
	if b.gone {
		return !b.c.quorum.latest().Retired(b.ID)
	}
	return b.restored || b.rebooted && b.c.policy != "always" || slices.ContainsFunc(b.logs[:], func(l *diskLog) bool { return l != nil && l.damaged })
}

// mayLose reports whether the cluster has promised to survive the loss of b's data.
func (n *nemesis) mayLose(b *broker) bool {
	return n.destructive && n.Now() > n.lossAt+longestDelay && !slices.ContainsFunc(n.brokers, (*broker).hidesLoss) &&
		!slices.ContainsFunc(n.oracle.topic.Partitions, func(p *meta.Partition) bool { return p.Complete(b.ID) && len(p.ISR)+len(p.ELR) == 1 })
}

// outage returns how long a fault lasts. Half are too short for the controller to notice.
func (n *nemesis) outage() time.Duration {
	if n.Chance(0.5) {
		return n.Between(0, n.timing.HeartbeatInterval)
	}
	return n.Between(0, 2*n.timing.SessionTimeout)
}

func (n *nemesis) kill(b *broker) {
	b.Crash()
	n.After(n.outage(), b.Restart)
	for _, other := range n.brokers {
		for _, r := range other.replicas {
			if other.Up() && r.leader != nil && !b.poweredOff {
				r.leader.Disconnected(b.ID)
				r.perform()
			}
		}
	}
}

func (n *nemesis) cutPower(b *broker) {
	all := n.policy == "always" && n.Chance(0.2)
	for _, victim := range n.brokers {
		if all || victim == b && (n.policy == "always" || n.mayLose(b)) {
			victim.cutPower()
			n.kill(victim)
		}
	}
}

// strikeJoiner cuts the power of a replica that is about to join the ISR, and holds up the
// proposal and the replica's fetches while it restarts. Chance alone almost never does that.
func (n *nemesis) strikeJoiner(partition int32, p replication.Proposal) (lost bool) {
	state := n.oracle.topic.Partitions[partition]
	for _, m := range p.ISR {
		if n.Phase() == sim.Safety && n.Now() > n.heldUntil+time.Second && state.Leader > 0 && !state.Complete(m.Node) && n.Chance(0.3) {
			n.heldUntil = n.Now() + n.Between(0, longestDelay)
			n.cutUntil[m.Node][state.Leader] = n.heldUntil + time.Second
			n.After(0, func() { n.cutPower(n.broker(m.Node)) })
		}
	}
	return n.Now() < n.heldUntil
}

func (n *nemesis) shutDown(b *broker) {
	b.stopping = true
	b.After(n.Between(0, time.Second), func() { n.kill(b) })
}

func (n *nemesis) isolate(b *broker) {
	until, both := n.Now()+n.outage(), n.Chance(0.7)
	n.Logf("node %d is cut off until %s, both ways: %t", b.ID, until, both)
	for other := range n.cutUntil {
		if n.cutUntil[other][b.ID] = until; both {
			n.cutUntil[b.ID][other] = until
		}
	}
}

// cutLink drops what b sends to one node or to the quorum, or what it receives from there.
func (n *nemesis) cutLink(b *broker) {
	from, to := b.ID, n.Rand.Int32N(nodes+1)
	if n.Chance(0.5) {
		from, to = to, from
	}
	n.cutUntil[from][to] = n.Now() + n.Between(0, 2*n.maxLag)
	n.Logf("node %d cannot reach %d until %s", from, to, n.cutUntil[from][to])
}

func (n *nemesis) stallDisk(b *broker) {
	b.stuckSince, b.stuckUntil = n.Now(), n.Now()+n.outage()
	n.Logf("the disk of node %d is stuck until %s", b.ID, b.stuckUntil)
}

func (n *nemesis) fillDisk(b *broker) {
	b.fullUntil = n.Now() + n.outage()
	n.Logf("the disk of node %d is full until %s", b.ID, b.fullUntil)
}

// damage spares histories with unclean elections. One may choose the damaged replica, which then waits for an operator.
func (n *nemesis) damage(b *broker) {
	if l := b.logs[0]; l != nil && !b.gone && !n.unclean && n.mayLose(b) {
		n.Logf("partition 0 is damaged on node %d", b.ID)
		*l = diskLog{damaged: true}
		b.reconcile()
	}
}

func (n *nemesis) replaceController(*broker) {
	n.quorum.Crash()
	n.After(n.outage(), n.quorum.Restart)
}

// copies returns a random replication factor or min.insync.replicas.
func (n *nemesis) copies() int {
	if n.destructive {
		return 2 + n.Rand.IntN(2)
	}
	return 1 + n.Rand.IntN(3)
}

func (n *nemesis) command(body meta.RequestBody) {
	n.Logf("%T%+[1]v", body)
	n.quorum.ask(body, nil)
}

func (n *nemesis) partition() meta.PartitionRef {
	return meta.PartitionRef{Topic: n.oracle.topic.ID, Index: n.Rand.Int32N(int32(len(n.oracle.topic.Partitions)))}
}

func (n *nemesis) setMinInSync(*broker) {
	n.command(meta.AlterConfigs{Topics: []meta.ConfigChanges{{Topic: meta.TopicRef{Name: topicName},
		Changes: []meta.ConfigChange{{Key: "min.insync.replicas", Value: strconv.Itoa(n.copies())}}}}})
}

// move starts a reassignment, and sometimes cancels it soon after.
func (n *nemesis) move(*broker) {
	m := meta.Move{Partition: n.partition()}
	for _, i := range n.Rand.Perm(nodes)[:n.copies()] {
		m.Target = append(m.Target, int32(i+1))
	}
	n.command(meta.Reassign{Moves: []meta.Move{m}})
	if n.Chance(0.3) {
		n.After(n.outage(), func() { n.command(meta.Reassign{Moves: []meta.Move{{Partition: m.Partition}}}) })
	}
}

func (n *nemesis) elect(*broker) {
	n.command(meta.ElectLeaders{Partitions: []meta.PartitionRef{n.partition()}})
}

func (n *nemesis) addPartition(*broker) {
	n.command(meta.CreatePartitions{Topics: []meta.MorePartitions{{Name: topicName, Count: maxPartitions}}})
}

// retire removes one node per history, either in order or after its disk was wiped. The
// wiped machine may return as a new node.
func (n *nemesis) retire(b *broker) {
	if n.retired || n.Chance(0.7) || n.quorum.latest().Broker(b.ID) == nil {
		return
	}
	n.retired = true
	dead := n.mayLose(b)
	if dead {
		b.cutPower()
		b.gone, b.logs = true, [maxPartitions]*diskLog{}
		if n.Chance(0.5) {
			n.brokers = append(n.brokers, newBroker(n.cluster, nodes+1))
			n.broker(nodes + 1).Restart()
		}
	}
	n.every(time.Second, func() {
		if !n.quorum.latest().Retired(b.ID) {
			n.command(meta.RetireNode{NodeID: b.ID, Dead: dead})
		}
	})
}
