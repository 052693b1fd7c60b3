package cli

import (
	"slices"
	"strings"
	"testing"
)

const unevenObjects = `{"id":1,"o":{"x":1,"y":2},"n":{"s":"a","p":{"a":1}}}
{"id":2,"o":{"y":3},"n":{"p":{"b":2}}}
{"id":3,"o":{"x":null},"n":{"s":"c"}}
{"id":4,"o":{},"n":{"p":null}}
{"id":5}
`

// A guessed object had the keys of all rows, so "x" in keys(o) was true for rows that lack x. And {} was null,
// unless the query also asked for its keys.
func TestQuerySeesTheKeysThatARowHas(t *testing.T) {
	t.Parallel()
	path := file(t, "a.jsonl", unevenObjects)
	for _, test := range []struct {
		query []string
		want  string // the column v of each row, or whole rows
	}{
		{[]string{`--where="x" in keys(o)`, "--select=v: id"}, `1 3`},
		{[]string{`--where="x" in o and o.y > 1`, "--select=v: id"}, `1`},
		{[]string{`--where=o == {y: 3}`, "--select=v: id"}, `2`},
		{[]string{"--where=o != nil", "--select=v: id"}, `1 2 3 4`},
		{[]string{"--select=v: o == nil"}, `false false false false true`},
		{[]string{"--compute=v: count(o)"}, `4`},
		{[]string{"SELECT id AS v FROM F WHERE o IS NULL"}, `5`},
		{[]string{"SELECT count(n.p) AS v FROM F"}, `2`},
		{[]string{"--select=v: keys(o)"}, `["x","y"] ["y"] ["x"] [] null`},
		{[]string{"--select=v: values(o)"}, `[1,2] [3] [null] [] null`},
		{[]string{"--select=v: len(o) + len(entries(o))"}, `4 2 2 0 null`},
		{[]string{"--select=v: to_map(o)"}, `{"x":1,"y":2} {"y":3} {"x":null} {} null`},
		{[]string{"--select=v: json(n)"}, `{"p":{"a":1},"s":"a"} {"p":{"b":2}} {"s":"c"} {"p":null} null`},
		{[]string{"--select=v: keys(n.p)"}, `["a"] ["b"] null null null`},
		{[]string{`--select=v: keys(merge(without(o, "y"), n.p))`}, `["a","x"] ["b"] ["x"] [] []`},
		{[]string{"--where=id == 2", "--select=v: merge({x: 7}, o)"}, `{"x":7,"y":3}`},
		{[]string{"--where=id == 2", "--select=v: [o]"}, `[{"x":null,"y":3}]`},
		{[]string{"--where=id == 2", "--compute=v: keys(first(o))"}, `["y"]`},
		{[]string{`--where=keys(o) == ["y"]`}, `{"id":2,"o":{"x":null,"y":3},"n":{"s":null,"p":{"a":null,"b":2}}}`},
		{[]string{`--where="b" in n.p`, "--select=v: n"}, `{"s":null,"p":{"a":null,"b":2}}`},
		{[]string{"--where=id in [2, 5]", "--select=v: o ?? {x: 0, y: 0}"}, `{"x":null,"y":3} {"x":0,"y":0}`},
		{[]string{"--where=id == 2", "--select=v: [{x: id, y: id}, o]"}, `[{"x":2,"y":2},{"x":null,"y":3}]`},
		{[]string{"SELECT v FROM (SELECT id, o FROM F) t(v, r) WHERE r ? 'x'"}, `1 3`},
		{[]string{"SELECT v FROM F t(v, r) WHERE r ? 'x'"}, `1 3`},
		{[]string{"SELECT id AS v FROM F WHERE o ? 'x'"}, `1 3`},
		{[]string{"SELECT id AS v FROM F WHERE o ?& array['x', 'y'] AND o.y > 1"}, `1`},
		{[]string{`SELECT id AS v FROM F WHERE o @> '{"x": null}'`}, `3`},
		{[]string{"SELECT id AS v FROM F WHERE n -> 'p' ? 'a'"}, `1`},
		{[]string{"SELECT jsonb_object_keys(o) AS v FROM F"}, `"x" "y" "y" "x"`},
		{[]string{"SELECT to_jsonb(r) AS v FROM (SELECT o AS r FROM F) t"}, `{"x":1,"y":2} {"y":3} {"x":null} {} null`},
		{[]string{"SELECT * FROM F WHERE n.p ? 'b'"}, `{"id":2,"o":{"x":null,"y":3},"n":{"s":null,"p":{"a":null,"b":2}}}`},
	} {
		args := append([]string{"query", path}, test.query...)
		if strings.HasPrefix(test.query[0], "SELECT") {
			args = []string{"query", strings.Replace(test.query[0], "FROM F", "FROM '"+path+"'", 1)}
		}
		want := strings.Fields(test.want)
		for i, value := range want {
			if !strings.HasPrefix(value, `{"id"`) {
				want[i] = `{"v":` + value + "}"
			}
		}
		pipeline := millrace(t, "", append(args, "--as-pipeline")...).stdout
		_, sink, _ := strings.Cut(pipeline, "  answer:\n    from: ")
		node, _, _ := strings.Cut(sink, "\n")
		for _, command := range [][]string{args, {"query", file(t, "p.yaml", pipeline), "--node", node}} {
			if got := millrace(t, "", append(command, "-o", "json")...); !slices.Equal(strings.Fields(got.stdout), want) {
				t.Errorf("%s, run as %s, gives %v, want %s", test.query, command, got, want)
			}
		}
	}
}

