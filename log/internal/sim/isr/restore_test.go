package isr

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim"
)

// All nodes crash, and one returns on a snapshot of its disk. The quorum would normally refuse it,
// but here it is accepted and may be elected. Nothing committed is lost all the same.
func TestRestoredDiskLosesNothing(t *testing.T) {
	sim.Run(t, testseed.Size(20, 200), phases, func(s *sim.Sim) { restoreDisk(s, tiering{}) })
}

// The snapshot may end below the tier, and the other nodes have committed records above it.
func TestRestoredDiskBehindTheTier(t *testing.T) {
	sim.Run(t, testseed.Size(10, 100), phases, func(s *sim.Sim) { restoreDisk(s, randomTiering(s)) })
}

func restoreDisk(s *sim.Sim, with tiering) {
	// A leader that has taken acks=1 writes does not give way by itself. It is deposed, which
	// takes a follower that has saved its high watermark.
	saved := s.Chance(0.5)
	c := newCluster(s, settings{policy: "always", timing: meta.Timing{LeaderReturn: time.Second}.WithDefaults(),
		maxLag: 3 * time.Second, latency: s.Between(time.Millisecond, 80*time.Millisecond), allAcks: !saved, tiering: with})
	s.After(s.Between(5*time.Second, 8*time.Second), func() {
		victim := c.broker(c.oracle.topic.Partitions[0].Replicas[s.Rand.IntN(3)].NodeID)
		snapshot := victim.logs[0].clone()
		s.After(s.Between(0, 3*time.Second), func() { restoreAfterOutage(c, victim, snapshot, saved) })
	})
}

func (l *diskLog) clone() *diskLog {
	c := *l
	c.records, c.epochs = slices.Clone(l.records), slices.Clone(l.epochs)
	return &c
}

func restoreAfterOutage(c *cluster, victim *broker, snapshot *diskLog, saved bool) {
	c.Logf("node %d is restored to offset %d of %d", victim.ID, snapshot.end, victim.logs[0].end)
	for _, b := range c.brokers {
		if l := b.logs[0]; l != nil && saved {
			l.savedHigh = c.oracle.partitions[0].end()
		}
		b.cutPower()
		c.After(c.Between(time.Second, 4*time.Second), b.Restart)
	}
	victim.logs[0], victim.restored = snapshot, true
}
