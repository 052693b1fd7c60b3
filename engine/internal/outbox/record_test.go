package outbox

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

var everyKind = must(columnar.ParseSchema("b: bool, n: int64|null, f: float64, d: decimal(2), t: timestamp, s: string, x: bytes, j: json, l: [int64]"))

// version1 is a row of everyKind, and the delete of another. Rows wait across upgrades, so every later
// release must read it.
var version1 = must(hex.DecodeString(strings.ReplaceAll(strings.Join([]string{
	"01 01 02 02",
	"00 01",
	"01 01 0700000000000000 0000000000000000",
	"00 000000000000f83f 0000000000000000",
	"00 ce04000000000000 0000000000000000",
	"00 40420f0000000000 0000000000000000",
	"00 02 00 6869",
	"00 01 00 ff",
	"00 02 04 7b7d 6e756c6c",
	"00 01 00 00 0900000000000000",
}, ""), " ", "")))

func TestVersion1(t *testing.T) {
	cols := newBuffers(everyKind)
	cols[0].AppendBool(true)
	cols[1].AppendInt64(7)
	cols[2].AppendFloat64(1.5)
	cols[3].AppendInt64(1230)
	cols[4].AppendInt64(1e6)
	cols[5].AppendString("hi")
	cols[6].AppendBytes([]byte{0xff})
	cols[7].AppendString("{}")
	cols[8].Elems[0].AppendInt64(9)
	cols[8].AppendList()
	for i, c := range cols {
		if i == 1 {
			c.AppendNull()
		} else {
			c.AppendZero()
		}
	}
	if got := appendRecord(nil, cols, []bool{false, true}, []int32{0, 1}); !bytes.Equal(got, version1) {
		t.Errorf("the record is\n%x, want\n%x", got, version1)
	}
	d := newDecoder(everyKind)
	if b := must(d.decode(version1)); !bytes.Equal(appendRecord(nil, d.cols, b.Back, []int32{0, 1}), version1) {
		t.Errorf("the record decodes to %s", show(b))
	}
}

func TestDamagedRecords(t *testing.T) {
	damaged := [][]byte{append(bytes.Clone(version1), 0), append([]byte{2}, version1[1:]...), {1, 2, 1}, {1, 0, 0}, {1, 0, 0xff, 0xff, 0xff, 0xff, 0x7f}}
	for n := range version1 {
		damaged = append(damaged, version1[:n])
	}
	for _, value := range damaged {
		if _, err := newDecoder(everyKind).decode(value); !errors.Is(err, errRecord) {
			t.Errorf("%x decodes with %v", value, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for i := range version1 {
		for _, flip := range []byte{0x01, 0x80} {
			value := bytes.Clone(version1)
			value[i] ^= flip
			f.Add(value)
		}
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		b, err := newDecoder(everyKind).decode(value)
		if err != nil {
			return
		}
		for _, c := range b.Cols {
			if c.Len() != b.Rows {
				t.Fatalf("a column of %d rows has %d values", b.Rows, c.Len())
			}
		}
		show(b)
	})
}
