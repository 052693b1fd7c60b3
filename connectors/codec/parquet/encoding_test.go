package parquet

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/delta"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"

	"github.com/millrace/millrace/internal/testkit/testseed"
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

func TestDeltasAgreeWithTheLibrary(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	var d decoder
	for range 500 {
		want, shift := make([]int64, 1+rng.IntN(300)), rng.IntN(65)
		for i := range want {
			want[i] = int64(rng.Uint64()) >> shift
		}
		got := make([]int64, len(want))
		rest, err := d.deltas(got, append(must(new(delta.BinaryPackedEncoding).EncodeInt64(nil, want)), "rest"...), 64)
		if err != nil || !slices.Equal(got, want) || string(rest) != "rest" {
			t.Fatalf("%v, %q and %v, want %v", got, rest, err, want)
		}
	}
}

// A column of UINTEGER that DuckDB wrote as version 2 was refused: its first value is beyond int32.
func TestDeltasWrapAround(t *testing.T) {
	got := make([]int64, 2)
	if _, err := new(decoder).deltas(got, []byte("\x80\x01\x04\x02\xfe\xff\xff\xff\x1f\x01\x00\x00\x00\x00"), 32); err != nil || got[0] != -1 || got[1] != -2 {
		t.Errorf("%v and %v", got, err)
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
