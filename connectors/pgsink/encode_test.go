package pgsink

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

func of(oid uint32) pg.Column { return pg.Column{Type: oid, Modifier: -1} }

func numeric(precision, scale int32) pg.Column {
	return pg.Column{Type: pg.Numeric, Modifier: precision<<16 | scale&0x7ff + 4}
}

func money(sample string) pg.Column { return pg.Column{Type: pg.Money, Modifier: -1, Money: sample} }

func arrayOf(c pg.Column) pg.Column {
	c.Array = true
	return c
}

// encoderOf returns an encoder that is bound to b, whose columns are written to those of a table.
func encoderOf(t testing.TB, b *columnar.Batch, zone *time.Location, columns ...pg.Column) (*encoder, error) {
	rows, err := flat.Plan(connectors.SinkInput{Schema: b.Schema})
	if err != nil {
		t.Fatal(err)
	}
	for i := range columns {
		columns[i].Name = rows.Columns[i].Name
	}
	e, err := (&target{Config: sqlsink.Config{Rows: rows, Zone: zone}}).newEncoder(&pg.Table{Columns: columns})
	e.bind(b)
	return e, err
}

func TestValues(t *testing.T) {
	berlin, err := calendar.Zone("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	const rounded, mismatch = "! would be rounded", "! does not take"
	for _, c := range []struct {
		typ, json string
		column    pg.Column
		want      string // after "! ", a part of the error
	}{
		{"bool", `true`, of(pg.Bool), "t"},
		{"bool", `true`, of(pg.Int4), mismatch},
		{"int64|null", `null`, of(pg.Int8), `\N`},
		{"int64|null", `null`, pg.Column{Type: pg.Int8, NotNull: true}, "! NOT NULL"},
		{"int64", `-9223372036854775808`, of(pg.Int8), "-9223372036854775808"},
		{"int64", `1200`, numeric(4, -2), "1200"},
		{"int64", `1210`, numeric(4, -2), rounded},
		{"int64", `9007199254740993`, of(pg.Float8), rounded},
		{"decimal(2)", `1.20`, numeric(8, 1), "1.2"},
		{"decimal(2)", `1.26`, numeric(8, 1), rounded},
		{"decimal(2)", `-0.05`, of(pg.Numeric), "-0.05"},
		{"decimal(2)", `7.00`, of(pg.Int4), "7"},
		{"decimal(2)", `0.10`, of(pg.Float8), "0.1"},
		{"float64", `1e300`, of(pg.Float8), "1e+300"},
		{"float64", `1e300`, of(pg.Float4), rounded},
		{"float64", `0.1`, of(pg.Float4), "0.1"},
		{"float64", `16777217`, of(pg.Float4), rounded},
		{"float64", `1.5`, of(pg.Int8), rounded},
		{"string", `"a\tb\\N\r\n\\."`, of(pg.Text), `a\tb\\N\r\n\\.`},
		{"string", `"a\u0000"`, of(pg.Text), "! NUL"},
		{"string", `"äö"`, pg.Column{Type: pg.Varchar, Modifier: 2 + 4}, "äö"},
		{"string", `"ab "`, pg.Column{Type: pg.Varchar, Modifier: 2 + 4}, "! 3 characters"},
		{"string", `"1.26e1"`, numeric(30, 1), "1.26e1"},
		{"string", `"12e-2"`, numeric(30, 1), rounded},
		{"string", `"2026-01-01 12:00"`, of(pg.Date), mismatch},
		{"string", `"12:30:45"`, pg.Column{Type: oidTime}, "12:30:45"},
		{"string", `"12:30:45.5"`, pg.Column{Type: oidTime}, rounded},
		{"string", `"12:30:45.50+05:30"`, pg.Column{Type: oidTimetz, Modifier: 1}, "12:30:45.50+05:30"},
		{"string", `"-1 days +02:00:00.25"`, pg.Column{Type: oidInterval, Modifier: 0x7fff<<16 | 2}, "-1 days +02:00:00.25"},
		{"string", `"0.00001 hours"`, pg.Column{Type: oidInterval, Modifier: 0x7fff<<16 | 2}, rounded},
		{"string", `"1 day 02:00:00"`, pg.Column{Type: oidInterval, Modifier: fieldDay<<16 | 0xffff}, rounded},
		{"string", `"-$1,234.50"`, money("$1,234,567.00"), "-$1,234.50"},
		{"string", `"1.005"`, money("$1,234,567.00"), rounded},
		{"string", `".005"`, money("$1,234,567.00"), rounded},
		{"string", `"1,50"`, money("$1,234,567.00"), rounded},
		{"string", `"-1.234,50 kr."`, money("1.234.567,00 kr."), "-1.234,50 kr."},
		{"string", `"1.50"`, money("1.234.567,00 €"), rounded},
		{"string", `"1.5"`, money("￥1,234,567"), rounded},
		{"string", `"ab"`, of(oidChar), rounded},
		{"string", `"` + strings.Repeat("ä", 32) + `"`, of(oidName), "! 64 bytes"},
		{"bytes", `"AFw="`, of(pg.Bytea), `\\x005c`},
		{"json", `{"a":"\n"}`, of(pg.JSONB), `{"a":"\\n"}`},
		{"timestamp(us)", `1500001`, of(pg.Timestamptz), "1970-01-01T00:00:01.500001Z"},
		{"timestamp(us)", `1500001`, pg.Column{Type: pg.Timestamptz, Modifier: 3}, rounded},
		{"timestamp", `"2026-07-01T10:00:00Z"`, of(pg.Timestamp), "2026-07-01T12:00:00"},
		{"timestamp", `"2026-06-30T22:00:00Z"`, of(pg.Date), "2026-07-01T00:00:00"},
		{"timestamp", `"2026-07-01T00:00:00Z"`, of(pg.Date), rounded},
		{"timestamp", `"0000-06-01T00:00:00Z"`, of(pg.Timestamptz), "! years 1 to 9999"},
		{"[string|null]", `["NULL",null,"a\"\\",""]`, arrayOf(of(pg.Text)), `{"NULL",NULL,"a\\"\\\\",""}`},
		{"[decimal(2)]", `[1.2,1.26]`, arrayOf(numeric(8, 1)), rounded},
		{"[{a: string}]", `[{"a":"\t"}]`, of(pg.JSONB), `[{"a":"\\t"}]`},
		{"[{a: string}]", `[]`, arrayOf(of(pg.Text)), mismatch},
	} {
		var line []byte
		e, err := encoderOf(t, sinktest.Rows(t, "v: "+c.typ, `{"v":`+c.json+`}`), berlin, c.column)
		if err == nil {
			line, err = e.Encode(nil, 0, false)
		}
		if why, fails := strings.CutPrefix(c.want, "! "); fails && (len(line) > 0 || !strings.Contains(fmt.Sprint(err), why)) || !fails && string(line) != c.want+"\n" {
			t.Errorf("%s %s: got %q, %v; want %s", c.typ, c.json, line, err, c.want)
		}
	}
}

// wideRows returns an encoder of rows with ten columns.
func wideRows(t testing.TB, rows int) *encoder {
	objects := make([]string, rows)
	for i := range objects {
		objects[i] = fmt.Sprintf(`{"id":%d,"user":"user-%[1]d","ad":"spring\tsale","ok":true,"price":%[1]d.25,"score":0.%[1]d,"at":%d,"n":[1,2],"items":[{"a":1}],"note":null}`, i, 1767225600000+i)
	}
	b := sinktest.Rows(t, "id: int64, user: string, ad: string, ok: bool, price: decimal(2), score: float64, at: timestamp, n: [int64], items: [{a: int64}], note: string|null", objects...)
	e, err := encoderOf(t, b, nil, of(pg.Int8), of(pg.Text), of(pg.Text), of(pg.Bool), of(pg.Float8), of(pg.Float8), of(pg.Timestamptz), arrayOf(of(pg.Int8)), of(pg.JSONB), of(pg.Text))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEncodingAllocatesNothing(t *testing.T) {
	e, line := wideRows(t, 10), make([]byte, 0, 1024)
	if n := testing.AllocsPerRun(10, func() {
		if _, err := e.Encode(line, 7, false); err != nil {
			t.Fatal(err)
		}
	}); n > 0 {
		t.Errorf("%v allocations for a row", n)
	}
}

func BenchmarkEncode(b *testing.B) {
	e, line := wideRows(b, 1024), make([]byte, 0, 1024)
	for i := 0; b.Loop(); i++ {
		line, _ = e.Encode(line[:0], i%1024, false)
	}
}
