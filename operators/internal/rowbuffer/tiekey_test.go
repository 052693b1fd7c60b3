package rowbuffer

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestStoredRowsKeepTheirOrder: tie keys order rows as memory does, and a row comes back from state unchanged.
func TestStoredRowsKeepTheirOrder(t *testing.T) {
	f, rng := newFixture(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	view, texts := f.restart(1)[0], []string{"", "\x00", "\x00\x01", "a", "a\x00", "a\xff"}
	var random func(c *columnar.Buffer)
	random = func(c *columnar.Buffer) {
		switch kind := c.Type.Kind; {
		case c.Type.Nullable && rng.IntN(4) == 0:
			c.AppendNull()
		case kind == columnar.Int64:
			c.AppendInt64(rng.Int64N(3) - 1)
		case kind == columnar.Float64:
			c.AppendFloat64([]float64{-1, math.Copysign(0, -1), 0, 1, math.NaN()}[rng.IntN(5)])
		case kind == columnar.Bool:
			c.AppendBool(rng.IntN(2) == 0)
		case kind == columnar.List:
			for range rng.IntN(3) {
				random(c.Elems[0])
			}
			c.AppendList()
		default:
			c.AppendString(texts[rng.IntN(len(texts))])
		}
	}
	for space, schema := range []string{"a: int64|null, b: bool", "a: float64, b: bytes", "a: bytes|null, b: int64", "a: [string], b: bool"} {
		state, err := openStore(view, uint8(space), operatortest.Schema(t, schema), nil)
		f.must(err)
		codec, err := openRowCodec(state)
		f.must(err)
		const n = 60
		b, table := newBlock(state.schema), state.tables.At(0)
		for i := range n {
			for _, c := range b.Cols {
				random(c)
			}
			from := state.origins.number([]columnar.Origin{{}, {}, columnar.NewOrigin("a", 256), columnar.NewOrigin("a", 1), columnar.NewOrigin("ab", 0)}[rng.IntN(5)])
			b.Times, b.from, b.offset = append(b.Times, -5), append(b.from, from), append(b.offset, rng.Int64N(2))
			b.Traces.Add(i, []byte(texts[rng.IntN(3)]))
		}
		for i := range int32(n) {
			slot, err := state.lookup.UpsertOne(table, 0, nil)
			f.must(err)
			f.must(codec.put(table, slot, b, i))
			if f.must(codec.get(table, slot, b)); b.compare(state.origins, i, n+i) != 0 || b.Times[n+i] != -5 {
				t.Fatalf("%s: row %d has changed", schema, i)
			}
			for j := range i {
				x, y := codec.appendTieKey(nil, b, i), codec.appendTieKey(nil, b, j)
				if got, want := bytes.Compare(x, y), b.compare(state.origins, i, j); got != want {
					t.Fatalf("%s: %x and %x compare as %d, their rows as %d", schema, x, y, got, want)
				}
			}
		}
	}
}
