package isr

import (
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/sim"
)

const (
	nodes         = 4
	storeID       = nodes + 2
	maxPartitions = 2
	topicName     = "events"
	// longestDelay bounds how late a message can be.
	longestDelay = 3 * time.Second
)

// syncDelays is how long a write may stay unsynced, by sync policy.
var syncDelays = map[string]time.Duration{"always": 40 * time.Millisecond, "interval": 500 * time.Millisecond, "os": 10 * time.Second}

// settings are fixed for one history.
type settings struct {
	policy    string
	timing    meta.Timing
	maxLag    time.Duration
	compacted bool
	allAcks   bool          // no client writes with acks=1
	latency   time.Duration // of an ordinary message
	// unreliable is the chance that a message is lost; also that it is doubled, and that it is late.
	unreliable float64
	tiering
}

// cluster is one history's brokers, network and clients.
type cluster struct {
	*sim.Sim
	settings
	quorum   *quorum
	brokers  []*broker
	store    *sim.Node // nil without a tier
	folders  [maxPartitions]folder
	configs  []meta.ConfigValue // of the new topic
	oracle   oracle
	cutUntil [storeID + 1][storeID + 1]time.Duration // by sender and receiver: the quorum, the nodes, a replacement and the store
	faultyAt time.Duration                           // when the network was last used in the safety phase
	values   int
	// intercept sees each proposal of an ISR, and reports whether it is lost. It may be nil.
	intercept func(partition int32, p replication.Proposal) bool
}

func newCluster(s *sim.Sim, with settings) *cluster {
	c := &cluster{Sim: s, settings: with}
	c.oracle = oracle{c: c, leaders: map[leaderEpoch]meta.ID{}}
	c.quorum = newQuorum(c)
	for id := range int32(nodes) {
		c.brokers = append(c.brokers, newBroker(c, id+1))
	}
	c.every(120*time.Millisecond, c.work)
	s.Check("ISR and ELR", c.oracle.electable)
	s.Goal("all replicas are in sync and equal", c.oracle.converged)
	if c.tiered {
		c.addTier()
	}
	return c
}

func (c *cluster) broker(id int32) *broker { return c.brokers[id-1] }

// every calls f at random times, with a mean distance of d.
func (c *cluster) every(d time.Duration, f func()) {
	c.After(c.Between(0, 2*d), func() {
		f()
		c.every(d, f)
	})
}

// send is sim.Send with a long tail of delays. A message must be able to outlast an election or
// a restart, or the rules about stale requests are never needed.
func (c *cluster) send(from, to *sim.Node, deliver func()) {
	delay := c.Between(0, c.latency)
	if c.Phase() == sim.Safety {
		c.faultyAt = c.Now()
		if c.Now() < c.cutUntil[from.ID][to.ID] || c.Chance(c.unreliable) {
			return
		}
		if c.Chance(c.unreliable) {
			c.send(from, to, deliver)
		}
		if c.Chance(c.unreliable) {
			delay = c.Between(0, longestDelay)
		}
	}
	c.After(delay, func() {
		if to.Up() {
			deliver()
		}
	})
}

// reconnecting reports whether followers still repeat their fetches, as after a broken
// connection. They stop soon after the faults, so that a missed wake-up shows.
func (c *cluster) reconnecting() bool { return c.Now() < c.faultyAt+2*longestDelay }

// fetchSize returns how many records fit into the next answer.
func (c *cluster) fetchSize() int {
	if c.Phase() == sim.Safety && c.Chance(0.5) {
		return 1 + c.Rand.IntN(3)
	}
	return 100
}

// work does what clients, retention and compaction do. It writes to every node that believes
// itself a leader.
func (c *cluster) work() {
	if c.oracle.topic == nil {
		c.quorum.ask(meta.CreateTopics{Topics: []meta.NewTopic{{Name: topicName, Partitions: 1, ReplicationFactor: 3, Configs: c.configs}}}, nil)
		return
	}
	if c.Left() < 10*time.Second {
		return
	}
	index := c.Rand.IntN(len(c.oracle.topic.Partitions))
	for _, b := range c.brokers {
		switch r := b.replicas[index]; {
		case !b.Up() || r.leader == nil && r.follower == nil:
		case c.compacted && c.Chance(0.05):
			r.compact()
		case r.tier != nil && c.Chance(0.15):
			c.oracle.sample(r)
		case r.leader == nil:
		case c.Chance(0.01):
			r.deleteRecords(r.log.high - c.Rand.Int64N(10))
		case r.tier != nil && c.Chance(0.7):
			r.transact()
		case c.compacted && c.Chance(0.3):
			r.produce(record{key: c.key(), value: tombstone}, true)
		default:
			c.values++
			r.produce(record{key: c.key(), value: c.values}, c.Chance(0.7) || c.allAcks)
		}
	}
}

// key returns a random key. Most are rare, so that a value that escapes its tombstone lasts.
func (c *cluster) key() int {
	if c.Chance(0.7) {
		return 0
	}
	return c.Rand.IntN(keys)
}
