package httpsource

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// page answers with a body, and with headers given as names and values.
func page(body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		_, _ = io.WriteString(w, body)
	}
}

// pages serves the first handler at / and the second at /2.
func pages(first, second http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/2" {
			second(w, r)
			return
		}
		w.Header().Set("Link", `</2>; rel="next"`)
		first(w, r)
	}
}

func TestPollConformance(t *testing.T) {
	connectortest.TestIntake(t, connectortest.Intake{New: func(t *testing.T) (*connectors.IntakePlan, func(string)) {
		h := &history{}
		url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
			all := h.all()
			if etag := fmt.Sprintf(`"%d"`, len(all)); r.Header.Get("If-None-Match") != etag {
				page("["+strings.Join(all, ",")+"]", "ETag", etag)(w, r)
			} else {
				w.WriteHeader(http.StatusNotModified)
			}
		})
		return planOf(t, `http_poll: {changes: inserts, url: "%s", every: 10ms}, `+numbers, url).Intake, h.add
	}})
}

func TestPollSendsTheETagOfASinglePage(t *testing.T) {
	for want, h := range map[string]http.HandlerFunc{`"1"`: page(`{"n":1}`, "ETag", `"1"`), "": pages(page(`{"n":1}`, "ETag", `"1"`), page(`[]`, "ETag", `"1"`))} {
		sent := &history{}
		plan := planOf(t, `http_poll: {changes: inserts, url: "%s", every: 1h, headers: {X-Key: k}}, `+numbers, serveURL(t, func(w http.ResponseWriter, r *http.Request) {
			sent.add(r.Header.Get("X-Key") + r.Header.Get("If-None-Match"))
			h(w, r)
		}))
		box := connectortest.NewInbox()
		for run := range 2 {
			r := box.Start(t, plan.Intake, connectors.Env{})
			r.Await(run + 1)
			_ = r.Stop()
		}
		if all := sent.all(); all[0] != "k" || all[len(all)-1] != "k"+want {
			t.Errorf("sent %q, want the ETag %q in the second run", all, want)
		}
	}
}

// A list filled its only page, and then grew. That page stayed the same, so no poll found the second.
func TestAnUnchangedPageGetsASecond(t *testing.T) {
	for _, linkIn304 := range []bool{true, false} {
		var grown atomic.Bool
		p := newPolledTable(t, "", numbers, func(w http.ResponseWriter, r *http.Request) {
			same := r.Header.Get("If-None-Match") == `"1"`
			if r.URL.Path == "/2" {
				page(`{"n":2}`)(w, r)
				return
			}
			if grown.Load() && (linkIn304 || !same) {
				w.Header().Set("Link", `</2>; rel="next"`)
			}
			if same {
				w.WriteHeader(http.StatusNotModified)
			} else {
				page(`{"n":1}`, "ETag", `"1"`)(w, r)
			}
		})
		p.expect("1 complete")
		grown.Store(true)
		p.expect("1 2 complete")
	}
}

