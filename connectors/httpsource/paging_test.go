package httpsource

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
)

// api serves the rows 1 to 7, three on a page.
type api struct {
	// body is a page. ROWS stands for its rows, HOST for the server, AT for the parameter's value, and NEXT for the next value.
	// <a|b> is a on all pages but the last, and b there.
	body      string
	parameter string
	first     int  // the parameter's value for the first page
	offsets   bool // the parameter counts rows
}

var lastOrNot = regexp.MustCompile(`<([^|]*)\|([^>]*)>`)

func (a api) serve(w http.ResponseWriter, r *http.Request) {
	at, err := strconv.Atoi(r.URL.Query().Get(a.parameter))
	if err != nil || at < a.first {
		at = a.first
	}
	from, next := (at-a.first)*3, at+1
	if a.offsets {
		from, next = at-a.first, at+3
	}
	var rows []string
	for n := from + 1; n <= min(from+3, 7); n++ {
		rows = append(rows, fmt.Sprintf(`{"n":%d,"id":%[1]d}`, n))
	}
	choice := "$1"
	if from+3 >= 7 {
		choice = "$2"
	}
	page(strings.NewReplacer("ROWS", "["+strings.Join(rows, ",")+"]", "HOST", r.Host, "AT", fmt.Sprint(at), "NEXT", fmt.Sprint(next)).
		Replace(lastOrNot.ReplaceAllString(a.body, choice)))(w, r)
}

// pollOnce returns the values of n in one poll of a table.
func pollOnce(t *testing.T, url, options string) (string, error) {
	t.Helper()
	source, _ := planOf(t, `http_poll: {url: "%s", %s}, table: n, `+numbers, url, options).New(connectors.Env{}, nil)
	got, err := source.(*tableSource).fetchOnce(t.Context())
	if err != nil {
		return "", err
	}
	var all string
	for _, row := range got.rows {
		all += string(member(row.Value, "n"))
	}
	if got.incomplete {
		all += " incomplete"
	}
	return all, nil
}

// An API named its next page in the body, and the table had only the first, without a message.
func TestAllPagesAreReadOrTheRefusalHasTheSetting(t *testing.T) {
	for _, c := range []struct {
		api
		rows, setting string // no setting is needed if it is ""
	}{
		{api: api{`{"count":7,"next":<"http://HOST/?page=NEXT"|null>,"items":ROWS}`, "page", 1, false}},
		{api: api{`{"items":ROWS,"links":{"self":"/"<,"next":"\/?p=NEXT"|>}}`, "p", 1, false}},
		{api: api{`{"items":ROWS,"_links":{<"next":{"href":"list?p=NEXT"}|>}}`, "p", 1, false}},
		{api: api{`{"items":ROWS<,"@odata.nextLink":"?$filter=a eq 1&$skip=NEXT"|>}`, "$skip", 0, true}},
		{api: api{`{"items":ROWS,"links":[{"rel":"self","href":"/"}<,{"rel":"next","href":"?o=NEXT"}|>]}`, "o", 0, true}},
		{api: api{`{"items":ROWS,"next_page":<{"offset":"x","path":"/none?","uri":"http://HOST?o=NEXT"}|null>}`, "o", 0, true}},
		{api: api{`{"items":ROWS,"links":{"next":"?o=NEXT"},"meta":{"has_more":<true|false>}}`, "o", 0, true}},
		{api: api{`{"other":{"next":"/wrong"},"tracks":{"items":ROWS,"next":<"?o=NEXT"|"">}}`, "o", 0, true}, rows: "tracks.items"},
		{api{`{"items":ROWS,"next":<"http://127.0.0.1:1/?limit=3&p=NEXT"|null>}`, "p", 1, false}, "", `{cursor: next, parameter: p}`},
		{api{`{"items":ROWS,"response_metadata":{"next_cursor":"<NEXT|>"}}`, "cursor", 0, true}, "", `{cursor: response_metadata.next_cursor, parameter: cursor}`},
		{api{`{"items":ROWS,"has_more":<true|false>,"next_cursor":<"NEXT"|null>}`, "start_cursor", 0, true}, "", `{cursor: next_cursor, parameter: start_cursor}`},
		{api{`{"items":ROWS<,"nextPageToken":"NEXT"|>}`, "pageToken", 0, true}, "", `{cursor: nextPageToken, parameter: pageToken}`},
		{api{`{"items":ROWS,"nextCursorMark":"<NEXT|9>"}`, "cursorMark", 0, true}, "", `{cursor: nextCursorMark, parameter: cursorMark}`},
		{api{`{"items":ROWS,"paging":{<"next":{"after":"NEXT"}|>}}`, "after", 0, true}, "", `{cursor: paging.next.after, parameter: after}`},
		{api{`{"items":ROWS,"pageInfo":{"endCursor":"NEXT","hasNextPage":<true|false>}}`, "after", 0, true}, "", `{cursor: pageInfo.endCursor, parameter: after}`},
		{api{`{"items":ROWS,"next_page":<NEXT|0>}`, "page", 1, false}, "", `{cursor: next_page, parameter: page}`},
		{api{`{"items":ROWS,"has_more":<true|false>}`, "starting_after", 0, true}, "", `{last: id, parameter: starting_after}`},
		{api{`{"items":ROWS,"has_more":<true|false>}`, "page", 1, false}, "", `{number: page}`},
		{api{`{"items":ROWS,"page":AT,"total_pages":3}`, "page", 1, false}, "", `{number: page}`},
		{api{`{"items":ROWS,"number":AT,"totalElements":7,"last":<false|true>}`, "page", 0, false}, "", `{number: page, first: 0}`},
		{api{`{"items":ROWS,"meta":{"current_page":AT,"last_page":3}}`, "page[number]", 1, false}, "", `{number: "page[number]"}`},
		{api{`{"items":ROWS,"total":7}`, "page", 0, false}, "", `{number: page, first: 0}`},
		{api{`{"items":ROWS,"total":7}`, "page", 1, false}, "", `{number: page}`},
		{api{`{"items":ROWS,"total":7,"count":<3|1>}`, "offset", 0, true}, "", `{offset: offset}`},
		{api{`{"items":ROWS,"total":7,"startAt":AT}`, "startAt", 0, true}, "", `{offset: startAt}`},
		{api{`{"items":ROWS,"totalResults":7,"startIndex":AT}`, "startIndex", 1, true}, "", `{offset: startIndex, first: 1}`},
	} {
		url, options := serveURL(t, c.serve), "rows: "+cmp.Or(c.rows, "items")
		got, err := pollOnce(t, url, options)
		if c.setting != "" {
			wantSetupError(t, err, "add `next_page: "+c.setting+"` to http_poll;")
			if got, err = pollOnce(t, url, options+", next_page: none"); got != "123" {
				t.Errorf("%s: none reads %q, %v", c.body, got, err)
			}
			got, err = pollOnce(t, url, options+", next_page: "+c.setting)
		}
		if got != "1234567" {
			t.Errorf("%s: got %q, %v", c.body, got, err)
		}
	}
}

