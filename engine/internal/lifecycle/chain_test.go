package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestChains holds law 17.
func TestChains(t *testing.T) { playChains(t, drawChain, testseed.Size(6, 100)) }

// TestUncutChains shows that the model of law 17 demands no more of a chain than one pipeline does.
func TestUncutChains(t *testing.T) { playChains(t, drawUncutChain, testseed.Size(2, 20)) }

func playChains(t *testing.T, draw func(seed uint64) chainScenario, seeds int) {
	for seed := range testseed.Range(seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := draw(seed)
			v := s.play(t)
			if v == nil {
				return
			}
			if *shrinking {
				_, v = shrink(s, v, func(s chainScenario) *violation { return s.play(t) })
			}
			t.Errorf("%s; repeat with -seed %d\n\n%s", v.symptom, seed, v.detail)
		})
	}
}

// A chainScenario is one case of law 17. No worker runs at its beginning.
type chainScenario struct {
	chain
	steps []chainStep
}

// A chainStep happens to a chain. Shrinking removes steps and nodes, so one that cannot happen does nothing.
type chainStep interface{ play(*chainWorld) }

// A chainWorld is a world that plays a chainScenario. It has a stage for each file.
type chainWorld struct {
	*liveWorld
	chain      chain
	input      []record              // so far
	partitions map[string]int        // by topic that exists
	paused     map[int]bool          // by file
	rewound    map[int]bool          // by file
	excused    map[workersNode]int64 // late rows
	outputs    map[string]*chainOutput
	unread     map[string]bag // by topic, the rows that compaction has removed before its reader came to them
}

func (s chainScenario) play(t *testing.T) *violation {
	w := &chainWorld{
		liveWorld: &liveWorld{}, chain: s.chain,
		partitions: map[string]int{}, paused: map[int]bool{}, rewound: map[int]bool{},
		outputs: map[string]*chainOutput{}, unread: map[string]bag{},
	}
	v := inWorld(t, scenario{pipeline: pipeline{tasks: 1, compactEvery: compactEvery}}, func(inner *world) {
		w.world = inner
		w.create()
		err := determined(func() {
			for _, step := range s.steps {
				w.played++
				step.play(w)
			}
			w.finish()
		})
		// Without the rows that compaction removes unread, other rows can tie. No draw foresees that, and from then on the
		// scenario has several right results.
		if err != nil && len(w.unread) > 0 {
			t.Logf("the scenario ends early: %v", err)
			return
		}
		check(err)
	})
	if v != nil {
		slices.SortStableFunc(w.story, func(a, b string) int { return cmp.Compare(a[:len(clockFormat)], b[:len(clockFormat)]) })
		v.detail = fmt.Sprintf("%v\n%s\n\n%s", s.chain, strings.Join(w.story, "\n"), v.detail)
	}
	return v
}

func (w *chainWorld) create() {
	for _, name := range w.chain.usedTopics() {
		topic := w.chain.topics[name]
		spec := client.TopicSpec{Name: name, Partitions: int32(topic.partitions)}
		if topic.compacted {
			spec.Configs = map[string]string{"cleanup.policy": "compact", "segment.ms": "300", "min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": neverMs}
		}
		check(w.client.CreateTopics(w.ctx, spec))
		w.partitions[name] = topic.partitions
		if !w.chain.isInput(name) {
			w.outputs[name] = &chainOutput{earlier: bag{}, compacted: bag{}}
		}
	}
	for file, f := range w.chain.files {
		if w.chain.nodesOf(file) == nil {
			f.workers = 0
		}
		w.addStage(liveFile{name: fileName(file), workers: f.workers, text: w.chain.yaml(file)})
	}
}

// finish sends a much later row to every partition of the input, so that the results of all others are due.
func (w *chainWorld) finish() {
	var last []record
	for _, name := range sortedKeys(w.partitions) {
		for split := 0; split < w.partitions[name] && w.chain.isInput(name); split++ {
			n := int64(len(last))
			at := 2*firstTime + 1 + n // on a window's start, the row would tie with that window's result
			last = append(last, chainRecord(name, split, 1000+n, fmt.Sprint("z", n), 1, at))
		}
	}
	inflow{rows: last}.play(w)
	catchUp{}.play(w)
	time.Sleep(inFlight) // a row that is written twice can follow those that are due
	w.await()
	w.awaitCheck(w.checkQueries)
}

func chainRecord(topic string, split int, id int64, k string, v, at int64) record {
	return record{source: topic, split: split, time: at, values: values{"id": id, "k": k, "v": v, "at": timestamp(at)}}
}
