package iceberg

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	oracle "github.com/parquet-go/parquet-go"
)

// Each value also survives the rewriting of its file.
func TestTypes(t *testing.T) {
	const id = `"0f14d0ab-9605-4a62-a9e4-5ed26688389b"`
	nines := strings.Repeat("9", 28) + "." + strings.Repeat("9", 10)
	list := func(element string) string {
		return `{"type":"list","element-id":3,"element-required":true,"element":` + element + "}"
	}
	for _, c := range []struct{ from, to, value, stored, misfit, parquet string }{
		{"bool", "v boolean", "true", "", "", "optional boolean v = 2"},
		{"int64", "v int", "-2147483648", "", "2147483648", "int32 v"},
		{"int64|null", "v! long", "9007199254740993", "", "null", "required int64 v"},
		{"int64", "v double", "3", "", "9007199254740993", "double v"},
		{"int64", "v decimal(38, 19)", "-9223372036854775808", "-9223372036854775808.0000000000000000000", "", "fixed_len_byte_array(16) v"},
		{"float64", "v float", "21.7", "", "16777217", "float v"},
		{"decimal(2)", "v decimal(9,2)", "-9999999.99", "", "10000000", "int32 v (DECIMAL(9,2))"},
		{"decimal(2)", "v decimal(10, 1)", "1.2", "", "1.26", "int64 v (DECIMAL(10,1))"},
		{"decimal(2)", "v decimal(19, 3)", "-1.25", "-1.250", "", "fixed_len_byte_array(9) v"},
		{"string", "v decimal(38, 10)", `"-` + nines + `"`, "-" + nines, `"1` + nines + `"`, "DECIMAL(38,10)"},
		{"string", "v decimal(4, 2)", `"007.500"`, "7.50", `"NaN"`, ""},
		{"string", "v uuid", id, "", `"x"`, "fixed_len_byte_array(16) v (UUID)"},
		{"json", "v string", `{"a":1}`, `"{\"a\":1}"`, "", "binary v (STRING)"},
		{"bytes", "v fixed[3]", `"AAEC"`, "", `"AA=="`, "fixed_len_byte_array(3) v"},
		{"date", "v date", `"1969-12-31"`, "", "", "int32 v (DATE)"},
		{"timestamp", "v timestamptz", `"1969-12-31T23:59:59.999999Z"`, "", "", "isAdjustedToUTC=true"},
		{"timestamp", "v timestamp", `"2026-07-01T10:00:00Z"`, `"2026-07-01T12:00:00Z"`, "", "isAdjustedToUTC=false"},
		{"timestamp", "v date", `"2026-06-30T22:00:00Z"`, `"2026-07-01"`, `"2026-07-01T00:00:00Z"`, ""},
		{"[int64|null]", "v! " + list(`"int"`), "[]", "", "null", "required group v (LIST) = 2"},
		{"[int64|null]", "v! " + list(`"int"`), "[1,2]", "", "[1,null]", "required int32 element"},
		{"[{a: string, b: [int64]}]", "v " + list(structOf("4 a uuid", "5 b "+strings.Replace(list(`"int"`), "3", "6", 1))), `[{"a":` + id + `,"b":[1]}]`, "", `[{"a":` + id + `,"b":[1,2147483648]}]`, "= 6"},
		{`{"*": decimal(1)}`, `v {"type":"map","key-id":3,"key":"string","value-id":4,"value":"decimal(20,0)"}`, `{"a":-1}`, "", `{"a":1.5}`, "key (STRING) = 3"},
		{"{a: int64|null, b: int64|null}", "v " + structOf("4 b long", "3 a! long"), "null", "", `{"b":1}`, "optional group v = 2"},
		{"{a: int64|null}", "v! " + structOf("3 a long"), `{"a":null}`, "", "", "required group v = 2"},
	} {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			r := newRig(t, "n: int64, v: "+c.from, "n", "zone: Europe/Berlin")
			r.define("1 n long", "2 "+c.to)
			row := func(n int, v string) string { return fmt.Sprintf(`{"n":%d,"v":%s}`, n, v) }
			if r.send(row(1, c.value)); c.misfit == "" {
				r.send(row(2, c.value))
			} else { // a delete needs only its key
				r.deliver(r.next(row(2, c.value)+"\n"+row(1, c.misfit)+"\n-"+row(3, c.misfit)), "1: column v")
			}
			r.wantRows(row(1, cmp.Or(c.stored, c.value)), row(2, cmp.Or(c.stored, c.value)))
			f := r.Files(r.Table(tableName).Current())[0]
			wantText(t, must(oracle.OpenFile(f, f.Size)).Schema(), c.parquet)
		})
	}
}

func TestTwoKeysNeverBecomeOne(t *testing.T) {
	r := newRig(t, "at: timestamp, id: string", "at, id", "zone: Europe/Berlin")
	r.define("1 at timestamp", "2 id uuid")
	r.deliver(r.next(`{"at":"2026-10-25T00:00:00Z","id":"0f14d0ab-9605-4a62-a9e4-5ed26688389b"}
		{"at":"2026-10-25T01:00:00Z","id":"0f14d0ab-9605-4a62-a9e4-5ed26688389b"}
		{"at":"2026-10-25T00:00:00Z","id":"0F14d0ab-9605-4a62-a9e4-5ed26688389b"}`), "its hour repeats", "lower case")
	wantText(t, r.keys(), "2026-10-25", "00:00:00Z 0f14d0ab-9605-4a62-a9e4-5ed26688389b")
}

func TestCreateTakesTheCatalogsFieldIDs(t *testing.T) {
	r := newRig(t, `d: decimal(2), o: {l: [{s: string|null}], b: bytes}, m: {"*": {f: float64}}`, "", "")
	const row = `{"d":1.50,"o":{"l":[{"s":"x"},null],"b":"AA=="},"m":{"k":{"f":0.5}}}`
	r.send(strings.Replace(row, "null", "{}", 1))
	r.wantRows(row)
	table := r.Table(tableName)
	f := r.Files(table.Current())[0]
	wantText(t, must(oracle.OpenFile(f, f.Size)).Schema(), "required int64 d (DECIMAL(18,2)) = 101", "optional binary s (STRING) = 107", "required double f = 1010")
	wantText(t, table.Properties, "max-snapshot-age-ms:86400000 ", "format-version:2")
}

func TestColumnsAreMatchedByNameAndThenByID(t *testing.T) {
	r := newRig(t, "n: int64, a: int64, b: decimal(1)", "n", "")
	r.define("1 N int", "2 a long", "3 b decimal(5,1)")
	r.send(`{"n":1,"a":1,"b":-0.1}`, `{"n":2,"a":0,"b":0}`)
	r.define("3 a decimal(30,1)", "1 the-key long", "2 b long")
	r.restart()
	must(0, r.check())
	r.send(`{"n":2,"a":2,"b":0.2}`)
	r.wantRows(`{"the_x2Dkey":1,"b":1,"a":-0.1}`, `{"the_x2Dkey":2,"b":2,"a":0.2}`)

	r.define("1 n long", "2 a long", "4 b decimal(5,1)")
	r.send(`{"n":2,"a":3,"b":0.3}`)
	r.wantRows(`{"n":1,"a":1,"b":null}`, `{"n":2,"a":3,"b":0.3}`)
	wantText(t, &r.warnings, "the column b of web.t was replaced")
}
