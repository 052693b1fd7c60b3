package ask_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// askFiles answers q.SQL, in which '0' is the first file. It returns the lines of CSV, separated by semicolons, and the notes.
func askFiles(t *testing.T, q ask.Query, paths ...string) (answer, notes string) {
	t.Helper()
	local := map[string]ask.Local{}
	for i, path := range paths {
		local[fmt.Sprint(i)] = ask.Local{Path: path}
	}
	plan, err := ask.Select(t.Context(), q, local, ask.Env{Flags: true})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	summary, err := plan.Run(t.Context(), ask.NewWriter(&out, "csv", false, nil))
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(strings.TrimSpace(out.String()), "\n", ";"), strings.Join(summary.Notes, "\n")
}

// bytesRead returns how much the process has read, so a test that calls it cannot run in parallel.
func bytesRead(t *testing.T) (n int) {
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skip("this system does not count the bytes that a process reads")
	}
	if _, err := fmt.Sscanf(string(text), "rchar: %d", &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// Each surprise restarted the query, so a file whose twelve columns got their fractions one by one was read 7.7 times.
func TestAFileIsReadAtMostThreeTimes(t *testing.T) {
	const columns, run = 12, 3000
	const sampleBytes = 2 << 20 // the first buffers of the reader
	pad := strings.Repeat("x", 200)
	var names, sums []string
	var csv, json strings.Builder
	usual := strings.Repeat(pad+strings.Repeat(",0", columns)+"\n", run)
	for i := range columns {
		names, sums = append(names, fmt.Sprint("c", i)), append(sums, fmt.Sprintf("sum(c%d)", i))
		csv.WriteString(usual + "a" + strings.Repeat(",0", i) + ",0.125" + strings.Repeat(",0", columns-1-i) + "\n")
		json.WriteString(strings.Repeat(`{"k":"`+pad+`"}`+"\n", run) + fmt.Sprintf(`{"k":"a","c%d":1}`+"\n", i))
	}
	header := "k," + strings.Join(names, ",") + "\n"
	sum := "SELECT " + strings.Join(sums, "+") + " AS s FROM '0'"
	for _, c := range []struct {
		name, text, sql, want string
		files, passes         int
	}{
		{"clean.csv", header + strings.Repeat(usual, columns) + "Colgate Total" + strings.Repeat(",1", columns), sum, "s;12", 1, 1},
		{"fractions.csv", header + csv.String(), sum, "s;1.5", 1, 3},
		{"everything.csv", header + csv.String() + "Köln,0\n,,\nTotal" + strings.Repeat(",0.125", columns), sum, "s;1.5", 1, 3},
		{"fields.jsonl", json.String(), "SELECT * FROM '0' WHERE k = 'a'", "a,,,,,,,,,,,,1", 1, 3},
		{"named.jsonl", json.String(), sum, "s;12", 1, 2},
		{"joined.csv", header + csv.String(), "SELECT (SELECT sum(c9) FROM '0') + (SELECT sum(c10) FROM '1') + (SELECT sum(c11) FROM '2') AS s", "s;0.375", 3, 3},
	} {
		var paths []string
		for range c.files {
			paths = append(paths, writeFile(t, c.name, c.text))
		}
		before := bytesRead(t)
		answer, _ := askFiles(t, ask.Query{SQL: c.sql}, paths...)
		read := (bytesRead(t) - before) / c.files
		if !strings.HasSuffix(answer, c.want) || read > c.passes*len(c.text)+sampleBytes {
			t.Errorf("%s: %s after %.1f passes, want %s after %d", c.name, answer, float64(read)/float64(len(c.text)), c.want, c.passes)
		}
	}
}

// A query lost the index that pandas and R write, and took a header with a year for a row.
func TestEveryColumnIsRead(t *testing.T) {
	late := "k,n,\n" + strings.Repeat("a,0,\n", 1500) + "b,1,x\n"
	for text, want := range map[string]string{
		",k,n\n0,a,1\n": "column1,k,n;0,a,1",
		"\"k\",\"n\"\n\"r1\",\"a\",1\n\"r2\",\"b\",2\n": "column1,k,n;r1,a,1;r2,b,2",
		",column1,n\n0,a,1\n":                           "column1_,column1,n;0,a,1",
		"n,n,n_1\n1,2,3\n":                              "n,n_1_,n_1;1,2,3",
		"Sales,,,\n\n,,k,n\nx,y,a,1\n":                  "column1,column2,k,n;x,y,a,1",
		"k,n,,\na,1,,\n":                                "k,n;a,1",
		"n,2020\n1,5\n2,7\n":                            "n,2020;1,5;2,7",
		late:                                            "k,n,column3;b,1,x",
	} {
		if got, _ := askFiles(t, ask.Query{SQL: "SELECT * FROM '0' WHERE n > 0"}, writeFile(t, "a.csv", text)); got != want {
			t.Errorf("%.50q gives %s, want %s", text, got, want)
		}
	}
	for text, want := range map[string]string{"state,2020\nOhio,5\nIowa,7\n": "count;2", "Ohio,2020\nIowa,2019\n": "count;2", ",0,1\n0,5,6\n1,7,8\n": "count;2", ",text\nV1,a\nV2,b\n": "count;2",
		",1.5,2.5\n3.1,4,5\n3.3,4,5\n": "count;3", ",2026-01-01\nb,2026-01-02\nc,2026-01-03\n": "count;3"} {
		if got, _ := askFiles(t, ask.Query{SQL: "SELECT count(*) FROM '0'"}, writeFile(t, "a.csv", text)); got != want {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
}

// Whatever follows the sample, the rows before it are in the answer of a query that skips errors.
func TestNoiseBeyondTheSampleCostsNoRow(t *testing.T) {
	pieces := strings.Split("\n|\n|,|,|\"|{|}|[|]|:|=| |1|0.5|007|\xe9|é|Total|null|n=|{\"n\":|{\"\":1}|{\"o\":{\"\\u0041\":[]}}|2026-02-30", "|")
	for seed := range testseed.Explore(testseed.Size(3, 30)) {
		r := rand.New(rand.NewPCG(seed, 0))
		noise := "\n"
		for range 40 {
			noise += pieces[r.IntN(len(pieces))]
		}
		for name, text := range map[string]string{
			"a.csv":   "k,n,at," + strings.Repeat("\nkept,1,2026-01-31,", 1100),
			"a.jsonl": strings.Repeat("\n"+`{"k":"kept","n":1,"o":{"a":1}}`, 1100),
			"a.log":   strings.Repeat("\nk=kept n=1", 1100),
		} {
			answer, _ := askFiles(t, ask.Query{SQL: "SELECT * FROM '0' WHERE k = 'kept'", SkipErrors: true}, writeFile(t, name, text+noise))
			if rows := strings.Count(answer, ";"); rows != 1100 {
				t.Errorf("seed %d: %s gives %d rows before %q", seed, name, rows, noise)
			}
		}
	}
}
