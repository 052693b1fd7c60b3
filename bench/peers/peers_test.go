package main

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/nexmark"
)

func TestNexmarkEvents(t *testing.T) {
	counts := map[string]int{}
	for i := range 10 * nexmark.Cycle {
		text, topic, _ := auctionSite(nil, i)
		if again, _, _ := auctionSite([]byte("x"), i); !bytes.Equal(again[1:], text) {
			t.Fatalf("event %d is %s, then %s", i, text, again)
		}
		var e struct{ DateTime, Expires int64 }
		if err := json.Unmarshal(text, &e); err != nil {
			t.Fatalf("event %d is %s: %v", i, text, err)
		}
		if e.Expires >= e.DateTime+1000 {
			t.Fatalf("q4 and q9 rely on auctions of less than a second: %s", text)
		}
		counts[topic]++
	}
	if counts["person"] != 10 || counts["auction"] != 30 || counts["bid"] != 460 {
		t.Errorf("the topics have %v", counts)
	}
}

// A partition without a closer would hold the last windows open.
func TestClosersReachEveryPartition(t *testing.T) {
	for _, rows := range []int{1000, 1_000_000, 5_000_000} {
		warmUp, measured := stages(rows)
		for _, s := range []stage{warmUp, measured} {
			reached := map[[2]any]bool{}
			for i := range closers {
				_, topic, key := auctionSite(nil, s.firstCloser()+i)
				reached[[2]any{topic, key % partitions}] = true
			}
			if len(reached) != 3*partitions {
				t.Errorf("the closers of %v reach only %v", s, reached)
			}
		}
	}
}

func TestWorks(t *testing.T) {
	for _, w := range selected(options{parts: choice{steadyPart, linkPart, enginesPart, workersPart, nexmarkPart, statePart, stepsPart}}) {
		if _, err := dsl.Parse(w.name+".yaml", []byte(w.pipeline("job", 0)), dsl.Catalog{}); err != nil {
			t.Error(err)
		}
		for _, topic := range w.inputs() {
			if slices.Contains(w.sides, flink) && !strings.Contains(w.file(".sql"), "${"+topic+"}") {
				t.Errorf("%s.sql does not read %s", w.name, topic)
			}
		}
		if slices.Contains(w.sides, duckdb) && w.file(".duckdb.sql") == "" {
			t.Errorf("%s has no query for DuckDB", w.name)
		}
	}
}

func TestCrowdChecksEveryResult(t *testing.T) {
	c := newCrowd(2)
	var results []string
	for bidder := range between(0, 2) {
		text, _, _ := c.bid(nil, bidder)
		var bid struct{ Bidder, Price int64 }
		if err := json.Unmarshal(text, &bid); err != nil {
			t.Fatal(err)
		}
		results = append(results, fmt.Sprintf(`{"bidder":%d,"bids":1,"total":%d}`, bid.Bidder, bid.Price))
	}
	if c.check(strings.Replace(results[1], `"bids":1`, `"bids":2`, 1)) == nil {
		t.Error("a wrong result passes")
	}
	if err := c.check(results[1]); err != nil || c.check(results[1]) == nil || c.missing() == nil {
		t.Errorf("a repeated or missing result passes, or a right one fails: %v", err)
	}
	if err := errors.Join(c.check(results[0]), c.missing()); err != nil {
		t.Error(err)
	}
}

func TestCompare(t *testing.T) {
	// rowsOf takes records as KEY=VALUE, KEY= for a tombstone, or VALUE.
	rowsOf := func(side string, records ...string) *rows {
		r := newRows(side, 5000)
		for _, record := range records {
			switch key, value, keyed := strings.Cut(record, "="); {
			case !keyed:
				r.add(nil, []byte(record))
			case value == "":
				r.add([]byte(key), nil)
			default:
				r.add([]byte(key), []byte(value))
			}
		}
		if err := r.finish(); err != nil {
			t.Fatal(err)
		}
		return r
	}
	const a, b = `{"n":1200,"s":"x,\"y","window_end":"1970-01-01T00:00:01.5Z"}`, `{"n":2}`
	for _, c := range []struct {
		name    string
		records []string
		want    string
	}{
		{"order", []string{b, a}, ""},
		{"notation", []string{`{"window_end":"1970-01-01 00:00:01.5","s":"x,\"y","n":1.2E+3}`, `{"n":2.00}`}, ""},
		{"updates", []string{`k={"n":1}`, `gone={"n":3}`, a, "k=" + b, "gone="}, ""},
		{"open window", []string{a, b, `{"window_end":6000}`}, ""},
		{"missing", []string{a}, `1 of 2 rows of ours are missing in theirs, such as "n":2`},
		{"twice", []string{a, b, b}, `1 of 3 rows of theirs are missing in ours, such as "n":2`},
		{"value", []string{a, `{"n":2.001}`}, `such as "n":2.001`},
	} {
		err := rowsOf("theirs", c.records...).compare(rowsOf("ours", a, b))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestReport(t *testing.T) {
	r, name := newReport(options{}), filepath.Join(t.TempDir(), "result")
	for query, theirs := range map[string][]float64{"q0": {700, 800, 9000}, "q1": {50}, "q2": nil} {
		w := work{part: nexmarkPart, name: query}
		r.add(w, "a < b", nsPerEvent, millrace, 100)
		r.add(w, "a < b", nsPerEvent, brokerOf(millrace), 100)
		r.add(w, "a < b", nsPerEvent, otherRevision, 400)
		for _, ns := range theirs {
			r.add(w, "a < b", nsPerEvent, flink, ns)
			r.add(w, "a < b", nsPerEvent, brokerOf(flink), 0)
		}
	}
	if err := r.save(name); err != nil {
		t.Fatal(err)
	}
	r, err := readReports(name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| 100 + 100 ns | 800 ns | 8.0 (4.0) |", "| 50 ns | **0.50** (**0.25**) |", "| geometric mean of 2 queries | | | 2.0 (1.0) |",
		"| 400 ns | 100 + 100 ns | 0.25 |", "| geometric mean of 3 queries | | | 0.25 |",
	} {
		if !strings.Contains(r.tables(), want) {
			t.Errorf("no %q in\n%s", want, r.tables())
		}
	}
	var svg struct {
		Bars []struct{} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(r.chart()), &svg); err != nil || len(svg.Bars) != 3 {
		t.Errorf("the chart has %d bars, want 3: %v", len(svg.Bars), err)
	}
}