// A stream sent the ETag of its old url to the new one, which had the same and answered 304.
func TestAnETagBelongsToItsRequest(t *testing.T) {
	var served atomic.Int32
	url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		if served.Add(1); r.Header.Get("If-None-Match") == `"1"` {
			w.WriteHeader(http.StatusNotModified)
		} else {
			page(`{"n":`+r.URL.Path[1:]+r.Header.Get("X-Shop")+`}`, "ETag", `"1"`)(w, r)
		}
	})
	box := connectortest.NewInbox()
	for i, options := range []string{`url: "%s/1"`, `url: "%s/2"`, `url: "%s/2", headers: {X-Shop: "3"}`} {
		r := box.Start(t, planOf(t, `http_poll: {changes: inserts, `+options+`, every: 10ms}, `+numbers, url).Intake, connectors.Env{})
		r.Await(i + 1)
		if i == 0 {
			rechecked := served.Load() + recheckEvery + 1
			testwait.Until(t, "a recheck, which adds no row", func() bool { return served.Load() >= rechecked })
		}
		_ = r.Stop()
	}
	if got, want := describe(box.Records()), `{"n":1} | {"n":2} | {"n":23}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPollWrongSetup(t *testing.T) {
	const one = `{"data": {"items": [{"n": 1}]}}`
	elsewhere := serveURL(t, func(http.ResponseWriter, *http.Request) { t.Error("a link was followed to another origin") })
	for want, h := range map[string]http.HandlerFunc{
		"no list data.items": page(`{"data": {}}`),
		"not valid JSON":     pages(page(one), page(one[:20])),
		"another scheme":     page(one, "Link", "<"+elsewhere+"/hunter2>; rel=next"),
		"an earlier one":     page(one, "Link", "</again>; rel=next"),
		"raise `max_size`":   pages(page(one+strings.Repeat(" ", 600)), page(one+strings.Repeat(" ", 600))),
	} {
		box := connectortest.NewInbox()
		plan := planOf(t, `http_poll: {changes: inserts, url: "%s", rows: data.items, max_size: 1KiB}, `+numbers, serveURL(t, h))
		if wantSetupError(t, box.Start(t, plan.Intake, connectors.Env{}).Wait(), want); len(box.Values()) > 0 {
			t.Errorf("%s: stored %q", want, box.Values())
		}
	}
}

func TestNextPage(t *testing.T) {
	from, _ := url.Parse("https://u:p@127.0.0.1/a/b?page=1")
	for header, want := range map[string]string{
		``:                                       "<nil>",
		`<?page=2>; rel=next`:                    "https://u:p@127.0.0.1/a/b?page=2",
		`<p>; rel="prev", <c,d>;REL="last Next"`: "https://u:p@127.0.0.1/a/c,d",
		`<https://127.0.0.1:443/x>; title="a, <b>; rel=next"; rel=next`: "https://u:p@127.0.0.1:443/x",
		`<x>; title="; rel=next"; rel=prev`:                             "<nil>",
	} {
		if got, err := nextPage(from, []string{header}); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v; want %s", header, got, err, want)
		}
	}
	if got, err := nextPage(from, []string{`<http://127.0.0.1/x>; rel=next`}); err == nil {
		t.Errorf("followed %s without TLS", got)
	}
}

// polledTable reads a table whose server a test can change.
type polledTable struct {
	t       *testing.T
	handler atomic.Pointer[http.HandlerFunc]
	served  atomic.Int32
	source  connectors.Source
	reader  connectors.Reader
	next    []byte
}

func newPolledTable(t *testing.T, options, keys string, first http.HandlerFunc) *polledTable {
	p := &polledTable{t: t}
	p.handler.Store(&first)
	var poll atomic.Pointer[http.HandlerFunc] // one handler serves all pages of a poll
	url := serveURL(t, func(w http.ResponseWriter, r *http.Request) {
		defer p.served.Add(1)
		if r.URL.Path != "/2" {
			poll.Store(p.handler.Load())
		}
		(*poll.Load())(w, r)
	})
	p.source, _ = planOf(t, `http_poll: {url: "%s", every: 10ms, %s}, table: n, %s`, url, options, keys).New(connectors.Env{}, nil)
	p.reopen()
	t.Cleanup(func() { _ = p.reader.Close() })
	return p
}

func (p *polledTable) reopen() {
	if p.reader != nil {
		_ = p.reader.Close()
	}
	var err error
	if p.reader, err = p.source.Open(p.t.Context(), connectors.Split{}, p.next); err != nil {
		p.t.Fatal(err)
	}
}

// readUntil returns the rows that were read, and "complete" after each reading.
func (p *polledTable) readUntil(done func(*connectors.Read) bool) (rows []string) {
	for {
		got, err := p.reader.Read(p.t.Context())
		if err != nil {
			p.t.Fatal(err)
		}
		for i := 0; got.Batch != nil && i < got.Batch.Rows; i++ {
			rows = append(rows, got.Batch.Cols[0].ValueStr(i))
		}
		if got.Complete != 0 {
			rows = append(rows, "complete")
		}
		if p.next = slices.Clone(got.Next); done(got) {
			return rows
		}
	}
}

func (p *polledTable) expect(want string) {
	p.t.Helper()
	if got := strings.Join(p.readUntil(func(r *connectors.Read) bool { return r.Complete != 0 }), " "); got != want {
		p.t.Fatalf("got %q, want %q", got, want)
	}
}

