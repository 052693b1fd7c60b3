package held

import (
	"math/rand/v2"
	"testing"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestKeyTableEqualsAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, keys := range []int{3, 12, 1000} {
		var table keyTable
		model, seed := map[xxh3.Uint128]int64{}, random.Uint64()
		for offset := range int64(20_000) {
			n := random.IntN(keys)
			hash := xxh3.Hash128Seed([]byte{byte(n), byte(n >> 8)}, seed)
			table.prepare([]xxh3.Uint128{hash})
			want, wanted := model[hash]
			var got int64
			var found bool
			if random.IntN(3) == 0 {
				got, found = table.remove(hash)
				delete(model, hash)
			} else {
				got, found = table.put(hash, offset)
				model[hash] = offset
			}
			if found != wanted || found && got != want || table.count != len(model) {
				t.Fatalf("at %d: got %d, %v and %d keys, want %d, %v and %d", offset, got, found, table.count, want, wanted, len(model))
			}
		}
	}
}
