package spill

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

type pair struct{ key, value string }

func sortedValues(t *testing.T, pairs []pair, limits Limits) (values []string, _ error) {
	s := NewSorter(t.TempDir(), limits)
	defer s.Close()
	for some := range slices.Chunk(pairs, 100) {
		key := func(dst []byte, i int) []byte { return append(dst, some[i].key...) }
		value := func(dst []byte, i int) []byte { return append(dst, some[i].value...) }
		if err := s.Add(len(some), key, value); err != nil {
			return nil, err
		}
	}
	err := s.Drain(func(value []byte) error {
		values = append(values, string(value))
		return nil
	})
	return values, err
}

// Keys repeat, and differ in either word of an entry's prefix or only after it.
func TestSorterIsAStableSortUpToItsLimit(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	pairs := make([]pair, 5000)
	for i := range pairs {
		pairs[i] = pair{strings.Repeat("k", 9*rng.IntN(3)) + fmt.Sprint(rng.IntN(300)), fmt.Sprint(i)}
	}
	var want []string
	for _, p := range slices.SortedStableFunc(slices.Values(pairs), func(a, b pair) int { return strings.Compare(a.key, b.key) }) {
		want = append(want, p.value)
	}
	for _, memory := range []int64{10_000, 1 << 20} {
		for _, limit := range []int{1, 70, 1000, len(pairs)} {
			got, err := sortedValues(t, pairs, Limits{Records: int64(limit), MemoryBytes: memory})
			if err != nil || len(got) < limit || !slices.Equal(got[:limit], want[:limit]) {
				t.Errorf("in %d bytes, the first %d of %d values are wrong: %v", memory, limit, len(got), err)
			}
		}
	}
}

func TestSorterKeepsItsFileWithinTheLimit(t *testing.T) {
	pairs := slices.Repeat([]pair{{"key", "value"}}, 1000)
	if _, err := sortedValues(t, pairs, Limits{Records: 1000, MemoryBytes: 1000, FileBytes: 2000}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}
