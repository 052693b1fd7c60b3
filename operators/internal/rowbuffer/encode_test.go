package rowbuffer

import (
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// example returns two rows of two splits, as they came out of the exchange.
func example(t testing.TB, schema *columnar.Schema, o *origins) *Block {
	b := newBlock(schema)
	for i, partition := range []int32{3, 7} {
		src := &columnar.Batch{Schema: schema, Rows: 1, EventTime: []int64{5_000_000 + int64(i)}, Keys: &columnar.Keys{},
			Pos: &columnar.Positions{Source: "sales", Partition: partition, Offset: []int64{40 + int64(i)}}}
		for c, v := range [][]any{{"a", nil}, {int64(-1), int64(300)}, {true, false}, {0.5, 2.0}}[:len(schema.Columns)] {
			col := columnar.NewBuffer(schema.Columns[c].Type, 1)
			operatortest.Append(t, col, v[i])
			src.Cols = append(src.Cols, col.Array())
		}
		new(columnar.KeyEncoder).Encode(src, []int{1}, 8, src.Keys)
		if err := b.add(src, []int32{0}, o); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

const exampleSchema = "shop: string|null, price: int64, paid: bool, share: float64"

// TestBatchFormat holds the bytes of a batch: they lie in changelogs and state directories.
func TestBatchFormat(t *testing.T) {
	schema, o := operatortest.Schema(t, exampleSchema), newOrigins()
	got := hex.EncodeToString(appendBatch(nil, schema, example(t, schema, o), []int32{0, 1}, 5_000_000, o))
	want := strings.Join([]string{"010204",
		"0473686f70" + "06737472696e67" + "0101" + "010061",
		"057072696365" + "05696e743634" + "00" + "ffffffffffffffff" + "2c01000000000000",
		"0470616964" + "04626f6f6c" + "00" + "01",
		"057368617265" + "07666c6f61743634" + "00" + "000000000000e03f" + "0000000000000040",
		"0002", "02" + "0573616c6573" + "06" + "0573616c6573" + "0e", "0150" + "0252"}, "")
	if got != want {
		t.Errorf("a batch is\n%s, not\n%s", got, want)
	}
}

// TestColumnsComeAndGo reads rows after the schema has changed.
func TestColumnsComeAndGo(t *testing.T) {
	was := operatortest.Schema(t, exampleSchema)
	o := newOrigins()
	data := appendBatch(nil, was, example(t, was, o), []int32{0, 1}, 5_000_000, o)
	for _, c := range []struct{ schema, want string }{
		{"price: int64|null, shop: string|null", "[-1 300] [\"a\" (null)]"},
		{"share: string|null, paid: bool", "[(null) (null)] [true false]"},
		{"price: int64, note: string", "have no column note of type string; declare it as string|null"},
	} {
		is := operatortest.Schema(t, c.schema)
		b, got := newBlock(is), ""
		if err := decodeBatch(data, is, b, 5_000_000, newOrigins()); err != nil {
			got = err.Error()
		} else {
			got = b.Cols[0].Array().String() + " " + b.Cols[1].Array().String()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.schema, got, c.want)
		}
	}
}

func FuzzDecodeBatch(f *testing.F) {
	schema, o := operatortest.Schema(f, exampleSchema), newOrigins()
	f.Add(appendBatch(nil, schema, example(f, schema, o), []int32{0, 1}, 5_000_000, o))
	f.Fuzz(func(t *testing.T, data []byte) {
		o, b := newOrigins(), newBlock(schema)
		err := decodeBatch(data, schema, b, 5_000_000, o)
		if err != nil {
			if !errors.Is(err, errBatch) && !strings.Contains(err.Error(), "declare it as") {
				t.Errorf("an error of no kind: %v", err)
			}
			return
		}
		rows := make([]int32, b.Len())
		for i := range rows {
			rows[i] = int32(i)
		}
		again := newBlock(schema)
		if err := decodeBatch(appendBatch(nil, schema, b, rows, 5_000_000, o), schema, again, 5_000_000, o); err != nil || again.Len() != b.Len() {
			t.Errorf("%d rows came back as %d: %v", b.Len(), again.Len(), err)
		}
	})
}
