package cli

import (
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
)

const queriedSales = `at,city,Unit price,qty
2026-03-28T22:30:00Z,Lima,1.50,2
2026-03-29T00:10:00Z,Oslo,2.25,0
2026-03-28T23:30:00Z,Lima,3.00,5
2026-03-29T22:10:00Z,,4.00,1
`

// query runs a query for CSV. flags has no quotes: each value runs up to the next " --".
func query(t *testing.T, source, flags string) outcome {
	t.Helper()
	args := []string{"query", source}
	if !strings.Contains(flags, "--as-pipeline") && !strings.Contains(flags, "--out") {
		args = append(args, "-o", "csv")
	}
	for _, flag := range strings.Split(" "+flags, " --")[1:] {
		args = append(args, "--"+strings.Replace(flag, " ", "=", 1))
	}
	return millrace(t, queriedSales, args...)
}

// wantAnswer checks the whole answer, whose lines are separated by semicolons, and texts in the notes.
func (o outcome) wantAnswer(t *testing.T, lines string, notes ...string) {
	t.Helper()
	o.want(t, 0, notes...)
	if got := strings.ReplaceAll(strings.TrimSuffix(o.stdout, "\n"), "\n", ";"); got != lines {
		t.Errorf("the answer is %s, want %s\n%s", got, lines, o.stderr)
	}
}

func TestQueryOfAFile(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.csv", queriedSales)
	for flags, want := range map[string]string{
		`--by city --compute sum: sum($env["Unit price"] * qty)`:   "city,sum;Lima,18.00;Oslo,0.00;,4.00",
		"--by city --having count > 1 --select count":              "count;2",
		"--order city desc,qty desc --limit 3 --select Unit price": "Unit price;2.25;3.00;1.50",
		"--window 1d --zone Europe/Berlin --from 2026-03-29":       "window_start,count;2026-03-28T23:00:00Z,2;2026-03-29T22:00:00Z,1",
		"--to 2026-03-29T22:10:00Z --compute last(qty)":            "last(qty);0",
		"--where qty > 9 --compute n: count(), s: sum(qty)":        "n,s;0,",
		`--select s: "${PATH}" --limit 1`:                          "s;${PATH}",
		"--limit 0":                                                "at,city,Unit price,qty",
		"--select n: 10 % qty --skip-errors":                       "n;0;0;0",
		"--by city --output text":                                  "city  count;Lima      2;Oslo      1;-         1",
	} {
		query(t, path, flags).wantAnswer(t, want)
	}
	query(t, path, "--from 2027-01-01 --select qty").wantAnswer(t, "qty", "from 2026-03-28T22:30:00Z to 2026-03-29T22:10:00Z")
	query(t, path, "--where qyt > 1").want(t, 2, "--where: ", "did you mean qty?", "\n  qyt > 1\n  ^")
	query(t, path, "--where city == Oslo").want(t, 2, "text needs quotes")
	query(t, path, "--window 1M").want(t, 2, "mo for months")
	query(t, path, "--from 2026-03-29T00:00:00 02:00").want(t, 2, "%2B")
	query(t, path, "--from 2026-03-29 --to 2026-03-29").want(t, 0, "the range is empty")
	query(t, "-", "--select 10 % qty").want(t, 1, "standard input, line 3", "try(", "--skip-errors")
	query(t, path, "--by city --compute 1 / sum(qty)").want(t, 1, "Oslo")
	query(t, path, "--out "+path).want(t, 2, "also the query's input")

	out := filepath.Join(t.TempDir(), "cities.parquet")
	query(t, path, "--by city --out "+out).want(t, 0)
	query(t, path, "--select 10 % qty --out "+out).want(t, 1)
	query(t, out, "--limit 1").wantAnswer(t, "city,count;Lima,2")
}

// Each of these once gave the answer to another question.
func TestQueryRefusesWhatItWouldIgnore(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.csv", queriedSales)
	for flags, want := range map[string]string{
		`--where "city" == "Lima"`:        "for the column, write city",
		`--compute count("Unit price")`:   `write $env["Unit price"]`,
		"--by 1":                          "the same for every row",
		"--order 'city' desc":             "the same for every row",
		"--order 5":                       "the same for every row",
		"--where qty > 1 --where qty < 9": "given twice",
	} {
		query(t, path, flags).want(t, 2, want)
	}
	query(t, path, `--where city == "city" or qty > 1 --by all: 1`).wantAnswer(t, "all,count;1,2")
}

