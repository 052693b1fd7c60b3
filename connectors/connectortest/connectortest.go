// Package connectortest provides conformance tests for sources and sinks. Call it from a
// connector's own tests:
//
//	func TestConformance(t *testing.T) {
//		connectortest.TestSource(t, connectortest.Source{New: func(t *testing.T) connectors.Source { … }})
//	}
//
// Each test logs its random seed; pass it to -connectortest.seed to reproduce a run.
package connectortest

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/suiteseed"
	"github.com/millrace/millrace/operators/columnar"
)

var seedFlag = flag.Uint64("connectortest.seed", 0, "seed of the conformance suite; 0 draws one")

func random(t *testing.T) *rand.Rand {
	seed := cmp.Or(*seedFlag, suiteseed.Get(t, 0))
	t.Logf("seed %d (run with -connectortest.seed %d to repeat)", seed, seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// Rows returns a batch for a sink under test, with the given values in an int64 column n.
func Rows(n ...int) *columnar.Batch {
	schema := NumberSchema()
	col := columnar.NewBuffer(schema.Columns[0].Type, len(n))
	for _, v := range n {
		col.AppendInt64(int64(v))
	}
	b := &columnar.Batch{Schema: schema, Rows: len(n)}
	b.Cols = append(b.Cols, col.Array())
	return b
}

// NumberSchema returns the schema of Rows.
func NumberSchema() *columnar.Schema {
	s, err := columnar.NewSchema(columnar.Column{Name: "n", Type: columnar.Type{Kind: columnar.Int64}})
	if err != nil {
		panic(err) // one column has no duplicate
	}
	return s
}

// numbers generates unique rows.
type numbers struct{ next int }

// batch returns up to 20 new rows, possibly with a selection, and the selected values.
func (n *numbers) batch(rng *rand.Rand) (b *columnar.Batch, written []int) {
	var all []int
	for range rng.IntN(20) {
		all = append(all, n.next)
		n.next++
	}
	b = Rows(all...)
	if rng.IntN(2) == 0 {
		return b, all
	}
	sel := []int32{}
	for i, v := range all {
		if rng.IntN(3) > 0 {
			sel = append(sel, int32(i))
			written = append(written, v)
		}
	}
	return b.Select(sel), written
}

// row formats one row of a batch.
func row(b *columnar.Batch, i int) string {
	cells := make([]string, len(b.Cols))
	for c, col := range b.Cols {
		cells[c] = fmt.Sprintf("%q", col.ValueStr(i))
	}
	return strings.Join(cells, " ")
}

func closeTwice(t *testing.T, c io.Closer) {
	t.Helper()
	if err := errors.Join(c.Close(), c.Close()); err != nil {
		t.Errorf("close %T twice: %v", c, err)
	}
}
