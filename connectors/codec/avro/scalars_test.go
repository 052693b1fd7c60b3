package avro

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

func TestNarrowDecimalsAreWrittenAsWideOnes(t *testing.T) {
	g := generator{Rand: rand.New(rand.NewPCG(testseed.Get(t), 0))}
	for range testseed.Size(2000, 20000) {
		precision := 1 + g.IntN(24)
		base := []string{"'type':'bytes'", "'type':'fixed','name':'F','size':11"}[g.IntN(2)]
		schema := fmt.Sprintf("{%s,'logicalType':'decimal','precision':%d,'scale':%d}", base, precision, g.IntN(precision+1))
		decimal := must(parse(&codec.Schema{Text: quotes(schema)}))
		text := string(columnar.AppendDecimal(nil, g.integer(64), uint8(g.IntN(8)))) + []string{"", "", "0", "e2", "E-3", "x"}[g.IntN(6)]
		got, err := appendDigits(nil, decimal, text)
		want, wantErr := appendWide(nil, decimal, text)
		if !bytes.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Fatalf("%s as %s: %x, %v; want %x, %v", text, schema, got, err, want, wantErr)
		}
	}
}
