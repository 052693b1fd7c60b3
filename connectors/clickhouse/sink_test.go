package clickhouse

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

const (
	uptime     = time.Hour
	numbers    = "schema: {n: int64}"
	withWindow = "MergeTree ORDER BY n SETTINGS non_replicated_deduplication_window = 2"
)

// mock is a server with one table, of a column n.
type mock struct {
	definition string
	column     string // the type of n, if not Int64
	insert     http.HandlerFunc
	grant      string // the answer to CHECK GRANT
	anyRow     string // the answer to a search for a row
}

// start returns the options of a sink that writes to m.
func (m *mock) start(t *testing.T, options string) string {
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	return fmt.Sprintf(`clickhouse: {url: "http://me:PASSW0RD@%s/?database=d&async_insert=1", table: t, %s}`, server.Listener.Addr(), options)
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("query") {
		m.insert(w, r)
		return
	}
	sql, _ := io.ReadAll(r.Body)
	switch engine, _ := call(m.definition); {
	case bytes.Contains(sql, []byte("system.tables")):
		_ = json.NewEncoder(w).Encode(table{Database: "d", Name: "t", Engine: engine, Definition: m.definition, UptimeSeconds: int64(uptime.Seconds())})
	case bytes.HasPrefix(sql, []byte("DESCRIBE")):
		fmt.Fprintf(w, `{"name": "n", "type": %q}`, cmp.Or(m.column, "Int64"))
	case bytes.HasPrefix(sql, []byte("CHECK GRANT")):
		fmt.Fprintln(w, m.grant)
	case bytes.HasPrefix(sql, []byte("SELECT 1 FROM `t`")):
		fmt.Fprintln(w, m.anyRow)
	default:
		fmt.Fprintln(w, `{"name": "me"}`)
	}
}

func TestTheInsert(t *testing.T) {
	var got url.Values
	var body []byte
	var password string
	m := &mock{definition: withWindow, insert: func(_ http.ResponseWriter, r *http.Request) {
		got = r.URL.Query()
		_, password, _ = r.BasicAuth()
		body, _ = io.ReadAll(r.Body)
	}}
	d := sinktest.Delivery(connectortest.Rows(1), connectortest.Rows(-2))
	if _, err := sinktest.Deliver(t, sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, m.start(t, "")), d); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"query": "INSERT INTO `t` (`n`) FORMAT Native", "database": "d", "async_insert": "0",
		"insert_deduplication_token": d.ID(), "wait_end_of_query": "1"} {
		if len(got[name]) != 1 || got.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
	if want := "\x01\x02\x01n\x05Int64\x01\x00\x00\x00\x00\x00\x00\x00\xfe\xff\xff\xff\xff\xff\xff\xff"; string(body) != want || password != "PASSW0RD" {
		t.Errorf("sent %q with the password %q", body, password)
	}
}

func TestAnswers(t *testing.T) {
	const outage = ""
	for _, c := range []struct {
		status          int
		code, body, fix string
	}{
		{200, "", "Code: 241. DB::Exception: Memory limit exceeded", outage},
		{200, "", `{"exception": "Code: 252. DB::Exception: Too many parts"}`, outage},
		{200, "", "\r\n__exception__\r\ntag\r\nCode: 53. DB::Exception: Cannot convert", "the server's log"},
		{200, "319", "", outage},
		{200, "", "<html>Welcome</html>", "HTTP interface"},
		{500, "252", "Code: 252. DB::Exception: Too many partitions; see max_partitions_per_insert_block", "coarser PARTITION BY"},
		{403, "516", "Code: 516. DB::Exception: me: Authentication failed", "user and password"},
		{502, "", "no upstream for me:PASSW0RD", outage},
		{302, "", "", "HTTP interface"},
		{413, "", "", "proxy"},
	} {
		m := &mock{definition: withWindow, insert: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-ClickHouse-Exception-Code", c.code)
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}}
		rejected, err := sinktest.Deliver(t, sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, m.start(t, "")), sinktest.Delivery(connectortest.Rows(1)))
		setup, stops := errors.AsType[*connectors.SetupError](err)
		if ok := c.fix == outage && errors.Is(err, connectors.ErrTransient) || c.fix != outage && stops && strings.Contains(setup.Fix, c.fix); !ok || rejected != nil || strings.Contains(err.Error(), "PASSW0RD") {
			t.Errorf("%d %q: got %v", c.status, c.body, err)
		}
	}
}

func TestCheck(t *testing.T) {
	const granted, replicated = `{"result": 1}`, "ReplicatedMergeTree('/t', '{replica}') ORDER BY n"
	for _, c := range []struct{ definition, grant, options, want string }{
		{replicated, granted, "", "<nil>"},
		{replicated + " SETTINGS replicated_deduplication_window = 0", granted, "", "MODIFY SETTING replicated_deduplication_window = 10000;"},
		{"Distributed('c', 'd', 'local')", granted, "", "guarantee: at_least_once"},
		{"Distributed('c', 'd', 'local')", granted, "guarantee: at_least_once", "<nil>"},
		{withWindow, `{"result": 0}`, "", "GRANT INSERT ON `t` TO `me`;"},
		{withWindow, "Code: 62. DB::Exception: Syntax error", "", "<nil>"},
	} {
		plan, err := sinktest.Plan(sinkSpec, numbers, (&mock{definition: c.definition, grant: c.grant}).start(t, c.options))
		if err != nil {
			t.Fatal(err)
		}
		if err := plan.Check(t.Context(), connectors.Env{}); !strings.HasSuffix(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %s", c.definition, err, c.want)
		}
	}
}