func TestQueryCorrectsItsGuess(t *testing.T) {
	t.Parallel()
	csv := func(last string) string { return file(t, "a.csv", "k,n,rare\n"+strings.Repeat("a,1,\n", 20_000)+last) }
	query(t, csv("b,0.125,\n"), "--compute s: sum(n)").wantAnswer(t, "s;20000.125", "n: float64")
	query(t, csv("b,01,\n"), "--by n").wantAnswer(t, "n,count;01,1;1,20000")
	query(t, csv("b,1,9\nb,1,10\n"), "--compute m: max(rare)").wantAnswer(t, "m;10")
	query(t, csv("Total,20000,\n"), "--compute s: sum(n)").wantAnswer(t, "s;20000", "Total")
	var packed strings.Builder
	zipper := gzip.NewWriter(&packed)
	fmt.Fprint(zipper, "k,n\n", strings.Repeat("a,1\n", 20_000), "Total,20000\n")
	zipper.Close()
	query(t, file(t, "a.csv.gz", packed.String()), "--compute s: sum(n)").wantAnswer(t, "s;20000", "Total")
	query(t, csv("b,many,\n"), "--compute s: sum(n)").want(t, 1, "line 20002", "--schema", "--skip-errors")
	query(t, csv("b,many,\n"), "--compute s: max(n) --skip-errors").wantAnswer(t, "s;1", "rows skipped: 1")
	query(t, file(t, "a.csv", queriedSales+"Total,,10.75,8\n"), "--compute s: sum(qty)").wantAnswer(t, "s;8", "line 6")
	query(t, file(t, "a.csv", queriedSales+",,,?\n"), "--compute sum(qty)").want(t, 2, `because of "?"`)
	broken := file(t, "a.csv", "k,n\na,1\nb,2\nc\n"+strings.Repeat("d,4\n", 5000))
	query(t, broken, "--limit 2").wantAnswer(t, "k,n;a,1;b,2")
	query(t, broken, "--limit 3").want(t, 1, "line 4")
	json := file(t, "a.json", strings.Repeat(`{"n":1}`+"\n", 1500)+`{"n":2,"error":"x"}`)
	query(t, json, "--where n == 2").wantAnswer(t, "n,error;2,x")
	query(t, json, "--where error != nil").wantAnswer(t, "n,error;2,x")
}

// The median of a few thousand prices was an estimate, and nothing said so.
func TestQueryHasExactPercentiles(t *testing.T) {
	t.Parallel()
	var in strings.Builder
	for i := range 3001 {
		fmt.Fprintf(&in, `{"v":%d}`+"\n", 1_000_000+31*i)
	}
	path := file(t, "a.json", in.String())
	query(t, path, "--compute a: int(median(v)), b: int(p90(v) - percentile(v, 10))").wantAnswer(t, "a,b;1046500,74400")
	following := start(t, "query", path, "--compute", "median(v)", "--follow")
	following.waitFor(t, "the note", func() bool { return strings.Contains(following.stderr.String(), "are estimates") })
	following.stop(t)
}

func TestQueryNamesTheTimeItChose(t *testing.T) {
	t.Parallel()
	out := filepath.Join(t.TempDir(), "a.parquet")
	query(t, file(t, "a.csv", "time,sent\n,2026-01-01T00:00:00Z\n2026-01-03T00:00:00Z,2026-01-02T00:00:00Z\n"), "--out "+out).want(t, 0)
	query(t, out, "--from 2026-01-01 --compute n: count()").wantAnswer(t, "n;2", "the time is sent", "--time COLUMN")
	query(t, file(t, "a.log", "Jan  5 10:00:00 host sshd[1]: hello\nJan  5 10:00:01 host sshd[1]: bye\n"), "--window 1d").want(t, 0, "no year", "with --time EXPRESSION")
}

// The advice for a bad time was to read it as text, which led to an error in an expression that the user had not written.
func TestQueryAdvisesALayoutForItsTime(t *testing.T) {
	t.Parallel()
	path := file(t, "a.jsonl", `{"when":"2026/31/01"} {"when":"2026/01/02"}`)
	query(t, path, "--window 1d").want(t, 1, "name it with --input-option time_format=LAYOUT")
	query(t, path, "--window 1d --input-option time_format=%Y/%d/%m").wantAnswer(t, "window_start,count;2026-01-31T00:00:00Z,1;2026-02-01T00:00:00Z,1")
}

// The list lacked time, and SQL put "the only choice is line" before it.
func TestQueryListsTheFieldsOfALog(t *testing.T) {
	t.Parallel()
	path := file(t, "a.log", "2026-01-05 10:00:00 INFO hello\n2026-01-05 10:00:01 ERROR bye\n")
	const list = `unknown column "nothing"; the source has line, time, level`
	query(t, path, "--select nothing").want(t, 2, list)
	query(t, "SELECT nothing FROM '"+path+"'", "").want(t, 2, list)
}