// expectNothing reads until the server has answered three more requests, which is at least a whole poll.
func (p *polledTable) expectNothing() {
	p.t.Helper()
	until := p.served.Load() + 3
	if got := p.readUntil(func(r *connectors.Read) bool { return r.AtEnd && p.served.Load() >= until }); got != nil {
		p.t.Fatalf("the table has changed: %q", got)
	}
}

func TestTableFollowsChanges(t *testing.T) {
	t.Parallel()
	p := newPolledTable(t, "", numbers, pages(page(`[{"n":1}]`), page(`{"n":2}`)))
	p.expect("1 2 complete")
	p.expectNothing()
	p.reopen()
	p.expectNothing()
	before := p.next
	p.handler.Store(new(page(`[]`)))
	p.readUntil(func(r *connectors.Read) bool { return r.Complete != 0 })
	replayer := p.source.(connectors.Replayer)
	for _, c := range []struct {
		until   []byte
		changed bool
	}{{before, true}, {p.next, false}} {
		if e, err := replayer.Extent(t.Context(), connectors.Split{}, c.until); err != nil || e.Changed != c.changed || e.Rows != 0 {
			t.Errorf("%+v, %v", e, err)
		}
	}
}

func TestTableMatchesColumnsOfEachPage(t *testing.T) {
	newPolledTable(t, "", "format: csv, "+numbers, pages(page("n,x\n1,7\n"), page("x,n\n7,2\n"))).expect("1 2 complete")
}

func TestFailedPollKeepsTheTable(t *testing.T) {
	t.Parallel()
	const one, two = `{"items": [{"n":1}]}`, `{"items": [{"n":2}]}`
	for name, h := range map[string]http.HandlerFunc{
		"a failed page":      pages(page(two), status(http.StatusBadGateway)),
		"a missing page":     pages(page(two), status(http.StatusNotFound)),
		"a missing member":   page(`{"error": "later"}`),
		"null":               page(`{"items": null}`),
		"no content":         status(http.StatusNoContent),
		"a truncated body":   page(two[:15], "Content-Length", "99"),
		"no row of a schema": page(`{"items": [{"error": "later"}]}`),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPolledTable(t, "rows: items", numbers, page(one))
			p.expect("1 complete")
			p.handler.Store(&h)
			p.expectNothing()
			p.handler.Store(new(page(two)))
			p.expect("2 complete")
		})
	}
}

type outages struct {
	connectors.Health
	down atomic.Bool
}

func (o *outages) Outage(err error) { o.down.Store(err != nil) }

// A rate of "n/a" beside good rows deleted its key, and a join then gave null.
func TestABadRowDeletesNoKey(t *testing.T) {
	t.Parallel()
	p := newPolledTable(t, "", "schema: {n: int64, rate: float64}", page(`[{"n":1,"rate":1},{"n":2,"rate":1},{"n":3,"rate":"n/a"}]`))
	p.expect("1 2 complete")
	health := &outages{}
	p.source.(*tableSource).env = connectors.Env{}.WithService(health)
	p.reopen()
	p.handler.Store(new(page(`[{"n":1,"rate":"n/a"},{"n":2,"rate":2}]`)))
	p.readUntil(func(r *connectors.Read) bool {
		if r.Complete != 0 && !r.KeepsMissing {
			t.Error("the reading deletes the keys that it lacks")
		}
		return r.Complete != 0
	})
	before := p.next
	p.handler.Store(new(page(`[{"n":1,"rate":"n/a"}]`)))
	p.readUntil(func(r *connectors.Read) bool { return len(r.Errors) == 1 })
	if p.expectNothing(); !slices.Equal(p.next, before) || !health.down.Load() {
		t.Errorf("the position went from %x to %x; outage: %v", before, p.next, health.down.Load())
	}
	p.handler.Store(new(page(`[{"n":1,"rate":3}]`)))
	if p.expect("1 complete"); health.down.Load() {
		t.Error("the outage has not ended")
	}
}

func TestPagesAreReadLikeFiles(t *testing.T) {
	newPolledTable(t, "", "format: csv, "+numbers, pages(page("\xff\xfen\x00\r\x001\x00\r\x00"), page(gzipped("n\r2\r")))).expect("1 2 complete")
}
