package parquet

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"

	"github.com/millrace/millrace/internal/testseed"
)

func TestRunsAgreeWithTheLibrary(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	var d decoder
	for range 2000 {
		width := rng.IntN(33)
		var want []int32
		for range rng.IntN(12) {
			want = append(want, slices.Repeat([]int32{int32(rng.Uint64() & (1<<width - 1))}, 1+rng.IntN(2)*rng.IntN(30))...)
		}
		got := make([]int32, len(want))
		if err := d.runs(got, must((&rle.Encoding{BitWidth: width}).EncodeInt32(nil, want)), width); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%d bits: %v and %v, want %v", width, got, err, want)
		}
	}
}

func TestLZ4InHadoopsBlocks(t *testing.T) {
	text := []byte("abcabcabcabcabcabcabcabcabcabcabc")
	block := make([]byte, 100)
	block = block[:must(lz4.CompressBlock(text, block, nil))]
	framed := append([]byte{0, 0, 0, byte(len(text)), 0, 0, 0, byte(len(block))}, block...)
	for src, want := range map[string][]byte{string(block): text, string(framed) + string(framed): slices.Concat(text, text)} {
		got := make([]byte, len(want))
		if err := decompress(format.Lz4, got, []byte(src)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q and %v, want %q", got, err, want)
		}
	}
}
