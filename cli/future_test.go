package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// viewsWith returns rows a second apart, of which those at the given indexes are dated a month ahead. After
// row 2000 comes a real gap of a day.
func viewsWith(misdated ...int) string {
	var b strings.Builder
	for i := range 3000 {
		at := time.Date(2020, 3, 2+i/2000, 9, 0, i, 0, time.UTC)
		for _, k := range misdated {
			if k == i {
				at = at.AddDate(0, 1, 0)
			}
		}
		fmt.Fprintf(&b, "{\"at\":%q}\n", at.Format(time.RFC3339))
	}
	return b.String()
}

func viewsPipeline(source, ahead, sinks string) string {
	return `pipeline: p
sources:
  views: {` + source + `, format: json, schema: {at: timestamp}, event_time: {field: at, out_of_order: 1m` + ahead + `}}
operators:
  daily: {from: views, aggregate: {window: {tumbling: 1d}, emit: on_change, compute: {n: count()}}}
  hourly: {from: views, aggregate: {window: {tumbling: 1h}, compute: {n: count()}}}
sinks:
  days: {from: daily, stdout: {}, format: json}
  hours: {from: hourly, topic: hours}
` + sinks
}

const failedSink = "  failed: {from: errors, stdout: {}, format: json}\n"

// With a bound and no max_ahead, one row that was dated a month ahead made all rows after it late.
func TestAMisdatedRowOfAFileCountsAndMakesNoneLate(t *testing.T) {
	inFolder(t, map[string]string{"in.jsonl": viewsWith(20), "p.yaml": viewsPipeline("file: in.jsonl", "", "")})
	millrace(t, "", "run", "p.yaml", "--listen", "none", "--admin-listen", "none", "-q").want(t, exitOK, `"n":1999`, `"n":1000`, `"n":1,`)
}

// One misdated row made all after it late. The run exited with 0, under -q in silence, and counted them once per branch.
func TestARowFromTheFutureIsNamedAndTheRemedyWorks(t *testing.T) {
	inFolder(t, map[string]string{"in.jsonl": viewsWith(20), "p.yaml": viewsPipeline("file: in.jsonl", ", max_ahead: unlimited", "")})
	run := []string{"run", "p.yaml", "--data", "data", "--sync", "os", "--listen", "none", "--admin-listen", "none", "-q"}
	first := millrace(t, "", run...)
	first.want(t, exitOK)
	if strings.Count(first.stderr, "source views: the results lack 2979 rows") != 1 || !strings.Contains(first.stderr, "in.jsonl:21, dated 2020-04-02T09:00:20Z") {
		t.Fatalf("the run says:\n%s", first.stderr)
	}
	millrace(t, "", "pipeline", "status", "p", "--data", "data").want(t, exitOK, "2 979 late")
	if again := millrace(t, "", run...); strings.Contains(again.stderr, "lack") {
		t.Errorf("a run without new rows says:\n%s", again.stderr)
	}
	millrace(t, "", "pipeline", "status", "p", "--data", "data", "-o", "json").want(t, exitOK, `"kind": "late"`, `"rows": 2979`)

	advice := regexp.MustCompile("set `(max_ahead: .*?)`.*`from: errors`.*run `millrace (.*?)`").FindStringSubmatch(first.stderr)
	if advice == nil {
		t.Fatalf("no advice in:\n%s", first.stderr)
	}
	if err := os.WriteFile("p.yaml", []byte(viewsPipeline("file: in.jsonl", ", "+advice[1], failedSink)), 0o644); err != nil {
		t.Fatal(err)
	}
	rewind := strings.Fields(advice[2])
	millrace(t, "", append(rewind, "--data", "data", "--yes")...).want(t, exitOK)
	millrace(t, "", run...).want(t, exitOK, `"n":1999`, `"n":1000`, "more than max_ahead allows")
}

// On a topic of old data max_ahead compared rows only with the time of writing, and so let any pass.
func TestMaxAheadJudgesABacklogByTheRowsThatFollow(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "topic", "create", "views", "--partitions", "1", "-b", addr).want(t, exitOK)
	millrace(t, viewsWith(0, 1, 2, 3, 4, 1499), "produce", "views", "-b", addr).want(t, exitOK)
	for _, rows := range []int{3, 500, 4096} {
		text := viewsPipeline(fmt.Sprintf("topic: {name: views, batch_rows: %d}", rows), ", max_ahead: 1h", failedSink)
		name := fmt.Sprint("by", rows)
		w := start(t, "run", file(t, "p.yaml", strings.NewReplacer("pipeline: p", "pipeline: "+name, "topic: hours", "topic: "+name).Replace(text)), "-b", addr, "--data", t.TempDir(), "--admin-listen", "none")
		untilOutput(t, `"rows_in": 3000,`, "pipeline", "status", name, "-b", addr, "-o", "json")
		outcome{status: w.stop(t), stdout: w.stdout.String()}.want(t, exitOK, `"n":1994`, `"n":1000`)
		if failed := strings.Count(w.stdout.String(), "more than max_ahead allows"); failed != 6 {
			t.Errorf("in batches of %d, %d rows fail", rows, failed)
		}
	}
}