func TestASinglePageIsNotRefused(t *testing.T) {
	for body, options := range map[string]string{
		`{"items":[{"n":1}],"count":90,"next":null}`:                                "rows: items",
		`{"items":[{"n":1,"next":"/2","has_more":true}]}`:                           "rows: items",
		`{"items":[{"n":1}],"has_more":false,"next_cursor":"c"}`:                    "rows: items",
		`{"items":[{"n":1}],"total_count":1,"page":1,"total_pages":1}`:              "rows: items",
		`{"items":[{"n":1}],"total":4200,"next_update":"soon","user":{"next":"/"}}`: "rows: items",
		`{"items":[{"n":1}],"paging":{"cursors":{"after":"a"}}}`:                    "rows: items",
		`{"items":[{"n":1}],"count":1}`:                                             "rows: items, next_page: {number: page}",
		`{"items":[{"n":1}]}`:                                                       "rows: items, next_page: {cursor: next, parameter: c}",
		`{"n":1,"next":"/2","total":9,"tags":[{}]}`:                                 "every: 1m",
		`[{"n":1,"next":"/2"}]`:                                                     "every: 1m",
	} {
		if got, err := pollOnce(t, serveURL(t, page(body)), options); got != "1" {
			t.Errorf("%s: got %q, %v", body, got, err)
		}
	}
}

func TestPagingThatIsStated(t *testing.T) {
	for _, c := range []struct {
		api
		setting, want string
	}{
		{api{`{"items":ROWS}`, "p", 1, false}, `{number: p}`, "1234567"},
		{api{`{"items":ROWS,"count":<3|1>}`, "o", 0, true}, `{offset: o}`, "1234567"},
		{api{`{"items":ROWS}`, "o", 0, true}, `{last: n, parameter: o}`, "1234567"},
		{api{`{"items":ROWS,"odd":{"on":<"?p=NEXT"|null>}}`, "p", 1, false}, `odd.on`, "1234567"},
		{api{`{"items":ROWS}`, "p", 1, false}, `{number: page}`, "ignores the parameter page"},
		{api{`{"items":ROWS,"next":"NEXT"}`, "p", 1, false}, `{cursor: next, parameter: c}`, "ignores the parameter c"},
		{api{`{"items":ROWS,"next":"NEXT"}`, "cursor", 1, false}, `{cursor: nxet, parameter: cursor}`, "{cursor: next, parameter: cursor}"},
		{api{`{"items":ROWS,"total":7}`, "p", 0, false}, `{number: p}`, "the pages have 4 rows, but total is 7"},
		{api{`{"items":ROWS,"page":AT}`, "p", 0, false}, `{number: p}`, "first: 0"},
		{api{`{"items":ROWS}`, "o", 0, true}, `{last: key, parameter: o}`, "has no key"},
		{api{`{"items":ROWS,"next":"?p=<NEXT|2>"}`, "p", 1, false}, `next`, "an earlier one"},
		{api{`{"items":ROWS,"next":<"?p=NEXT"|null>,"more":true}`, "p", 1, false}, `next`, "more rows follow"},
	} {
		got, err := pollOnce(t, serveURL(t, c.serve), "rows: items, next_page: "+c.setting)
		if got != c.want {
			wantSetupError(t, err, c.want)
		}
	}
}