func TestQuerySortsBeyondItsMemory(t *testing.T) {
	t.Parallel()
	const rows, keys = 10_000, 7
	var in strings.Builder
	var want []string
	for i := range rows {
		fmt.Fprintf(&in, `{"i":%d,"k":"a long common beginning %d"}`+"\n", i, i%keys)
	}
	for k := keys - 1; k >= 0; k-- {
		for i := k; i < rows; i += keys {
			want = append(want, strconv.Itoa(i))
		}
	}
	path := file(t, "a.json", in.String())
	for _, limit := range []int{5, 2000, rows} {
		plan, err := ask.Files(t.Context(), ask.Query{Source: path, Order: []string{"k desc"}, Select: []string{"i"}, Limit: strconv.Itoa(limit)}, ask.Env{StateMemory: 100_000})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if _, err := plan.Run(t.Context(), ask.NewWriter(&out, "csv", false, nil)); err != nil || !slices.Equal(strings.Fields(out.String())[1:], want[:limit]) {
			t.Errorf("with limit %d: %v, %.100q", limit, err, out.String())
		}
	}
}

func TestQuerySortsKeysOfEverySize(t *testing.T) {
	t.Parallel()
	var in strings.Builder
	var keys []int64
	for i := range int64(10_000) {
		keys = append(keys, i*0x1e3779b97f4a7c15>>(16+i%48))
		fmt.Fprintf(&in, `{"k":%d}`+"\n", keys[i])
	}
	slices.Sort(keys)
	got := query(t, file(t, "a.json", in.String()), "--order k --schema k: int64")
	if fmt.Sprint(strings.Fields(strings.TrimPrefix(got.stdout, "k"))) != fmt.Sprint(keys) {
		t.Errorf("not in order: %.200q, %s", got.stdout, got.stderr)
	}
}

func TestQueryAsPipelineGivesTheSameRows(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.csv", queriedSales)
	for flags, node := range map[string]string{
		`--where !(city == "${PATH}: #") --select Unit price, s: '${{A}}' + "${B:c}\n"`:     "selected",
		"--window 1h --by c: lower(city) --zone Asia/Kolkata --select window_start,c,count": "selected",
		"--by city --compute last(qty) --having city != nil":                                "having",
	} {
		pipeline := file(t, "p.yaml", query(t, path, flags+" --as-pipeline").stdout)
		millrace(t, "", "lint", pipeline).want(t, 0)
		if want, got := query(t, path, flags), query(t, pipeline, "--node "+node); got.status != 0 || got.stdout != want.stdout {
			t.Errorf("%s gives %v, but its pipeline %v", flags, want, got)
		}
	}
}

