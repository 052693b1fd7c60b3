package console_test

import (
	"bytes"
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/search"
	"github.com/millrace/millrace/internal/kafka/client"
)

func (f fixture) page(topic, query string) (p search.Page) {
	f.t.Helper()
	f.Get("/v1/topics/"+topic+"/records?"+query, &p)
	f.equal("[]", p.Missing)
	return p
}

// walk follows a search to its end. It returns the records' times, and how many pages were limited.
func (f fixture) walk(topic, query string) (all []int64, limited int) {
	f.t.Helper()
	for p := f.page(topic, query); ; {
		if all = append(all, times(p)...); p.Limited {
			limited++
		}
		if p.Next == "" {
			return all, limited
		}
		left := p.Remaining
		if p = f.page(topic, query+"&cursor="+p.Next); p.Scanned == 0 || p.Scanned+p.Remaining != left {
			f.t.Fatalf("%s: of %d offsets a page covered %d and left %d", query, left, p.Scanned, p.Remaining)
		}
	}
}

func times(p search.Page) (all []int64) {
	for _, r := range p.Records {
		all = append(all, r.TimestampMs)
	}
	return all
}

func filter(text string) string { return "filter=" + url.QueryEscape(text) }

func TestSearch(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 3, 300)
	f.put("t", 300, []byte{0xff}, []byte("plain text"), client.Header{Key: []byte("trace.id"), Value: []byte("abc")})
	f.put("t", 301, []byte{}, nil)
	f.put("t", 302, nil, []byte(` {"n": "many", "robot": true, "user": {"id": 9007199254740993}}`))
	for query, want := range map[string]string{
		"":                                   "[302 301 300 299]",
		"from=start":                         "[0 1 2 3]",
		"from=10&partition=1":                "[31 34 37 40]",
		"from=5000":                          "[]",
		"from=1970-01-01T00:00:00.2Z":        "[200 201 202 203]",
		"from=-1h":                           "[]",
		"key=k7":                             "[207 107 7]",
		"key=":                               "[301]",
		"key=k7&" + filter("partition == 1"): "[7]",
		filter(`int(value.n) < 100 and key endsWith "5"`):                      "[95 85 75 65]",
		filter(`int(value.user.id) == 9007199254740993`):                       "[302]",
		filter(`int(value.user.id) == 9007199254740992`):                       "[]",
		filter(`headers["trace.id"] == "abc" and headers.other == nil`):        "[300]",
		filter(`text contains "plain" and key_bytes == b"\xff"`):               "[300]",
		filter(`value.n == "many"`):                                            "[302]",
		filter(`value.n > 297.5`):                                              "[299 298]",
		filter(`value.n in [7, "many"]`):                                       "[302 7]",
		filter(`value.n in 5..6`):                                              "[6 5]",
		filter(`value.n startsWith "ma"`):                                      "[302]",
		filter(`value.robot`):                                                  "[302]",
		filter(`not value.robot or value.n == 1`):                              "[1]",
		filter(`value.user.id == 9007199254740992`):                            "[]",
		filter(`value.user.id == 9007199254740993`):                            "[302]",
		filter(`value_bytes == nil`):                                           "[301]",
		filter(`offset == 1 and time < timestamp("1970-01-01T00:00:00.005Z")`): "[4 3]",
	} {
		if got := fmt.Sprint(times(f.page("t", "limit=4&"+query))); got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	f.equal("partition 0, offset 102:", fmt.Sprintf("%.24s", f.page("t", filter("int(value.n) > 0")).FilterError))

	const path = "/v1/topics/t/records?"
	f.equal("&{15 20}", f.refuses(path+filter(`key == "é" and price > 1`), nil, 400, "value.NAME").Position)
	for query, detail := range map[string]string{
		filter("key > 1"): "cannot compare", filter("offset"): "bool", "from=noon": "use start", "limit=501": "1 to 500",
		"isolation=none": "read_committed", "cursor=AAAA": "start the search again", "partition=-1": "whole number",
	} {
		f.refuses(path+query, nil, 400, detail)
	}
	f.refuses(path+"partition=3", nil, 404, "no partition 3")
}

func TestPagesHoldEveryMatchOnce(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 3, 3000)
	var want []int64
	for n := range int64(3000) {
		if n%499 == 0 || n >= 1000 && n < 1060 {
			want = append(want, n)
		}
	}
	for _, from := range []string{"start", "end"} {
		query := "limit=7&from=" + from + "&" + filter("int(value.n) % 499 == 0 or int(value.n) in 1000..1059")
		got, limited := f.walk("t", query)
		if from == "end" {
			slices.Reverse(got)
		}
		if limited > 0 { // a stalled machine: the order is not promised then
			slices.Sort(got)
		}
		f.equal(fmt.Sprint(want), got)

		got, limited = f.walk("t", query+"&max_scanned=200")
		slices.Sort(got)
		f.equal(fmt.Sprint(want, true), got, limited > 0)
	}
}

