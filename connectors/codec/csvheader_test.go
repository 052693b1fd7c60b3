package codec

import (
	"slices"
	"strings"
	"testing"
)

// TestCSVHeader: the columns of the schema are found however people and spreadsheets
// write their names, and a file that lacks one is refused. Before, such a column was
// null in every row, without a word.
func TestCSVHeader(t *testing.T) {
	const schema = "id: string|null, qty: int64|null"
	for _, test := range []struct {
		name, file string
		options    []string
		want       []string // rows, or an error that begins with !
	}{
		{name: "as declared", file: "id,qty\na,5\n", want: []string{`"a" 5`}},
		{name: "in another order, with others", file: "other,qty,id,\nx,5,a,\n", want: []string{`"a" 5`}},
		{name: "upper case", file: "ID,Qty\na,5\n", want: []string{`"a" 5`}},
		{name: "with a space behind", file: "id ,qty \n a,5\n", want: []string{`" a" 5`}},
		{name: "with other marks", file: "Id.,Q T_y\na,5\n", want: []string{`"a" 5`}},
		{name: "the nearer one", file: "i-d,Qty,ID\nb,5,a\n", want: []string{`"a" 5`}},
		{name: "aligned", file: "qty,  id\n5,   a\n7, \"b\"\n", want: []string{`"a" 5`, `"b" 7`}},
		{name: "in quotes", file: "\"id\",\"qty\"\n\"a\",\"5\"\n", want: []string{`"a" 5`}},
		{name: "one name twice", file: "id,qty,id\na,5,b\n", want: []string{`"a" 5`}},
		{name: "two that could be it", file: "Id,ID,qty\na,b,5\n", want: []string{"!line 1 has Id and ID, which both could be the column id"}},
		{name: "semicolons", file: "id;qty\na;5\n", want: []string{`"a" 5`}},
		{name: "tabs", file: "id\tqty\na,b\t5\n", want: []string{`"a,b" 5`}},
		{name: "bars", file: "id|qty\na|5\n", want: []string{`"a" 5`}},
		{name: "semicolons and another option", file: "id;qty\na;5\n", options: []string{"delimiter=,"}, want: []string{`!separated by ';', not by ',': set delimiter: ";"`}},
		{name: "commas and another option", file: "id,qty\na,5\n", options: []string{"delimiter=\t"}, want: []string{`!set delimiter: ","`}},
		{name: "a title", file: "Stock of March\n\nid,qty\na,5\n", want: []string{`"a" 5`}},
		{name: "a title as wide as the table", file: "Stock,,\r\nid,qty,x\r\na,5,\r\n", want: []string{`"a" 5`}},
		{name: "a spreadsheet's hint", file: "sep=;\nid;qty\na;5\n", want: []string{`"a" 5`}},
		{name: "a name over two lines", file: "id,\"what\nelse\",qty\na,x,5\n", want: []string{`"a" 5`}},
		{name: "a row is no title", file: "code,count\na,5\nid,qty\n", want: []string{"!no column id in the column names (line 1), which are code, count; if the names are those in line 3, delete the lines above it"}},
		{name: "a row above, and columns can be missing", file: "code,count\na,5\nid,qty\n", options: []string{"missing_columns=true"}, want: []string{"!if the names are those in line 3, delete the lines above it"}},
		{name: "a file that begins with a row", file: "a,5\nb,6\n", want: []string{"!if the file begins with a row, set header: false"}},
		{name: "a title with a delimiter", file: "Stock, March\n\nid,qty\na,5\n", want: []string{`"a" 5`}},
		{name: "a title with more delimiters than the table", file: "Stock,of,March\r\n,,\r\nid,qty,x\r\na,5,\r\n", want: []string{`"a" 5`}},
		{name: "files joined", file: "id,qty\na,5\nid,qty\nb,6\n\ufeffid,qty\nc,7\n", want: []string{`"a" 5`, `"b" 6`, `"c" 7`}},
		{name: "files joined, with quotes", file: "\"id\";\"qty\"\r\na;5\r\n\"id\";\"qty\"\r\nb;6\r\n", want: []string{`"a" 5`, `"b" 6`}},
		{name: "another name", file: "id,quantity\na,5\n", want: []string{"!no column qty in the column names (line 1), which are id, quantity"}},
		{name: "a longer name", file: "id,net_qty\na,5\n", want: []string{"!which are id, net_qty; is it net_qty?"}},
		{name: "a misspelt name below a title", file: "Stock\nid,qtty\na,5\n", want: []string{"!no column qty in the column names (line 2), which are id, qtty; is it qtty?"}},
		{name: "not there", file: "id,x\na,5\n", want: []string{"!set missing_columns: true"}},
		{name: "not there, as allowed", file: "id,x\na,5\n", options: []string{"missing_columns=true"}, want: []string{`"a" null`}},
		{name: "nothing there", file: "y,x\na,5\n", options: []string{"missing_columns=true"}, want: []string{"null null"}},
		{name: "CR CR LF", file: "\"id\",\"qty\"\r\r\n\"a\r\",\"5\"\r\r\n\"id\",\"qty\"\r\r\nb,6\r\r\n", want: []string{`"a\r" 5`, `"b" 6`}},
		{name: "CR CR LF after text", file: "qty,id\r\r\n5,a\r\r\n", want: []string{`"a" 5`}},
		{name: "row names", file: "\"qty\",\"id\"\n\"1\",5,\"a\"\n", options: []string{"extra_field=first"}, want: []string{`"a" 5`}},
		{name: "rows end in a delimiter", file: "qty,id\n5,a,\n", options: []string{"extra_field=last"}, want: []string{`"a" 5`}},
		{name: "comments", file: strings.Repeat("# a \"b,\"c\n", 30) + "id,qty\n#x,1\na,5\n", options: []string{"comment=#"}, want: []string{`"a" 5`}},
		{name: "a W3C log", file: "#Version: 1.0\n#Fields: qty x id\n5\t-\ta\n#Date: now\n#Fields: qty x id\n6\t-\tb\n",
			options: []string{"comment=#", "delimiter=\t"}, want: []string{`"a" 5`, `"b" 6`}},
		{name: "nothing", file: "\n\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := csvOf(t, schemaOf(t, schema), test.options...)
			rows := frames(t, random(t), d, test.file, 100)
			if len(rows) == 1 && strings.HasPrefix(rows[0], "!") {
				if len(test.want) != 1 || !strings.Contains(rows[0], strings.TrimPrefix(test.want[0], "!")) {
					t.Fatalf("%s, want %s", rows[0], test.want)
				}
				return
			}
			for _, row := range rows {
				_, text, _ := strings.Cut(row, " ")
				if err := d.Decode([]byte(text)); err != nil {
					t.Fatal(err)
				}
			}
			if got := rowsOf(d.Flush()); !slices.Equal(got, test.want) {
				t.Errorf("read %q, want %q", got, test.want)
			}
		})
	}
}

// TestCSVHeaderOfARequiredColumn: missing_columns does not help a column that cannot
// be null.
func TestCSVHeaderOfARequiredColumn(t *testing.T) {
	d := csvOf(t, schemaOf(t, "id: string, qty: int64"), "missing_columns=true")
	if _, _, err := d.Head([]byte("id\na\n"), true); err == nil || !strings.Contains(err.Error(), "no column qty") {
		t.Errorf("got %v", err)
	}
}

// TestCSVLongerHeaderBelowRows: two exports of different columns in one file. The rows of
// the first were passed over as if they were a title.
func TestCSVLongerHeaderBelowRows(t *testing.T) {
	d := csvOf(t, schemaOf(t, "id: string, qty: int64, price: int64|null"))
	_, _, err := d.Head([]byte("id,qty\na,5\nid,qty,price\nb,6,7\n"), true)
	if err == nil || !strings.Contains(err.Error(), "no column price in the column names (line 1)") {
		t.Errorf("got %v", err)
	}
}
