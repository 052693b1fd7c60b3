package aggfunc

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

// TestMean: the mean of very many decimals of very small units, which no one divisor of 64
// bits gives.
func TestMean(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		sum, n, scale := rng.Int64()-rng.Int64(), rng.Uint64()>>rng.IntN(60)|1, uint8(rng.IntN(19))
		divisor := new(big.Int).SetUint64(n)
		want, _ := new(big.Rat).SetFrac(big.NewInt(sum), divisor.Mul(divisor, big.NewInt(columnar.PowersOfTen[scale]))).Float64()
		if got := mean([intSumWords]uint64{uint64(sum), uint64(sum >> 63)}, n, scale); got != want {
			t.Fatalf("%d / %d with %d digits is %v, want %v", sum, n, scale, got, want)
		}
	}
}
