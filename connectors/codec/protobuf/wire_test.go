package protobuf

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func TestNarrowDecimalsAreWrittenAsWideOnes(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(2000, 20000) {
		units := int64(r.Uint64()) >> r.IntN(64)
		number := string(columnar.AppendDecimal(nil, units, uint8(r.IntN(8)))) + []string{"", "", "e2", "E-3", "e+300", "e-299"}[r.IntN(6)]
		got, err := appendDecimalText(nil, number)
		want, wantErr := appendWideDecimal(nil, number)
		if !bytes.Equal(got, want) || err != wantErr {
			t.Fatalf("%s: %x, %v; want %x, %v", number, got, err, want, wantErr)
		}
	}
}
