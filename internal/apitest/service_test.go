package apitest_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// till is a state with all that a row could not carry.
type till struct {
	Shop   string // like the key
	Cents  int
	Ratio  float64
	Code   string `json:"-"`
	Drawer struct {
		Coins map[int]int
		PIN   int `json:"-"`
	}
	sales int
}

func tillOf(shop string, cents ...int) (state till) {
	for _, n := range cents {
		state.add(sale{shop, n})
	}
	return state
}

func (t *till) add(s sale) {
	if t.sales == 0 {
		*t = till{Shop: s.Shop, Ratio: math.Inf(1), Code: "hidden"}
		t.Drawer.Coins, t.Drawer.PIN = map[int]int{}, 4711
	}
	t.Cents += s.Cents
	t.Drawer.Coins[s.Cents]++
	t.sales++
}

func init() {
	millrace.Keyed("keep_till", func(struct{}) millrace.Process[sale, till, struct{ Cents int }] {
		return millrace.Process[sale, till, struct{ Cents int }]{Row: func(k *millrace.Key[till, struct{ Cents int }], s sale) error {
			k.State.add(s)
			if s.Cents == 0 {
				k.ClearState()
			} else if s.Cents < 0 {
				return errors.New("a refund")
			}
			return nil
		}}
	})
}

const tills = `pipeline: tills
sources: {orders: {app: {}, schema: {shop: string, cents: int64}}}
operators:
  tills: {from: orders, keep_till: {by: [shop], expire: never}, on_error: drop}
  brief: {from: orders, keep_till: {by: [shop], expire: 1ms}, on_error: drop}
sinks: {out: {from: [tills, brief], topic: out}}
`

const serviceToken = "0123456789abcdef"

// awaitTill waits until a replica returns exactly the wanted states. Every error fails the test.
func awaitTill(t *testing.T, p *millrace.Pipeline, table, shop string, want ...till) {
	t.Helper()
	testwait.For(t, func() error {
		got, err := millrace.Get[till](t.Context(), p, table, shop)
		succeeds(t, err)
		if !reflect.DeepEqual(got, want) {
			return fmt.Errorf("%s has %+v, want %+v", shop, got, want)
		}
		return nil
	})
}

// replica opens a pipeline whose handler is served under a path. user precedes the host in the advertised URL.
func replica(t *testing.T, yaml, user string, opts ...millrace.OpenOption) (p *millrace.Pipeline, url string) {
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	url = server.URL + "/millrace"
	p = open(t, yaml, append(opts, millrace.Advertise(strings.Replace(url, "//", "//"+user, 1)))...)
	mux.Handle("/millrace/", http.StripPrefix("/millrace", p.Handler()))
	return p, url
}

func TestGetReadsAnOperatorsState(t *testing.T) {
	t.Parallel()
	p, url := replica(t, tills, "")
	start(t, p)
	succeeds(t, millrace.Send(t.Context(), p, "orders", sale{"gone", 5}, sale{"gone", 0}, sale{"lima", 7}, sale{"lima", -1}, sale{"lima", 35}))
	awaitTill(t, p, "tills", "lima", tillOf("lima", 7, 35))
	awaitTill(t, p, "tills", "gone")
	awaitTill(t, p, "brief", "lima")

	part, err := millrace.Get[sale](t.Context(), p, "tills", "lima")
	succeeds(t, err)
	same(t, part, []sale{{"lima", 42}})
	_, err = millrace.Get[struct{ Code string }](t.Context(), p, "tills", "lima")
	failsWith(t, err, "its state has the type apitest_test.till")
	_, err = millrace.Get[sale](t.Context(), p, "out", "lima")
	failsWith(t, err, "cannot be read by key")

	for _, key := range [][]string{{"lima"}, nil} {
		shown, _ := command(t, "", append([]string{"pipeline", "get", "--console", url, "-o", "json", "tills", "tills"}, key...)...)
		if !strings.Contains(shown, `{"shop":"lima","state_shop":"lima","cents":42,"ratio":null,"drawer":{"coins":{"35":1,"7":1}}}`+"\n") {
			t.Errorf("pipeline get has printed %s", shown)
		}
	}
}

func init() {
	type process = millrace.Process2[sale, sale, []int, struct{ Cents int }]
	add := func(k *millrace.Key[[]int, struct{ Cents int }], s sale) error {
		k.State = append(k.State, slices.Repeat([]int{s.Cents}, 200)...)
		return nil
	}
	millrace.Keyed2("keep_both", func(struct{}) process { return process{Left: add, Right: add, CacheState: true} })
}

