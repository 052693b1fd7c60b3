package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// usualValues has the values of ordinary columns, and rareValues those that stray into them. All are JSON.
var (
	usualValues = [][]string{
		{"1", "7", "1000"}, {"1.5", "2.5"}, {"1.25", "2.50"}, {"0.125", "3"}, {"1.0", "2.0"}, {`"3.1"`, `"3.9"`}, {"true", "false"}, {"null"},
		{`"ON"`}, {`"yes"`, `"no"`}, {`"2026-03-04"`}, {`"03/04/2026"`}, {`"03/04/2026"`, `"05/04/2026"`}, {"1500000000", "1500000007"}, {`{"a":1}`},
	}
	rareValues = []string{
		`"007"`, "1.10", `"3.10"`, "1e3", "7.0", "0.375", "2.75", "-4", `"7"`, `"+7"`, `"1,000"`, "12345678901234567890", "true", "null",
		`"ON"`, `"OFF"`, `"TRUE"`, `"many"`, `"13/04/2026"`, `"04/13/2026"`, `"03/09/2026"`, `"2026-03-08"`, `"2026-03-08T10:00:00Z"`, `{"a":2,"b":"x"}`,
	}
)

// A query's answer depended on which rows its sample had, and it merged the versions 3.1 and 3.10.
func TestQueryAnswersTheSameForShuffledRows(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(testseed.Size(4, 15)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { checkShuffles(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

func checkShuffles(t *testing.T, r *rand.Rand) {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	name, column := pick("a.csv", "a.jsonl"), pick("v", "price", "ts")
	usual := usualValues[r.IntN(len(usualValues))]
	rare := []string{pick(rareValues...), pick(rareValues...)}[r.IntN(2):]
	t.Logf("%s has %v and rarely %v in %s", name, usual, rare, column)
	var common []string
	for range []int{1500, 1500, 17_000}[r.IntN(3)] { // beyond the sample, or also beyond its check
		common = append(common, pick(usual...))
	}
	shuffled := slices.Concat(common, rare)
	r.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	var paths []string
	for _, values := range [][]string{slices.Concat(common, rare), slices.Concat(rare, common), shuffled} {
		paths = append(paths, file(t, name, rowsWith(name, column, values)))
	}
	shown := pick("--select V", "SELECT V FROM 'F'", "SELECT * FROM 'F'")
	grouped := pick("--by V", "SELECT V, count(*) FROM 'F' GROUP BY 1")
	computed := pick("--compute sum(V)", "--compute min(V), max(V)", "--compute sum(V) --skip-errors", "--by V --order V", "--window 1mo", "SELECT max(x) FROM (SELECT V AS x FROM 'F') t")
	for _, question := range []string{shown, grouped, computed} {
		ask := func(path, flags string) outcome {
			text := strings.Replace(strings.ReplaceAll(question, "V", column), "'F'", "'"+path+"'", 1)
			if strings.HasPrefix(text, "--") {
				return query(t, path, text+" "+flags)
			}
			return query(t, text, flags)
		}
		want := ask(paths[0], "--output json")
		for _, path := range paths[1:] {
			if got := ask(path, "--output json"); !maps.Equal(countedRows(got), countedRows(want)) {
				t.Errorf("%s gives %v %s, but shuffled %v %s", question, countedRows(want), want.stderr, countedRows(got), got.stderr)
			}
		}
		if question == computed || want.status != 0 && name != "a.csv" && question == grouped { // objects are no keys
			continue
		}
		for _, v := range slices.Concat(usual, rare) {
			if !holdsValue(want, column, v) {
				t.Errorf("%s gives %v %s, without %s", question, countedRows(want), want.stderr, v)
			}
		}
		if node := map[string]string{"--select V": "selected", "SELECT V FROM 'F'": "query"}[question]; node != "" {
			got := query(t, file(t, "p.yaml", ask(paths[0], "--as-pipeline").stdout), "--output json --node "+node)
			if !maps.Equal(countedRows(got), countedRows(want)) {
				t.Errorf("%s gives %v, but its pipeline %v %s", question, countedRows(want), countedRows(got), got.stderr)
			}
		}
	}
}

// Each of these guesses is about more than one column, or another format, and went by the first rows alone.
func TestQueryAnswersTheSameWhereverOddRowsLie(t *testing.T) {
	t.Parallel()
	change := func(row string) string { return `{"op":"c","after":{"id":#,` + row + `}}` }
	for _, c := range []struct {
		name, header, usual, odd string // # is the row's number
		odds                     int
		flags, want              string
	}{
		{"a.csv", "sold,sent", "2026-01-01,2026-02-01", "2026-01-01,2026-02-02", 1, "--window 1mo", "window_start,count;2026-01-01T00:00:00Z,19001"},
		{"a.csv", "sold,sent", "2026-01-01,2026-02-01", ",2026-02-01", 200, "--window 1mo", "window_start,count;2026-02-01T00:00:00Z,19200"},
		{"a.jsonl", "", `{"at":"2026-01-01"}`, `{"ts":"2026-02-01","at":"2026-01-01"}`, 1000, "--window 1mo", "window_start,count;2026-01-01T00:00:00Z,20000"},
		{"a.csv", "sold,sent", "2026-01-01,2026-02-01", ",2026-02-01", 1, "--from 2026-02-01 --compute n: count()", "n;19001"},
		{"a.csv", "sold,updated", "2026-01-01,2026-02-01", ",2026-02-01", 1200, "--window 1mo", "window_start,count;2026-01-01T00:00:00Z,19000;,1200"},
		{"a.jsonl", "", `{"o":{"at":"2026-01-01T10:00:00Z"}}`, `{"ts":"2026-02-01T10:00:00Z"}`, 1200, "--window 1mo", "window_start,count;2026-01-01T00:00:00Z,19000;,1200"},
		{"a.csv", "sold,sent", "2026-01-01,2026-02-01", "2026-01-01,2026-02-01T10:00:00Z", 1, "--window 1mo", "window_start,count;2026-02-01T00:00:00Z,19001"},
		{"a.csv", "at,updated", "2026-01-01,2026-02-01", "2026-01-01,soon", 1, "--compute m: max(updated) --skip-errors", "m;2026-02-01"},
		{"a.csv", "created,sent", "2026-01-01,2026-02-01T10:00:00Z", "2026-01-01T10:00:00Z,2026-02-01T10:00:00Z", 1, "--window 1mo", "window_start,count;2026-01-01T00:00:00Z,19001"},
		{"a.csv", "k,v", "a,2", "a,007\na,+4\na,many", 1, "--compute s: sum(v) --skip-errors", "s;38011"},
		{"a.jsonl", "", `{"v":1}`, `{"w":"many"}` + strings.Repeat("\n"+`{"w":1}`, 3), 10, "--compute s: sum(w) --skip-errors", "s;30"},
		{"a.csv", "a;b", "2,5;1", "10,5;1.5", 1, "--compute m: max(a)", "m;10.5"},
		{"a.csv", "a|b|c|d", "1,249|3,5|1|1", "1,249|3,5|1.5|1.5", 1, "--compute m: max(a)", "m;1249"},
		{"a.csv", "a|b", "1,249|3,5", "1,249|3.5", 1200, "--compute m: max(a)", "m;1249"},
		{"a.csv", "a|b", "1,249|3", "1,249|3,5", 1, "--compute m: max(a)", "m;1.249"},
		{"a.csv", "a;b", "1.249;", "1.249;3.5", 1, "--compute m: max(a)", "m;1.249"},
		{"a.csv", "k;v", "a;1,5", "a;many", 400, "--compute s: sum(v) --skip-errors", "s;28500"},
		{"a.csv", "k;v", "a;1,5", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;28500"},
		{"a.csv", "k;v", "a;1,5", "a;2,5 kg", 1, "--compute s: sum(v) --skip-errors", "s;28500"},
		{"a.csv", "k;v", "a;1.000,5", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;19009500"},
		{"a.csv", "k;v", "a;1,000.5", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;19009500"},
		{"a.csv", "k;v", "a;1 000", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;19000000"},
		{"a.csv", "k;v", "a;+7", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;133000"},
		{"a.csv", "k;v", "a;007", "a;many", 1, "--compute s: sum(v) --skip-errors", "s;133000"},
		{"a.csv", "k,total", "a,1", ",", 1, "--compute n: count()", "n;19000"},
		{"a.csv", "k,n", "a,1", `"",""`, 1, "--compute n: count()", "n;19000"},
		{"a.csv", "k,n", "a,1", " , ", 1, "--compute n: count()", "n;19000"},
		{"a.csv", "m,n", "1,1", "NA,NA", 1, "--compute n: count()", "n;19001"},
		{"a.csv", "year,n", "2026,1", "2026 Total,#", 1, "--compute s: sum(n) --input-option totals=true", "s;19000"},
		{"a.csv", "at,n", "2026-01-01,1", "May Total,#", 1, "--compute s: sum(n) --input-option totals=true", "s;19000"},
		{"a.csv", "k,n", "a,1", "Total,#", 1, "--compute n: count() --input-option totals=false", "n;19001"},
		{"a.csv", "k,n", "a,1", "Total Wine,1", 1, "--compute s: sum(n)", "s;19001"},
		{"a.csv", "k,n", "a,1", "\xe9,1", 1, "--by k --input-option encoding=windows-1252", "k,count;a,19000;é,1"},
		{"a.csv", "k,n", "a,1", "\xe9,1", 1, "--by k --skip-errors", "k,count;a,19000"},
		{"a.csv", "k,n", "a,1", "\xe9,1", 1, "--compute s: sum(n)", "s;19001"},
		{"a.csv", "k,n", "a,1", "East Total,#", 1, "--compute s: sum(n) --input-option totals=true", "s;19000"},
		{"a.csv", "k,n", "a,1", "ИТОГО,#", 1, "--compute s: sum(n) --input-option totals=true", "s;19000"},
		{"a.csv", "k,n", "a,1", "合計,#", 1, "--compute s: sum(n) --input-option totals=true", "s;19000"},
		{"a.csv", "k,v", "a,7", "a,012", 1, "--compute m: max(v)", "m;12"},
		{"a.csv", "k,v", "a,7", "a,012", 1, "--where v > 8 --compute s: sum(v)", "s;12"},
		{"a.csv", "k,v", "a,7", "a,012", 1, "--order v desc --limit 1 --skip-errors", "k,v;a,012"},
		{"a.csv", "k,v", "a,7", "a,012", 1, `--where v startsWith "0"`, "k,v;a,012"},
		{"a.csv", "k,v", "a,7", "a,10000000000000000000", 1, "--compute m: max(v) > 8", "m;true"},
		{"a.csv", "k,v", "a,9007199254740993", "a,1.5", 1, "--by v --order v", "v,count;1.5,1;9007199254740993,19000"},
		{"a.log", "", "k=a v=7", "k=a v=007", 1, "--by v", "v,count;007,1;7,19000"},
		{"a.log", "", "k=a v=3.1", "k=a v=3.10", 1, "--by v", "v,count;3.1,19000;3.10,1"},
		{"a.log", "", "k=a v=1", `k="b c" v=0.5 w=2`, 1, "--by k --compute v: sum(v), w: max(w)", "k,v,w;a,19000,;b c,0.5,2"},
		{"a.jsonl", "", change(`"v":1`), change(`"v":2,"w":3`), 1, "--compute s: sum(w)", "s;3"},
		{"a.jsonl", "", change(`"v":1`), `{"op":"c","after":{"id":-1,"v":2,"w":3}}`, 1, "--where v > 1", "id,v,w;-1,2,3"},
		{"a.jsonl", "", change(`"v":null`), change(`"v":2`), 1, "--compute s: sum(v)", "s;2"},
		{"a.jsonl", "", change(`"v":"2026-01-01"`), change(`"v":"2026-01-01T10:00:00Z"`), 1, "--compute m: max(v)", "m;2026-01-01T10:00:00Z"},
	} {
		for _, at := range []int{3, 16_500} { // in the sample, or beyond its check but not at the end
			t.Run(fmt.Sprint(c.odd, " at ", at), func(t *testing.T) {
				rows := slices.Insert(slices.Repeat([]string{c.usual}, 19_000), at, slices.Repeat([]string{c.odd}, c.odds)...)
				for i, row := range rows {
					rows[i] = strings.Replace(row, "#", fmt.Sprint(i), 1)
				}
				path := file(t, c.name, strings.TrimSpace(c.header+"\n"+strings.Join(rows, "\n")))
				query(t, path, c.flags).wantAnswer(t, c.want)
			})
		}
	}
}

// With --skip-errors, a query stopped correcting its guess after ten batches with bad rows, or at one with a new
// notation. It then skipped good rows, and merged 3.10 with 3.1.
func TestQueryCorrectsItsGuessAmongSkippedRows(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	const sums = "--by k --compute s: sum(v)"
	for _, c := range []struct{ name, header, usual, bad, odd, flags, want string }{ // # is the row's number
		{"a.csv", "k,v", "a,1", "a,x#", "a,2.5", sums, "k,s;a,198002.5"},
		{"a.csv", "k\tv", "7\t1", "7\tmany", "007\t1", sums, "k,s;007,1;7,198000"},
		{"a.csv", "k,v", "3.1,1", "3.100,1,2,3", "3.10,1", sums, "k,s;3.1,198000;3.10,1"},
		{"a.csv", "at,v", "2026-01-01,1", "soon,1", "2026-01-01,2.5", "--from 2026-01-01 --compute s: sum(v)", "s;198002.5"},
		{"a.jsonl", "", `{"k":7,"v":1}`, `{"k":7,"v":"many"}`, `{"k":7,"v":2.5}`, sums, "k,s;7,198002.5"},
		{"a.jsonl", "", `{"v":1}`, `{"v#":1,`, `{"v":2,"w":3}`, "--where v > 1", "v,w;2,3"},
	} {
		rows := slices.Repeat([]string{c.usual}, 200_000)
		for i := 50; i < len(rows); i += 100 {
			rows[i] = strings.Replace(c.bad, "#", fmt.Sprint(i), 1)
		}
		for _, at := range []int{3, 190_000} {
			t.Run(fmt.Sprint(c.bad, " at ", at), func(t *testing.T) {
				lines := slices.Concat([]string{c.header}, rows[:at], []string{c.odd}, rows[at:])
				path := file(t, c.name, strings.TrimSpace(strings.Join(lines, "\n")))
				query(t, path, c.flags+" --skip-errors").wantAnswer(t, c.want, "rows skipped: 2000")
			})
		}
	}
}

// A bad row hid a good one next to it, since no guess fitted both.
func TestQueryKeepsAnOddRowBesideABadOne(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "paid,v\n"+strings.Repeat("true,1\n", 19_000)+"maybe,1\ntrue,2.5\n")
	query(t, path, "--where paid --compute s: sum(v) --skip-errors").wantAnswer(t, "s;19002.5", "rows skipped: 1,", "line 19003")
}

// With --skip-errors, the numbers with the sample's decimal mark counted, and the others did not.
func TestQueryAddsNoNumbersWithTwoDecimalMarks(t *testing.T) {
	t.Parallel()
	for _, at := range []int{3, 16_500} {
		rows := slices.Insert(slices.Repeat([]string{"a;1,5"}, 19_000), at, "a;2.5")
		path := file(t, "a.csv", "k;v\n"+strings.Join(rows, "\n"))
		query(t, path, "--compute s: sum(v) --skip-errors").want(t, 2, "both decimal marks", "decimal=")
		query(t, "SELECT sum(v) FROM '"+path+"'", "--skip-errors").want(t, 2, "both decimal marks")
		query(t, path, "--compute s: sum(v) --skip-errors --input-option decimal=,").wantAnswer(t, "s;28500", "rows skipped: 1,")
	}
}

// A topic's time was record_time or a field, depending on whether its first and last records had that field.
func TestQueryChoosesATopicsTimeByAllRecords(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	const at = `{"n":1,"at":"2001-01-01T10:00:00Z"}`
	for i, c := range []struct {
		untimed, timed string
		count          int
		want, note     string
	}{
		{`{"n":1}`, at, 1000, "n;1000", ""},
		{`{"n":1,"at":null}`, at, 1000, "n;1000", ""},
		{`{"o":{"n":1}}`, `{"o":` + at + `}`, 1000, "n;1000", ""},
		{`{"n":1}`, `{"at":"soon"}` + strings.Repeat("\n"+at, 100), 10, "n;1000", "rows skipped: 10,"},
		{`{"n":1}`, at, 1, "n;0", "fewer than a tenth have at"},
		{`{"n":1,"at":null}`, at, 300, "n;0", ""},
	} {
		for _, before := range []int{0, 1500} {
			topic := fmt.Sprint("t", i, "-", before)
			records := slices.Insert(slices.Repeat([]string{c.untimed}, 3000), before, slices.Repeat([]string{c.timed}, c.count)...)
			millrace(t, "", "topic", "create", topic, "--partitions", "1", "-b", addr).want(t, 0)
			millrace(t, strings.Join(records, "\n"), "produce", topic, "-b", addr).want(t, 0)
			query(t, topic, "--to 2002-01-01 --skip-errors --compute n: count() --brokers "+addr).wantAnswer(t, c.want, c.note)
			if c.want == "n;0" {
				query(t, topic, "--time at --to 2002-01-01 --compute n: count() --brokers "+addr).wantAnswer(t, fmt.Sprint("n;", c.count))
			}
		}
	}
}

// The time was whichever field the first rows had.
func TestQueryChoosesAmongTimesThatNoSampleHasTogether(t *testing.T) {
	t.Parallel()
	const at, other = `"at":"2026-01-01T10:00:00Z"`, `"updated":"2026-02-01T10:00:00Z"`
	for _, c := range [][2]string{{at, other}, {at + "," + other, other}, {at, `"n":1`}} {
		many, few := strings.Repeat("{"+c[0]+"}\n", 12_000), strings.Repeat("{"+c[1]+"}\n", 1100)
		for _, text := range []string{many + few, few + many} {
			path := file(t, "a.jsonl", text)
			query(t, path, "--to 2026-02-01 --compute n: count()").wantAnswer(t, "n;12000")
			query(t, "SELECT count(*) FROM '"+path+"'", "--to 2026-02-01").wantAnswer(t, "count;12000")
			if o := query(t, path, "--to 2026-02-01 --output text"); strings.Count(o.stdout, "\n") != 12_001 {
				t.Errorf("%v gives %d lines: %s", c, strings.Count(o.stdout, "\n"), o.stderr)
			}
		}
	}
}

// These guesses went by the two ends of a topic alone.
func TestQueryChecksTheMiddleOfATopic(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	for topic, c := range map[string]struct{ usual, odd, flags, want string }{
		"codes": {"k=a v=7", "k=a v=007", "--by v", "v,count;007,1;7,3000"},
		"keys":  {"k=a v=1", "k=b v=0.5 w=2", "--where v < 1", "line,k,v,w;k=b v=0.5 w=2,b,0.5,2"},
		"times": {`{"sold":"2026-01-01","sent":"2026-02-01"}`, `{"sent":"2026-02-01"}`, "--window 1mo", "window_start,count;2026-02-01T00:00:00Z,3001"},
	} {
		usual := strings.Repeat(c.usual+"\n", 1500)
		millrace(t, "", "topic", "create", topic, "--partitions", "1", "-b", addr).want(t, 0)
		millrace(t, usual+c.odd+"\n"+usual, "produce", topic, "-b", addr).want(t, 0)
		query(t, topic, c.flags+" --brokers "+addr).wantAnswer(t, c.want)
	}
}

// The check ended after 2 million rows, and looked for no totals inside a file of more than 64 MiB.
func TestQueryChecksLargeFilesWhole(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if o := query(t, file(t, "a.csv", "k,v\n"+strings.Repeat("abcdefghijklmnop,3.1\n", 3_000_000)+"b,3.10\n"), ""); !strings.HasSuffix(o.stdout, "b,3.10\n") {
		t.Errorf("the answer does not end with 3.10: %s", o.stderr)
	}
	query(t, file(t, "a.log", strings.Repeat("v=7\n", 2_100_000)+"v=007\n"), "--by v").wantAnswer(t, "v,count;007,1;7,2100000")
	half := strings.Repeat(strings.Repeat("x", 1000)+",1\n", 35_000)
	query(t, file(t, "a.csv", "k,n\n"+half+"Total,35000\n"+half), "--compute s: sum(n)").wantAnswer(t, "s;70000")
	half = strings.Repeat("a,1\n", 1_200_000)
	query(t, file(t, "a.csv", "k,n\n"+half+"Total,1200000\n"+half), "--compute s: sum(n)").wantAnswer(t, "s;2400000")
}

// A note advised the type string, with which the numbers without quotes failed.
func TestQueryNamesATypeForMixedJSON(t *testing.T) {
	t.Parallel()
	for _, values := range [][2]string{{"5", `"10"`}, {`"5"`, "10"}} {
		for _, at := range []int{0, 2500} {
			path := file(t, "a.json", rowsWith("a.json", "v", slices.Insert(slices.Repeat(values[:1], 3000), at, values[1])))
			query(t, path, "--compute m: max(v)").wantAnswer(t, "m;10", "--schema 'v: json' and read it with string()")
			query(t, path, "--schema v: json --compute m: max(string(v))").wantAnswer(t, "m;5")
			query(t, "SELECT max(v) FROM '"+path+"'", "").wantAnswer(t, "max;10", "#>> '{}'")
			query(t, "SELECT max(v #>> '{}') FROM '"+path+"'", "--schema v: json").wantAnswer(t, "max;5")
		}
	}
}

// With --skip-errors or --order, values that the query otherwise refuses to group were merged.
func TestQueryMergesNoValuesOfJSON(t *testing.T) {
	t.Parallel()
	for usual, odd := range map[string]string{"5": `"5"`, "9007199254740993": "1.5"} {
		for _, at := range []int{0, 2500} {
			path := file(t, "a.json", rowsWith("a.json", "v", slices.Insert(slices.Repeat([]string{usual}, 3000), at, odd)))
			for _, flags := range []string{"", " --skip-errors", " --order v"} {
				query(t, path, "--by v"+flags).want(t, 2, "string(x)")
			}
			query(t, path, "--by v: string(v)").want(t, 0, usual+",300")
			for _, text := range []string{"v::text", "v #>> '{}'"} {
				query(t, "SELECT "+text+", count(*) FROM '"+path+"' GROUP BY 1", "").want(t, 0, usual+",300")
			}
		}
	}
}

// sum(2026-01-02) added up 2023 for each row, although a column had that name.
func TestQueryTellsNamesFromNumbers(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "x,1,2025,2026,2026-01-02\n3000,4,5,6,7\n")
	for name, all := range map[string][]string{
		"2026-01-02": {"--compute sum(2026-01-02)", "--where x > 2026-01-02", "--by k: 2026-01-02 > 3", "--select x + 2026-01-02", "--order x * 2026-01-02"},
		"2025":       {"--compute sum(2025)", "--compute sum(2026 - 2025)", "--where 2025 > 3", "--select d: 2025 * 2"},
	} {
		for _, flags := range all {
			query(t, path, "--header "+flags).want(t, 2, `write $env["`+name+`"]`)
		}
	}
	query(t, path, `--header --compute s: sum($env["2026-01-02"]), t: sum(2025.0)`).wantAnswer(t, "s,t;7,2025")
	query(t, path, "--header --by 2025 --order 2025").wantAnswer(t, "2025,count;5,1")
	query(t, path, "--header --where x > 2025 --compute n: sum(1)").wantAnswer(t, "n;1", `$env["2025"]`, `$env["1"]`)
	query(t, `SELECT sum(2026-01-02) a, sum("2026-01-02") b FROM '`+path+"'", "--header").wantAnswer(t, "a,b;2023,7", `write "2026-01-02"`)
}

// Labels merged without a word if the query also computed with them.
func TestQueryKeepsLabelsThatItComputesWith(t *testing.T) {
	t.Parallel()
	const remedy = "--schema 'v: float64'"
	for usual, odd := range map[string]string{"1.1": "1.10", "7": "007", "1.125": "1.1250"} {
		for _, at := range []int{0, 16_500} {
			values := slices.Insert(slices.Repeat([]string{usual}, 19_000), at, odd)
			for _, path := range []string{file(t, "a.csv", rowsWith("a.csv", "v", values)), file(t, "a.log", "k=a v="+strings.Join(values, "\nk=a v="))} {
				query(t, path, "--by v --where v > 1").want(t, 0, odd+",1\n", remedy)
				query(t, path, "--by v --where v > 1 --schema v: float64").wantWithout(t, ",19001", remedy)
				query(t, path, "--by v --compute count(), sum(float(v))").want(t, 0, odd+",1,")
				query(t, "SELECT v, count(*), max(v::float8) FROM '"+path+"' GROUP BY 1", "").want(t, 0, odd+",1,")
				query(t, "SELECT count(v), max(v) FROM '"+path+"'", "").want(t, 0, "19001", "--schema 'v: string'")
			}
		}
	}
	query(t, file(t, "a.csv", "k,v\na,7\n"), "--by v --where v > 1").wantWithout(t, "7,1", remedy)
}

// After a late row had settled the decimal mark, notes still advised setting it, in YAML or to the wrong one.
func TestQueryGivesNoAdviceOnASettledDecimalMark(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{{"2", "1,5", "38001.5"}, {"1,250", "1.234,50", "24984.5"}} {
		for _, at := range []int{0, 16_500} {
			path := file(t, "a.csv", "k;p\na;"+strings.Join(slices.Insert(slices.Repeat(c[:1], 19_000), at, c[1]), "\na;"))
			query(t, path, "--compute s: sum(p)").wantWithout(t, c[2], "decimal:", "decimal=")
		}
	}
	query(t, file(t, "a.csv", "k;p\na;1,5\n"), "--schema p: float64 --input-option decimal=.").want(t, 1, "add --input-option", "decimal=,")
}

// wantWithout checks a part of the answer, and that the notes lack some texts.
func (o outcome) wantWithout(t *testing.T, part string, notes ...string) {
	t.Helper()
	o.want(t, 0, part)
	for _, note := range notes {
		if strings.Contains(o.stderr, note) {
			t.Errorf("the notes have %q: %s", note, o.stderr)
		}
	}
}

// rowsWith returns the text of a file that has the values in one column.
func rowsWith(name, column string, values []string) string {
	var b strings.Builder
	if name == "a.csv" {
		b.WriteString("k,n," + column + "\n")
	}
	for _, v := range values {
		switch {
		case name != "a.csv":
			fmt.Fprintf(&b, `{"n":1,%q:%s}`+"\n", column, v)
		case v == "null":
			b.WriteString("a,1\n")
		case v[0] == '{':
			b.WriteString("a,1,object\n")
		default:
			b.WriteString("a,1," + v + "\n")
		}
	}
	return b.String()
}

// countedRows returns how often an answer has each row, whatever the order of its columns. A refusal has none.
func countedRows(o outcome) map[string]int {
	rows := map[string]int{}
	for d := json.NewDecoder(strings.NewReader(o.stdout)); o.status == 0; {
		var row any
		d.UseNumber()
		if d.Decode(&row) != nil {
			break
		}
		text, _ := json.Marshal(row)
		rows[string(text)]++
	}
	return rows
}

func TestQueryNamesTheValueThatIsNoNumber(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "k,v\na,1\na,1\na,1\na,abc\na,abc\n")
	query(t, path, "--compute m: max(v)").wantAnswer(t, "m;abc", `such as "abc"`)
}

func TestQueryReadsOddTables(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ text, flags, want, note string }{
		{"k,n,remark\na,1\nb,2\nc,3,x\nd,4\n", "--where n > 2", "k,n,remark;c,3,x;d,4,", "--input-option null_padding=false"},
		{"k,n\na,1\nb\nc,2\n", "--input-option null_padding=true", "k,n;a,1;b,;c,2", ""},
		{"name,city,remark\nann,Lima\nben,Oslo\n", "", "name,city,remark;ann,Lima,;ben,Oslo,", "end early"},
		{"k;remark\na\nb\nc\nd;x\n", "", "k,remark;a,;b,;c,;d,x", "end early"},
		{"name,city\nann,Lima,x\nben,Oslo,y\n", "", "name,city,column3;ann,Lima,x;ben,Oslo,y", "the last is taken to have none"},
		{"k,2026-01-01,2026-01-02\na,1,2\n", "--select 2026-01-02", "2026-01-02;2", ""},
		{"host,200,404,500\na,1,2,3\n", "--select host", "host;a", ""},
		{"k,1,2\na,5,6\n", "--select column1", "column1;k;a", "add --header"},
		{"k,1,2\na,5,6\n", "--header --select k", "k;a", ""},
		{"ann,red\nben,blue\n", "", "ann,red;ben,blue", "add --header=false"},
		{"ann,red\nben,blue\n", "--header false", "column1,column2;ann,red;ben,blue", ""},
		{"k:n\na:1\n", "--delimiter :", "k,n;a,1", ""},
		{`{"n":1}`, "--input-format json", "n;1", ""},
		{"k;n\na;1\n", "--input-format lines", "line;k;n;a;1", ""},
		{"a,a,a\n1,2,3\n", "", "a,a_1,a_2;1,2,3", "field 2 is a_1"},
		{"id,side\n1,sell,0\n2,buy,0\n", "", "id,side,column3;1,sell,0;2,buy,0", "--input-option extra_field=first"},
		{"side,n\n1,sell,0\n2,buy,0\n", "--input-option extra_field=first", "side,n;sell,0;buy,0", ""},
		{"n,at\n1,2024-03-08\n2,03/04/2024\n", "--compute m: min(at)", "m;2024-03-08", `"03/04/2024" is read as 3 April 2024`},
		{"n,at\n1,2024-03-08\n2,03/04/2024\n", "--compute m: min(at) --input-option time_format=1/2/2006", "m;2024-03-04", ""},
		{"k,n\na,\"1,249\"\n", "--compute s: sum(n)", "s;1249", "decimal=,"},
		{"k,n\na,\"1,249\"\n", "--compute s: sum(n) --input-option decimal=,", "s;1.249", ""},
		{"n,place\n1,ON\n2,NO\n", `--where place > "O"`, "n,place;1,ON", ""},
		{"n,response_time\n1,1500000000\n", "--compute m: max(response_time)", "m;1500000000", ""},
		{"n,v\n1,3.1\n2,3.10\n", `--where v == "3.10"`, "n,v;2,3.10", ""},
		{"n,v\n1,10.25\n2,9.0\n", "--select w: v --order w --limit 1", "w;9", ""},
		{"n,v\n1,10.25\n2,9.5\n3,1.0\n4,-2\n5,\n6,-10\n", "--by v", "v,count;-10,1;-2,1;1,1;9.5,1;10.25,1;,1", ""},
		{"n,v\n1,10.25\n2,9.5\n3,1.50\n", "--by v --order v desc", "v,count;10.25,1;9.50,1;1.50,1", "v: string"},
		{"n,v\n1,01.02.2026\n2,31.01.2026\n", "--by v", "v,count;2026-01-31,1;2026-02-01,1", ""},
	} {
		query(t, file(t, "a.csv", c.text), c.flags).wantAnswer(t, c.want, c.note)
	}
	query(t, file(t, "a.jsonl", `{"tags":["a"],"o":[{"a":1}]}`), "--output json").want(t, 0, `{"tags":["a"],"o":[{"a":1}]}`)
	query(t, "-", "--input-option time_format=x").want(t, 2, "--input-option: ")
	query(t, "-", "--input-option encoding=x").want(t, 2, "--input-option: ")
}

// A file without a header lost its first row in silence, if that had NA or 1e3 in place of a plain number.
func TestQueryTakesNoOddRowForTheHeader(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{"bob,NA", "ann,10"},
		{"bob,null,", "ann,10,2026-01-31"},
		{"bob,N/A", "ann,2026-01-31"},
		{"bob,1e3", "ann,10"},
		{"bob,1.5E-3", "ann,2.5E-3"},
		{"bob,TRUE", "ann,FALSE"},
		{"bob,None", "ann,True"},
	} {
		for at := range 3 {
			rows := slices.Insert([]string{c[1], c[1]}, at, c[0])
			query(t, file(t, "a.csv", strings.Join(rows, "\n")), "--compute n: count()").wantAnswer(t, "n;3", "add --header")
		}
	}
	for _, header := range []string{"game,NA,EU", "game,TRUE,FALSE", "game,no,null"} {
		query(t, file(t, "a.csv", header+"\na,1,2\nb,3,4\n"), "").wantAnswer(t, header+";a,1,2;b,3,4")
	}
	query(t, file(t, "a.csv", "game,NA\na,1\n"), "--header").wantAnswer(t, "game,NA;a,1")
}

func TestQueryFindsLateFields(t *testing.T) {
	t.Parallel()
	path := file(t, "a.json", strings.Repeat(`{"amount":1,"p":{"a":1}}`+"\n", 15_000)+`{"amount2":2,"p":{"b":"007"}}`)
	query(t, path, "--compute s: sum(tax)").want(t, 2, "--schema 'tax: TYPE'")
	query(t, path, "--compute s: sum(amount2)").wantAnswer(t, "s;2")
	query(t, "SELECT max(p.b) FROM '"+path+"'", "").wantAnswer(t, "max;007")
	if o := query(t, path, "--select p --output text"); strings.Count(o.stdout, "\n") != 15_002 || !strings.HasSuffix(o.stdout, "007\n") {
		t.Errorf("an answer of several pages has %d lines, and begins with %.30q: %s", strings.Count(o.stdout, "\n"), o.stdout, o.stderr)
	}

	addr, _ := server(t, t.TempDir())
	usual := strings.Repeat(`{"v":7}`+"\n", 1500)
	millrace(t, "", "topic", "create", "t", "-b", addr).want(t, 0)
	millrace(t, usual+`{"v":"007","w":1}`+"\n"+usual, "produce", "t", "-b", addr).want(t, 0)
	query(t, "t", "--output json --brokers "+addr).want(t, 0, `{"v":"007","w":1}`)
}

func TestQueryTakesColumnsFromFolders(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, folder := range []string{"day=2026-01-01", "day=a%2Fb+c", "day=__HIVE_DEFAULT_PARTITION__"} {
		if err := os.MkdirAll(filepath.Join(dir, folder), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, folder, "a.csv"), []byte("k,n\na,1\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	pattern, want := filepath.Join(dir, "*", "*.csv"), "k,n,day;a,1,2026-01-01;a,1,a/b+c;a,1,"
	query(t, pattern, "--order day").wantAnswer(t, want)
	query(t, "SELECT * FROM '"+pattern+"' ORDER BY day", "").wantAnswer(t, want)
	query(t, file(t, "p.yaml", query(t, pattern, "--as-pipeline").stdout), "--node rows --order day").wantAnswer(t, want)
	if err := os.WriteFile(filepath.Join(dir, "b.csv"), []byte("k,n\nb,2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	query(t, filepath.Join(dir, "**.csv"), "--order k,day").wantAnswer(t, want+";b,2,")
}

// The error for CSV in a .json file did not name the flag that reads it.
func TestQueryOfAMisnamedFile(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.json", "k,n\na,1\n")
	query(t, path, "").want(t, 1, "line 1 is not valid JSON", "--input-format csv")
	query(t, path, "--input-format csv").wantAnswer(t, "k,n;a,1")
}

// A producer had renamed price to Price, and the sum left out the later rows without a word.
func TestQueryNotesTwoSpellingsOfAField(t *testing.T) {
	t.Parallel()
	path := file(t, "a.json", `{"id":1,"price":5}`+"\n"+`{"id":2,"Price":7}`)
	query(t, "SELECT sum(price) FROM '"+path+"'", "").wantAnswer(t, "sum;5", "price and Price are two columns")
	query(t, "SELECT sum(coalesce(price, \"Price\")) FROM '"+path+"'", "").wantAnswer(t, "sum;12", "two columns")
	query(t, "SELECT sum(id) FROM '"+path+"'", "").wantAnswer(t, "sum;3")
}
