package state

import (
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/statestore"
)

// A rebuild took options.state_memory also where the worker's share was smaller, as in a small container.
func TestTemporaryBudgetKeepsToTheWorkersShare(t *testing.T) {
	p := &plan.Plan{Graph: &dsl.Graph{Options: dsl.Options{StateMemory: 256 << 20}}}
	for share, want := range map[int64]int64{64 << 20: 64 << 20, 6 << 30: 256 << 20} {
		b := Backend{Options: Options{Plan: p, Stores: NewStores(StoresOptions{Plan: p, Budget: statestore.NewBudget(share)})}}
		if _, got := b.TemporaryBudget().MemoryBytes(); got != want {
			t.Errorf("beside a share of %d MiB it caches %d MiB, want %d", share>>20, got>>20, want>>20)
		}
	}
}
