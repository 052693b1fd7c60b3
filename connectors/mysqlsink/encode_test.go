package mysqlsink

import (
	"fmt"
	"math"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

// encoderOf returns an encoder that is bound to b, whose columns are written to some of the given kinds.
func encoderOf(t testing.TB, b *columnar.Batch, kinds ...mysqlconn.Kind) *encoder {
	rows, err := flat.Plan(connectors.SinkInput{Schema: b.Schema})
	if err != nil {
		t.Fatal(err)
	}
	var columns []mysqlconn.Column
	for i, kind := range kinds {
		columns = append(columns, mysqlconn.Column{Name: rows.Columns[i].Name, TypeName: string(kind), Type: mysqlconn.Type{Kind: kind, Scale: 3, Labels: []string{"a", "b"}}})
	}
	e, err := (&target{Config: sqlsink.Config{Rows: rows}}).newEncoder(&table{Table: &mysqlconn.Table{Columns: columns}})
	if err != nil {
		t.Fatal(err)
	}
	e.bind(b)
	return e
}

func TestEncodingAllocatesNothing(t *testing.T) {
	b := sinktest.Rows(t, "id: int64, s: string, ok: bool, d: decimal(2), x: float64, at: timestamp, xs: [float64], set: string, note: string|null",
		`{"id":1,"s":"',","ok":true,"d":1.25,"x":0.5,"at":1500,"xs":[0.30000000000000004],"set":"a,b"}`)
	e := encoderOf(t, b, mysqlconn.Int, mysqlconn.Text, mysqlconn.Int, mysqlconn.Decimal, mysqlconn.Double, mysqlconn.DateTime, mysqlconn.JSON, mysqlconn.Set, mysqlconn.Text)
	var line []byte
	var err error
	n := testing.AllocsPerRun(10, func() { line, err = e.Encode(line[:0], 0, false) })
	want := fmt.Sprintf("1,_utf8mb4 X'272c',1,1.25,5e-01,'1970-01-01T00:00:01.5',_utf8mb4 X'%x',_utf8mb4 X'612c62',NULL", "[0.30000000000000004]")
	if n > 0 || string(line) != want {
		t.Errorf("got %s, %v, with %v allocations", line, err, n)
	}
}

// The server would read NaN as the name of a column.
func TestNumbersThatAreNotFinite(t *testing.T) {
	for _, kind := range []mysqlconn.Kind{mysqlconn.Double, mysqlconn.Float, mysqlconn.Decimal} {
		e := encoderOf(t, sinktest.Rows(t, "x: float64", `{"x":0}`), kind)
		for _, x := range []float64{math.NaN(), math.Inf(-1)} {
			e.fields[0].Floats = []float64{x}
			if line, err := e.Encode(nil, 0, false); err == nil || len(line) > 0 {
				t.Errorf("%v in %s: got %s, %v", x, kind, line, err)
			}
		}
	}
}

func TestJSONNumbers(t *testing.T) {
	for text, kept := range map[string]bool{
		`[18446744073709551615,-9223372036854775808]`: true, `18446744073709551617`: false, `-9223372036854775809`: false,
		`[0.10000000000000001,1.500000000000000000000,2.2250738585072014e-308]`: true, `{"a":9999999999999999.99}`: false,
		`"\"9999999999999999.99"`: true, `["\\",9999999999999999.99]`: false, `"\`: true,
	} {
		if err := checkJSONNumbers([]byte(text)); (err == nil) != kept {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
