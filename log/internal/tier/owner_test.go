package tier

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim/mutant"
)

// simulateOwners runs a history for each seed, from a cluster of one or three nodes that owns its tier.
func simulateOwners(t *testing.T, history func(original *simCluster)) {
	for seed := range testseed.Explore(testseed.Size(10, 80)) {
		synctest.Test(t, func(t *testing.T) {
			s := &ownerSim{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0))}
			s.objects = map[string][]byte{markerKey(meta.ID{1}, 0, meta.ID{2}): {}}
			c := &simCluster{ownerSim: s, size: 1 + 2*int32(seed%2), period: simPeriod, image: meta.NewImage()}
			c.commit(&meta.Cluster{ID: meta.ID{1}}, &meta.Feature{Name: meta.FeatureVersion, Level: meta.RecoveryLevel}, &meta.Tier{ID: meta.ID{2}})
			c = c.copy()
			c.start(false)
			time.Sleep(3*simPeriod + c.upTo(simPeriod))
			history(c)
			for _, c := range s.clusters {
				c.stop()
			}
			s.late.Wait()
		})
	}
}

// expectOwner ends all faults, and expects that c then writes and every other cluster reports that.
func (c *simCluster) expectOwner() {
	c.locked(func() { c.flaky, c.blocked = false, "" })
	time.Sleep(20 * simPeriod)
	c.locked(func() { c.writes = 0 })
	time.Sleep(2 * simPeriod)
	all, _ := (&meteredStore{store: c}).listMarkers(c.t.Context(), meta.ID{1})
	c.locked(func() {
		if c.writes == 0 || len(all) > 2 {
			c.failf("cluster %d has written %d times, and the bucket has %d markers", c.name, c.writes, len(all))
		}
		for _, other := range c.clusters {
			for _, n := range other.nodes {
				if (other == c) != (n.Fault() == nil) {
					c.failf("cluster %d should own the tier, and cluster %d reports: %v", c.name, other.name, n.Fault())
				}
			}
		}
	})
}

func (c *simCluster) claim() error {
	_, err := c.nodes[0].Claim(c.t.Context(), nil, nil, false)
	return err
}

func TestOwnerNeverLosesItsTierToItself(t *testing.T) {
	simulateOwners(t, func(c *simCluster) {
		c.locked(func() { c.flaky = true })
		for range 200 {
			time.Sleep(c.upTo(simPeriod / 2))
			switch c.intN(40) {
			case 0:
				c.start(c.intN(2) == 0)
			case 1, 2:
				c.locked(func() { c.controller = c.rng.Int32N(c.size) })
			}
			for _, n := range c.nodes {
				if n.Stats().NeedsClaim {
					c.failf("the only cluster reports: %v", n.Fault())
				}
			}
		}
		c.expectOwner()
	})
}

func TestOwnerWinsWhileItRuns(t *testing.T) {
	simulateOwners(t, func(c *simCluster) {
		d := c.copy()
		d.period = minPeriod
		d.start(false)
		if c.intN(2) == 0 {
			d.start(true)
		}
		c.expectOwner()
		if d.nodes[0].Refusal() == nil {
			c.failf("the copy takes writes")
		}
	})
}

func TestOwnerIsNeverDoubled(t *testing.T) {
	simulateOwners(t, func(c *simCluster) {
		if c.intN(2) == 0 {
			c.stop()
			c.copy().start(true)
			c.start(true)
			time.Sleep(3 * simPeriod)
		}
		c.locked(func() { c.flaky = c.rng.IntN(3) > 0 })
		for range 6 {
			c.locked(func() { c = c.writer })
			c.locked(func() { c.blocked = []string{"", "put", "list", "answer"}[c.rng.IntN(4)] })
			time.Sleep(c.upTo(2 * simPeriod))
			switch other := c.clusters[c.intN(len(c.clusters))]; c.intN(4) {
			case 0:
				_ = other.claim()
			case 1:
				other.start(false)
			default:
				c.copy().start(false)
			}
			time.Sleep(c.upTo(14 * simPeriod))
			c.locked(func() { c.blocked = "" })
		}
		c.locked(func() { c.flaky = false })
		time.Sleep(8 * simPeriod) // a late claim would win
		last := c.clusters[c.intN(len(c.clusters))]
		if err := last.claim(); err != nil {
			c.failf("the last claim: %v", err)
		}
		last.expectOwner()
	})
}

func TestAwaitSilence(t *testing.T) {
	simulateOwners(t, func(c *simCluster) {
		if AwaitSilence(c.t.Context(), c, meta.ID{1}) == nil {
			c.failf("a running owner counts as silent")
		}
		c.stop()
		if err := AwaitSilence(c.t.Context(), c, meta.ID{1}); err != nil {
			c.failf("after it has stopped: %v", err)
		}
	})
}

func TestMutantsAreFound(t *testing.T) {
	mutant.Find(t, ".", mutant.For("^TestOwnerNeverLosesItsTierToItself$", []mutant.Mutation{
		{"the metadata comes before the bucket", "renewal.go", "next.Index = int64(im.Index())", "@; if BROKEN { t.markers.putMarker(ctx, im.ClusterID(), next) }"},
		{"an unseen name is tried again", "renewal.go", "if next == seen", "@ || BROKEN"},
		{"a listing shows the marker", "renewal.go", "if !all.endWith(next)", "@ && !BROKEN"},
		{"a node catches up first", "owner.go", "if o.markers.aheadOf(t.o.Image().Tier())", "@ && !BROKEN"},
	}), mutant.For("^TestOwnerWinsWhileItRuns$", []mutant.Mutation{
		{"a new controller waits for the original", "renewal.go", "case cautious", "@ && !BROKEN"},
		{"it waits by the original's period", "renewal.go", "cautious := t.mayBeCopy(seen)", "@; if BROKEN && r.quiet > quietPeriods*t.period() { r.quiet = time.Hour }"},
		{"a clean stop does not shorten that", "renewal.go", "return seen.Index < previous", "@ && !BROKEN"},
	}), mutant.For("^TestOwnerIsNeverDoubled$", []mutant.Mutation{
		{"the marker is alone at its number", "marker.go", "return top.number == m.Number", "if BROKEN { return top.number == m.Number }; @"},
		{"a lease ends", "owner.go", "o.record.Seen.Number == 0", "@ || BROKEN"},
		{"a lease counts from the start of the listing", "owner.go", "o.record = im.Tier()", "@; if BROKEN { o.at = time.Now() }"},
		{"the marker was chosen after the start", "owner.go", "o.record.Seen.Index >= t.o.Broker().Epoch", "@ || BROKEN"},
		{"it waits for the original's leases", "renewal.go", "if cautious", "@ && !BROKEN"},
		{"a claim waits", "claim.go", "// An older program", "if BROKEN { return m, nil }\n@"},
	}))
}
