// Package testseed gives tests their seeds, sizes, directories and ports.
//
//	go test ./pkg -run TestX -seed 7      repeats a run that failed
//	go test ./pkg -run TestX -seeds 500   tries more seeds
//	TEST_FULL=1 go test ./...             runs every test at the gate's size
//	TEST_EXPLORE=1 go test ./...          draws new seeds; by default they are fixed
//	TEST_COMPILER=1 go test ./...         adds the tests that run the Go compiler
//
// The switches are in the environment so that they work for all packages at once, and go test
// repeats only the packages that look at them.
package testseed

import (
	"cmp"
	"flag"
	"hash/crc32"
	"iter"
	"math/rand/v2"
	"os"
	"testing"
)

var (
	fixed = flag.Uint64("seed", 0, "run the random tests with this seed, or with -seeds begin at it")
	count = flag.Uint64("seeds", 0, "number of seeds for the tests that try several")
)

// Get logs and returns a seed: the value of -seed, a new one if the run explores, or else one that
// depends only on the test's name.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := cmp.Or(*fixed, newSeed(), 1+uint64(crc32.ChecksumIEEE([]byte(t.Name()))))
	t.Logf("repeat with -seed=%d", seed)
	return seed
}

// Range returns the seeds 1 to n, unless -seed or -seeds choose others.
func Range(n int) iter.Seq[uint64] { return from(cmp.Or(*fixed, 1), n) }

// Explore is like Range, but begins at a new seed if the run explores.
func Explore(n int) iter.Seq[uint64] { return from(cmp.Or(*fixed, newSeed(), 1), n) }

// newSeed returns a random seed if the run explores, and otherwise 0.
func newSeed() uint64 {
	if os.Getenv("TEST_EXPLORE") == "" {
		return 0
	}
	return 1 + uint64(rand.Uint32())
}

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

// Full reports whether the tests run at the gate's size.
func Full() bool { return os.Getenv("TEST_FULL") != "" }

// Size returns quick, or full at the gate's size.
func Size(quick, full int) int {
	if Full() {
		return full
	}
	return quick
}

// Slow skips a test except at the gate's size and under the race detector. It keeps go test quick,
// and is for a test whose feature also has a quicker one.
func Slow(t testing.TB) {
	t.Helper()
	if !Full() && !raceDetector {
		t.Skip("a slow test: run it with TEST_FULL=1")
	}
}

// Long skips a test except at the gate's size. It is for simulations that take seconds however
// small they are, such as a cluster that loses nodes, and so too long under the race detector.
func Long(t testing.TB) {
	t.Helper()
	if !Full() || testing.Short() {
		t.Skip("a long simulation: run it with TEST_FULL=1")
	}
}

// Compiler skips a test that runs the Go compiler, unless such tests are asked for. They take
// minutes on an empty cache.
func Compiler(t testing.TB) {
	t.Helper()
	if os.Getenv("TEST_COMPILER") == "" {
		t.Skip("runs the compiler: run it with TEST_COMPILER=1")
	}
}
