package cli

import (
	"os"
	"slices"
	"testing"
)

// Sales joined with the active rows of a reference file gave no rows, and exit code 0.
func TestJoinWithFilteredReferenceFile(t *testing.T) {
	const sales = "sku,at\na,2026-03-05\nb,2026-03-04\nc,2026-03-03\n"
	inFolder(t, map[string]string{"p.yaml": `
pipeline: shop
sources:
  sales: {file: sales.csv, format: csv, schema: {sku: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  products: {file: products.csv, format: csv, schema: {id: string, name: string, active: bool}, table: id}
operators:
  current: {from: products, filter: active}
  renamed: {from: current, rename: {id: sku}}
  named: {from: {left: sales, right: renamed}, join: {on: sku}}
  names: {from: named, map: {name: name}}
sinks:
  out: {from: names, file: out.csv, format: csv}
`})
	for _, run := range []struct {
		sales, products string
		want            []string
	}{
		// The last row of a key wins, whether or not it passes.
		{sales, "a,hose,true\nb,rake,true\nb,rake,false\nc,pot,false\nc,pan,true\n", []string{"hose", "pan"}},
		{sales + sales, "b,spade,true\nc,pan,false\n", []string{"hose", "pan", "spade"}},
	} {
		for name, text := range map[string]string{"sales.csv": run.sales, "products.csv": "id,name,active\n" + run.products} {
			if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		millrace(t, "", "run", "p.yaml", "--data", "data", "--listen", "none", "--sync", "os").want(t, 0)
		got := slices.DeleteFunc(csvRows(t, "out.csv"), func(row string) bool { return row == "name" })
		if slices.Sort(got); !slices.Equal(got, run.want) {
			t.Errorf("got %q, want %q", got, run.want)
		}
	}
}

// A filter between a change stream and a join must not take a value that an update leaves out for null.
func TestFilterOnUnchangedValueFails(t *testing.T) {
	inFolder(t, map[string]string{
		"articles.jsonl": `{"after":{"id":1,"text":"long"},"op":"c"}` + "\n" + `{"after":{"id":1,"text":"__debezium_unavailable_value"},"op":"u"}` + "\n",
		"visits.jsonl":   `{"id":1}` + "\n",
		"p.yaml": `
pipeline: shop
sources:
  articles: {file: articles.jsonl, format: debezium, schema: {id: int64, text: string|null}, table: id}
  visits: {file: visits.jsonl, format: json, schema: {id: int64}}
operators:
  renamed: {from: articles, map: {body: text, id: id}}
  written: {from: renamed, filter: body != nil}
  joined: {from: {left: visits, right: written}, join: {on: id}}
sinks:
  out: {from: joined, file: out.jsonl, format: json}
`})
	millrace(t, "", "run", "p.yaml", "--data", "data", "--listen", "none", "--sync", "os").want(t, 1, "field body: the database did not send the value")
}
