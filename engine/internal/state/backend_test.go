package state

import (
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/statestore"
)

// With the share of a small container, buffers for 256 MiB took the process beyond its documented size.
func TestBufferMemory(t *testing.T) {
	for _, c := range []struct {
		unset             bool
		shareMiB, wantMiB int64
	}{{true, 6000, 256}, {true, 85, 85}, {true, 1, 32}, {false, 85, 256}} {
		p := &plan.Plan{Graph: &dsl.Graph{Options: dsl.Options{StateMemory: 256 << 20, StateMemoryUnset: c.unset}}}
		b := Backend{Options: Options{Plan: p, Stores: NewStores(StoresOptions{Plan: p, Budget: statestore.NewBudget(c.shareMiB << 20)})}}
		if got := b.BufferMemory() >> 20; got != c.wantMiB {
			t.Errorf("%+v: got %d MiB", c, got)
		}
	}
}
