package aggfunc

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func TestSelectionEqualsSorting(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 2000 {
		keys, spread := make([]uint64, rng.IntN(300)), uint64(1)<<rng.IntN(12)
		if rng.IntN(10) == 0 { // long enough to be sampled
			keys = make([]uint64, sampledKeys*(8+rng.IntN(3))+rng.IntN(2))
		}
		misleads := rng.IntN(4) == 0
		of := percentile{percent: float64(rng.IntN(101))}
		typ, greatest := columnar.Type{Kind: columnar.Float64, Nullable: true}, columnar.OrderedFloat64(1e6)
		if rng.IntN(2) == 0 {
			of = percentile{percent: float64(rng.IntN(21)-10) / 10, discrete: true}
			typ.Kind, greatest = columnar.Int64, math.MaxUint64
		}
		for i := range keys {
			keys[i] = greatest - rng.Uint64N(spread)<<30
		}
		for i := 0; i < sampledKeys && misleads && len(keys) > sampledKeys; i++ {
			keys[i*len(keys)/sampledKeys] = greatest
		}
		sorted, out := slices.Sorted(slices.Values(keys)), columnar.NewBuffer(typ, 2)
		of.emit(uint64(len(keys)), func(i uint64) uint64 { return sorted[i] }, out)
		list := make(packed, 8*len(keys))
		for i, key := range keys {
			list.set(i, key)
		}
		of.emitListed(list, out)
		if results := out.Array(); results.ValueStr(0) != results.ValueStr(1) {
			t.Fatalf("percentile %v of %v: sorting and selection give %v", of.percent, sorted, results)
		}
	}
}
