package committed

import (
	"math/bits"
	"testing"
)

// A point lasts until its level has as many newer points as a shard keeps.
func TestAPointOutlastsTheEpochsThatCannotReplaceIt(t *testing.T) {
	for epoch := uint64(1); epoch < 300; epoch++ {
		p, newer := &RewindPoint{Epoch: epoch}, 0
		for later := epoch + 1; later < 5000; later++ {
			if bits.TrailingZeros64(later) == bits.TrailingZeros64(epoch) {
				newer++
			}
			if got, want := p.Outlasts(later), newer < keptPerLevel(later); got != want {
				t.Fatalf("the point of epoch %d outlasts epoch %d: %v, want %v", epoch, later, got, want)
			}
		}
	}
}
