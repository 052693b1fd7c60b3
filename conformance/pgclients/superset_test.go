package pgclients

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Superset could not add a table as a dataset, and its SQL Lab ran nothing.
func TestSuperset(t *testing.T) {
	s := startSuperset(t)
	at, flags := sqlFlags(t)
	brokers := "127.0.0.1:" + rig.FreePort(t)
	startShop(t, append(flags, "--listen", brokers), "--brokers", brokers)
	awaitShop(t, at.url("shop"))

	connection := object{"database_name": "Millrace", "sqlalchemy_uri": "postgresql://reader@" + string(at) + "/shop"}
	s.call("POST", "database/test_connection/", connection, nil)
	var database, dataset struct{ ID int }
	s.call("POST", "database/", connection, &database)
	var tables struct{ Result []struct{ Value string } }
	s.call("GET", fmt.Sprintf("database/%d/tables/?q=(schema_name:shop)", database.ID), nil, &tables)
	if got := fmt.Sprint(tables.Result); got != "[{sales} {things} {totals}]" {
		t.Errorf("the tables are %s", got)
	}

	s.call("POST", "dataset/", object{"database": database.ID, "schema": "shop", "table_name": "sales"}, &dataset)
	var metadata struct {
		Columns []struct{ Name, LongType string }
	}
	s.call("GET", fmt.Sprintf("database/%d/table_metadata/?schema=shop&name=sales", database.ID), nil, &metadata)
	if got := fmt.Sprint(metadata.Columns); got != "[{id BIGINT} {city TEXT} {amount NUMERIC(18, 2)} {at TIMESTAMP}]" {
		t.Errorf("the columns are %s", got)
	}

	const byCity = "SELECT city AS label, sum(amount) AS total FROM shop.sales GROUP BY 1 ORDER BY 2"
	const byDay = "SELECT extract(epoch FROM date_trunc('day', at))::bigint * 1000, sum(amount) FROM shop.sales " +
		"WHERE at >= '2026-01-10' AND at < '2026-01-20' GROUP BY 1 ORDER BY 2"
	compare := func() {
		cities := querySums(t, brokers, byCity)
		sameSums(t, "the chart by city", s.chart(dataset.ID, object{"sqlExpression": "city"}), cities)
		days := object{"sqlExpression": "at", "columnType": "BASE_AXIS", "timeGrain": "P1D"}
		inRange := object{"col": "at", "op": "TEMPORAL_RANGE", "val": "2026-01-10 : 2026-01-20"}
		sameSums(t, "the chart by day", s.chart(dataset.ID, days, inRange), querySums(t, brokers, byDay))

		var lab struct{ Data []object }
		s.call("POST", "sqllab/execute/", object{"database_id": database.ID, "schema": "shop", "sql": byCity}, &lab)
		sameSums(t, "SQL Lab", sumsOf(t, lab.Data), cities)
	}
	compare()

	fillShop(t, "--brokers", brokers)
	rig.Until(t, func() error {
		if got := querySums(t, brokers, "SELECT 'sales', count(*) FROM shop.sales"); got[0].total != 2000 {
			return fmt.Errorf("the shop has %v", got)
		}
		return nil
	})
	compare()
}

type object = map[string]any

// superset is a running server, and the session of its administrator.
type superset struct {
	t       *testing.T
	api     string
	client  http.Client
	headers http.Header
}

