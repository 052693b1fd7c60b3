package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const stock = `pipeline: stock
sources:
  orders:
    topic: orders
    schema: {city: string|null, item: string|null, n: int64}
operators:
  cities: {from: orders, table: {key: [city]}}
  items: {from: orders, table: {key: [city, item]}}
  numbers: {from: orders, table: {key: [n]}}
sinks:
  cities: {from: cities, stdout: {}}
  items: {from: items, stdout: {}}
  numbers: {from: numbers, stdout: {}}
`

// awkwardKeys are what paths, queries and routers tend to change. nil is null.
var awkwardKeys = []any{"Lima", "", nil, "null", ".", "..", "/", "a/b", "a//b", "a/../b", "%", "%2F", "a b+c", "?x=1#y;", "Łódź 東京 🙂", "\x00\n\"\\", "KEY"}

// firstN is above 2^53, where a float would round it.
const firstN = 1<<53 + 1

func marshal(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

// startStock returns once the tables have a row for each awkward key.
func startStock(t *testing.T) (s *consoletest.Server, stop func()) {
	s = consoletest.Start(t, consoletest.Options{Authorize: true})
	var rows []string
	for i, key := range awkwardKeys {
		rows = append(rows, marshal(map[string]any{"city": key, "item": key, "n": firstN + i}))
	}
	produce(t, s, rows...)
	stop = s.Run(stock)
	s.Until("the last row is committed", func() bool {
		return s.Do("GET", "/v1/pipelines/stock/tables/cities/KEY", nil, nil) == http.StatusOK
	})
	return s, stop
}

func TestTables(t *testing.T) {
	t.Parallel()
	s, stop := startStock(t)
	t.Run("keys", func(t *testing.T) { testKeys(t, s) })
	t.Run("scan", func(t *testing.T) { testScan(t, s) })
	t.Run("mistakes", func(t *testing.T) { testMistakes(t, s) })
	t.Run("rights", func(t *testing.T) { testTableRights(t, s) })
	stop()
	want(t, s, "/stock/tables", 200, `"name":"items","key":[{"name":"city"`, `"unique":true`)
	want(t, s, "/stock/tables/cities/Lima", 503, `"code":"unavailable"`, "stopped")
}

func testKeys(t *testing.T, s *consoletest.Server) {
	for i, key := range awkwardKeys {
		found := func(path string) {
			t.Helper()
			want(t, s, "/stock/tables/"+path, 200, `{"epoch":`, fmt.Sprintf(`"n":%d}]}`, firstN+i), "!},{")
		}
		found("cities?key=" + url.QueryEscape(marshal([]any{key})))
		found("items?key=" + url.QueryEscape(marshal([]any{key, key})))
		found("numbers?key=" + url.QueryEscape(marshal([]any{firstN + i})))
		if text, ok := key.(string); ok {
			escaped := url.PathEscape(text)
			found("cities/" + escaped)
			found("cities/" + strings.ReplaceAll(escaped, "%2F", "/"))
			found("items/" + escaped + "/" + escaped)
		}
	}
	if resp, _ := s.Send("GET", "/v1/pipelines/stock/tables/cities/Lima", nil); resp.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("a proxy may cache the answer: %v", resp.Header)
	}
}

func testScan(t *testing.T, s *consoletest.Server) {
	seen, rows, pages := map[string]bool{}, 0, 0
	for cursor := ""; pages == 0 || cursor != ""; pages++ {
		var page pipeview.TableRows
		s.Get("/v1/pipelines/stock/tables/items?limit=5&cursor="+cursor, &page)
		for _, row := range page.Rows {
			seen[string(row)] = true
		}
		rows, cursor = rows+len(page.Rows), page.Next
	}
	if rows != len(awkwardKeys) || len(seen) != rows || pages < 4 {
		t.Errorf("%d rows in %d pages: %v", rows, pages, seen)
	}
}

func testMistakes(t *testing.T, s *consoletest.Server) {
	want(t, s, "/stock/tables/cities/Oslo", 404, `"code":"key_not_found","epoch":`)
	want(t, s, "/stock/tables/citys/Lima", 404, `"code":"unknown_table"`, "cities")
	want(t, s, "/stok/tables/cities/Lima", 404, `"code":"unknown_pipeline"`)
	want(t, s, "/stock/tables/orders/Lima", 400, `"code":"not_a_table"`)
	for _, path := range []string{"items/Lima", "items/a/b/c", "numbers/seven", "cities/what?", "cities?key=Lima", "cities?key=null", "cities?key=[[]]", "cities?key=[]"} {
		want(t, s, "/stock/tables/"+path, 400, `"code":"invalid_key"`)
	}
	want(t, s, "/stock/tables/cities?cursor=nonsense", 400, `"code":"invalid_cursor"`)
	want(t, s, "/stock/tables/cities?limit=1001", 400, "from 1 to 1000")
	want(t, s, "/stock/tables/cities?city=Lima", 400, "unexpected parameter")
	want(t, s, "/stock/tables/cities?key=[1]&limit=1", 400, "unexpected parameter")
	want(t, s, "/stock/tables/cities?key=[%22a;b%22]", 400, "percent-encode")
	if status := s.Do("DELETE", "/v1/pipelines/stock/tables/items/a/b", nil, nil); status != http.StatusMethodNotAllowed {
		t.Errorf("DELETE: status %d", status)
	}
}

func testTableRights(t *testing.T, s *consoletest.Server) {
	paths := []string{"/stock/tables", "/stock/tables/cities", "/stock/tables/cities/Lima"}
	anna := s.As("anna")
	s.SetACL(allow, "anna", read, topic, "orders")
	s.SetACL(allow, "anna", describe, topic, "stock.changelog")
	for _, path := range paths {
		want(t, s.With("X-Forwarded-For", "192.0.2.1"), path, 401, "log in", "!city")
		want(t, anna, path, 403, "User:anna needs read on topic stock.changelog", "!city")
		want(t, s.With("Authorization", "Bearer "+consoletest.ReadToken), path, 200, "city")
	}
	s.SetACL(allow, "anna", read, topic, "stock.changelog")
	want(t, anna, paths[2], 200, "Lima")
	s.SetACL(deny, "anna", read, topic, "stock.changelog")
	want(t, anna, paths[2], 403, "!Lima")
}