func TestGetReadsCachedStateOfTwoInputs(t *testing.T) {
	t.Parallel()
	p := open(t, `pipeline: both
sources:
  a: {app: {}, schema: {shop: string, cents: int64}}
  b: {app: {}, schema: {shop: string, cents: int64}}
operators: {both: {from: {left: a, right: b}, keep_both: {by: [shop], expire: never}}}
sinks: {out: {from: both, topic: out}}`)
	start(t, p)
	for _, source := range []string{"a", "b"} {
		succeeds(t, millrace.Send(t.Context(), p, source, slices.Repeat([]sale{{"lima", 1000}}, 10)...))
	}
	testwait.Until(t, "the state of all rows", func() bool {
		got, err := millrace.Get[[]int](t.Context(), p, "both", "lima")
		succeeds(t, err)
		return len(got) == 1 && slices.Equal(got[0], slices.Repeat([]int{1000}, 4000))
	})
}

// fillTills starts replicas, and gives each of the returned shops one sale.
func fillTills(t *testing.T, replicas ...*millrace.Pipeline) (shops []string, stop []func()) {
	for _, p := range replicas {
		stop = append(stop, start(t, p))
	}
	for i := range 16 {
		shops = append(shops, fmt.Sprint("a//shop ", i))
		succeeds(t, millrace.Send(t.Context(), replicas[0], "orders", sale{shops[i], 1}))
	}
	return shops, stop
}

// awaitSharing waits until each replica refers to another for some key.
func awaitSharing(t *testing.T, replicas ...*millrace.Pipeline) {
	for _, p := range replicas {
		testwait.Until(t, "a replica to share the keys", func() bool {
			seen := map[int]bool{}
			for i := range 16 {
				seen[ask(p, fmt.Sprint("GET http://localhost/v1/pipelines/tills/tables/tills/", i), nil).Code] = true
			}
			return seen[http.StatusNotFound] && (seen[http.StatusTemporaryRedirect] || seen[http.StatusMisdirectedRequest])
		})
	}
}

func TestAnyReplicaAnswers(t *testing.T) {
	t.Parallel()
	cluster, yaml := brokers(t), tills+"options: {workers: 2}"
	a, url := replica(t, yaml, ":"+serviceToken+"@", cluster)
	b, _ := replica(t, yaml, ":"+serviceToken+"@", cluster)
	shops, stop := fillTills(t, a, b)
	awaitSharing(t, a, b)
	for _, shop := range shops {
		awaitTill(t, a, "tills", shop, tillOf(shop, 1))
		awaitTill(t, b, "tills", shop, tillOf(shop, 1))
	}
	all, status := command(t, "", "pipeline", "get", "--console", url, "-o", "json", "tills", "tills")
	if status != 0 || strings.Count(all, `"cents":1`) != len(shops) {
		t.Errorf("the scan has printed %s", all)
	}
	stop[0]()
	for _, shop := range shops {
		got, err := millrace.Get[till](t.Context(), b, "tills", shop)
		succeeds(t, err)
		same(t, got, []till{tillOf(shop, 1)})
	}
}

func TestOwnerWithoutAddress(t *testing.T) {
	t.Parallel()
	cluster, yaml := brokers(t), tills+"options: {workers: 2}"
	a, _ := replica(t, yaml, "", cluster)
	b := open(t, yaml, cluster)
	shops, _ := fillTills(t, a, b)
	awaitSharing(t, a, b)
	for p, want := range map[*millrace.Pipeline]string{a: "it has no address; open every replica with Advertise", b: "or open every replica with Advertise"} {
		var all error
		for _, shop := range shops {
			_, err := millrace.Get[till](t.Context(), p, "tills", shop)
			all = errors.Join(all, err)
		}
		failsWith(t, all, want)
		if e, ok := errors.AsType[*engine.TableError](all); !ok || e.Owner == nil || e.Table != "tills" {
			t.Errorf("the error is %#v", e)
		}
	}
}

func TestAdvertiseIsChecked(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"localhost:80":                            "must be https://HOST:PORT",
		"http://:" + serviceToken + "@a.test":     "must be https://HOST:PORT",
		"https://:" + serviceToken + "@0.0.0.0:1": "this replica's own host",
		"http://localhost/a/../b":                 "must be https://HOST:PORT",
		"http://localhost/?a":                     "must be https://HOST:PORT",
		"https://a.test":                          "https://:TOKEN@HOST:PORT",
		"https://:short@a.test":                   "at least 16 characters",
	} {
		_, err := millrace.Open(tills, millrace.Advertise(url))
		failsWith(t, err, want)
		if strings.Contains(err.Error(), serviceToken) {
			t.Errorf("the error has the token: %v", err)
		}
	}
}

