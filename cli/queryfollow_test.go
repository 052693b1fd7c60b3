package cli

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// followAndAppend follows a file, and adds lines to it once the query has printed a row.
func followAndAppend(t *testing.T, path, lines string, flags ...string) *background {
	t.Helper()
	following := start(t, append([]string{"query", path, "--follow"}, flags...)...)
	return appendOnceAnswered(t, following, path, lines)
}

func appendOnceAnswered(t *testing.T, following *background, path, lines string) *background {
	t.Helper()
	following.waitFor(t, "a row", func() bool { return following.stdout.String() != "" })
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteString(lines + "\n")
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return following
}

// A query that followed counted a late 3.10 as 3.1.
func TestFollowingQueryKeepsLateValuesAsWritten(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, first, late, flag, want string
		remedy                        string // the type that the query asks for, if it stops
	}{
		{"a.csv", "k,v\na,3.1", "a,3.10", "--by=v", `"v":"3.10","count":1`, "string"},
		{"a.csv", "k,v\na,3.1", "a,3.10\na,NA\na,3.0", "--select=v", `{"v":3.10}{"v":null}{"v":3.0}`, ""},
		{"a.csv", "k, v\na, 3.1", "a, 3.10", "--select=v", `{"v":3.10}`, ""},
		{"a.csv", "k,v\na,2.5", "a,2.50\na,1e1", "--compute=s: sum(v)", `"s":15`, ""},
		{"a.csv", "k,v\na,1", ",\na,2", "--select=v", `{"v":1}{"v":2}`, ""},
		{"a.csv", "k,v\na,7", "a,+7", "--by=v", `"v":7,"count":2`, ""},
		{"a.csv", "k,v\na,true", "a,TRUE", "--by=v", `"v":true,"count":2`, ""},
		{"a.csv", "k,v\na,2", "a,007", "--compute=m: max(v)", `"m":7`, ""},
		{"a.csv", "k,v,w\na,,1", "a,9,1\na,10,1", "--compute=m: max(v)", `"m":10`, "int64"},
		{"a.csv", "k,v\n1,2026-01-31T00:00:00Z", "2,2026-01-31", "--by=v", `"v":"2026-01-31T00:00:00Z","count":2`, ""},
		{"a.jsonl", `{"v":1.5}`, `{"v":2.50}`, "--select=v", `{"v":2.5}`, ""},
		{"a.jsonl", `{"v":7}`, `{"v":"7"}`, "--select=v", `{"v":"7"}`, "json"},
		{"a.jsonl", `{"v":1.5}`, `{"v":9007199254740993}`, "--select=v", `{"v":9007199254740993}`, "json"},
		{"a.csv", "k,v\na,12", "a,12.5", "--select=v", `{"v":12}{"v":12.5}`, ""},
		{"a.csv", "k,v\na,12", "a,0.125", "--compute=s: sum(v)", `"s":12.125`, ""},
		{"a.csv", "k,v\na,12", "a,007", "--by=v", `"v":"007"`, "string"},
		{"a.csv", "k,v\na,12", "a,13", "--select=r: v % 5", `{"r":2}{"r":3}`, ""},
		{"a.csv", "k,v\na,0.10", "a,0.20", "--compute=s: sum(v)", `"s":0.30`, ""},
		{"a.jsonl", `{"v":12}`, `{"v":12.5}`, "--by=v", `"v":12.5,"count":1`, ""},
		{"a.jsonl", `{"v":1.50}`, `{"v":1.125}`, "--select=v", `{"v":1.50}{"v":1.125}`, ""},
		{"a.jsonl", `{"v":12,"k":1}`, `{"v":12.5,"k":"x","o":{"e":1}}`, "--where=v > 1", `{"v":12.5,"k":"x","o":{"e":1}}`, ""},
		{"a.csv", "k,v\na,2", "a,987654321", "--select=x: v * v", `975461057789971041`, "int64"},
		{"a.csv", "k,v\na,2.50", "a,1.125", "--compute=s: sum(v)", `"s":3.625`, "float64"},
		{"a.log", "k=a v=12", "k=a v=12.5", "--by=v", `"v":12.5,"count":1`, ""},
		{"a.log", "k=a v=3.1", "k=a v=3.10", "--by=v", `"v":"3.10","count":1`, "string"},
		{"a.log", "k=a v=1000", "k=a v=1e3", "--by=v", `"v":"1e3","count":1`, "string"},
		{"a.log", "k=a v=7", "k=a v=007", "--by=v", `"v":"007","count":1`, "string"},
	} {
		t.Run(c.late, func(t *testing.T) {
			t.Parallel()
			flags := []string{c.flag}
			if c.remedy != "" {
				stopped := followAndAppend(t, file(t, c.name, c.first+"\n"), c.late, flags...)
				if stopped.status(t) != 1 || !strings.Contains(stopped.stderr.String(), "'v: "+c.remedy+"'") {
					t.Errorf("got %s, want a failure that asks for %s", &stopped.stderr, c.remedy)
				}
				flags = append(flags, "--schema=v: "+c.remedy)
			}
			following := followAndAppend(t, file(t, c.name, c.first+"\n"), c.late, flags...)
			following.waitFor(t, c.want, func() bool {
				return strings.Contains(strings.ReplaceAll(following.stdout.String(), "\n", ""), c.want)
			})
		})
	}
}

