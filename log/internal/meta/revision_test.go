package meta

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// brokenInvariant returns the invariant of revision that p breaks, or "". old may be nil.
func brokenInvariant(im *Image, t *Topic, old, p *Partition) string {
	up := func(n int32) bool { return im.Broker(n).up() }
	complete := slices.Concat(p.ISR, p.ELR)
	switch {
	case len(filter(p.Nodes(), p.Complete)) != len(complete):
		return "ISR and ELR overlap or have a node that is no replica"
	case len(p.ELR) > 0 && len(p.ISR) >= t.MinInSync(p):
		return "an ELR although the high watermark can move"
	case len(filter(p.ISR, up)) < len(p.ISR):
		return "a fenced node in the ISR"
	case p.Leader == -1 && slices.ContainsFunc(complete, up), p.Leader != -1 && !slices.Contains(p.ISR, p.Leader):
		return "no leader from the ISR"
	case slices.ContainsFunc(p.ISR, func(n int32) bool { return im.Broker(n).fitness() > im.Broker(p.Leader).fitness() }):
		return "a fitter node could lead"
	case len(without(p.Adding, p.Target...)) > 0 || len(p.original()) == 0:
		return "adding what is not wanted"
	case old == nil || old.Leader == p.Leader:
	case old.LeaderEpoch == p.LeaderEpoch:
		return "two leaders in one epoch"
	case old.Leader == -1 && !old.Complete(p.Leader) && p.UncleanEpoch != p.LeaderEpoch:
		return "an unclean election that is not recorded"
	}
	return ""
}

// TestRandomScenarios checks the invariants after every batch of a random script, and that the
// controller finishes its work once the faults have ended.
func TestRandomScenarios(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Range(testseed.Size(10, 20)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s, r := &scenario{t: t}, rand.New(rand.NewPCG(seed, 0))
			s.play("cluster 5 sync=os")
			s.play("create a assign=1+2+3,2+3+4,3+4+5")
			for range 120 {
				s.play(randomCommand(r))
			}
			for id := 1; id <= 8; id++ {
				s.play(fmt.Sprint("start ", id))
			}
			for _, p := range partitionsOf(s.image) {
				s.step(Request{Body: ElectLeaders{Unclean: true, Partitions: []PartitionRef{{p.Topic, p.Index}}}})
			}
			for range 6 {
				s.play("sync")
				s.play("wait 2s")
			}
			for _, p := range partitionsOf(s.image) {
				unfit := slices.ContainsFunc(p.Nodes(), func(n int32) bool { return s.image.Broker(n).fitness() != fit })
				if unfit || p.Target != nil || len(p.ISR) < len(p.Replicas) || p.Leader != p.Replicas[0].NodeID || strings.Contains(s.out.String(), "this bug") {
					t.Fatalf("%s\nnot settled: %+v", s.out.String(), p)
				}
			}
		})
		if testing.Short() || t.Failed() {
			return
		}
	}
}

func randomCommand(r *rand.Rand) string {
	commands := []string{"start N", "start N", "start N rebooted", "kill N", "cut N", "heal N", "stop N", "disk N full", "disk N ok", "clock N 1h",
		"wait 1s", "wait 1s", "wait 7s", "sync", "sync", "failover", "isr P L", "lost P N", "move P L", "move P L", "move P cancel",
		"elect P", "elect P unclean", "config a min.insync.replicas:N", "config a -min.insync.replicas", "config * min.insync.replicas:N",
		"retire N", "retire N cancel", "retire N dead", "retire N dead loss"}
	var list []string
	for _, n := range r.Perm(5)[:1+r.IntN(3)] {
		list = append(list, fmt.Sprint(n+1))
	}
	return strings.NewReplacer("N", list[0], "L", strings.Join(list, "+"), "P", fmt.Sprint("a/", r.IntN(3))).Replace(commands[r.IntN(len(commands))])
}

func crowdedScenario(t testing.TB, partitions int) *scenario {
	s := &scenario{t: t}
	s.play("cluster 3")
	s.quiet = true
	s.play(fmt.Sprint("create a partitions=", partitions))
	s.wait(time.Second)
	return s
}

func TestCostDoesNotGrowWithPartitions(t *testing.T) {
	few, many := crowdedScenario(t, 1), crowdedScenario(t, 1000)
	idle := func(s *scenario) float64 { return testing.AllocsPerRun(3, func() { s.wait(time.Second) }) }
	if a, b := idle(few), idle(many); b > 2*a {
		t.Errorf("an idle second allocates %v times with one partition, %v times with many", a, b)
	}
	for _, s := range []*scenario{few, many} {
		s.play("kill 1")
		s.wait(2 * time.Second)
	}
	if few.image.Index() != many.image.Index() || many.elections.Clean < 333 {
		t.Errorf("the logs end at %d and %d, after %+v", few.image.Index(), many.image.Index(), many.elections)
	}
}

func TestLateRefusalDoesNotFence(t *testing.T) {
	s := crowdedScenario(t, 1)
	s.play("kill 2")
	for len(s.inputs) == 0 { // holds back the answer to the probe
		s.now += 100 * time.Millisecond
		s.runner.Step(s.now, Request{Body: DescribeNodes{}})
	}
	late := s.inputs[0].(Refused)
	s.inputs = nil
	s.play("start 2")
	if s.step(late); s.image.Broker(2).Fenced {
		t.Error("a probe of the previous process fenced the new one")
	}
}

func TestNothingAboveTheFinalizedLevelIsProposed(t *testing.T) {
	s := &scenario{t: t}
	s.play("cluster 1 level=1")
	for _, level := range []int{1, 2} {
		s.play(fmt.Sprint("finalize ", level))
		for _, r := range []Record{&BrokerChange{NodeID: 1}, &Node{NodeID: 1, Directory: testID(1)}, &Broker{NodeID: 2, Fenced: true}} {
			if s.ask(ProposeRecords{[]Record{r}}); (s.response == nil) != (level == 2) {
				t.Errorf("%T at level %d: %v", r, level, s.response)
			}
		}
	}
}

// BenchmarkFence measures the decision to fence one of three nodes with 10 000 partitions.
func BenchmarkFence(b *testing.B) {
	im := crowdedScenario(b, 10_000).image
	for b.Loop() {
		if _, err := reviseReplicasOf(im, 1, []Record{&BrokerChange{NodeID: 1, Fenced: true}}, nil); err != nil {
			b.Fatal(err)
		}
	}
}

func TestFinalizeWaitsForEveryNode(t *testing.T) {
	s := &scenario{t: t}
	s.play("cluster 1 level=1")
	old := Broker{NodeID: 2, Directory: testID(2), Incarnation: testID(9), Features: []FeatureRange{{FeatureVersion, 1, 1}}}
	s.ask(RegisterBroker{Broker: old})
	if s.play("finalize 2"); s.response == nil {
		t.Error("finalized while node 2 runs the old program")
	}
	s.play("start 2")
	if s.play("finalize 2"); s.response != nil {
		t.Fatal(s.response)
	}
	if s.ask(RegisterBroker{Broker: old, KnownEpoch: s.epoch(2)}); s.response == nil {
		t.Error("the old program registered after the level was finalized")
	}
}