// ask calls a pipeline's handler without a network, as if over loopback unless change says otherwise.
func ask(p *millrace.Pipeline, request string, change func(*http.Request)) *httptest.ResponseRecorder {
	method, url, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:1"
	if change != nil {
		change(r)
	}
	p.Handler().ServeHTTP(w, r)
	return w
}

func TestHandlerFollowsTheRun(t *testing.T) {
	t.Parallel()
	p := open(t, tills)
	expect := func(path string, status int, text string) {
		t.Helper()
		testwait.For(t, func() error {
			if w := ask(p, "GET http://localhost"+path, nil); w.Code != status || !strings.Contains(w.Body.String(), text) {
				return fmt.Errorf("%s: %d %.200s", path, w.Code, w.Body)
			}
			return nil
		})
	}
	expect("/readyz", 503, "starting")
	expect("/livez", 200, "ok")
	expect("/", 200, "Millrace")
	expect("/v1/pipelines/tills", 200, `"starting"`)

	ctx, cancel := context.WithCancel(t.Context())
	ran := make(chan error, 1)
	go func() { ran <- p.Run(ctx) }()
	expect("/readyz", 200, "ready")
	expect("/metrics", 200, `status="running"} 1`)
	cancel()
	succeeds(t, <-ran)
	expect("/readyz", 503, "stopped")
	expect("/v1/pipelines/tills", 200, `"stopped"`)

	succeeds(t, p.Close())
	expect("/metrics", 200, `status="stopped"} 1`)
	expect("/v1/pipelines/tills", 503, "stopped")
}

func TestHandlerGuardsTheConsole(t *testing.T) {
	t.Parallel()
	local := open(t, tills)
	exposed := open(t, tills, millrace.Advertise("https://:"+serviceToken+"@a.test"))
	outside := func(r *http.Request) { r.RemoteAddr = "192.0.2.1:1" }
	header := func(name, value string) func(*http.Request) {
		return func(r *http.Request) { r.Header.Set(name, value) }
	}
	with := func(token string) func(*http.Request) {
		return func(r *http.Request) {
			outside(r)
			r.Header.Set("Authorization", "Bearer "+token)
		}
	}
	for i, c := range []struct {
		p       *millrace.Pipeline
		request string
		change  func(*http.Request)
		want    int
	}{
		{local, "GET http://localhost/v1/pipelines", nil, 200},
		{local, "GET http://a.test/metrics", outside, 200},
		{local, "GET http://a.test/metrics", nil, 403},
		{local, "GET http://localhost/v1/pipelines", outside, 403},
		{local, "GET http://localhost/v1/pipelines", func(r *http.Request) { outside(r); r.TLS = &tls.ConnectionState{} }, 401},
		{local, "GET http://localhost/v1/pipelines", header("X-Forwarded-For", "192.0.2.1"), 401},
		{local, "POST http://localhost/v1/pipelines/tills/pause", header("Origin", "https://b.test"), 403},
		{exposed, "GET https://a.test/v1/pipelines", with(serviceToken), 200},
		{exposed, "GET https://a.test/v1/pipelines", with("wrong"), 401},
		{exposed, "GET https://a.test/v1/pipelines", outside, 401},
		{exposed, "GET http://localhost/v1/pipelines", nil, 401},
		{exposed, "GET http://a.test/v1/pipelines", with(serviceToken), 403},
		{exposed, "GET https://b.test/v1/pipelines", with(serviceToken), 403},
	} {
		if w := ask(c.p, c.request, c.change); w.Code != c.want || w.Code != 200 && strings.Contains(w.Body.String(), "--admin") {
			t.Errorf("%d. %s: got %d %.200s, want %d", i, c.request, w.Code, w.Body, c.want)
		}
	}
}

func TestLoginUnderAPath(t *testing.T) {
	t.Parallel()
	_, url := replica(t, tills, ":"+serviceToken+"@")
	resp, err := http.Post(url+"/v1/session", "application/json", strings.NewReader(`{"token":"`+serviceToken+`"}`))
	succeeds(t, err)
	defer resp.Body.Close()
	if cookies := resp.Cookies(); len(cookies) != 1 || cookies[0].Path != "/millrace/v1" {
		t.Errorf("%s with the cookies %v", resp.Status, cookies)
	}
}