// A server that was killed during an insert kept its token without its rows, and dropped the repeat.
func TestATokenIsReusedOnlyWhereItIsNeededOrSafe(t *testing.T) {
	for _, c := range []struct {
		engine                     string
		views                      []string
		exactlyOnce, changes, want bool
	}{
		{"MergeTree", nil, true, false, true},
		{"MergeTree", nil, false, false, false},
		{"ReplicatedMergeTree", nil, false, false, true},
		{"ReplacingMergeTree", nil, true, true, false},
		{"ReplacingMergeTree", []string{"v"}, true, true, true},
	} {
		s, to := &sink{target: &target{exactlyOnce: c.exactlyOnce, rows: &flat.Table{Changes: c.changes}}}, &table{Engine: c.engine, Views: c.views}
		d := sinktest.Delivery()
		if first, second := s.token(d, to, nil), s.token(d, to, nil); (first == second) != c.want {
			t.Errorf("%+v: got %s and %s", c, first, second)
		}
		if same := s.token(d, to, []rejection{{}}) == s.token(d, to, nil); same != s.needsToken(to) {
			t.Errorf("%+v: whether a rejected row keeps the token is %v", c, same)
		}
	}
}

// The answer to an insert was lost, and the table corrected. It dropped the repeat, with the row that was no longer rejected.
func TestARowStaysRejectedOnceTheTokenMayBeUsedUp(t *testing.T) {
	m := &mock{definition: withWindow, column: "Int8"}
	m.insert = func(w http.ResponseWriter, _ *http.Request) {
		if m.column != "" {
			m.column = ""
			w.WriteHeader(http.StatusGatewayTimeout)
		}
	}
	s, d := sinktest.Open(t, sinkSpec, connectors.Env{}, numbers, m.start(t, "")), sinktest.Delivery(connectortest.Rows(1, 300))
	if _, err := sinktest.Deliver(t, s, d); !errors.Is(err, connectors.ErrTransient) {
		t.Fatalf("the first attempt ends with %v", err)
	}
	if rejected, err := sinktest.Deliver(t, s, d); err != nil || len(rejected) != 1 || !strings.HasPrefix(rejected[0], "0/1") {
		t.Errorf("the repeat rejects %q, and ends with %v", rejected, err)
	}
	if rejected, err := sinktest.Deliver(t, s, sinktest.Delivery(connectortest.Rows(1, 300))); err != nil || rejected != nil {
		t.Errorf("the next delivery rejects %q, and ends with %v", rejected, err)
	}
}

func TestARepeatThatIsUnsafeIsAnnounced(t *testing.T) {
	for definition, pass := range map[string]func(*sink){
		withWindow:         func(s *sink) { s.inserts.Add(2) },
		withWindow + "000": func(s *sink) { s.first.at = s.first.at.Add(-2 * uptime) },
		"ReplicatedMergeTree ORDER BY n SETTINGS replicated_deduplication_window_seconds = 600": func(s *sink) { s.first.at = s.first.at.Add(-11 * time.Minute) },
	} {
		var log strings.Builder
		m := &mock{definition: definition, insert: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusGatewayTimeout) }}
		s := sinktest.Open(t, sinkSpec, connectors.Env{Logger: slog.New(slog.NewTextHandler(&log, nil))}, numbers, m.start(t, "")).(*sink)
		d := sinktest.Delivery(connectortest.Rows(1))
		for want := range 2 {
			_, _ = sinktest.Deliver(t, s, d)
			_, _ = sinktest.Deliver(t, s, d)
			if got := strings.Count(log.String(), "level=WARN"); got != want {
				t.Errorf("%s: %d warnings, want %d", definition, got, want)
			}
			pass(s)
		}
	}
}

func TestPlans(t *testing.T) {
	for _, c := range []struct{ source, options, want string }{
		{numbers, "table: t", "exactly once within the deduplication window"},
		{numbers + ", table: n", "table: t", "exactly once for queries with FINAL"},
		{numbers, "table: t, guarantee: at_least_once", "at least once"},
		{numbers, `table: "t; DROP TABLE u"`, "want table or database.table"},
		{"schema: {n: int64, _version: int64}, table: n", "table: t", "rename it first"},
	} {
		plan, err := sinktest.Plan(sinkSpec, c.source, `clickhouse: {url: "http://127.0.0.1:1", `+c.options+"}")
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(plan.Guarantee, " ", plan.Condition)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.options, got, c.want)
		}
	}
}
