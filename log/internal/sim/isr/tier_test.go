package isr

import (
	"strconv"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim"
	"github.com/millrace/millrace/log/internal/tier"
)

// tiering holds the settings of a history with a tier.
type tiering struct {
	tiered   bool
	tieredAt time.Duration // when the topic is switched over, or 0 if it is created so
	unclean  bool          // replicas outside the ISR and the ELR may be elected
	// localRecords is how many uploaded records an eviction leaves at most. totalRecords is the retention, or 0.
	localRecords, totalRecords int64
}

func randomTiering(s *sim.Sim) tiering {
	return tiering{tiered: true, localRecords: []int64{0, 5, 100}[s.Rand.IntN(3)], totalRecords: []int64{0, 3, 20}[s.Rand.IntN(3)]}
}

// tieredChaos adds a tier and its faults to chaos.
func tieredChaos(s *sim.Sim) {
	with := randomSettings(s)
	with.compacted, with.tiering = false, randomTiering(s)
	if with.unclean = s.Chance(0.5); !with.unclean && s.Chance(0.3) {
		with.tieredAt = s.Between(time.Second, 15*time.Second)
	}
	s.Logf("%+v", with)
	n := unleash(newCluster(s, with))
	faults := []func(){n.stopStore}
	if with.unclean {
		faults = append(faults, n.reinstate, n.reinstate, n.reinstate)
	}
	if with.unclean && n.destructive { // a sole replica would lose records without an election
		faults = append(faults, n.blackout)
	}
	if s.Chance(0.3) {
		faults = append(faults, n.fork)
	}
	n.every(5*time.Second, func() {
		if s.Phase() == sim.Safety && n.oracle.topic != nil {
			faults[s.Rand.IntN(len(faults))]()
		}
	})
}

// Every replica serves the committed records from the start on, with the right outcome of each
// transaction, and no batch is stored twice. An unclean election loses nothing that the tier has.
func TestTierLosesNothing(t *testing.T) { sim.Run(t, testseed.Size(20, 200), phases, tieredChaos) }

func TestTieredHistoriesRepeat(t *testing.T) { sim.Repeatable(t, 7, phases, tieredChaos) }

// addTier gives the cluster a store, and its topic the configs that use it.
func (c *cluster) addTier() {
	c.store = c.Node(storeID, func(*sim.Node) {})
	for i := range c.folders {
		c.folders[i] = folder{}
	}
	c.quorum.commit([]meta.Record{&meta.Feature{Name: meta.FeatureVersion, Level: meta.TierLevel}, &meta.Tier{ID: meta.NewID(c.Rand)}})
	c.configs = []meta.ConfigValue{{Key: "remote.storage.enable", Value: strconv.FormatBool(c.tieredAt == 0)},
		{Key: "unclean.leader.election.enable", Value: strconv.FormatBool(c.unclean)}}
	c.every(time.Second, func() {
		if t := c.oracle.topic; t != nil && !t.Tiered() && c.Now() > c.tieredAt {
			c.quorum.ask(meta.AlterConfigs{Topics: []meta.ConfigChanges{{Topic: meta.TopicRef{Name: topicName},
				Changes: []meta.ConfigChange{{Key: "remote.storage.enable", Value: "true"}}}}}, nil)
		}
	})
	c.Goal("the tier is complete", c.oracle.uploaded)
}

func (n *nemesis) stopStore() {
	n.store.Crash()
	n.After(n.outage(), n.store.Restart)
}

// blackout cuts the power of all nodes. Unless they always sync, every log may then end below the tier.
func (n *nemesis) blackout() {
	for _, b := range n.brokers {
		b.cutPower()
		n.kill(b)
	}
}

// reinstate cuts a leader off, so that it appends other records than its successor uploads. Then
// the other nodes stop or are cut off in turn, which gives it the partition back uncleanly.
func (n *nemesis) reinstate() {
	leader, pause := n.oracle.topic.Partitions[0].Leader, n.timing.SessionTimeout+n.Between(time.Second, 2*time.Second)
	if leader < 0 {
		return
	}
	for other := range n.cutUntil {
		n.cutUntil[other][leader], n.cutUntil[leader][other] = n.Now()+pause, n.Now()+pause
	}
	n.After(pause, func() {
		crash := n.Chance(0.5)
		for _, b := range n.brokers {
			switch {
			case b.ID == leader || n.Phase() != sim.Safety:
			case crash:
				b.Crash()
				n.After(n.timing.SessionTimeout, b.Restart)
			default:
				n.cutUntil[b.ID][0], n.cutUntil[0][b.ID] = n.Now()+pause, n.Now()+pause+time.Second
				n.cutUntil[leader][b.ID] = n.cutUntil[0][b.ID]
			}
		}
	})
}

// fork has a second cluster, restored from a backup of this one, continue the chain with two objects.
func (n *nemesis) fork() {
	h := &n.oracle.partitions[0]
	if h.tier == nil || h.tier.End < 0 || h.forked {
		return
	}
	n.Logf("the chain forks at %d", h.tier.End)
	o := tier.Object{To: h.tier.End, ID: h.tier.Last}
	for range 2 {
		o = tier.Object{From: o.To, To: o.To + 1 + n.Rand.Int64N(4), ID: n.Rand.Uint64() | 1, Previous: o.ID}
		n.folders[0][o.ID] = &object{Object: o}
	}
	h.forked, h.foreign = true, o.Previous
}
