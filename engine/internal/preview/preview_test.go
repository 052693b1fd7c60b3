package preview

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

type buffer = columnar.Buffer

var render = Renderer{Hide: strings.NewReplacer("hunter2", "${P}").Replace, Unused: Columns{"unused": true}}

// batch returns a batch whose columns are all filled by fill.
func batch(t *testing.T, schema string, fill func(*buffer)) *columnar.Batch {
	t.Helper()
	s, err := columnar.ParseSchema(schema)
	if err != nil {
		t.Fatal(err)
	}
	b := &columnar.Batch{Schema: s}
	for _, c := range s.Columns {
		col := columnar.NewBuffer(c.Type, 0)
		fill(col)
		b.Cols, b.Rows = append(b.Cols, col.Array()), col.Len()
	}
	return b
}

func text(s string) func(*buffer)   { return func(b *buffer) { b.AppendString(s) } }
func integer(v int64) func(*buffer) { return func(b *buffer) { b.AppendInt64(v) } }
func float(v float64) func(*buffer) { return func(b *buffer) { b.AppendFloat64(v) } }

func list(n int, elem func(*buffer)) func(*buffer) {
	return func(b *buffer) {
		for range n {
			elem(b.Elems[0])
		}
		b.AppendList()
	}
}

func TestValues(t *testing.T) {
	x := func(n int) string { return strings.Repeat("x", n) }
	for _, c := range []struct {
		typ       string
		fill      func(*buffer)
		want      string
		truncated bool
	}{
		{"bool", (*buffer).AppendZero, `false`, false},
		{"int64", integer(math.MaxInt64), `9223372036854775807`, false},
		{"decimal(2)", integer(1230), `12.30`, false},
		{"timestamp", integer(1500), `"1970-01-01T00:00:00.0015Z"`, false},
		{"date", integer(-columnar.MillisPerDay), `"1969-12-31"`, false},
		{"float64", float(1234567.5), `1234567.5`, false},
		{"float64", float(1e300), `1e+300`, false},
		{"float64", float(math.NaN()), `"NaN"`, false},
		{"string", text("\"\n\xff"), `"\"\n` + "\ufffd" + `"`, false},
		{"string", text(x(10 << 20)), `"` + x(1024) + `…"`, true},
		{"string", text(x(1023) + "€"), `"` + x(1023) + `…"`, true},
		{"string", text(x(1020) + "hunter2!"), `"` + x(1020) + `${P}…"`, true},
		{"bytes", text("\xff\x00"), `"/wA="`, false},
		{"bytes", text(x(10 << 20)), `"` + strings.Repeat("eHh4", 341) + `eA=="`, true},
		{"json", text("{\n\"a\": \"hunter2\"}"), `{"a":"${P}"}`, false},
		{"json", text("{"), `"{"`, false},
		{"[{n: int64}]", list(2, integer(1)), `[{"n":1},{"n":1}]`, false},
		{"[string]", list(0, nil), `[]`, false},
		{"[string]", list(20_000, text("")), `"[a list of 20000]"`, true},
	} {
		got, truncated := render.Array(batch(t, "v: "+c.typ, c.fill), 0)
		if string(got) != "["+c.want+"]" || truncated != c.truncated {
			t.Errorf("%s: %.2000s, truncated %v; want %s, %v", c.typ, got, truncated, c.want, c.truncated)
		}
	}
}

func TestPrunedColumnsAreNotShownAsNull(t *testing.T) {
	b := batch(t, "absent: int64, unused: int64, user: {id: int64|null}", (*buffer).AppendNull)
	b.Cols[0] = nil
	if got, _ := render.Object(b, 0); string(got) != `{"user.id":null}` || Size(b) != 0 {
		t.Errorf("%s of size %d", got, Size(b))
	}
}

func TestAWideRowIsBounded(t *testing.T) {
	var columns []string
	for i := range 200 {
		columns = append(columns, fmt.Sprintf("c%d: string", i))
	}
	got, truncated := render.Object(batch(t, strings.Join(columns, ", "), text(strings.Repeat("x", 1000))), 0)
	if len(got) > 2*rowBytes || !truncated || !json.Valid(got) {
		t.Errorf("%d bytes, truncated %v, valid %v", len(got), truncated, json.Valid(got))
	}
}

func TestSizeFollowsTheSelection(t *testing.T) {
	b := batch(t, "a: string, b: bytes", func(b *buffer) {
		for range 4 {
			b.AppendString("12345")
		}
	})
	if all, one := Size(b), Size(b.Select([]int32{2})); all != 40 || one != 10 {
		t.Errorf("all rows have %d bytes and one %d, want 40 and 10", all, one)
	}
}
