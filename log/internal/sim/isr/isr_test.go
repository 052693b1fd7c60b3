package isr

import (
	"math"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim"
)

// phases leaves all faults to the scenario.
var phases = sim.Options{Safety: 30 * time.Second, Liveness: 20 * time.Second, FaultEvery: math.MaxInt64 / 4}

// randomSettings has short timeouts, so that many of them expire.
func randomSettings(s *sim.Sim) settings {
	return settings{
		policy:     []string{"always", "interval", "os"}[s.Rand.IntN(3)],
		timing:     meta.Timing{SessionTimeout: 2 * time.Second, StuckSync: time.Second, LeaderReturn: time.Second}.WithDefaults(),
		maxLag:     s.Between(time.Second, 3*time.Second),
		compacted:  s.Chance(0.4),
		latency:    s.Between(time.Millisecond, 80*time.Millisecond),
		unreliable: []float64{0, 0.03, 0.15}[s.Rand.IntN(3)],
	}
}

// chaos is a history of random faults.
func chaos(s *sim.Sim) {
	with := randomSettings(s)
	s.Logf("%+v", with)
	unleash(newCluster(s, with))
}

func TestNothingCommittedIsLost(t *testing.T) { sim.Run(t, testseed.Size(40, 1000), phases, chaos) }

func TestHistoriesRepeat(t *testing.T) { sim.Repeatable(t, 7, phases, chaos) }

// With the default timeouts, the partition of a failed leader commits again within a bound of
// simulated time, and no other node is fenced. In half of the histories the controller fails too.
func TestFailover(t *testing.T) {
	for _, fault := range []struct {
		name   string
		within time.Duration
		inject func(*broker)
	}{
		{"shutdown", 2 * time.Second, func(b *broker) { b.stopping = true; b.After(10*time.Second, b.Crash) }},
		{"kill", 3 * time.Second, func(b *broker) { b.Crash() }},
		{"full disk", 3 * time.Second, func(b *broker) { b.fullUntil = phases.Safety }},
		{"stuck disk", 10 * time.Second, func(b *broker) { b.stuckSince, b.stuckUntil = b.c.Now(), phases.Safety }},
		{"power cut", 10 * time.Second, (*broker).cutPower},
	} {
		t.Run(fault.name, func(t *testing.T) {
			sim.Run(t, testseed.Size(3, 30), phases, func(s *sim.Sim) {
				c := newCluster(s, settings{policy: "always", timing: meta.Timing{}.WithDefaults(), maxLag: 10 * time.Second, latency: 5 * time.Millisecond})
				s.After(s.Between(10*time.Second, 11*time.Second), func() { failLeader(c, fault.inject, fault.within) })
			})
		})
	}
}

func failLeader(c *cluster, inject func(*broker), within time.Duration) {
	before := c.oracle.topic.Partitions[0]
	inject(c.broker(before.Leader))
	if c.Chance(0.5) {
		c.quorum.Crash()
		c.After(within/5, c.quorum.Restart)
	}
	c.After(within, func() {
		if epochs := c.oracle.partitions[0].committedIn; epochs[len(epochs)-1] == before.LeaderEpoch {
			c.Fail("no new leader has committed a record after %s", within)
		}
		for _, im := range c.quorum.images {
			if p := im.Partition(before.Topic, 0); p != nil && p.Epoch > before.Epoch && len(p.ISR) < 2 {
				c.Fail("a healthy node left the ISR at index %d", im.Index())
			}
		}
	})
}
