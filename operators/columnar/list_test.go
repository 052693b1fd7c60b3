package columnar

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestLists drives a column of lists with random appends, gathers and truncations, also by
// way of its bytes in state, and compares it with the lists as text.
func TestLists(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	schema, err := ParseSchema("l: [{a: int64|null, s: string, in: {t: [bool]}}]")
	if err != nil {
		t.Fatal(err)
	}
	typ := schema.Columns[0].Type
	b := NewBuffer(typ, 0)
	for range 100 {
		b.Reset(typ)
		var model []string
		for range 20 {
			switch rng.IntN(6) {
			case 0:
				b.AppendNull()
				model = append(model, "(null)")
			case 1:
				n := rng.IntN(len(model) + 1)
				b.Truncate(n)
				model = model[:n]
			case 2: // the rows once more, from an array or from state
				rows := make([]int32, rng.IntN(len(model)+1))
				for i := range rows {
					rows[i] = int32(rng.IntN(len(model)))
				}
				other := NewBuffer(typ, 0)
				if rng.IntN(2) == 0 {
					other.Gather(b.Array(), rows)
				} else if rest, err := other.Decode(b.Encode(nil, rows), len(rows)); err != nil || len(rest) > 0 {
					t.Fatal(err, rest)
				}
				b.Gather(other.Array(), nil)
				for _, i := range rows {
					model = append(model, model[i])
				}
			default:
				model = append(model, appendRandomList(rng, b))
			}
		}
		if got := listTexts(b.Array()); !slices.Equal(got, model) {
			t.Fatalf("%q\nwant %q", got, model)
		}
	}
}

func appendRandomList(rng *rand.Rand, b *Buffer) string {
	n := rng.IntN(3)
	one := NewBuffer(b.Type, 0)
	for _, to := range []*Buffer{b, one} {
		for i := range n {
			if i == 0 {
				to.Elems[0].AppendNull()
			} else {
				to.Elems[0].AppendInt64(int64(n))
			}
			to.Elems[1].AppendString(fmt.Sprint("s", n, i))
			to.Elems[2].Elems[0].AppendBool(i == 0)
			to.Elems[2].AppendList()
		}
		to.AppendList()
	}
	return listTexts(one.Array())[0]
}

func listTexts(a arrow.Array) []string {
	texts := make([]string, a.Len())
	for i := range texts {
		texts[i] = a.ValueStr(i)
	}
	return texts
}

// TestDecodeBadLists: truncated bytes and excessive lengths are rejected.
func TestDecodeBadLists(t *testing.T) {
	schema, err := ParseSchema("l: [int64]")
	if err != nil {
		t.Fatal(err)
	}
	b := NewBuffer(schema.Columns[0].Type, 0)
	b.Elems[0].AppendInt64(7)
	b.AppendList()
	good := b.Encode(nil, []int32{0})
	for n := range good {
		if _, err := NewBuffer(b.Type, 0).Decode(good[:n], 1); err == nil {
			t.Errorf("%d of %d bytes are taken", n, len(good))
		}
	}
	if _, err := NewBuffer(b.Type, 0).Decode([]byte{0, 0xff, 0xff, 0xff, 0xff, 0x07, 0}, 1); err == nil {
		t.Error("a list longer than its bytes is taken")
	}
}