// In a Parquet file, misdated rows passed if they were the last of a batch.
func TestMaxAheadLooksBeyondABatchOfAParquetFile(t *testing.T) {
	rows := strings.Repeat(`{"at":"2020-03-02T09:00:00Z"}`+"\n", 4095) + `{"at":"2020-04-02T09:00:00Z"}` + "\n" + viewsWith()
	inFolder(t, map[string]string{
		"in.jsonl": rows,
		"w.yaml":   "pipeline: w\nsources: {v: {file: in.jsonl, format: json, schema: {at: timestamp}}}\nsinks: {o: {from: v, directory: lake, format: parquet}}",
		"p.yaml":   strings.Replace(viewsPipeline(`file: "lake/*.parquet"`, ", max_ahead: 1h", failedSink), "format: json", "format: parquet", 1),
	})
	millrace(t, "", "run", "w.yaml", "--sync", "os", "--listen", "none", "--admin-listen", "none").want(t, exitOK)
	millrace(t, "", "run", "p.yaml", "--sync", "os", "--listen", "none", "--admin-listen", "none").want(t, exitOK, `"n":6095`, "more than max_ahead allows")
}

// create took one misdated row for disorder, and wrote out_of_order: 30d with weekly windows.
func TestCreateNamesMisdatedRows(t *testing.T) {
	testseed.Slow(t)
	old := strings.Replace(viewsWith(), "2020-03-02T09:00:04Z", "1970-01-01T00:00:00Z", 1)
	inFolder(t, map[string]string{"one.jsonl": viewsWith(20), "first.jsonl": viewsWith(0, 1, 2), "old.jsonl": old})
	for sample, want := range map[string][2]string{
		"one.jsonl":   {"one.jsonl, line 21, dated 2020-04-02T09:00:20Z", "1 error"},
		"first.jsonl": {"3 of 3000 rows lie far ahead", "3 errors"},
		"old.jsonl":   {"old.jsonl, line 5, dated 1970", "1 late, 0 errors"},
	} {
		created := millrace(t, "", "create", sample, "--out", "p.yaml", "--force")
		text, _ := os.ReadFile("p.yaml")
		outcome{status: created.status, stdout: string(text)}.want(t, exitOK, want[0], "out_of_order: 0s", "max_ahead: 2h", "tumbling: 1d")
		suggested := strings.NewReplacer("# out_of_order:", "out_of_order:", "# max_ahead:", "max_ahead:").Replace(string(text))
		if err := os.WriteFile("p.yaml", []byte(suggested), 0o644); err != nil {
			t.Fatal(err)
		}
		millrace(t, "", "lint", "p.yaml").want(t, exitOK, " 0 warnings")
		if o := millrace(t, "", "run", "p.yaml", "--sync", "os", "--listen", "none", "--admin-listen", "none"); !strings.Contains(o.stderr, want[1]) {
			t.Errorf("%s: want %s in\n%s", sample, want[1], o.stderr)
		}
	}
}

// For daily rows create wrote a max_ahead of hours, so each new day was a jump, which one straggler made an error row.
func TestCreateAllowsForTheUsualStep(t *testing.T) {
	t.Parallel()
	for times, want := range map[string]string{
		"2020-03-01 2020-03-01 2020-03-02 2020-03-03":                    "2d",
		"2020-03-01 2020-03-01":                                          "2d",
		"2020-03-01 2020-03-08 2020-03-15":                               "14d",
		"2020-03-01T09:00:00Z 2020-03-02T09:00:00Z 2020-03-03T09:00:00Z": "2d",
		"2020-03-01T09:00:00Z 2020-03-01T09:00:01Z 2020-03-01T15:00:00Z": "1h",
	} {
		sample := file(t, "in.csv", "date,n\n"+strings.ReplaceAll(times+" ", " ", ",1\n"))
		millrace(t, "", "create", sample, "--out", "-").want(t, exitOK, "max_ahead: "+want+" ")
	}
}

