package spill

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The merge must equal a stable sort, also with empty runs, keys and values, and with values that exceed a run's buffer.
func TestMergeIsAStableSort(t *testing.T) {
	type record struct {
		key   string
		value []byte
	}
	byKey := func(a, b record) int { return strings.Compare(a.key, b.key) }
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, size := range []int64{0, memoryBytes / 4, 2 * memoryBytes} {
		runs := NewRuns(t.TempDir())
		runs.EndRun()
		var want []record
		for runs.Size() < size {
			run := make([]record, rng.IntN(50))
			for i := range run {
				repeats := []int{0, 1, 10, runBufferBytes / 2}[rng.IntN(4)]
				run[i] = record{"aab"[rng.IntN(4):], bytes.Repeat(fmt.Append(nil, len(want)+i), repeats)}
			}
			slices.SortStableFunc(run, byKey)
			for _, r := range run {
				if err := runs.Add([]byte(r.key), r.value); err != nil {
					t.Fatal(err)
				}
			}
			runs.EndRun()
			want = append(want, run...)
		}
		slices.SortStableFunc(want, byKey)

		merged, err := runs.Merge()
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range want {
			if !merged.More() {
				t.Fatalf("the merge ends after %d of %d records", i, len(want))
			}
			key := string(merged.Key())
			if value, err := merged.Take(); err != nil || key != r.key || !bytes.Equal(value, r.value) {
				t.Fatalf("record %d is %q, %.20q, %v, want %q, %.20q", i, key, value, err, r.key, r.value)
			}
		}
		if merged.More() {
			t.Errorf("the merge has more than %d records", len(want))
		}
		if err := runs.Close(); err != nil {
			t.Error(err)
		}
	}
}
