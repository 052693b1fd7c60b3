package pipecmd

import (
	"testing"

	"github.com/millrace/millrace/cli/internal/memory"
	"github.com/millrace/millrace/dsl"
)

// A pipeline without state_memory got 256 MiB, whatever the machine or --state-memory offered.
func TestOnlyUnsetStateMemoryFollowsThePool(t *testing.T) {
	for unset, want := range map[bool]int64{true: 2 << 30, false: 256 << 20} {
		f := runFlags{stateMemory: 2 << 30}
		r := runner{memory: memory.NewPool(f.poolSize())}
		m := r.joinMemory(dsl.Options{StateMemory: 256 << 20, StateMemoryUnset: unset})
		if _, share := m.Budget.MemoryBytes(); share != want {
			t.Errorf("unset is %t: the share is %d MiB, want %d", unset, share>>20, want>>20)
		}
		m.Leave()
	}
}