func TestAnUnknownParameterIsLeftToTheUser(t *testing.T) {
	_, err := pollOnce(t, serveURL(t, api{`{"items":ROWS,"next_cursor":"NEXT"}`, "odd", 0, true}.serve), "rows: items")
	wantSetupError(t, err, "`next_page: {cursor: next_cursor, parameter: cursor}` to http_poll, with the parameter that")
}

func TestAnEmptyPageWithACursorIsNotTheLast(t *testing.T) {
	url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		page(map[string]string{
			"key=a+b":             `{"items":[{"n":1}],"next_token":"/+="}`,
			"key=a+b&t=%2F%2B%3D": `{"items":[],"next_token":"b"}`,
			"key=a+b&t=b":         `{"items":[{"n":2}]}`,
		}[r.URL.RawQuery])(w, r)
	})
	if got, err := pollOnce(t, url+"?key=a+b", "rows: items, next_page: {cursor: next_token, parameter: t}"); got != "12" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestNoPageOfAnotherOriginIsRequested(t *testing.T) {
	elsewhere := serveURL(t, func(http.ResponseWriter, *http.Request) { t.Error("a link was followed to another origin") })
	for _, link := range []string{elsewhere + "/hunter2", strings.TrimPrefix(elsewhere, "http:") + "/?key=hunter2"} {
		url := serveURL(t, page(`{"items":[{"n":1}],"next":"`+link+`"}`))
		for _, options := range []string{"rows: items", "rows: items, next_page: next"} {
			_, err := pollOnce(t, url, options)
			wantSetupError(t, err, "scheme, host")
		}
	}
}

func TestAStreamFindsItsPagesWithoutRows(t *testing.T) {
	url := serveURL(t, api{`{"items":ROWS,"next":<"?p=NEXT"|null>}`, "p", 1, false}.serve)
	for keys, want := range map[string]int{
		"format: {json: {rows: items}}, " + numbers:   3,
		"schema: {items: [{n: int64}]}":               3,
		"schema: {items: [{n: int64}], next: string}": 1,
	} {
		box := connectortest.NewInbox()
		r := box.Start(t, planOf(t, `http_poll: {url: "%s", changes: inserts, every: 1h}, %s`, url, keys).Intake, connectors.Env{})
		r.Await(want)
		_ = r.Stop()
		if got := len(box.Values()); got != want {
			t.Errorf("%s: got %d pages, want %d", keys, got, want)
		}
	}
}

// A row that is deleted between two requests moves another to the page that has been read.
func TestRowsThatMoveBetweenPagesAreNotDeleted(t *testing.T) {
	var settled atomic.Bool
	p := newPolledTable(t, "rows: items", numbers, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.RawQuery != "":
			page(`{"count":3,"items":[{"n":4}]}`)(w, r)
		case settled.Load():
			page(`{"count":3,"items":[{"n":1},{"n":2}],"next":"?page=2"}`)(w, r)
		default:
			page(`{"count":4,"items":[{"n":1},{"n":2}],"next":"?page=2"}`)(w, r)
		}
	})
	for _, keeps := range []bool{true, false} {
		p.readUntil(func(r *connectors.Read) bool {
			if r.Complete != 0 && (r.KeepsMissing != keeps || (r.Warning != "") != keeps) {
				t.Errorf("KeepsMissing is %v, with the warning %q", r.KeepsMissing, r.Warning)
			}
			return r.Complete != 0
		})
		settled.Store(true)
	}
}

func TestATableKeepsItsRowsOnceItsPagesNeedTheSetting(t *testing.T) {
	t.Parallel()
	p := newPolledTable(t, "rows: items", numbers, page(`{"items":[{"n":1}],"next_cursor":null}`))
	p.expect("1 complete")
	p.handler.Store(new(page(`{"items":[{"n":2}],"next_cursor":"c"}`)))
	for range 5 { // a poll with its probes
		p.expectNothing()
	}
}

func TestPlanRefusesPaging(t *testing.T) {
	for keys, want := range map[string]string{
		`{number: a, offset: b}}`: "one of url",
		`{cursor: a}}`:            "need parameter",
		`{url: a, first: 0}}`:     "only to number and offset",
		`a}, format: csv`:         "member of JSON",
	} {
		if _, err := parse(`http_poll: {url: "http://127.0.0.1", next_page: ` + keys + ", table: n, " + numbers); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