// Three warnings for defaults buried the two that mattered, which said the same.
func TestLintNamesQueriesWithTheSameWarning(t *testing.T) {
	t.Parallel()
	path := file(t, "p.yaml", `pipeline: p
sources:
  views: {topic: views, schema: {n: int64}}
  timed: {topic: timed, schema: {n: int64, at: timestamp(ms)}, event_time: at}
operators:
  a: {sql: "SELECT n, array_agg(n) AS l FROM views GROUP BY n"}
  b: {sql: "SELECT n, array_agg(n) AS l FROM views GROUP BY n"}
  c: {sql: "SELECT n, array_agg(n) AS l FROM timed GROUP BY n"}
sinks: {x: {from: a, topic: x}, y: {from: b, topic: y}, z: {from: c, topic: z}}
`)
	millrace(t, "", "lint", path).want(t, exitOK, "\n  likewise b (line 7)\n", "set expire to forget idle keys")
}

func TestLintGivesEachKindOfWarningOnce(t *testing.T) {
	t.Parallel()
	path := file(t, "p.yaml", `pipeline: p
sources: {views: {topic: views, schema: {n: int64}}}
operators:
  few: {from: views, filter: n < 5}
  many: {from: views, filter: n > 5}
sinks: {out: {from: views, stdout: {}}}
`)
	millrace(t, "", "lint", path).want(t, exitOK, "nothing reads few", "[unused]\n  likewise many (line 5)\n", " 1 warning\n")
	if o := millrace(t, "", "lint", path, "-o", "json"); strings.Count(o.stdout, `"unused"`) != 2 {
		t.Errorf("programs get each warning by itself:\n%s", o.stdout)
	}
}

// A misdated last row passed max_ahead and made the next rows late, and the only advice was to raise out_of_order.
func TestAMisdatedLastRowIsJudgedAgainByARewind(t *testing.T) {
	testseed.Slow(t)
	rows := viewsWith(20)
	inFolder(t, map[string]string{
		"in.jsonl": strings.Join(strings.SplitAfter(rows, "\n")[:21], ""),
		"p.yaml":   viewsPipeline("file: in.jsonl", ", max_ahead: 1h", failedSink),
	})
	run := []string{"run", "p.yaml", "--data", "data", "--sync", "os", "--listen", "none", "--admin-listen", "none", "-q"}
	millrace(t, "", run...).want(t, exitOK)
	if err := os.WriteFile("in.jsonl", []byte(rows), 0o644); err != nil {
		t.Fatal(err)
	}
	millrace(t, "", run...).want(t, exitOK, "lack 2979 rows", "no row followed it yet", "`millrace pipeline rewind p.yaml --to earliest`")
	millrace(t, "", "pipeline", "rewind", "p.yaml", "--to", "earliest", "--data", "data", "--yes").want(t, exitOK)
	millrace(t, "", run...).want(t, exitOK, `"n":1999`, `"n":1000`, "more than max_ahead allows")
}

// The window of a misdated row stayed in the table's topic after the rewind that rejected the row.
func TestARewindDeletesTheWindowOfAMisdatedRow(t *testing.T) {
	testseed.Slow(t)
	const sink = "  table: {from: daily, topic: days}\n"
	inFolder(t, map[string]string{
		"in.jsonl": viewsWith(20),
		"p.yaml":   viewsPipeline("file: in.jsonl", "", sink),
		"new.yaml": viewsPipeline("file: in.jsonl", ", max_ahead: 1h", sink+failedSink),
	})
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "run", "p.yaml", "-b", addr, "--admin-listen", "none").want(t, exitOK)
	millrace(t, "", "pipeline", "rewind", "new.yaml", "--to", "earliest", "-b", addr, "--yes").want(t, exitOK,
		"every key in topic days is deleted", "rows that the pipeline no longer produces stay")
	millrace(t, "", "run", "new.yaml", "-b", addr, "--admin-listen", "none").want(t, exitOK)
	days := map[string]string{}
	for line := range strings.Lines(millrace(t, "", "consume", "days", "-b", addr, "-o", "json").stdout) {
		var r struct{ Key, Value json.RawMessage }
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			t.Fatal(err)
		}
		if days[string(r.Key)] = string(r.Value); string(r.Value) == "null" {
			delete(days, string(r.Key))
		}
	}
	if got := fmt.Sprint(days); len(days) != 2 || !strings.Contains(got, ":1999") || !strings.Contains(got, ":1000") {
		t.Errorf("the topic has %s", got)
	}
}
