package isr

import (
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/sim"
)

// broker is a node with its disk.
type broker struct {
	*sim.Node
	c          *cluster
	directory  meta.ID
	image      *meta.Image
	logs       [maxPartitions]*diskLog
	rebooted   bool // since it last registered
	poweredOff bool
	gone       bool // it never starts again
	restored   bool // it runs on an old copy of its disk, which no node has exposed
	clockSkew  time.Duration

	stuckSince, stuckUntil, fullUntil time.Duration // faults of the disk

	process
}

// process is what a broker forgets in a crash.
type process struct {
	self     *meta.Broker // its Epoch is 0 until it is registered
	serving  bool         // it has reported the replicas that it found damaged at the start
	stopping bool
	replicas [maxPartitions]*localReplica
	fetchID  uint64
}

func newBroker(c *cluster, id int32) *broker {
	b := &broker{c: c, directory: meta.NewID(c.Rand), image: c.quorum.latest()}
	b.Node = c.Node(id, b.start)
	return b
}

func (b *broker) start(n *sim.Node) {
	if b.gone {
		n.Crash()
		return
	}
	b.poweredOff = false
	b.process = process{self: &meta.Broker{NodeID: n.ID, Directory: b.directory, Incarnation: meta.NewID(b.c.Rand),
		PreviousEpoch: meta.SameBoot, Features: meta.SupportedFeatures(), SyncPolicy: b.c.policy, Fenced: true}}
	if b.rebooted {
		b.self.PreviousEpoch = -1
	}
	for i, l := range b.logs {
		b.replicas[i] = &localReplica{b: b, c: b.c, index: int32(i)}
		if l != nil {
			l.truncate(l.end)
			l.synced, l.high = l.end, l.savedHigh
		}
	}
	// Raft does not sync its commit index, so the node may start with old metadata.
	b.image = b.c.quorum.images[1+b.c.Rand.Uint64N(b.image.Index())]
	b.reconcile()
	b.c.quorum.push(b)
	n.Every(b.c.timing.HeartbeatInterval, b.heartbeat)
	n.Every(replication.TickInterval(b.c.maxLag), func() {
		for _, r := range b.replicas {
			r.tick()
		}
	})
}

// cutPower stops the machine. Each log loses a random part of its unsynced tail.
func (b *broker) cutPower() {
	b.c.Logf("node %d loses power", b.ID)
	b.Crash()
	b.rebooted, b.poweredOff = true, true
	for _, l := range b.logs {
		if l != nil {
			l.truncate(l.synced + b.c.Rand.Int64N(l.end-l.synced+1))
		}
	}
}

// ask sends a request to the controller. answered runs only within the same process.
func (b *broker) ask(body meta.RequestBody, answered func(response any, im *meta.Image)) {
	q, life := b.c.quorum, b.Life()
	b.c.send(b.Node, q.Node, func() {
		q.ask(body, func(response any, im *meta.Image) {
			b.c.send(q.Node, b.Node, func() {
				if b.Life() == life {
					answered(response, im)
				}
			})
		})
	})
}

func (b *broker) heartbeat() {
	b.c.quorum.push(b)
	if b.self.Epoch == 0 {
		b.register()
		return
	}
	if b.serving = b.reportDamage() || b.serving; !b.serving {
		return
	}
	now := b.c.Now()
	h := meta.Heartbeat{NodeID: b.ID, BrokerEpoch: b.self.Epoch, Applied: b.image.Index(), TimeMs: (now + b.clockSkew).Milliseconds(),
		Stopping: b.stopping, Health: meta.Health{DiskFull: now < b.fullUntil}}
	if now < b.stuckUntil {
		h.LongestSync = now - b.stuckSince
	}
	b.ask(h, func(response any, im *meta.Image) {
		if b.clockSkew != 0 && response.(meta.HeartbeatResponse).ClockTrusted && im.TopicByName(topicName) != nil {
			b.c.Fail("node %d may delete by a clock that is %s off", b.ID, b.clockSkew)
		}
	})
}

func (b *broker) register() {
	req := meta.RegisterBroker{Broker: *b.self}
	if old := b.image.Broker(b.ID); old != nil {
		req.KnownEpoch = old.Epoch
	}
	b.ask(req, func(_ any, im *meta.Image) { b.apply(im) })
}

// reportDamage reports damaged and short replicas, and returns whether the controller knows of all.
func (b *broker) reportDamage() (known bool) {
	known = true
	for i, r := range b.replicas {
		if l := b.logs[i]; l != nil && (l.damaged && !r.reported || r.short) {
			known = false
			damaged := l.damaged
			b.ask(meta.ReportLostReplicas{NodeID: b.ID, BrokerEpoch: b.self.Epoch, Partitions: []meta.PartitionRef{r.ref()}},
				func(_ any, im *meta.Image) {
					b.apply(im)
					if b.logs[i] == l && b.image.Index() >= im.Index() {
						r.reported, r.short = r.reported || damaged, false
					}
					b.reconcile()
				})
		}
	}
	return known
}

func (b *broker) apply(im *meta.Image) {
	if im.Index() <= b.image.Index() || b.c.Now() < b.stuckUntil {
		return
	}
	b.image = im
	if im.Retired(b.ID) {
		b.gone = true
		b.Crash()
		return
	}
	if registered := im.Broker(b.ID); registered != nil && registered.Incarnation == b.self.Incarnation {
		b.self, b.rebooted = registered, false
	}
	b.reconcile()
}

// reconcile removes and creates logs, and gives the replicas their roles.
func (b *broker) reconcile() {
	if b.c.oracle.topic == nil || !b.Up() {
		return
	}
	for i, r := range b.replicas {
		p := b.image.Partition(r.ref().Topic, r.index)
		if b.logs[i] != nil && replica.FateOf(b.image, b.self, r.ref(), r.reported) != replica.Keep {
			b.c.Logf("node %d removes partition %d", b.ID, i)
			r.resign(p)
			b.logs[i], r.reported = nil, false
		}
		if b.self.Epoch == 0 || p == nil || !p.HasReplica(b.ID) {
			r.resign(p)
			continue
		}
		if b.logs[i] == nil {
			b.logs[i] = &diskLog{lazy: b.c.policy != "always"}
		}
		r.serve(b.logs[i], p)
	}
}
