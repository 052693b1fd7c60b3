package parquet

import (
	"bytes"
	"reflect"
	"testing"

	library "github.com/parquet-go/parquet-go"

	"github.com/millrace/millrace/operators/spec"
)

func TestMapsComeBack(t *testing.T) {
	const schema = `labels: {"*": string|null}, stock: {"*": {n: int64|null, bins: {"*": [int64]}}}`
	rows := []string{
		`{"labels":{"a":null,"b":"x"},"stock":{"s":{"n":1,"bins":{"p":[1,2],"q":[],"r":null}},"t":{"n":null,"bins":null}}}`,
		`{"labels":{},"stock":null}`,
	}
	expectRows(t, must(read(write("", batchOf(schema, rows...)), schema, spec.Config{})), rows)
}

func TestMapsOfTheLibrary(t *testing.T) {
	type row struct {
		M map[string]int64 `parquet:"m"`
	}
	const schema = `m: {"*": int64}`
	rows, texts := []row{{map[string]int64{"b": 1, "a": 2, "c": 3}}}, []string{`{"m":{"a":2,"b":1,"c":3}}`}
	var theirs bytes.Buffer
	must(0, library.Write(&theirs, rows))
	expectRows(t, must(read(theirs.Bytes(), schema, spec.Config{})), texts)

	ours := write("", batchOf(schema, texts...))
	if got := must(library.Read[row](bytes.NewReader(ours), int64(len(ours)))); !reflect.DeepEqual(got, rows) {
		t.Errorf("the library reads %v", got)
	}
	_, err := read(write("", batchOf("m: [int64]", "{}")), schema, spec.Config{})
	expectError(t, err, `declared as {"*": int64}, but the file has a list`)
}
