package clickhouse

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

// blockOf writes a batch to columns of the given types, or without any to those that are created for it.
func blockOf(t testing.TB, batch *columnar.Batch, types ...string) (*block, error) {
	rows, err := flat.Plan(connectors.SinkInput{Schema: batch.Schema})
	if err != nil {
		t.Fatal(err)
	}
	var columns []columnInfo
	for i, c := range rows.Columns {
		types = append(types, typeName(c.Type))
		columns = append(columns, columnInfo{Name: c.Name, Type: types[i]})
	}
	b, err := (&target{rows: rows, zone: time.UTC}).newBlock(&table{columns: columns})
	if err == nil {
		err = b.fill(t.Context(), sinktest.Delivery(batch), nil)
	}
	return b, err
}

func TestValues(t *testing.T) {
	const rounded, outside, mismatch = "! would be rounded", "! out of range", "! does not take"
	for _, c := range []struct {
		typ, json, column string
		want              string // in hexadecimal; after "! ", a part of the error
	}{
		{"int64", `255`, "UInt8", "ff"},
		{"int64", `256`, "UInt8", outside},
		{"int64", `-1`, "UInt64", outside},
		{"int64", `9223372036854775807`, "UInt64", "ffffffffffffff7f"},
		{"int64", `-128`, "Int8", "80"},
		{"int64", `128`, "Int8", outside},
		{"int64", `-2`, "Int128", "feffffffffffffffffffffffffffffff"},
		{"int64", `100`, "Decimal(4, 2)", outside},
		{"int64", `1`, "Decimal(38, 19)", mismatch},
		{"int64|null", `null`, "Int8", "! is null"},
		{"int64|null", `null`, "LowCardinality(Nullable(Int8))", "0100"},
		{"decimal(2)", `1.26`, "Decimal(8, 1)", rounded},
		{"decimal(2)", `-1.20`, "Decimal(8, 1)", "f4ffffff"},
		{"decimal(2)", `-0.01`, "Decimal(38, 3)", "f6ffffffffffffffffffffffffffffff"},
		{"float64", `16777217`, "Float32", rounded},
		{"float64", `1`, "Int64", mismatch},
		{"timestamp", `"1938-01-01T00:00:00Z"`, "DateTime", outside},
		{"timestamp", `"1969-12-31T00:00:00Z"`, "Date32", "ffffffff"},
		{"timestamp", `"2149-06-07T00:00:00Z"`, "Date", outside},
		{"date", `"2300-01-01"`, "Date32", outside},
		{"timestamp", `"1899-12-31T23:59:59Z"`, "DateTime64(6)", outside},
		{"timestamp", `"2263-01-01T00:00:00Z"`, "DateTime64(9)", outside},
		{"timestamp", `"1970-01-01T00:00:01.5Z"`, "DateTime('Asia/Tokyo')", rounded},
		{"string", `"a"`, "FixedString(2)", "! has 1 bytes"},
		{"string", `"c, d') = 1"`, `Enum8('a' = 1, 'c, d\') = 1' = -2)`, "fe"},
		{"string", `"b"`, `Enum8('a' = 1)`, "! not one of its values"},
		{"string", `"x"`, "UUID", "! not a UUID"},
		{"[int64|null]", `[7,null]`, "Array(Nullable(Int8))", "0200000000000000" + "0001" + "0700"},
		{"[int64]", `null`, "Array(Int8)", "! list is null"},
	} {
		got := ""
		b, err := blockOf(t, sinktest.Rows(t, "v: "+c.typ, `{"v":`+c.json+`}`), c.column)
		switch {
		case err != nil:
		case b.rejected != nil:
			err = b.rejected[0].err
		default:
			got = hex.EncodeToString(slices.Concat(b.native()[2:]...))
		}
		if why, fails := strings.CutPrefix(c.want, "! "); fails && !strings.Contains(fmt.Sprint(err), why) || !fails && got != c.want {
			t.Errorf("%s in %s: got %s, %v; want %s", c.json, c.column, got, err, c.want)
		}
	}
}

func TestNanosecondsKeepTheirRangeOnAnyServer(t *testing.T) {
	for year, fits := range map[int]bool{1677: false, 1678: true, 2262: true, 2263: false} {
		values := &flat.Values{Ints: []int64{time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()}}
		if _, err := timeScalar(values, "DateTime64", []string{"9"}, dating{time.UTC, allDays}).put(nil, 0); (err == nil) != fits {
			t.Errorf("year %d: got %v", year, err)
		}
	}
}

func TestARejectedRowLeavesNoTrace(t *testing.T) {
	const schema, first, bad, last = "s: string|null, l: [int64]", `{"s":"a","l":[1]}`, `{"s":null,"l":[2,300,4]}`, `{"s":"c","l":[5,6]}`
	with, err1 := blockOf(t, sinktest.Rows(t, schema, first, bad, last), "Nullable(String)", "Array(UInt8)")
	without, err2 := blockOf(t, sinktest.Rows(t, schema, first, last), "Nullable(String)", "Array(UInt8)")
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	if got, want := slices.Concat(with.native()...), slices.Concat(without.native()...); !slices.Equal(got, want) || len(with.rejected) != 1 || with.rejected[0].id.Row != 1 {
		t.Errorf("got %q and %v, want %q", got, with.rejected, want)
	}
}

// The server's descriptions of types are input, too.
func FuzzType(f *testing.F) {
	for _, typ := range []string{"Array(LowCardinality(Nullable(Enum16('a' = 1))))", "Decimal(76, 18)", "DateTime64(9, 'UTC')", "FixedString(1)", `Enum8('\`, "Array(", "Decimal()"} {
		f.Add(typ)
	}
	f.Fuzz(func(t *testing.T, typ string) {
		for schema, json := range map[string]string{"int64": "-5", "string": `"a"`, "timestamp": "1", "[string]": `["a"]`} {
			b, err := blockOf(t, sinktest.Rows(t, "v: "+schema, `{"v":`+json+`}`), typ)
			if err == nil && len(b.rows)+len(b.rejected) != 1 {
				t.Errorf("%s in %s: the row is neither written nor rejected", json, typ)
			}
		}
	})
}

func BenchmarkBlock(b *testing.B) {
	objects := make([]string, 8192)
	for i := range objects {
		objects[i] = fmt.Sprintf(`{"id":%d,"user":"user-%[1]d","ok":true,"price":%[1]d.25,"score":0.%[1]d,"at":%d,"n":[1,2],"note":null}`, i, 1767225600000+i)
	}
	batch := sinktest.Rows(b, "id: int64, user: string, ok: bool, price: decimal(2), score: float64, at: timestamp, n: [int64], note: string|null", objects...)
	for b.Loop() {
		if _, err := blockOf(b, batch); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(objects)), "ns/row")
}