// startSuperset starts the server with its default settings, and so on SQLite.
func startSuperset(t *testing.T) *superset {
	python := filepath.Join(install.Conda(t, "python=3.12"), "bin", "python") // the newest that Superset supports
	dir := install.Once(t, "pgclients-superset", []string{"testdata/superset/requirements.txt"},
		[]string{python, "-m", "venv", "venv"}, []string{"venv/bin/pip", "install", "--quiet", "--no-compile", "--no-deps", "-r", "requirements.txt"})
	home, port := t.TempDir(), rig.FreePort(t)
	command := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(dir, "venv", "bin", "superset"), args...)
		cmd.Dir = home
		cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PG") || strings.HasPrefix(v, "SUPERSET") })
		cmd.Env = append(cmd.Env, "SUPERSET_HOME="+home, "SUPERSET_SECRET_KEY="+strings.Repeat("test", 10), "SCARF_ANALYTICS=false", "TZ=UTC")
		return cmd
	}
	const addAdmin = "fab create-admin --username admin --password admin --firstname A --lastname B --email admin@example.com"
	for _, step := range []string{"db upgrade", addAdmin, "init"} {
		if out, err := command(strings.Fields(step)...).CombinedOutput(); err != nil {
			t.Fatalf("superset %s: %v\n%s", step, err, out)
		}
	}
	rig.Start(t, "superset", func() *exec.Cmd { return command("run", "--host", "127.0.0.1", "--port", port) })
	rig.AwaitPort(t, "127.0.0.1:"+port)

	jar, err := cookiejar.New(nil)
	must(t, err)
	s := &superset{t: t, api: "http://127.0.0.1:" + port + "/api/v1/", client: http.Client{Jar: jar, Timeout: testwait.Limit}}
	s.headers = http.Header{"Content-Type": {"application/json"}}
	var login struct {
		Token string `json:"access_token"`
	}
	s.call("POST", "security/login", object{"username": "admin", "password": "admin", "provider": "db"}, &login)
	s.headers.Set("Authorization", "Bearer "+login.Token)
	var csrf struct{ Result string }
	s.call("GET", "security/csrf_token/", nil, &csrf)
	s.headers.Set("X-CSRFToken", csrf.Result)
	return s
}

// call sends a request that must succeed. answer can be nil.
func (s *superset) call(method, path string, body object, answer any) {
	s.t.Helper()
	text, err := json.Marshal(body)
	must(s.t, err)
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.api+path, bytes.NewReader(text))
	must(s.t, err)
	request.Header = s.headers.Clone()
	response, err := s.client.Do(request)
	must(s.t, err)
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	must(s.t, err)
	if response.StatusCode >= http.StatusMultipleChoices {
		s.t.Fatalf("%s %s: %s: %s", method, path, response.Status, text)
	}
	if answer != nil {
		must(s.t, json.Unmarshal(text, answer))
	}
}

// chart returns the data of a chart that sums the amounts along an axis.
func (s *superset) chart(dataset int, axis object, filters ...object) []sum {
	axis["label"], axis["expressionType"] = "label", "SQL"
	total := object{"label": "total", "expressionType": "SIMPLE", "aggregate": "SUM", "column": object{"column_name": "amount"}}
	query := object{"columns": []any{axis}, "metrics": []any{total}, "orderby": [][]any{{total, true}}, "filters": filters}
	var answer struct{ Result []struct{ Data []object } }
	s.call("POST", "chart/data", object{"datasource": object{"id": dataset, "type": "table"}, "queries": []any{query}}, &answer)
	return sumsOf(s.t, answer.Result[0].Data)
}

// A sum is a row of a chart. A time is a label in milliseconds.
type sum struct {
	label string
	total float64
}

func sumsOf(t *testing.T, rows []object) (sums []sum) {
	for _, row := range rows {
		label := fmt.Sprint(row["label"])
		if ms, isTime := row["label"].(float64); isTime {
			label = fmt.Sprint(int64(ms))
		}
		total, err := strconv.ParseFloat(fmt.Sprint(row["total"]), 64)
		must(t, err)
		sums = append(sums, sum{label, total})
	}
	return sums
}

// querySums returns the answer of millrace query, which has two columns.
func querySums(t *testing.T, brokers, sql string) []sum {
	lines, err := csv.NewReader(strings.NewReader(rig.Must(t, "query", sql, "--brokers", brokers, "--zone", "Europe/Berlin", "-o", "csv"))).ReadAll()
	must(t, err)
	var rows []object
	for _, line := range lines[1:] {
		rows = append(rows, object{"label": line[0], "total": line[1]})
	}
	return sumsOf(t, rows)
}

func sameSums(t *testing.T, what string, got, want []sum) {
	t.Helper()
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("%s has %v, and millrace query %v", what, got, want)
	}
}
