// Package testseed seeds the randomized tests under operators. To repeat a failed
// run, pass the seed that it logged to -seed.
package testseed

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"
)

var (
	fixed  = flag.Uint64("seed", 0, "seed of the randomized tests; 0 picks a random one")
	rounds = flag.Int("rounds", 8, "inputs that each slow randomized test tries")
)

// Rounds returns the value of -rounds. A few suffice, because every run has a new seed.
func Rounds() int { return *rounds }

// Get logs and returns the value of -seed, or a random seed if the flag is unset.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := cmp.Or(*fixed, rand.Uint64())
	t.Logf("repeat with -seed=%d", seed)
	return seed
}
