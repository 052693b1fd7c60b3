package sim

import (
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Run plays a scenario for each seed from 1 to seeds, unless -seed or -seeds choose others.
// A failure prints the seed and the end of the trace.
func Run(t *testing.T, seeds int, o Options, scenario func(*Sim)) {
	t.Helper()
	for seed := range testseed.Range(seeds) {
		if s, err := play(t, seed, o, scenario); err != nil {
			t.Fatalf("seed %d: %v\nagain with: go test -run '^%s$' -seed %d\n%s", seed, err, t.Name(), seed, strings.Join(s.lines, "\n"))
		}
	}
}

// Repeatable plays one seed twice and fails unless both traces are the same.
func Repeatable(t *testing.T, seed uint64, o Options, scenario func(*Sim)) {
	t.Helper()
	a, errA := play(t, seed, o, scenario)
	b, errB := play(t, seed, o, scenario)
	if errA != nil || errB != nil {
		t.Fatal(errA, errB)
	}
	if a.Trace() != b.Trace() {
		t.Fatalf("seed %d gave two histories: something uses outside randomness, real time or map order", seed)
	}
}

// play runs one seed. Raft draws its election timeouts from crypto/rand, so that is
// seeded as well.
func play(t *testing.T, seed uint64, o Options, scenario func(*Sim)) (*Sim, error) {
	cryptotest.SetGlobalRandom(t, seed)
	s := New(seed, o)
	scenario(s)
	return s, s.Play()
}