func TestAScanStopsInsideABatch(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.producer = f.client.NewProducer(client.ProducerOptions{})
	defer f.producer.Close()
	f.topic("t", 1, 5000)
	for from, want := range map[string]string{"start": "[0 2000 4000] true", "end": "[4000 2000 0] true"} {
		got, limited := f.walk("t", "limit=500&max_scanned=600&from="+from+"&"+filter("offset % 2000 == 0"))
		f.equal(want, got, limited > 2)
	}
}

func TestTail(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 2, 4)
	idle := f.page("t", "cursor="+f.page("t", "").Newer)
	for n := range int64(5) {
		f.put("t", 10+n, nil, []byte("new"))
	}
	busy := f.page("t", "limit=3&cursor="+idle.Newer)
	f.equal("[] [14 13 12] 2 []", times(idle), times(busy), busy.Remaining, times(f.page("t", "cursor="+busy.Newer)))

	f.must(f.client.DeleteTopics(t.Context(), "t"))
	f.topic("t", 2, 0)
	f.refuses("/v1/topics/t/records?cursor="+busy.Newer, nil, 400, "recreated")
}

func TestIsolation(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 1, 0)
	p := f.client.NewTxnProducer(client.TxnOptions{TransactionalID: "shop"})
	defer p.Close()
	f.must(p.Init(t.Context()))
	for n, outcome := range []string{"commit", "abort", "commit", "open"} {
		f.must(p.Append("t", 0, int64(n), nil, []byte(outcome)))
		f.must(p.Flush(t.Context()))
		if outcome != "open" {
			f.must(p.End(t.Context(), outcome == "commit"))
		}
	}
	committed, _ := f.walk("t", "limit=1")
	f.equal("[2 0] [3 2 1 0]", committed, times(f.page("t", "isolation=read_uncommitted")))

	// The outcome of a transaction behind an open one cannot be fetched.
	other := f.client.NewTxnProducer(client.TxnOptions{TransactionalID: "other"})
	defer other.Close()
	f.must(other.Init(t.Context()))
	f.must(other.Append("t", 0, 4, nil, nil))
	f.must(other.Flush(t.Context()))
	f.must(other.End(t.Context(), false))
	f.must(other.AwaitVisible(t.Context()))
	var outcomes []string
	for _, r := range f.page("t", "isolation=read_uncommitted&from=start").Records {
		outcomes = append(outcomes, r.Transaction)
	}
	var one search.Record
	f.Get("/v1/topics/t/partitions/0/records/2", &one)
	f.equal("[ aborted  open unknown] aborted true", outcomes, one.Transaction, f.page("t", "").OpenTransaction)
	f.refuses("/v1/topics/t/partitions/0/records/1", nil, 404, "no record at offset 1") // a marker
}

func TestUnusualRecords(t *testing.T) {
	f := start(t, consoletest.Options{})
	f.topic("t", 1, 0)
	large := append(bytes.Repeat([]byte("€"), 2000), bytes.Repeat([]byte("x"), 10_000_000-6000)...)
	f.put("t", 0, []byte{0, 0, 0, 7}, []byte{0xff, 'a'})
	f.put("t", 1, nil, large)
	f.put("t", 2, []byte("gone"), nil, slices.Repeat([]client.Header{{Key: []byte("h")}}, 150)...)
	f.put("t", 3, nil, []byte{})

	newest, _ := f.walk("t", "") // the large record narrows the window
	oldest, _ := f.walk("t", "from=start")
	f.equal("[3 2 1 0] [0 1 2 3]", newest, oldest)
	at := func(offset int) search.Record { return f.page("t", fmt.Sprint("limit=1&from=", offset)).Records[0] }
	binary, cut, tombstone := at(0), at(1).Value, at(2)
	f.equal("&{hex 00000007 4 false <nil>} &{hex ff61 2 false <nil>}", binary.Key, binary.Value)
	f.equal("text 4095 10000000 true", cut.Encoding, len(cut.Data), cut.SizeBytes, cut.Truncated)
	f.equal("<nil> 100 150 &{text  0 false <nil>}", tombstone.Value, len(tombstone.Headers), tombstone.HeaderCount, at(3).Value)

	const path = "/v1/topics/t/partitions/0/records/"
	var one search.Record
	f.Get(path+"1", &one)
	_, value := f.Send("GET", path+"1/value", nil)
	_, key := f.Send("GET", path+"0/key", nil)
	f.equal("131072 true [0 0 0 7]", len(one.Value.Data), bytes.Equal(value, large), key)
	f.refuses(path+"2/value", nil, 404, "null")
	f.refuses(path+"4", nil, 404, "no record")
	f.refuses(path+"99", nil, 404, "no record")
	f.refuses(path+"-1", nil, 400, "whole numbers")
}
