package cli

import (
	"fmt"
	"strings"
	"testing"
)

// A query said "a row must be a JSON object" if the first row exceeded its sample, and took no row above 1 MiB.
func TestQueryOfLongRows(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("x", 1100<<10)
	long, short := `{"id": 1, "text": "`+text+`"}`, `{"id": 2, "text": ""}`
	for name, content := range map[string]string{
		"first.jsonl":   long + "\n" + short + "\n",
		"second.jsonl":  short + "\n" + long + "\n",
		"array.json":    "[" + long + "," + short + "]",
		"indented.json": strings.ReplaceAll("["+long+","+short+"]", ",", ",\n"),
		"first.csv":     "text,id\n" + text + ",1\na,2\n",
	} {
		query(t, file(t, name, content), "--compute ids: sum(id), most: max(len(text))").wantAnswer(t, fmt.Sprint("ids,most;3,", len(text)))
	}
	query(t, file(t, "only.json", long), "--select id").wantAnswer(t, "id;1")
}

// A query could not read a column of CSV beyond the thousandth, and * left such columns out.
func TestQueryOfManyColumns(t *testing.T) {
	t.Parallel()
	var names, values, members []string
	for i := range 1200 {
		names, values = append(names, fmt.Sprint("q", i)), append(values, fmt.Sprint(i))
		members = append(members, fmt.Sprintf(`"q%d": %[1]d`, i))
	}
	header, row := strings.Join(names, ","), strings.Join(values, ",")
	table := file(t, "wide.csv", header+"\n"+row+"\n")
	query(t, table, "--compute total: sum(q1100)").wantAnswer(t, "total;1100")
	query(t, "SELECT * FROM '"+table+"'", "").wantAnswer(t, header+";"+row)

	objects := file(t, "wide.jsonl", "{"+strings.Join(members, ",")+"}\n")
	query(t, "SELECT * FROM '"+objects+"'", "").want(t, 2, "has more than 1000 columns", "--schema")
	query(t, objects, "--select q1100 --schema q1100: int64").wantAnswer(t, "q1100;1100")
	query(t, file(t, "full.jsonl", "{"+strings.Join(members[:1000], ",")+"}\n"), "").want(t, 0)
}