func TestQueryOfAComponent(t *testing.T) {
	t.Parallel()
	pipeline := file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources:
  sales: {file: {path: %q, follow: true}, schema: {at: timestamp, city: string|null, qty: int64}, event_time: {field: at, out_of_order: 0s}}
  cities: {file: %q, schema: {city: string, land: string}, table: city}
operators:
  placed: {from: {left: sales, right: cities}, join: {on: city}}
  hourly: {from: sales, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
sinks:
  out: {from: placed, file: "${NOT_SET}"}
`, file(t, "sales.csv", queriedSales), file(t, "cities.csv", "city,land\nLima,Peru\n")))
	query(t, pipeline, "--node placed --by land").wantAnswer(t, "land,count;Peru,2")
	query(t, pipeline, "--node cities").wantAnswer(t, "city,land;Lima,Peru")
	query(t, pipeline, "--node hourly --compute sum(n)").wantAnswer(t, "sum(n);3", "late rows at hourly: 1")
	query(t, pipeline, "--node hourly.late --select qty").wantAnswer(t, "qty;5")
	query(t, pipeline, "--node hourli").want(t, 2, "did you mean hourly?")
}

// A member that was named "*" was taken for the declaration "*": json, so its cell showed {"*": value}.
func TestQueryOfAMemberNamedStar(t *testing.T) {
	t.Parallel()
	const records = `{"id":1,"*":[{}],"d":{"x":1,"*":true}}` + "\n" + `{"id":2,"*":3,"d":{"x":2,"*":4}}`
	const ordinary = "id,*,d.x,d.*;1,[{}],1,true;2,3,2,4"
	path := file(t, "stars.jsonl", records)
	query(t, path, "--order id").wantAnswer(t, ordinary)
	query(t, "SELECT *, id + 1 AS id FROM '"+path+"' ORDER BY 1 LIMIT 1", "").wantAnswer(t, "id,*,d.x,d.*,id_2;1,[{}],1,true,2")
	query(t, "SELECT nope FROM '"+path+"'", "").want(t, 2, "expected one of *, d, id")
	query(t, file(t, "p.yaml", query(t, path, "--as-pipeline").stdout), "--node rows").wantAnswer(t, ordinary)

	addr, _ := server(t, t.TempDir())
	millrace(t, "", "run", "-b", addr, file(t, "p.yaml", fmt.Sprintf(`pipeline: p
sources:
  named: {file: %[1]q, schema: {id: int64, "*": json(literal), d: {x: int64, "*": json(literal)}}}
  kept: {file: %[1]q, schema: {d: {x: int64, "*": json}, "*": json}}
operators:
  listed: {from: kept, map: {l: '[d]'}}
sinks:
  a: {from: named, topic: a}
  b: {from: kept, topic: b}
  c: {from: listed, topic: c}
`, path))).want(t, 0)
	on := "--brokers " + addr
	query(t, "p:a", on+" --order id").wantAnswer(t, ordinary)
	query(t, "p:b", on+" --where d.x == 2").wantAnswer(t, `d.x,d.*,*;2,"{""*"":4}","{""id"":2,""*"":3}"`)
	query(t, "p:c", on+` --where l[0].x == 2 --select s: l[0]["*"]`).wantAnswer(t, `s;"{""*"":4}"`)
}

func TestQueryOfTopics(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	on := "--brokers " + addr
	produce := func(topic, lines string, flags ...string) {
		millrace(t, lines, append([]string{"produce", topic, "-b", addr, "-K", " ", "-Z"}, flags...)...).want(t, 0)
	}
	query(t, "stock", on).want(t, 1, "stock does not exist")
	millrace(t, "", "topic", "create", "stock", "-b", addr, "--config", "cleanup.policy=compact").want(t, 0)
	query(t, "stock", on+" --by n").want(t, 0, "has no values")
	produce("stock", "a {\"n\":0}\nb {\"n\":1}\nc {\"n\":2}\na {\"n\":3}\nb\n")
	query(t, "stock", on).wantAnswer(t, "n;3;2", "record_key")
	query(t, "stock", on+" --where 6 / n > 2 --select record_key").wantAnswer(t, "record_key;c")
	query(t, "stock", on+" --records --order n").wantAnswer(t, "n;0;1;2;3", "tombstones left out: 1")
	query(t, "stock", on+" --records --as-pipeline").want(t, 0, "changes: true")
	millrace(t, "", "create", "stock", "-b", addr, "--out", "-").want(t, 0, "record_key: key", "key:\n        - record_key\n")

	following := start(t, "query", "stock", "-b", addr, "--by", "n", "--follow", "-o", "csv")
	await := func(line string) {
		following.waitFor(t, line, func() bool { return strings.Contains(following.stdout.String(), line) })
	}
	await("set,2,1")
	produce("stock", "c\n")
	if await("delete,2,"); following.stop(t) != 0 {
		t.Errorf("interrupting --follow fails: %s", following.stderr.String())
	}

	produce("due", `a {"at":"2099-01-01T00:00:00Z"}`+"\n")
	// --from skipped the records that were written more than five minutes before the times in them.
	query(t, "due", on+" --from 2098-01-01").wantAnswer(t, "at;2099-01-01T00:00:00Z")
	query(t, "due", on+" --from 2098-01-01 --time record_time").wantAnswer(t, "at,record_time", "of 0 read")
	query(t, "due", on+" --from 2098-01-01 --skew 5m").wantAnswer(t, "at", "of 0 read", "leave out --skew 5m")
	query(t, "due", on+" --from 2098-01-01 --skew unlimited").wantAnswer(t, "at;2099-01-01T00:00:00Z")

	produce("old", "a at,n\na 2001-01-01,1\n")
	query(t, "old", on+" --compute n: count()").wantAnswer(t, "n;1")
	query(t, "old", on+" --to 2002-01-01 --skew 1m").wantAnswer(t, "at,n", "leave out --skew 1m")

	schema := file(t, "id.avsc", avroRecord(`{"name": "id", "type": "long"}`))
	produce("ids", "{\"id\":1} {\"id\":1}\n{\"id\":2} {\"id\":2}\n{\"id\":1}\n", "--schema", schema, "--key-schema", schema)
	query(t, "ids", on).wantAnswer(t, "id;2")
	query(t, "ids", on+" --records --order id").wantAnswer(t, "id;1;2")

	for name, text := range map[string]string{
		"id.proto": `syntax = "proto3"; message M { int64 id = 1; }`,
		"id.json":  `{"type": "object", "properties": {"id": {"type": "integer"}}}`,
	} {
		produce(name, "a {\"id\":0}\na {\"id\":2}\n", "--schema", file(t, name, text))
		query(t, name, on+" --order id desc").wantAnswer(t, "id;2;0")
	}

	sales := file(t, "sales.csv", queriedSales)
	name, days, _ := strings.Cut(query(t, sales, "--window 1d --as-pipeline").stdout, "sources:")
	if strings.HasPrefix(query(t, sales, "--window 1d --where qty > 1 --as-pipeline").stdout, name) {
		t.Errorf("two questions share a name: %s", name)
	}
	days = strings.Replace(days, "    event_time: # when a row happened\n", "    event_time:\n      out_of_order: 1h\n", 1) // for a stream
	days = "pipeline: sales_query\nsources:" + strings.Replace(days, "stdout: {}", "topic: days", 1)
	pipeline := file(t, "p.yaml", days)
	sold := queriedSales
	sellAt := func(at string) {
		sold += at + ",Lima,1.00,1\n"
		if err := os.WriteFile(sales, []byte(sold), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	millrace(t, "", "run", pipeline, "-b", addr).want(t, 0)
	sellAt("2026-03-29T22:20:00Z")
	millrace(t, "", "run", pipeline, "-b", addr).want(t, 0)
	query(t, "sales_query:groups", on+" --select count").wantAnswer(t, "count;2", "only when it closes")
	// The topic keeps the rows of each version. A renamed column broke queries, and a new window doubled the sum.
	edit := func(from, to string, flags ...string) {
		days = strings.Replace(days, from, to, 1)
		millrace(t, "", append([]string{"run", file(t, "p.yaml", days), "-b", addr}, flags...)...).want(t, 0)
	}
	edit("count:", "trips:")
	query(t, "sales_query:groups", on+" --select trips").want(t, 0, "older records lack trips")
	edit("tumbling: 1d", "tumbling: 7d", "--rebuild-state", "groups")
	sellAt("2026-04-10T12:00:00Z")
	edit("sinks:", "charts: {all: {from: answer, show: table}}\nsinks:")
	query(t, "sales_query:groups", on+" --compute n: sum(trips)").wantAnswer(t, "n;5", "are left out")
	sellAt("2026-04-25T12:00:00Z")
	edit("tumbling: 7d", "tumbling: 7d, zone: Asia/Tokyo", "--rebuild-state", "groups")
	query(t, "sales_query:groups", on+" --compute n: sum(trips)").wantAnswer(t, "n;1", "are left out")
	millrace(t, "", "topic", "delete", "days", "-b", addr).want(t, 0)
	millrace(t, "", "topic", "create", "days", "-b", addr).want(t, 0)
	produce("days", `a {"window_start":"2026-01-01T00:00:00Z","window_end":"2026-01-08T00:00:00Z","trips":7}`)
	query(t, "sales_query:groups", on+" --select trips").wantAnswer(t, "trips;7")
	query(t, "sales_query:rows", on).want(t, 1, "topic")
}

func TestMemoryOfAQuery(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.csv", queriedSales)
	query(t, path, "--by city --state-memory 1MiB").wantAnswer(t, "city,count;Lima,2;Oslo,1;,1")
	query(t, path, "--state-memory 100KiB").want(t, 2, "--state-memory", "at least 1MiB")
	query(t, path, "--state-memory lots").want(t, 2, "--state-memory", "like 64MiB")
	for _, c := range []struct {
		options string
		env     ask.Env
		want    int64
	}{
		{"", ask.Env{}, 256 << 20},
		{"", ask.Env{DefaultMemory: 1 << 30}, 1 << 30},
		{"state_memory: 256MiB", ask.Env{DefaultMemory: 1 << 30}, 256 << 20},
		{"state_memory: 256MiB", ask.Env{DefaultMemory: 1 << 30, StateMemory: 1 << 20}, 1 << 20},
	} {
		text := fmt.Appendf(nil, "pipeline: p\noptions: {%s}\nsources:\n  sales: {file: %q, format: csv, schema: {qty: int64}}\n", c.options, path)
		plan, err := ask.Component(ask.Query{Source: "p.yaml"}, text, "sales", c.env)
		if err != nil {
			t.Fatal(err)
		}
		if got := plan.Graph().Options.StateMemory; got != c.want {
			t.Errorf("%+v: the query has %d bytes", c, got)
		}
	}
}