// A query that followed added a late row of totals to its sums.
func TestFollowingQueryLeavesOutLateTotals(t *testing.T) {
	t.Parallel()
	const rows = "k,v,w\na,1,0.5\nb,2,1.5\n"
	for _, c := range []struct{ first, late, flag, want, note string }{
		{rows, "Total,3,\nc,100,", "", `"s":103`, "totals=false"},
		{rows, "Total,7,2.0\nc,100,", "--input-option=totals=true", `"s":103`, "line 4"},
		{rows, "Total,7,2.0\nc,100,", "", `"s":110`, "line 4"},
		{rows, "Colgate Total,3,2.0\nc,100,", "", `"s":106`, "totals=true"},
		{rows, "Subtotal,3,\nc,4,\nSubtotal,4,\nGrand Total,7,\nc,100,", "", `"s":107`, "Grand Total"},
		{rows, "Total,3,\nc,100,", "--input-option=totals=false", `"s":106`, ""},
		{rows, "Total,9,\nc,100,", "", `"s":112`, "if they hold totals"},
		{rows, "\xe9,4,many\nc,100,", "", `"s":107`, ""},
		{"k,v\na,1\nTotal Wine,1\nTotal Wine,5\n", "c,100", "", `"s":107`, ""},
		{"at,v\n2026-01-01,1\n2026-01-02,2\n", "Total,3\n2026-01-03,100", "--input-option=totals=true", `"s":103`, "in place of a time"},
		{"at,v\n2026-01-01,1\n2026-01-02,2\n", "Total,3\n2026-01-03,100", "", `"s":103`, "line 4"},
	} {
		t.Run(c.late+c.flag, func(t *testing.T) {
			t.Parallel()
			following := followAndAppend(t, file(t, "a.csv", c.first), c.late, append(strings.Fields(c.flag), "--compute=s: sum(v)")...)
			following.waitFor(t, c.want+" and "+c.note, func() bool {
				return strings.Contains(following.stdout.String(), c.want) && strings.Contains(following.stderr.String(), c.note)
			})
		})
	}
}

// A label that the sample had on a sum hid all later rows with it.
func TestFollowingQueryStopsAtAMistakenTotal(t *testing.T) {
	t.Parallel()
	stopped := followAndAppend(t, file(t, "a.csv", "k,v\nShell,1\nBP,2\nTotal,3\n"), "Total,9", "--by=k")
	if stopped.status(t) != 1 || !strings.Contains(stopped.stderr.String(), "a.csv has that label and is no such sum") {
		t.Errorf("got %s", &stopped.stderr)
	}
	stopped = followAndAppend(t, file(t, "a.csv", "at,v\n2026-01-01,1\n2026-01-02,2\nTotal,3\n"), "Total,9")
	if stopped.status(t) != 1 || !strings.Contains(stopped.stderr.String(), "totals=true") {
		t.Errorf("got %s", &stopped.stderr)
	}
}

// A SELECT that followed stopped at the first fraction. Reading floats instead must not change a division of integers.
func TestFollowingSelectTakesAFraction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ sql, late, want string }{
		{"SELECT * FROM 'F' WHERE ms > 10", `{"ms":12.5,"err":"x"}`, `{"ms":12.5,"err":"x"}`},
		{"SELECT sum(ms) / count(*) AS mean FROM 'F'", `{"ms":12.5}`, `"mean":12.25`},
		{"SELECT ms / 5 AS n FROM 'F'", `{"ms":16}`, `{"n":3}`},
	} {
		path := file(t, "a.jsonl", `{"ms":12}`+"\n")
		following := start(t, "query", strings.Replace(c.sql, "'F'", "'"+path+"'", 1), "--follow")
		appendOnceAnswered(t, following, path, c.late).waitFor(t, c.want, func() bool { return strings.Contains(following.stdout.String(), c.want) })
	}
}
