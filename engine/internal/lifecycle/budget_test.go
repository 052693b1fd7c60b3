package lifecycle

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
)

// The model knows no budget, so results that equal it do not depend on one. The exception needs no
// code here: under pressure a finished file follows the others, and a scenario in which that could make
// a row late is never drawn (see watermarkAtMost).

// budget sets the limits of the workers that start later, below what a file can ask for. With a
// state_memory of 0, every epoch evicts all state, and every window closes in steps.
type budget struct {
	stateBytes, epochBytes int64
	checkpoint             time.Duration
}

func (b budget) String() string {
	return fmt.Sprintf("later workers have state_memory: %d, uncommitted_max_bytes: %d, checkpoint: %v", b.stateBytes, b.epochBytes, b.checkpoint)
}

func (b budget) play(w *world) { w.budget = &b }

// limit applies the budget, if there is one.
func (b *budget) limit(g *dsl.Graph) *dsl.Graph {
	if b != nil {
		g.Options.StateMemory, g.Options.UncommittedMaxBytes, g.Options.Checkpoint = b.stateBytes, b.epochBytes, b.checkpoint
	}
	return g
}

// drawBudgets gives half of all scenarios a small budget, and changes it between their runs.
func (d *drawer) drawBudgets() {
	if d.oneIn(2) {
		return
	}
	small := func() event {
		return budget{pick[int64](d, 0, 0, 0, 16<<10, 64<<10), pick[int64](d, 300, 64<<20), pick(d, time.Second, 2*time.Second, time.Hour)}
	}
	for range d.IntN(4) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), pick[event](d, small(), budget{256 << 20, 64 << 20, 2 * time.Second}))
	}
	d.history = slices.Insert(d.history, pick(d, 1, 1, 1+d.IntN(len(d.history))), small())
}
