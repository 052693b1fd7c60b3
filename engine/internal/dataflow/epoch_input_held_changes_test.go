package dataflow

import (
	"testing"

	"github.com/millrace/millrace/engine/internal/monitor"
)

// A join of two tables took half as much again as the limit of resident memory.
func TestEpochsFollowTheChangesThatAreHeld(t *testing.T) {
	node := &monitor.Node{}
	h := heldChanges{limit: 4000 * heldRowBytes, nodes: []*monitor.Node{node}, inputs: 4, perRow: 4}
	for i, epoch := range []struct{ fits, read, held int64 }{
		{1000, 1000, 500}, {1000, 1000, 500}, {2000, 0, 0}, // few rows arrive, so epochs double
		{4000, 0, 0}, {4000, 1000, 500}, // idle epochs tell nothing
		{4000, 1000, 500}, {8000, 1000, 9000},
		{8000, 1000, 0}, {1000, 0, 0}, // many arrive
	} {
		if h.exceeded(0, epoch.fits) || !h.exceeded(1, epoch.fits) {
			t.Fatalf("epoch %d: want room for %d rows, have %+v", i, epoch.fits, h)
		}
		h = h.after(epoch.read)
		node.In.Add(epoch.held)
	}
	if new(heldChanges).exceeded(1<<40, 1<<30) {
		t.Error("a pipeline without tables has a limit")
	}
}