func TestQuerySeesAKeyBeyondItsSample(t *testing.T) {
	t.Parallel()
	path := file(t, "a.jsonl", strings.Repeat(`{"o":{"y":1}}`+"\n", 20_000)+`{"o":{"x":null,"y":2.5}}`+"\n")
	query(t, path, `--where "x" in keys(o) --compute n: count(), y: sum(o.y)`).wantAnswer(t, "n,y;1,2.5")
}

// Queries cut and patched their messages, also within the names and values that those quote.
func TestQueryQuotesNamesAndValuesUnchanged(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "a; b,v,w\n=1+1,raise options.state_memory,int: Use parse_time\n")
	query(t, path, "--delimiter , --header true").want(t, 0, "column a; b has text that a spreadsheet would take for a formula; it is written as it is")
	query(t, path, "--delimiter , --header true --select int(v)").want(t, 1, `int: "raise options.state_memory" is not an integer`)
	query(t, "SELECT w::int FROM '"+path+"'", "--delimiter , --header true").want(t, 1, `"int: Use parse_time" is not an integer`)
	query(t, "SELECT cardinality(l) FROM '"+file(t, "a.jsonl", `{"l":[1,"a"]}`)+"'", "").want(t, 2, "a list is guessed as json")
}

// Recording the absent members gives an object another type, which must not keep it from meeting a declared one.
func TestQueryJoinsGuessedObjectsWithDeclaredOnes(t *testing.T) {
	t.Parallel()
	path := file(t, "a.jsonl", `{"id":1,"o":{"x":1,"y":2}} {"id":2,"o":{"y":3}}`)
	query(t, path, "--out "+path+".parquet").want(t, 0)
	query(t, "SELECT a.id FROM '"+path+"' a JOIN '"+path+".parquet' b ON a.o = b.o ORDER BY 1", "").wantAnswer(t, "id;1;2", "counts as a key")
}

// A query was refused if it had the name of an inner object, and that object was not the last in its own.
func TestQueryThatNamesAnInnerObject(t *testing.T) {
	t.Parallel()
	rows := file(t, "rows.jsonl", `{"id":"inner","top":{"outer":{"inner":{"a":1},"later":{"b":2}}}}`+"\n")
	query(t, rows, "--where id == 'inner' --compute n: count()").wantAnswer(t, "n;1")
}
