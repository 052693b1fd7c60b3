package queries

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// overHTTP returns an answer as the command line prints it.
func (s *site) overHTTP(t *testing.T, source string, params url.Values) string {
	t.Helper()
	body, err := get(s.console + "/v1/query.json?source=" + source + "&" + params.Encode())
	must(t, err)
	var rows []json.RawMessage
	must(t, json.Unmarshal([]byte(body), &rows))
	var lines strings.Builder
	for _, row := range rows {
		fmt.Fprintf(&lines, "%s\n", row)
	}
	return lines.String()
}

// rowSet returns rows without their order, that of their columns, and the columns that only a pipeline has.
func rowSet(t *testing.T, lines string) (rows []string) {
	for line := range strings.Lines(lines) {
		var row map[string]json.RawMessage
		must(t, json.Unmarshal([]byte(line), &row))
		delete(row, "change")
		delete(row, "window_end")
		rows = append(rows, fmt.Sprintf("%s", row))
	}
	slices.Sort(rows)
	return rows
}

// agreeWithEachOther asks by command and by HTTP, and runs the pipeline that the command suggests.
func (s *site) agreeWithEachOther(t *testing.T) {
	for seed := range testseed.Range(4) {
		params, _ := randomQuery(rand.New(rand.NewPCG(seed, 1)), "sales")
		params.Del("limit") // a pipeline has none
		want := s.output(t, s.query("ordered", params)...)
		if got := s.overHTTP(t, "ordered", params); got != want {
			t.Errorf("seed %d, %v: HTTP gives\n%.500s\nand the command\n%.500s", seed, params, got, want)
		}
		pipeline := s.output(t, append(s.query("ordered.jsonl", params), "--as-pipeline")...)
		s.write(t, "asked.yaml", strings.Replace(pipeline, "stdout:", "format: json\n    stdout:", 1))
		got := s.output(t, "run", "asked.yaml", "--listen", "none", "--admin-listen", "none")
		if !slices.Equal(rowSet(t, got), rowSet(t, want)) {
			t.Errorf("seed %d:\n%s\ngives\n%.500s\nand the command\n%.500s", seed, pipeline, got, want)
		}
	}
}

// seekLikeScans compares ranges with scans, and how much each fetches.
func (s *site) seekLikeScans(t *testing.T) {
	ask := func(topic string, from, to time.Time, skew string) string {
		return s.output(t, s.query(topic, url.Values{"from": {from.Format(time.RFC3339)}, "to": {to.Format(time.RFC3339)}, "skew": {skew}, "select": {"id"}, "order": {"id"}})...)
	}
	from, to := firstSale.Add(1900*saleGap), firstSale.Add(2100*saleGap) // across the end of a transaction
	scanned := ask("sales", from, to, "unlimited")
	for _, skew := range []string{"", maxDelay.String()} {
		if got := ask("sales", from, to, skew); got != scanned || strings.Count(got, "\n") != 200 {
			t.Errorf("with skew %q:\n%s\nand scanned:\n%s", skew, got, scanned)
		}
	}

	fetched := func() float64 {
		metrics, err := get(s.console + "/metrics")
		must(t, err)
		line := regexp.MustCompile(`millrace_topic_fetched_bytes_total\{topic="week"\} .*`).FindString(metrics)
		bytes, _ := strconv.ParseFloat(line[strings.LastIndex(line, " ")+1:], 64)
		return bytes
	}
	for _, c := range []struct {
		hour  time.Duration
		skew  string
		share float64 // of the topic; a reader can fetch 32 MiB ahead of the record at which it stops
	}{{167, "5m", 0.03}, {1, "1m", 0.9}} {
		before, from := fetched(), firstSale.Add(c.hour*time.Hour)
		rows := strings.Count(ask("week", from, from.Add(time.Hour), c.skew), "\n")
		if share := (fetched() - before) / (weekRecords * weekPadding); rows != weekRecords/168 || share == 0 || share > c.share {
			t.Errorf("hour %d has %d rows, and took %.3f of the topic", c.hour, rows, share)
		} else {
			t.Logf("hour %d took %.3f of the topic", c.hour, share)
		}
	}
}

const weekRecords, weekPadding = 168 * 360, 800

// fillWeek writes a topic that is much larger than a fetch.
func (s *site) fillWeek(t *testing.T) {
	s.create(t, "week", 1, "delete")
	var records []*kgo.Record
	for id := range weekRecords {
		at := firstSale.Add(time.Duration(id) * 10 * time.Second)
		records = append(records, &kgo.Record{Topic: "week", Timestamp: at, Value: fmt.Appendf(nil, `{"id":%*d,"sold":%q}`, weekPadding, id, at.Format(time.RFC3339))})
	}
	must(t, s.client.ProduceSync(t.Context(), records...).FirstErr())
}
