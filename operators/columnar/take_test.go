package columnar

import (
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestTakeIsLikeGather(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for kind, add := range map[Kind]func(b *Buffer){
		Int64:   func(b *Buffer) { b.AppendInt64(rng.Int64()) },
		Float64: func(b *Buffer) { b.AppendFloat64(rng.Float64()) },
		Bool:    func(b *Buffer) { b.AppendBool(rng.IntN(2) == 0) },
		String:  func(b *Buffer) { b.AppendString("a text that is longer than a wide copy"[rng.IntN(38):]) },
	} {
		typ := Type{Kind: kind, Nullable: true}
		got, want := NewBuffer(typ, 0), NewBuffer(typ, 0)
		for round := range 6 {
			src, rows := NewBuffer(typ, 0), []int32{}
			for range 20 {
				if round%2 == 1 && rng.IntN(3) == 0 {
					src.AppendNull()
				} else {
					add(src)
				}
				rows = append(rows, rng.Int32N(20))
			}
			rows = rows[:rng.IntN(20)]
			got.Take(src, rows)
			want.Gather(src.Array(), rows)
		}
		if !array.Equal(got.Array(), want.Array()) {
			t.Errorf("got %v, want %v", got.Array(), want.Array())
		}
	}
}
