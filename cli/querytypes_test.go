package cli

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// An amount was "49.90" in JSON, but a number if the query also had --where 'Amount > 0'.
func TestQueryGivesAColumnOneType(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, column, values, want, where string }{ // where holds for every row
		{"a.csv", "amount", `49.90 "1,249.00"`, `1249.00 49.90`, "amount > 0"},
		{"a.csv", "price", `1.5 1.50 2`, `1.50 2.00`, "price > 0"},
		{"a.csv", "weight", `1.5 2.50`, `1.50 2.50`, "weight * 2 > 0"},
		{"a.csv", "paid", `True False`, `false true`, "paid or not paid"},
		{"a.csv", "paid", `yes no`, `false true`, "paid != 'yes' or paid != 'no'"},
		{"a.csv", "ts", `1500000000`, `"2017-07-14T02:40:00Z"`, "ts > '2001-01-01'"},
		{"a.csv", "day", `31.01.2026`, `"2026-01-31"`, "day > '2001-01-01'"},
		{"a.csv", "v", `007 7`, `"007" "7"`, "v > 6 and v != 'v > 1'"},
		{"a.csv", "v", `3.1 3.10`, `"3.1" "3.10"`, "v > 3"},
		{"a.csv", "version", `3.9 3.10`, `"3.10" "3.9"`, "version != '3.1'"},
		{"a.csv", "v", `1.5 9007199254740993`, `"1.5" "9007199254740993"`, "v > 1"},
		{"a.jsonl", "total", `"12.50" 3`, `12.50 3.00`, "total > 0"},
		{"a.jsonl", "v", `"3.9" "3.11"`, `"3.11" "3.9"`, "v > 3"},
		{"a.jsonl", "ts", `1500000000000`, `"2017-07-14T02:40:00Z"`, "ts > '2001-01-01'"},
	} {
		t.Run(c.values, func(t *testing.T) {
			path := file(t, c.name, rowsWith(c.name, c.column, strings.Fields(c.values)))
			for _, question := range append([]string{"--where " + c.where, "SELECT V FROM 'F' WHERE " + c.where + " GROUP BY 1"}, wholeColumn...) {
				if got, o := valuesOf(t, path, c.column, question); got != c.want {
					t.Errorf("%s gives %s, want %s: %s", question, got, c.want, o.stderr)
				}
			}
		})
	}
}

// wholeColumn has questions whose answers hold every value of the column V, whatever its type.
var wholeColumn = []string{
	"--select V", "--by V", "--order V", "--by V --compute max(V)", "--where V == V", "--select V --out P",
	"SELECT * FROM 'F'", "SELECT DISTINCT V FROM 'F' ORDER BY 1", "SELECT V, max(n) OVER (ORDER BY V) FROM 'F'",
	"SELECT x AS V FROM (SELECT V AS x FROM 'F') t WHERE x >= x", "SELECT V FROM 'F' UNION SELECT V FROM 'F'",
}

func TestNoUseChangesARandomColumn(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(testseed.Size(10, 60)) {
		r := rand.New(rand.NewPCG(seed, 0))
		pick := func(from ...string) string { return from[r.IntN(len(from))] }
		name, column := pick("a.csv", "a.jsonl"), pick("v", "price", "ts", "version")
		values := slices.Concat(usualValues[r.IntN(len(usualValues))], []string{pick(rareValues...), pick(rareValues...)}[r.IntN(3):])
		path := file(t, name, rowsWith(name, column, values))
		want, o := valuesOf(t, path, column, "--select *")
		o.want(t, 0)
		for _, question := range append([]string{"--where V > -9", "--select V, w: V * 2", "SELECT V, sum(V) FROM 'F' GROUP BY 1"}, wholeColumn...) {
			// A type can refuse a use, but must not change for it.
			if got, o := valuesOf(t, path, column, question); o.status == 0 && got != want {
				t.Errorf("seed %d: %s has %v in %s; %s gives %s, want %s", seed, name, values, column, question, got, want)
			}
		}
	}
}

// holdsValue reports whether an answer has a value of the input: as written, or as the same number, boolean or time.
func holdsValue(o outcome, column, value string) bool {
	if value == "null" || value[0] == '{' {
		return true
	}
	text := strings.Trim(value, `"`)
	forms := []string{value, strconv.Quote(text)}
	if b, ok := map[string]bool{"yes": true, "TRUE": true, "ON": true, "no": false, "OFF": false}[text]; ok {
		forms = append(forms, fmt.Sprint(b))
	}
	for _, layout := range []string{"02/01/2006", "01/02/2006", time.DateOnly} {
		if at, err := time.Parse(layout, text); err == nil {
			forms = append(forms, at.Format(`"2006-01-02"`), at.Format(`"2006-01-02T15:04:05Z"`))
		}
	}
	if n, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64); err == nil && text != "007" && n < 1e15 {
		plain := strconv.FormatFloat(n, 'f', -1, 64)
		if !strings.Contains(plain, ".") {
			forms = append(forms, plain, plain+".00", plain+".000")
		} else {
			forms = append(forms, plain, plain+"0", plain+"00")
		}
		forms = append(forms, strconv.Quote(time.UnixMilli(int64(n*1000)).UTC().Format(time.RFC3339Nano)))
	}
	answer := strings.ReplaceAll(o.stdout, "}", ",")
	return slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(answer, column+`":`+form+",") })
}

// valuesOf returns the distinct values of an answer's column as sorted JSON, except null. P is a Parquet file.
func valuesOf(t *testing.T, path, column, question string) (string, outcome) {
	t.Helper()
	question = strings.NewReplacer("OVER", "OVER", "V", column, "'F'", "'"+path+"'").Replace(question)
	if flags, ok := strings.CutSuffix(question, " P"); ok {
		out := filepath.Join(t.TempDir(), "a.parquet")
		query(t, path, flags+" "+out)
		path, question = out, "--select *"
	}
	if !strings.HasPrefix(question, "--") {
		path, question = question, ""
	}
	o := query(t, path, question+" --output json")
	var values []string
	for line := range strings.Lines(o.stdout) {
		var row map[string]json.RawMessage
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			t.Fatal(err)
		}
		if v := string(row[column]); v != "null" {
			values = append(values, v)
		}
	}
	slices.Sort(values)
	return strings.Join(slices.Compact(values), " "), o
}

func TestQueryNotesValuesThatChangeAsNumbers(t *testing.T) {
	t.Parallel()
	for usual, odd := range map[string]string{"3.9": "3.10", "12": "1E5", "0.125": "0.12345678901234567891"} {
		for _, at := range []int{0, 2500} {
			path := file(t, "a.csv", rowsWith("a.csv", "v", slices.Insert(slices.Repeat([]string{usual}, 3000), at, odd)))
			query(t, path, "--by v").want(t, 0, fmt.Sprintf("%q can change", odd), "--schema 'v: string'")
			query(t, path, "--by v --schema v: string").wantWithout(t, odd+",1\n", "can change")
		}
	}
}

func TestQueryMatchesABooleanByItsWord(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "n,paid\n1,yes\n2,no\n")
	for _, flags := range []string{`--match {"paid":"yes"}`, `--where paid == "yes"`, `--where paid in ["yes"]`} {
		query(t, path, flags).wantAnswer(t, "n,paid;1,true")
	}
}
