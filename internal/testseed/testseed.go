// Package testseed gives tests their seeds, sizes, directories and ports.
//
//	go test ./pkg -run TestX -seed 7      repeats a run that failed
//	go test ./pkg -run TestX -seeds 500   tries more seeds
//	TEST_FULL=1 go test ./...             runs every test at the gate's size
package testseed

import (
	"cmp"
	"flag"
	"iter"
	"math/rand/v2"
	"os"
	"testing"
)

var (
	fixed = flag.Uint64("seed", 0, "run the random tests with this seed, or with -seeds begin at it")
	count = flag.Uint64("seeds", 0, "number of seeds for the tests that try several")
)

// Get logs and returns the value of -seed, or a new random seed.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := cmp.Or(*fixed, rand.Uint64())
	t.Logf("repeat with -seed=%d", seed)
	return seed
}

// Range returns the seeds 1 to n, unless -seed or -seeds choose others.
func Range(n int) iter.Seq[uint64] { return from(cmp.Or(*fixed, 1), n) }

// Fresh is like Range, but begins at a new random seed in every run.
func Fresh(n int) iter.Seq[uint64] { return from(cmp.Or(*fixed, 1+uint64(rand.Uint32())), n) }

func from(first uint64, n int) iter.Seq[uint64] {
	if *fixed != 0 {
		n = 1
	}
	return func(yield func(uint64) bool) {
		for i := range cmp.Or(*count, uint64(n)) {
			if !yield(first + i) {
				return
			}
		}
	}
}

// Full reports whether the tests run at the gate's size. The switch is in the environment, so
// that it works for all packages at once, and go test repeats only those that look at it.
func Full() bool { return os.Getenv("TEST_FULL") != "" }

// Size returns quick, or full at the gate's size.
func Size(quick, full int) int {
	if Full() {
		return full
	}
	return quick
}

// Long skips a test except at the gate's size. It is for simulations that take seconds however
// small they are, such as a cluster that loses nodes.
func Long(t testing.TB) {
	t.Helper()
	if !Full() || testing.Short() {
		t.Skip("a long simulation: run it with TEST_FULL=1")
	}
}
