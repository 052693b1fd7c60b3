package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestLongTails holds the laws for state whose checkpoints wait as if it were large, and for restores that are killed.
func TestLongTails(t *testing.T) { playSeeds(t, withLongTails(draw), testseed.Size(2, 40)) }

func TestLongTailsOfShards(t *testing.T) {
	testseed.Slow(t)
	playSeeds(t, withLongTails(drawShared), 4)
}

func TestLongTailsOfRewinds(t *testing.T) {
	playSeeds(t, withLongTails(withRewinds(draw)), testseed.Size(1, 15))
}

// withLongTails makes the small stores of scenarios count as large. A single worker is also killed while it restores.
func withLongTails(draw func(seed uint64) scenario) func(seed uint64) scenario {
	return func(seed uint64) scenario {
		d := &drawer{Rand: rand.New(rand.NewPCG(seed, 2))}
		d.scenario = draw(d.Uint64())
		d.pipeline.checkpointStateBytes = pick[int64](d, 32, 128, 512)
		if d.pipeline.workers > 0 || d.pipeline.tied { // the model cannot judge a run with ties
			return d.scenario
		}
		for range 1 + d.IntN(2) {
			kills := history{crashInRestore{1 + d.IntN(8), d.oneIn(2), d.oneIn(2)}, crashInRestore{1 + d.IntN(4), d.oneIn(2), false}}
			before := pick[event](d, run{}, crash{step: d.step()})
			s := scenario{d.pipeline, slices.Insert(slices.Clone(d.history), 1+d.IntN(len(d.history)), append(history{before}, kills[:1+d.IntN(2)]...)...)}
			if s.isValid() {
				d.scenario = s
			}
		}
		return d.scenario
	}
}

// crashInRestore kills the running worker, and then the next one in the middle of its restore. That worker gets the
// changelog one batch at a time, evicts every record, and writes a checkpoint after each fetch.
type crashInRestore struct {
	step            int
	powerCut, wipes bool
}

func (c crashInRestore) String() string {
	return fmt.Sprintf("a worker is killed at step %d of its restore (power cut: %v, on an empty disk: %v)", c.step, c.powerCut, c.wipes)
}

func (c crashInRestore) play(w *world) {
	if w.active != nil {
		crash{step: 1}.play(w)
	}
	if c.wipes {
		w.here.disk = vfstest.NewMem()
	}
	usual := w.budget
	w.budget = &budget{epochBytes: 64 << 20, checkpoint: time.Nanosecond}
	w.active = w.newWorker(w.here)
	w.budget = usual
	w.active.link.holdInRestore(c.step)
	w.active.start()
	crash{c.step, c.powerCut}.play(w)
}
